//! Each way to add a login, in random orders on random sites: the new login has the rights that the manual gives it,
//! and every other client keeps its own.

use gatewayd_base::random::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use super::generated::{pick, site};
use super::oracle::Access;
use super::{assert_has, done_with_input, hand_written, log_in, read, refused, set_up, write};
use crate::daemon::{Daemon, free_address, wait_until};
use crate::support::http::Request;
use crate::support::verbs::done;

const NAMES: [&str; 5] = ["one", "cold room", "küche.1", "o'neil", "five"];

fn issue(daemon: &Daemon, name: &str, options: &[&str]) -> String {
    let output = daemon.folder().join(format!("files-{}", options.len()));
    done(daemon, &[&["cert", "device", name, "--output", output.to_str().unwrap()], options].concat())
}

fn play(seed: u64) {
    let mut random = Random::new(seed);
    let (daemon, mut clients) = site(&mut random);
    let has_foreign_ca = daemon.folder().join("company.pem").exists();
    let has_site_ca = daemon.folder().join("gateway/certs").exists() && !has_foreign_ca;
    for name in NAMES {
        let (before, topic) = (Access::read(&daemon), pick(&mut random, &["sensors", "tele", "$batch"]));
        let own = format!("{topic}/{name}");
        let options = if topic == "sensors" { vec![] } else { vec!["--topic", &own] };
        let add = |kind, options: &[&str]| {
            done_with_input(&daemon, &[&[kind, "add", name, "--password-stdin"], options].concat(), "secret")
        };
        let way = pick(&mut random, &["user", "device", "cert", "cert", "operator", "viewer"]);
        let printed = match way {
            "cert" if has_site_ca => issue(&daemon, name, &options),
            "cert" | "user" => add("user", &options),
            "device" => add("device", &options),
            role => add("user", &["--role", role]),
        };

        let after = Access::read(&daemon);
        for client in &clients {
            assert_eq!(
                after.standing(*client, &NAMES),
                before.standing(*client, &NAMES),
                "{client:?}: {printed}"
            );
        }
        clients.push(Some(name));
        assert_eq!(printed.contains("are not limited"), has_foreign_ca, "{printed}");
        if has_foreign_ca {
            continue;
        }
        let is_person = ["operator", "viewer"].contains(&way);
        assert!(is_person || printed.contains(&own), "{printed}");
        // A `pattern` line of the site may give every user a topic.
        let writes = !is_person || before.has_acl() && before.allows(Some(name), "topic", "write", &own);
        for (kind, access, what, expected) in [
            ("topic", "write", own.as_str(), writes),
            ("topic", "read", &format!("cmd/{name}/x"), true),
            ("topic", "write", &format!("cmd/{name}/x"), false),
            ("topic", "write", "sensors/other", false),
            ("topic", "read", "sensors/other", is_person),
            ("queue", "read", "work", way == "operator"),
            ("queue", "configure", "work", false),
            ("exchange", "write", "amq.default", false),
        ] {
            assert_eq!(
                after.allows(Some(name), kind, access, what),
                expected,
                "{way} {name}: {access} {what}"
            );
        }
    }
    // Some sites have a bridge to which their own ACL gives no right, which only a start accepts.
    done(&daemon, &["check-config", "--for-start"]);
}

#[test]
fn a_new_login_has_only_its_own_rights_and_the_others_keep_theirs() {
    Seeds::new(0..effort(4, 100)).run(play);
}

#[test]
fn setup_limits_earlier_certificates_and_keeps_what_needs_no_login() {
    let (open, remote) = (free_address(), free_address());
    let extra = format!(
        "[listener.open]\nkind = 'mqtt'\nbind = '{open}'\nallow_anonymous = true\n\
         [bridge.up]\nurl = 'mqtt://{remote}'\ntopics = ['$plant/# in 1']\n"
    );
    let daemon = Daemon::new("first-acl", &extra);
    done(&daemon, &["cert", "gateway"]);
    issue(&daemon, "early", &[]);
    set_up(&daemon);
    let may_write = |client, topic| Access::read(&daemon).allows(client, "topic", "write", topic);
    for client in [Some("ann"), Some("bridge.up"), None] {
        assert!(may_write(client, "cmd/x") && may_write(client, "$plant/x"), "{client:?}");
    }
    assert!(may_write(Some("early"), "sensors/early") && !may_write(Some("early"), "sensors/other"));

    let rules = read(&daemon, "gateway/acl");
    set_up(&daemon);
    assert_eq!(read(&daemon, "gateway/acl"), rules);
    issue(&daemon, "early", &["--topic", "tele/early"]);
    done(&daemon, &["device", "add", "early", "--keep", "--topic", "stat/early"]);
    assert!(
        ["sensors/early", "tele/early", "stat/early"].iter().all(|topic| may_write(Some("early"), topic))
    );
}

#[test]
fn a_password_file_without_an_acl_keeps_its_topics_and_its_devices() {
    let mut daemon = Daemon::new("without-acl", "");
    let auth = daemon.write_users(&["meter"], "");
    daemon.configure(&(auth.replace("acl_file = 'acl'", "") + "failed_delay = '0s'\n"));
    daemon.start_listening();
    set_up(&daemon);
    assert!(!Access::read(&daemon).has_acl());
    let printed = done_with_input(&daemon, &["user", "add", "boiler", "--password-stdin"], "secret");
    assert_has(&printed, &["it has full rights for ann, meter", "boiler has these rights"]);
    assert_has(&done(&daemon, &["status", "--json"]), &["mqtts"]);

    log_in(&daemon, "boiler", "secret").unwrap().publish("sensors/forged", "1");
    log_in(&daemon, "meter", "secret").unwrap().publish("sensors/anything", "2");
    let stored = || done(&daemon, &["query", "readings", "--format", "jsonl"]);
    wait_until("the reading", || stored().contains("sensors/anything"));
    assert!(!stored().contains("forged"));
    assert!(log_in(&daemon, "meter", "wrong").is_none());
    assert_has(&crate::support::verbs::run(&daemon, &["device", "ls"]).1, &["meter"]);
    assert_has(&refused(&daemon, &["user", "add", "boiler"], 1), &["exists already"]);
    refused(&daemon, &["user", "add", "x", "--topic", "x", "--role", "viewer"], 2);
}

#[test]
fn a_password_alone_makes_no_unlimited_login_unless_the_settings_ask_for_that() {
    let mut daemon = Daemon::new("password-alone", "");
    let auth = daemon.write_users(&["ann"], "").replace("acl_file = 'acl'", "");
    daemon.configure(&(auth + "admins = ['ann']\n"));
    daemon.start_listening();
    let remote = |name: &str| {
        Request::new("POST", &format!("/api/v1/users/{name}"))
            .login("ann:secret")
            .body("x")
            .send(&daemon)
            .status
    };
    let [own, other] = ["passwd", "other"].map(|name| daemon.folder().join(name).display().to_string());
    let add = |file| ["user", "add", "pump", "--password-stdin", "--password-file", file];
    assert_has(&refused(&daemon, &add(own.as_str()), 1), &["no ACL file", "`gatewayd user add pump`"]);
    assert_eq!(remote("fan"), 422);
    done_with_input(&daemon, &add(other.as_str()), "x");

    write(&daemon, "gateway.d/10-open.toml", "auth.acl_file = ''\n");
    assert_has(&done_with_input(&daemon, &add(own.as_str()), "x"), &["may use every topic"]);
    assert_eq!([remote("fan"), remote("uplink.cloud")], [200, 422]);
}

#[test]
fn a_name_that_is_no_level_of_a_topic_gets_only_the_topics_that_are_named() {
    let daemon = hand_written("");
    let long = "x".repeat(80);
    let may =
        |name: &str, access, topic: &str| Access::read(&daemon).allows(Some(name), "topic", access, topic);
    for name in ["hub.example/pump/?api-version=2021-04-12", "+", "no#1", long.as_str()] {
        let printed = done_with_input(&daemon, &["user", "add", name, "--password-stdin"], "secret");
        assert_eq!(printed.contains("has no topic"), name != long, "{printed}");
        done(&daemon, &["device", "add", name, "--keep", "--topic", "tele/pump"]);
        assert!(log_in(&daemon, name, "secret").is_some() && may(name, "write", "tele/pump"));
        assert!(!may(name, "write", "sensors/other") && !may(name, "read", "cmd/other"));
        done(&daemon, &["device", "rm", name]);
        assert!(!read(&daemon, "acl").contains("tele/pump"));
    }
}

#[test]
fn an_import_without_an_acl_after_setup_keeps_its_topics() {
    let daemon = Daemon::new("import-after-setup", "");
    set_up(&daemon);
    let path = |name| daemon.folder().join(name).display().to_string();
    write(&daemon, "old-passwd", &read(&daemon, "gateway/passwd").replace("ann:", "meter:"));
    write(
        &daemon,
        "mosquitto.conf",
        &format!("listener 1884 127.0.0.1\npassword_file {}\n", path("old-passwd")),
    );
    let (source, output) = (path("mosquitto.conf"), path("gateway.d/mosquitto.toml"));
    done(&daemon, &["import", "mosquitto", "--source", &source, "--output", &output]);
    let may_write = |client, topic| Access::read(&daemon).allows(Some(client), "topic", "write", topic);
    assert!(may_write("meter", "anything"));

    let file = path("old-passwd");
    assert_has(&refused(&daemon, &["user", "add", "pump", "--password-file", &file], 1), &["no ACL file"]);
    done(&daemon, &["device", "add", "pump"]);
    assert!(
        may_write("meter", "anything") && may_write("pump", "sensors/pump") && !may_write("pump", "anything")
    );
}

#[test]
fn an_operator_peeks_and_moves_but_deletes_no_queue() {
    let daemon =
        hand_written("[queue.work]\nbind = [{ key = 'sensors.#' }]\n[queue.other]\ndeclare = true\n");
    done_with_input(&daemon, &["user", "add", "carl", "--role", "operator", "--password-stdin"], "secret");
    log_in(&daemon, "meter", "secret").unwrap().publish("sensors/meter", "33");
    let ask = |method, path| Request::new(method, path).login("carl:secret").send(&daemon);
    assert_eq!(ask("GET", "/api/v1/queues/work/messages").json()[0]["payload"], "33");
    assert_eq!(ask("POST", "/api/v1/queues/work/move?to=other").status, 200);
    assert_eq!(ask("GET", "/api/v1/queues/other/messages").json()[0]["payload"], "33");
    assert_eq!(ask("DELETE", "/api/v1/queues/other").status, 403);
}
