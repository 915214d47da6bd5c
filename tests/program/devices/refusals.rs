//! With each mistake of a new user, `status` and `doctor` lead to the cause without the log.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::Command;
use std::sync::Arc;

use gateway_bench::packet::ConnectOptions;
use gatewayd_test_support::frames;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use serde_json::Value;

use super::{CONNECT, send};
use crate::daemon::{Daemon, free_address, program, wait_until};
use crate::support::http::{Request, get};
use crate::support::mqtt::Client;
use crate::support::verbs::{done, run};

/// A gateway with a TLS listener, at an address that its certificate for `gw.example` lacks. It is not started.
fn secured(name: &str, extra: impl FnOnce(&Daemon) -> String) -> (Daemon, SocketAddr) {
    let daemon = Daemon::new(name, "");
    done(&daemon, &["cert", "gateway", "--name", "gw.example"]);
    let mut address = free_address();
    if address.ip() == Ipv4Addr::LOCALHOST {
        address.set_ip([127, 0, 0, 2].into());
    }
    daemon.configure(&format!(
        "[listener.mqtts]\nkind = 'mqtt'\nbind = '{address}'\ntls = 'server'\nclient_cert = 'optional'\n\
         [tls.server]\ncert = 'gateway/certs/server.pem'\nkey = 'gateway/certs/server.key'\n\
         client_ca = 'gateway/certs/ca.pem'\n{}",
        extra(&daemon)
    ));
    (daemon, address)
}

fn fail_handshake(address: SocketAddr, dialled: &str, roots: RootCertStore) {
    let config = ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
    let name = ServerName::try_from(dialled.to_owned()).unwrap();
    let mut client = ClientConnection::new(Arc::new(config), name).unwrap();
    client.complete_io(&mut TcpStream::connect(address).unwrap()).unwrap_err();
}

/// Waits for the line of `doctor` that has these words, which must be a note.
#[track_caller]
fn note_with(daemon: &Daemon, words: &str) -> String {
    let mut found = None;
    wait_until(words, || {
        found = run(daemon, &["doctor"]).1.lines().find(|line| line.contains(words)).map(str::to_owned);
        found.is_some()
    });
    let line = found.unwrap();
    assert!(line.starts_with("note"), "{line}");
    line
}

fn json(daemon: &Daemon, arguments: &[&str]) -> Value {
    serde_json::from_str(&done(daemon, &[arguments, &["--json"]].concat())).unwrap()
}

fn listed(daemon: &Daemon) -> Vec<Value> {
    json(daemon, &["client", "errors"]).as_array().unwrap().clone()
}

#[test]
fn a_failed_handshake_names_its_cause_and_pages_nobody() {
    let (mut daemon, address) = secured("refused-handshakes", |_| String::new());
    daemon.start_listening();
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(daemon.folder().join("gateway/certs/ca.pem")).unwrap()).unwrap();

    // This one is a health check, and does not count.
    drop(send(address, b""));
    let _plain = send(address, CONNECT);
    note_with(&daemon, "TLS turned on in the client");
    fail_handshake(address, "gw.example", RootCertStore::empty());
    assert!(!note_with(&daemon, "it needs the CA's certificate").contains("lacks"));
    fail_handshake(address, "gw.local", roots.clone());
    note_with(&daemon, "lacks the dialled name 'gw.local' (see `gatewayd cert gateway`)");
    fail_handshake(address, &address.ip().to_string(), roots);
    note_with(&daemon, &format!("lacks the dialled address '{}'", address.ip()));

    let status = done(&daemon, &["status", "--strict"]);
    assert!(status.contains("turned away  4 handshake failed; gatewayd client errors"), "{status}");
    let metrics = get(&daemon, "/metrics").body;
    assert!(metrics.contains("gatewayd_tls_handshakes_failed_total 4\n"), "{metrics}");
    assert!(!metrics.contains("gatewayd_client_errors_total{"), "{metrics}");
}

#[test]
fn logins_denied_topics_and_a_misspelt_user_have_their_notes() {
    let (mut daemon, _) = secured("refused-logins", |daemon| {
        let acl = "user grafanna\ntopic #\nuser boiler\ntopic #\nuser ann\ntopic sensor/#\n";
        daemon.write_users(&["ann", "grafana"], acl) + "failed_delay = '0s'\nlockout_failures = 3\n"
    });
    done(&daemon, &["cert", "device", "boiler", "--output", daemon.folder().to_str().unwrap()]);
    daemon.start_listening();
    note_with(&daemon, "`user grafanna` has no password");
    assert_eq!(run(&daemon, &["doctor"]).1.matches("has no password").count(), 1);

    for _ in 0..5 {
        assert_eq!(Request::new("POST", "/write?db=telegraf").body("cpu v=1").send(&daemon).status, 401);
        assert_eq!(get(&daemon, "/api/v1/status").status, 401);
    }
    assert!(note_with(&daemon, "POST /write: it has no user name and password").contains("5 times"));
    assert_eq!((listed(&daemon).len(), json(&daemon, &["status"])["denied"]["login"].as_u64()), (1, Some(0)));

    assert_eq!(Request::publish("topic=sensors/a", "1").login("ann:secret").send(&daemon).status, 403);
    assert!(note_with(&daemon, "does not allow publishing to 'sensors/a'").contains("user ann at 127."));

    let wrong = ConnectOptions::clean("").with_user(Some(("grafana".to_owned(), "wrong".to_owned())));
    for _ in 0..4 {
        assert!(Client::connect(daemon.mqtt(), &wrong).is_err());
    }
    note_with(&daemon, "the user name or the password is wrong");
    note_with(&daemon, "the user is locked out");
    assert_eq!(json(&daemon, &["denial", "ls"]).as_array().unwrap().len(), 4);
}

#[test]
fn a_shared_identifier_and_the_limits_of_redis_and_amqp_have_their_notes() {
    let redis = free_address();
    let config = format!(
        "[listener.redis]\nkind = 'redis'\nbind = '{redis}'\n[limits]\nsessions_max = 1\nqueues_max = 1"
    );
    let daemon = Daemon::started("refused-limits", &config);
    let _rivals: Vec<_> = (0..4).map(|_| Client::persistent(&daemon, "esp32")).collect();
    note_with(&daemon, "keep taking the client identifier 'esp32'");

    let _subscriber = send(redis, b"*2\r\n$9\r\nSUBSCRIBE\r\n$1\r\na\r\n");
    note_with(&daemon, "limits.sessions_max is reached");

    let mut worker = send(daemon.amqp(), &frames::opening());
    for name in [b'a', b'b'] {
        // queue.declare on channel 1.
        worker.write_all(&[1, 0, 1, 0, 0, 0, 13, 0, 50, 0, 10, 0, 0, 1, name, 0, 0, 0, 0, 0, 0xce]).unwrap();
    }
    note_with(&daemon, "limits.queues_max is reached");
}

#[test]
fn an_http_client_at_the_limit_of_queues_has_its_note() {
    let daemon = Daemon::started("refused-http-queue", "[limits]\nqueues_max = 1");
    for name in ["a", "b"] {
        Request::new("PUT", &format!("/api/v1/queues/{name}")).send(&daemon);
    }
    note_with(&daemon, "limits.queues_max is reached");
}

#[test]
fn ten_thousand_refused_connections_stay_within_the_list_and_write_nothing() {
    let (mut daemon, address) =
        secured("refused-flood", |daemon| daemon.write_users(&["ann"], "") + "failed_delay = '0s'\n");
    daemon.start_listening();
    let batches = || json(&daemon, &["status"])["flash"]["batches"].as_u64().unwrap();
    let before = batches();

    for number in 0..5000 {
        drop(send(address, CONNECT).read_to_end(&mut Vec::new()));
        let guess = ConnectOptions::clean("").with_user(Some((format!("guess{number}"), "wrong".to_owned())));
        assert!(Client::connect(daemon.mqtt(), &guess).is_err());
    }

    let counts = serde_json::json!({ "handshake_failed": 5000, "login_refused": 5000 });
    wait_until("all refusals", || json(&daemon, &["status"])["turned_away"] == counts);
    let (rows, written) = (listed(&daemon).len(), batches() - before);
    println!("{rows} rows, {written} batches");
    // The start's own records may still be on their way to flash.
    assert!(rows == 32 && written <= 3, "{rows} rows, {written} batches");
    done(&daemon, &["status", "--check"]);
}

#[test]
fn no_name_leaves_the_certificate_in_silence() {
    let daemon = Daemon::new("certificate-names", "");
    let password = daemon.folder().join("password");
    std::fs::write(&password, "secret").unwrap();
    let setup = |names: &str| {
        let mut command = Command::new(program());
        command.args(["setup", "--admin", "ann", "--password-stdin", "--name", names, "--config"]);
        let output = command.arg(daemon.config()).stdin(std::fs::File::open(&password).unwrap()).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    setup("gw,192.0.2.5");
    let added = setup("gw.example.com");
    assert!(
        added.contains("for gw.example.com, gw, 192.0.2.5, localhost") && !added.contains("no longer"),
        "{added}"
    );

    let replaced = done(&daemon, &["cert", "gateway", "--name", "GW,other"]);
    assert!(replaced.contains("no longer for gw.example.com, 192.0.2.5,"), "{replaced}");
    let advised = replaced.split_once("--name ").unwrap().1.lines().next().unwrap().trim_matches('\'');
    let restored = done(&daemon, &["cert", "gateway", "--name", advised]);
    assert!(restored.contains("for gw, other, gw.example.com, 192.0.2.5,"), "{restored}");
}
