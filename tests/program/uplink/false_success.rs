//! Answers with the status 200 that confirm nothing, in each way in which HTTP delimits a body.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use crate::daemon::{Daemon, wait_until};
use crate::support::http::get;
use crate::support::uplink::{QUICK, sense, verb};
use crate::support::web::serve;

const FRAMINGS: [&str; 3] = ["length", "chunks", "close"];
const PAGE: &str = "\n<!DOCTYPE html><html><body>InfluxDB</body></html>";

/// A 200 whose body comes after its head, and in two pieces.
fn answer(framing: &str, content_type: &str, body: &str) -> Vec<String> {
    let head = |more: &str| format!("HTTP/1.1 200 OK\r\nContent-Type: {content_type}\r\n{more}\r\n");
    let (front, back) = body.split_at(body.len().min(2));
    let chunk =
        |text: &str| if text.is_empty() { String::new() } else { format!("{:x}\r\n{text}\r\n", text.len()) };
    match framing {
        "length" => vec![head(&format!("Content-Length: {}\r\n", body.len())), front.into(), back.into()],
        "chunks" => vec![head("Transfer-Encoding: chunked\r\n"), chunk(front), chunk(back) + "0\r\n\r\n"],
        _ => vec![head(""), front.into(), back.into()],
    }
}

#[test]
fn line_protocol_is_not_confirmed_by_a_web_page_and_a_webhook_is() {
    let long_page = PAGE.repeat(2000);
    let answers = [
        ("text/html; charset=utf-8", PAGE, false),
        ("text/html", &long_page, false),
        ("text/html", "Please <a href='/login'>log in</a>", false),
        ("text/plain", PAGE, false),
        ("text/html", "", true),
        ("text/html", "OK", true),
        ("application/json", r#"{"note":"<html>"}"#, true),
    ];
    let mut cases = Vec::new();
    for (content_type, body, confirms) in answers {
        for framing in FRAMINGS {
            cases.push((answer(framing, content_type, body), "line-protocol", confirms));
        }
    }
    cases.push((answer("length", "text/html", PAGE)[..1].to_vec(), "line-protocol", false));
    cases.push((answer("length", "text/html", PAGE), "payload", true));

    for some in cases.chunks(8) {
        let mut tables = String::new();
        for (at, (pieces, body, _)) in some.iter().enumerate() {
            let pieces = pieces.clone();
            let (url, _) = serve(move |_| pieces.clone());
            let batch = if *body == "payload" { "" } else { "batch.wait = '0s'\n" };
            tables += &format!("[uplink.u{at}]\nurl = '{url}/write?db=a'\nbody = '{body}'\n{batch}{QUICK}");
        }
        let edge = Daemon::started("false-lines", &tables);
        sense(&edge, "sensors/hall", 0..1);
        for (at, (pieces, _, confirms)) in some.iter().enumerate() {
            let case = format!("{:.200}", pieces.concat());
            let tested = verb(&edge, &format!("uplink test u{at}"));
            assert_eq!(
                tested.as_ref().is_err_and(|told| told.contains("web page")),
                !confirms,
                "{case}: {tested:?}"
            );
            assert_eq!(tested.is_ok(), *confirms, "{case}: {tested:?}");
            wait_until(&case, || {
                let uplink = get(&edge, "/api/v1/uplinks").json()[at].take();
                let is_kept =
                    uplink["waiting_messages"] == 1 && uplink["reason"].to_string().contains("web page");
                if *confirms { uplink["confirmed"] == 1 } else { is_kept && uplink["confirmed"] == 0 }
            });
        }
    }
}

#[test]
fn a_ping_for_a_check_that_was_deleted_is_refused() {
    for framing in FRAMINGS {
        let exists = Arc::new(AtomicBool::new(true));
        let known = Arc::clone(&exists);
        let (url, _) = serve(move |_| {
            answer(framing, "text/plain", if known.load(Relaxed) { "OK" } else { "OK (not found)" })
        });
        let keys =
            format!("[uplink.beat]\nurl = '{url}/a1b2'\nsource = []\nreport = '1s'\njson.site = 'north'");
        let edge = Daemon::started("false-ping", &keys);
        let is_refused = || get(&edge, "/api/v1/status").body.contains("report_refused");
        assert!(verb(&edge, "uplink test beat --send").unwrap().contains("a test ping was taken"));
        assert!(!is_refused());

        exists.store(false, Relaxed);
        assert!(verb(&edge, "uplink test beat --send").unwrap_err().contains("does not know this check"));
        wait_until("the refusal is a problem", is_refused);
        assert!(verb(&edge, "status --strict").unwrap_err().contains("does not know this check"));
        exists.store(true, Relaxed);
        wait_until("the problem ends", || !is_refused());
    }
}

#[test]
fn a_web_page_confirms_no_ping_and_a_word_declared_as_html_does() {
    for (body, confirms) in [(PAGE, false), ("OK", true)] {
        let (url, _) = serve(move |_| answer("length", "text/html", body));
        let keys =
            format!("[uplink.beat]\nurl = '{url}/checks'\nsource = []\nreport = '1s'\njson.site = 'north'");
        let edge = Daemon::started("page-ping", &keys);
        let tested = verb(&edge, "uplink test beat --send");
        assert_eq!(tested.is_ok(), confirms, "{tested:?}");
        if !confirms {
            assert!(tested.unwrap_err().contains("web page"));
            wait_until("the refusal is a problem", || {
                get(&edge, "/api/v1/status").json()["problems"].to_string().contains("web page")
            });
        }
    }
}
