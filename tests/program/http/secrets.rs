//! A marker is planted in every setting of an uplink and in every payload, and all output is searched for it.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};

use gateway_bench::packet::ConnectOptions;
use gatewayd_config::reference::harmless_settings;
use gatewayd_config::{Files, SiteConfig, schemas};

use crate::daemon::{Daemon, free_address, wait_until};
use crate::support::http::Request;
use crate::support::mqtt::Client;
use crate::support::verbs::{printed, run};

const MARKER: &str = "hunter2";

#[test]
fn only_names_of_an_uplink_are_passed_on_and_no_message_repeats_the_rest() {
    let daemon = Daemon::new("marked-keys", "");
    let url = format!("'http://{MARKER}:{MARKER}@localhost/{MARKER}?key={MARKER}'");
    let values =
        [format!("'{MARKER}'"), format!("{{ key = '{MARKER}' }}"), format!("{{ key = ['{MARKER}'] }}")];
    let uplink = schemas().into_iter().find(|schema| schema.header() == "[uplink.NAME]").unwrap();
    let mut shown = Vec::new();
    for key in uplink.keys() {
        let takes = |word| key.form.takes.contains(word);
        if !["text", "table", "URL"].into_iter().any(takes) || !key.form.keys.is_empty() {
            continue;
        }
        let has_marker = |scheme: &str, value: &String| {
            let others =
                [format!("url = '{scheme}://a@localhost'"), "proxy = 'http://a@localhost'".to_owned()];
            let others: Vec<_> =
                others.into_iter().filter(|line| line.split(' ').next() != Some(key.name)).collect();
            fs::write(daemon.config(), format!("[uplink.a]\n{}\n{} = {value}", others.join("\n"), key.name))
                .unwrap();
            let output = match SiteConfig::load(Some(&daemon.config()), &Files { state_path: daemon.state() })
            {
                Ok(config) => format!("{}{config:?}", harmless_settings(&config.show_effective())),
                Err(errors) => format!("{errors:?}"),
            };
            output.contains(MARKER)
        };
        if values
            .iter()
            .chain(takes("URL").then_some(&url))
            .any(|value| has_marker("http", value) || has_marker("amqp", value))
        {
            shown.push(key.name);
        }
    }
    assert!(shown.contains(&"routing_key"), "names are passed on: {shown:?}");
    let names =
        "batch_topic loss_topic exchange routing_key address content_type content_encoding session_id";
    shown.retain(|key| !names.split(' ').any(|name| name == *key));
    assert!(shown.is_empty(), "{shown:?}");
}

#[test]
fn a_mistake_in_a_header_does_not_repeat_its_value() {
    let daemon = Daemon::new("marked-header", "");
    for value in [format!("{{{MARKER}}}"), format!("{{\"key\": \"{MARKER}\"}}"), format!("a{{{MARKER}")] {
        fs::write(daemon.config(), format!("[uplink.a]\nurl = 'http://localhost'\nheaders.Key = '{value}'"))
            .unwrap();
        let loaded = SiteConfig::load(Some(&daemon.config()), &Files { state_path: daemon.state() });
        let errors = format!("{:?}", loaded.unwrap_err());
        assert!(errors.contains("no placeholder") && !errors.contains(MARKER), "{errors}");
    }
}

#[test]
fn no_default_setting_is_hidden() {
    let effective = SiteConfig::default().show_effective();
    assert_eq!(harmless_settings(&effective), effective);
}

#[test]
fn settings_of_another_version_are_hidden() {
    let shown = harmless_settings("[log]\nlevel = \"info\"\nsink = \"k3y\"\n[later.a]\nlevel = 1\n");
    assert_eq!(shown, "[log]\nlevel = \"info\"\nsink = (hidden)\n[later.a]\nlevel = (hidden)\n");
}

/// Starts a server that answers each request with `status`, and repeats the lines that have the marker.
fn repeating_server(status: u16) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut request = [0; 4096];
            let length = stream.read(&mut request).unwrap_or(0);
            let request = String::from_utf8_lossy(&request[..length]);
            let marked: Vec<_> = request.lines().rev().filter(|line| line.contains(MARKER)).collect();
            let head = format!("X-Influxdb-Error: {}\r\nConnection: close", marked.join(" "));
            write!(stream, "HTTP/1.1 {status} No\r\n{head}\r\n\r\n").ok();
        }
    });
    address
}

#[test]
fn no_secret_and_no_payload_reaches_the_log_the_file_for_support_or_a_role_without_the_right() {
    let mut daemon = Daemon::new("marked-site", "");
    let mut settings = daemon.write_users(&["device", "ann"], "user device\ntopic #\n");
    settings += "operators = ['ann']\n[log]\nlevel = 'trace'\n[rule.any]\nraise = \"recipe != 'x'\"\n";
    let down = free_address();
    settings += &format!("[uplink.amqp]\nurl = 'amqp://gw:{MARKER}a@{down}'\n");
    settings += &format!("[bridge.mqtt]\nurl = 'mqtt://{MARKER}b@{down}'\ntopics = 'sensors/#'\n");
    let statuses = [400, 401, 429, 500];
    for status in statuses {
        let url = format!("http://{}/{MARKER}c?key={MARKER}d", repeating_server(status));
        settings += &format!("[uplink.http{status}]\nurl = '{url}'\ntoken = 'Bearer {MARKER}e'\n");
        settings += &format!("headers = {{ X-Api-Key = '{MARKER}f' }}\n");
    }
    for (name, body) in
        [("lines", "body = 'line-protocol'".to_owned()), ("shaped", format!("json.key = '{MARKER}i'"))]
    {
        settings += &format!("[uplink.{name}]\nurl = 'http://{}/'\n{body}\n", repeating_server(422));
    }
    daemon.configure(&settings);
    daemon.start_listening();

    let options = ConnectOptions::clean("").with_user(Some(("device".to_owned(), "secret".to_owned())));
    let mut device = Client::connect(daemon.mqtt(), &options).unwrap();
    device.send("sensors/a", format!("{{\"recipe\": \"{MARKER}g\"}}"), 1, true);
    (0..30).for_each(|_| device.send("sensors/b", format!("{{{MARKER}h"), 1, false));
    device.wait_acknowledged();
    wait_until("the alarm and all answers", || {
        let status = printed(&daemon, &["status", "--json"]);
        let has_answer = |code| status.contains(&format!("{code} No ("));
        status.contains("\"raised\":1") && statuses.into_iter().all(has_answer) && status.contains("422 No (")
    });
    wait_until("the example", || run(&daemon, &["doctor"]).1.contains(MARKER));

    let ask = |path: &str| Request::get(path).login("ann:secret").send(&daemon);
    let mut output = printed(&daemon, &["support", "-"]);
    let description = ask("/api/v1/openapi.json").json();
    for (path, methods) in description["paths"].as_object().unwrap() {
        if methods["get"]["description"].as_str().is_some_and(|text| text.contains("Needs the role")) {
            output +=
                &ask(&path.replace("{collection}", "readings").replace("{queue}", "http400.unroutable")).body;
        }
    }
    output += &Request::new("POST", "/api/v1/uplinks/http401/test?send=true")
        .login("ann:secret")
        .send(&daemon)
        .body;
    output += &daemon.log();
    assert!(output.contains("Authorization: (hidden)"), "{output}");
    let leaks: Vec<_> = output.lines().filter(|line| line.contains(MARKER)).collect();
    assert!(leaks.is_empty(), "{leaks:#?}");
}
