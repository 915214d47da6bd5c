//! Set-points that write through a driver.

use serde_json::json;

use super::site::{SETPOINT, Site};

fn results(site: &Site) -> Vec<&str> {
    site.results.iter().map(|result| result.result.as_str()).collect()
}

#[test]
fn each_reply_has_its_result() {
    let mut site = Site::new(SETPOINT);
    for (wanted, members, result) in [
        ("48.5", r#","value":48.5,"previous":45"#, "verified"),
        ("0.123456789", r#","value":0.12345679"#, "verified"),
        ("0.1", r#","value":0.10000000149011612"#, "verified"),
        ("1", r#","value":true"#, "verified"),
        ("16777216", r#","value":16777217"#, "differs"),
        ("1", r#","value":1e32767"#, "differs"),
        ("1", "", "accepted"),
        ("1", r#","refused":"locked""#, "refused"),
        ("1", r#","unknown":"timeout","value":1"#, "unknown"),
    ] {
        site.set("t", wanted);
        let number = &site.requests.pop_front().unwrap()["write"];
        site.print(&format!(r#"{{"_reply":{number}{members}}}"#));
        site.pass(5);
        assert_eq!(results(&site).last(), Some(&result), "{members}");
    }
    assert_eq!((site.results.len(), &site.results[0].old), (9, &json!(45)));
}

#[test]
fn a_write_waits_for_the_open_read_and_a_later_reading_can_verify_it() {
    let mut site = Site::new(&format!("every = '1h'\n{SETPOINT}"));
    site.set("t", "7");
    assert_eq!(site.requests, [json!({ "read": 1 })]);
    for line in [r#"{"t":1}"#, r#"{"_reply":2,"value":1}"#, r#"{"t":1}"#, r#"{"t":7}"#] {
        site.print(line);
        site.pass(1);
    }
    assert_eq!(
        site.requests[1],
        json!({ "write": 2, "field": "t", "value": 7, "expires_in_ms": 10_000, "idle_ms": 0 })
    );
    assert_eq!((results(&site), site.requests.len()), (vec!["verified"], 4));
}

#[test]
fn an_unanswered_write_is_unknown_and_no_later_connection_gets_it() {
    let ends: [fn(&mut Site); 3] =
        [Site::hang_up, |site| site.pass(10), |site| site.reload(&format!("silent = '1h'\n{SETPOINT}"))];
    for end in ends {
        let mut site = Site::new(&format!("{SETPOINT}expire = '1m'"));
        site.set("t", "7");
        site.set("t", "8");
        end(&mut site);
        site.pass(5);
        site.results.sort_by_key(|result| result.wanted.as_u64());
        assert_eq!(
            (results(&site), site.connections, site.requests.len()),
            (vec!["unknown", "refused"], 2, 0)
        );
    }
}

#[test]
fn a_device_below_the_topic_is_written_only_once_the_driver_has_named_it() {
    let mut site = Site::new(&SETPOINT.replace("sensors/d", "sensors/d/+valve"));
    site.set("t/3", "7");
    site.print(r#"{"_topic":"3","t":1}"#);
    site.set("t/3", "8");
    assert_eq!(results(&site), ["refused"]);
    assert_eq!(
        site.requests,
        [json!({ "write": 1, "field": "t", "value": 8, "topic": "3", "expires_in_ms": 10_000 })]
    );
}

#[test]
fn a_write_has_the_rest_of_its_life_and_the_time_since_the_last_answer() {
    let mut site = Site::new(&format!("every = '1h'\n{SETPOINT}"));
    site.set("t", "7");
    site.pass(3);
    site.print("{}");
    site.print(r#"{"_reply":2,"refused":"locked"}"#);
    site.pass(2);
    site.set("t", "8");
    assert_eq!([&site.requests[1]["expires_in_ms"], &site.requests[2]["idle_ms"]], [7000, 2000]);
}

#[test]
fn a_confirmed_write_that_was_not_read_back_waits_for_a_reading() {
    for (keys, reading, result) in
        [("", "{}", "unknown"), ("", r#"{"t":7}"#, "verified"), ("verify = '0s'", "{}", "accepted")]
    {
        let mut site = Site::new(&format!("{SETPOINT}{keys}"));
        site.set("t", "7");
        site.print(r#"{"_reply":1,"unknown":"BadCommunicationError","written":true}"#);
        site.print(reading);
        site.pass(5);
        assert_eq!(results(&site), [result]);
    }
}
