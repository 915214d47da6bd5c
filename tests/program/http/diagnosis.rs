//! What `trace`, `doctor` and `support` tell an operator who looks for a fault.

use serde_json::{Value, json};

use crate::daemon::Daemon;
use crate::support::http::{Request, get, publish};
use crate::support::mqtt::{self, leave_session};
use crate::support::verbs::{done, printed, run};

fn step<'a>(trace: &'a Value, name: &str) -> &'a Value {
    trace["steps"].as_array().unwrap().iter().find(|step| step["step"] == name).unwrap()
}

#[test]
fn a_filter_is_traced_and_near_misses_are_named() {
    let daemon = Daemon::started("trace-filter", "");
    leave_session(&daemon, "one-topic", "sensors/y");
    done(&daemon, &["trace", "sensors/+"]);
    for topic in ["/sensors/x", "Sensors/x", "sensors/y", "sensors/z", "sensors/z/deeper", "other/x"] {
        mqtt::publish(&daemon, topic, "1");
    }
    let trace = get(&daemon, "/api/v1/trace?topic=sensors/%2B").json();
    assert_eq!(step(&trace, "authenticated")["count"], 7, "logins count after their clients have left");
    assert_eq!(
        (&step(&trace, "allowed")["count"], &step(&trace, "allowed")["last"]["topic"]),
        (&json!(2), &json!("sensors/z"))
    );
    assert_eq!([&trace["takers"][0]["name"], &trace["takers"][1]["name"]], ["readings", "one-topic"]);

    let shown = printed(&daemon, &["trace", "sensors/x"]);
    for expected in
        ["ALMOST THIS TOPIC", "/sensors/x  a leading slash", "Sensors/x   upper and lower case", "! a client"]
    {
        assert!(shown.contains(expected), "{expected} is not in\n{shown}");
    }
}

#[test]
fn a_trace_shows_nothing_that_its_caller_may_not_read() {
    let mut daemon = Daemon::new("trace-rights", "");
    let users = daemon.write_users(&["ann", "bob"], "user ann\ntopic #\nuser bob\ntopic sensors/bob\n");
    daemon.configure(&(users + "operators = ['bob']"));
    daemon.start_listening();
    let trace =
        |topic| Request::get(&format!("/api/v1/trace?topic={topic}")).login("bob:secret").send(&daemon);
    assert_eq!([trace("sensors/%23").status, trace("pay/%23").status], [200, 403]);
    for (user, topic) in [("ann", "sensors/ann"), ("ann", "Sensors/ann"), ("bob", "/sensors/bob")] {
        Request::publish(&format!("topic={topic}"), "{hidden").login(&format!("{user}:secret")).send(&daemon);
    }
    let seen = trace("sensors/%23");
    assert!(!seen.body.contains("hidden") && !seen.body.contains("ensors/ann"), "{}", seen.body);
    assert_eq!(
        [&seen.json()["near_misses"][0]["topic"], &seen.json()["near_misses"][0]["denied"]],
        [&json!("/sensors/bob"), &json!(true)]
    );
}

#[test]
fn a_mistyped_password_is_no_problem_and_a_problem_is_not_healthy() {
    let mut daemon = Daemon::new("doctor-json", "");
    let users = daemon.write_users(&["ann"], "user ann\ntopic #\n");
    for file in ["passwd", "acl"] {
        let private = std::os::unix::fs::PermissionsExt::from_mode(0o600);
        std::fs::set_permissions(daemon.folder().join(file), private).unwrap();
    }
    daemon.configure(&(users + "failed_delay = '0s'"));
    daemon.start_listening();
    assert_eq!(Request::get("/api/v1/status").login("ann:typo").send(&daemon).status, 401);
    let (code, out, _) = run(&daemon, &["doctor", "--json"]);
    let findings: Vec<Value> = serde_json::from_str(&out).unwrap();
    assert_eq!(code, Some(0), "{out}");
    assert!(findings.contains(&json!({ "level": "ok", "text": "gateway: healthy" })), "{out}");
    assert!(
        findings
            .iter()
            .any(|one| one["level"] == "note" && one.to_string().contains("1 times denied to login"))
    );

    std::fs::write(daemon.folder().join("passwd"), "broken\n").unwrap();
    let (code, out, _) = run(&daemon, &["doctor"]);
    assert!(code == Some(1) && out.contains("passwd:1:1: not a line") && !out.contains("healthy"), "{out}");
}

#[test]
fn a_problem_names_the_actions_that_mend_it() {
    let daemon = Daemon::started("remedies", "[queue.session]\nmessages_max = 1");
    leave_session(&daemon, "retired", "a");
    (0..2).for_each(|_| mqtt::publish(&daemon, "a", "1"));
    let problem = &get(&daemon, "/api/v1/status").json()["problems"][0];
    let remedies = json!([
        { "action": "acknowledge_losses", "name": "retired", "mark": 1 },
        { "action": "remove_session", "name": "retired" },
    ]);
    assert_eq!(problem["remedies"], remedies);
}

#[test]
fn the_file_for_support_has_no_secret_and_no_payload() {
    let far_end = crate::daemon::free_address();
    let uplink = format!("[uplink.cloud]\nurl = 'amqp://gw:hunter2@{far_end}'\nsource = ['sensors/#']\n");
    let hook = format!(
        "[uplink.hook]\nurl = 'http://{far_end}/hunter5?key=hunter6'\nheaders = {{ X-Api-Key = 'hunter7' }}\n"
    );
    let rule = "[rule.any]\nraise = 'exists(recipe)'\n";
    let mut daemon = Daemon::started("support", &(uplink + &hook + rule));
    for payload in ["{hunter4", "{\"recipe\": \"hunter3\"}"] {
        publish(&daemon, "topic=sensors/a&retain=true", payload);
    }
    crate::daemon::wait_until("the alarm", || get(&daemon, "/api/v1/status").json()["alarms"]["raised"] == 1);
    let file = daemon.folder().join("support.txt");
    done(&daemon, &["support", file.to_str().unwrap()]);
    let text = std::fs::read_to_string(&file).unwrap();
    let version = format!("running gateway: {}", env!("CARGO_PKG_VERSION"));
    for expected in [&version, "kernel: ", "[uplink.cloud]", "clock: set", "\"uptime_s\"", "INFO listening"] {
        assert!(text.contains(expected), "{expected} is not in\n{text}");
    }
    assert!(!text.contains("hunter") && !text.contains("not available"), "{text}");

    daemon.terminate();
    daemon.configure("[limit]");
    let text = printed(&daemon, &["support", "-"]);
    assert!(text.contains("none answers") && text.contains("did you mean [limits]?"), "{text}");
}
