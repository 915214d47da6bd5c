//! The command line of the real program: exit codes, which stream says what, the options that verbs share, and the
//! files that verbs write.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use gatewayd_auth::Users;
use serde_json::Value;

use crate::daemon::{Daemon, wait_until};
use crate::support::http::publish;
use crate::support::mqtt::leave_session;
use crate::support::verbs::{printed, run};

/// A folder for one test, where the program finds neither configuration nor state of this machine.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let folder = std::env::temp_dir().join(format!("gatewayd-cli-{name}-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        Self(folder)
    }

    fn write(&self, name: &str, text: &str) -> String {
        let path = self.0.join(name);
        fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    fn run(&self, arguments: &[&str], input: impl AsRef<[u8]>) -> (Option<i32>, String, String) {
        let mut child = Command::new(crate::daemon::program())
            .args(arguments)
            .env_clear()
            .env("STATE_DIRECTORY", self.0.join("state"))
            .current_dir(&self.0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        // The program may end without reading.
        drop(child.stdin.take().unwrap().write_all(input.as_ref()));
        let Output { status, stdout, stderr } = child.wait_with_output().unwrap();
        (status.code(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}

#[test]
fn exit_codes_are_as_documented() {
    let folder = Folder::new("exit");
    let sound = folder.write("sound.toml", "[limits]\ninflight_max = 5\n");
    let wrong = folder.write("wrong.toml", "[limits]\ninflight_maks = 5\n");
    let code = |arguments: &[&str]| folder.run(arguments, "").0;
    assert_eq!(code(&["--version"]), Some(0));
    assert_eq!(code(&["user", "add", "--help"]), Some(0));
    assert_eq!(code(&["completions", "bash"]), Some(0));
    assert_eq!(code(&["check-config", "--config", &sound]), Some(0));
    assert_eq!(code(&["fly"]), Some(2));
    assert_eq!(code(&["user"]), Some(2));
    assert_eq!(code(&["status", "--config", &sound]), Some(3));
    assert_eq!(code(&["status", "--check", "--config", &sound]), Some(3));
    for verb in ["run", "check-config", "status"] {
        let (code, out, err) = folder.run(&[verb, "--config", &wrong], "");
        assert_eq!((code, out.as_str()), (Some(78), ""), "{verb}");
        let expected =
            format!("{wrong}:2:1: limits.inflight_maks: unknown key; did you mean inflight_max?\n");
        assert!(err.starts_with(&expected), "{verb}: {err}");
    }
    assert_eq!(code(&["run", "--config", "missing.toml"]), Some(78));
}

#[test]
fn what_is_shown_can_be_fed_back() {
    let folder = Folder::new("shown");
    let config =
        folder.write("gateway.toml", "[limits]\ninflight_max = 5\n[queue.'big*']\nmessages_max = 1\n");
    let (_, shown, err) = folder.run(&["check-config", "--show-effective", "--config", &config], "");
    assert_eq!(err, "");
    let again = folder.write("again.toml", &shown);
    let (code, twice, _) = folder.run(&["check-config", "--show-effective", "--config", &again], "");
    assert_eq!((code, twice), (Some(0), shown));
}

#[test]
fn a_user_is_added_and_the_password_appears_nowhere() {
    let folder = Folder::new("user");
    let config = folder.write("gateway.toml", "[auth]\npassword_file = 'passwd'\n");
    let add = ["user", "add", "ada", "--password-stdin", "--config", &config];
    let (code, out, err) = folder.run(&add, "s3cret word\n");
    assert_eq!(code, Some(0), "{err}");
    assert!(out.contains("sensors/ada/#") && !format!("{out}{err}").contains("s3cret"), "{out}");
    let file = fs::read(folder.0.join("passwd")).unwrap();
    let users = Users::parse(&file).unwrap();
    assert!(users.entry("ada").unwrap().verify(b"s3cret word"));
    assert!(String::from_utf8(file).unwrap().starts_with("ada:$7$10000$"));
    assert_eq!(folder.run(&["check-config", "--config", &config], "").0, Some(0));
    assert_eq!(folder.run(&["user", "rm", "ada", "--config", &config], "").0, Some(0));
    // Standard input is no terminal, so there is nobody to ask.
    let (code, _, err) = folder.run(&["user", "add", "bob", "--config", &config], "");
    assert_eq!((code, err.as_str()), (Some(1), "no terminal to ask on: use --password-stdin\n"));
}

#[test]
fn users_that_are_added_at_once_are_all_there() {
    let folder = &Folder::new("at-once");
    let config = &folder.write("gateway.toml", "[auth]\npassword_file = 'passwd'\n");
    std::thread::scope(|scope| {
        for name in ["a", "b", "c", "d", "e", "f", "g", "h"] {
            let add = ["user", "add", name, "--password-stdin", "--iterations", "100", "--config", config];
            scope.spawn(move || assert_eq!(folder.run(&add, "x").0, Some(0)));
        }
    });
    assert_eq!(fs::read_to_string(folder.0.join("passwd")).unwrap().matches(":$7$100$").count(), 8);
}

fn text_of(daemon: &Daemon, line: &str) -> String {
    printed(daemon, &line.split(' ').collect::<Vec<_>>())
}

fn json_of(daemon: &Daemon, line: &str) -> Value {
    serde_json::from_str(&text_of(daemon, &format!("{line} --json"))).unwrap()
}

#[test]
fn lists_of_events_take_a_span_and_all_times_follow_the_zone() {
    let mut daemon = Daemon::new("spans", "[rule.warm]\nraise = 'value > 5'\n[auth]\nacl_file = 'acl'\n");
    fs::write(daemon.folder().join("acl"), "topic sensors/#\n").unwrap();
    daemon.start_listening();
    leave_session(&daemon, "away", "sensors/#");
    publish(&daemon, "topic=sensors/a&retain=true", r#"{"value": 9}"#);
    publish(&daemon, "topic=forbidden", "1");
    for verb in ["query", "export", "delete"] {
        let (code, _, notes) = run(&daemon, &[verb, "readings", "--since", "1h", "--until", "2h"]);
        assert!(code == Some(0) && notes.contains("--since is not before --until"), "{verb}: {notes}");
    }
    let events =
        [("alarm history", "time_ms"), ("client disconnects", "ended_at_ms"), ("denial ls", "last_at_ms")];
    for (verb, member) in events {
        let rows = |span: &str| json_of(&daemon, &format!("{verb} {span}")).as_array().unwrap().clone();
        wait_until(verb, || rows("--since 1y").len() == 1);
        let at_ms = rows("--since 1y")[0][member].as_i64().unwrap();
        assert_eq!(rows(&format!("--since {at_ms} --until {}", at_ms + 1)).len(), 1, "{verb}");
        assert_eq!(rows(&format!("--until {at_ms}")).len(), 0, "{verb}");
        assert_eq!(rows(&format!("--since {}", at_ms + 1)).len(), 0, "{verb}");
    }
    let others = [
        "status",
        "collection ls",
        "storage usage",
        "retained ls",
        "queue peek away",
        "session show away",
        "trace sensors/a",
        "rule test warm",
        "alarm mute warm --for 1y",
    ];
    for verb in events.map(|(verb, _)| verb).into_iter().chain(others) {
        let text = text_of(&daemon, &format!("{verb} --zone Asia/Tokyo"));
        assert!(text.contains("+09:00") && !text.contains('Z'), "{verb}: {text}");
    }
}

#[test]
fn verbs_of_every_kind_print_json() {
    let daemon = Daemon::started(
        "json",
        "[ingest.readings]\ntime = 'ts'\n[collection.readings]\nretention = '100y'\n",
    );
    publish(&daemon, "topic=sensors/a", r#"{"ts": "2026-07-01T20:00:00Z", "a": 1, "b": {"c": 7}}"#);
    wait_until("the reading", || json_of(&daemon, "query readings")[0]["a"] == 1);
    assert!(text_of(&daemon, "query readings --plot --field b.c").ends_with("b.c, last 7\n"));
    assert_eq!(json_of(&daemon, "export readings")["a"], 1);
    assert_eq!(json_of(&daemon, "collection ls")[0]["name"], "readings");
    assert_eq!(json_of(&daemon, "reload")["connections_ended"], 0);
    assert_eq!(json_of(&daemon, "delete readings --until 2026-07-02 --zone Asia/Tokyo")["deleted"], 0);
    assert_eq!(json_of(&daemon, "delete readings --since 2026-07-02 --zone Asia/Tokyo")["deleted"], 1);
    text_of(&daemon, "cert gateway");
    assert_eq!(json_of(&daemon, "cert ls")[1]["kind"], "gateway");
    let (code, report, _) =
        run(&daemon, &["ingest", "test", "--topic", "sensors/#", "--payload", "1", "--json"]);
    assert_eq!(code, Some(1));
    assert!(report.starts_with(r#"{"exit":1,"output":"no message can have this topic"#), "{report}");
}

#[test]
fn an_output_replaces_no_state_and_its_failure_is_told() {
    let daemon = Daemon::started("outputs", "");
    for verb in ["backup", "support"] {
        let (code, _, err) = run(&daemon, &[verb, daemon.state().join("gateway.redb").to_str().unwrap()]);
        assert!(code == Some(1) && err.contains("part of a gateway's state"), "{verb}: {err}");
        let file = daemon.folder().join(verb);
        fs::write(&file, "").unwrap();
        printed(&daemon, &[verb, file.to_str().unwrap()]);
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600, "{verb}");
    }
    for verb in [&["status"][..], &["collection", "ls", "--json"]] {
        let mut command = Command::new(crate::daemon::program());
        command.args(verb).arg("--config").arg(daemon.config());
        let output = command.stdout(fs::File::create("/dev/full").unwrap()).output().unwrap();
        assert!(output.stderr.starts_with(b"gatewayd: No space left"), "{output:?}");
    }
}

#[test]
fn a_backup_is_restored_from_a_pipe_into_a_relative_folder() {
    let backup = Daemon::started("relative", "").command(&["backup", "-"]).stdout;
    let folder = Folder::new("relative");
    folder.write("gateway.toml", "[storage]\npath = 'here'\n");
    let restore = |file| folder.run(&["restore", "--force", "--config", "gateway.toml", file], &backup);
    for file in ["-", "/dev/stdin"] {
        let (code, out, err) = restore(file);
        assert!(code == Some(0) && out.starts_with("here: restored"), "{file}: {err}");
    }
    assert!(restore("absent").2.starts_with("absent: No such file"));
}

#[test]
fn a_value_that_cannot_take_effect_is_warned_of_at_its_line() {
    let folder = Folder::new("futile");
    let bridge = "gateway.labels.site = 'Hall #2'\n[bridge.'a.b']\nurl = 'mqtt://localhost'";
    let with_topics = format!("{bridge}\ntopics = 'a'");
    for (table, line) in [
        ("[listener.mqtt]", "mode = '0600'"),
        ("[listener.mqtt]", "group = 'plant'"),
        ("[listener.mqtt]", "origins = '*'"),
        ("[listener.mqtt]", "announce = 'rabbitmq'"),
        ("[ingest.readings]", "time_format = 's'"),
        ("[ingest.readings]", "time_zone = 'Asia/Tokyo'"),
        ("[limits]", "keep_alive_max = '500ms'"),
        ("[storage]", "path = '~/state'"),
        ("[uplink.a]\nurl = 'amqp://localhost'", "address = '/queues/a'"),
        (bridge, "topics = '# out 1 a/ {room}/'"),
        (bridge, "topics = '\"a out'"),
        (&with_topics, "alpn = 'mqtt'"),
        (&with_topics, "state_topic = 'state/{site}'"),
        (&with_topics, "batch.messages = 9\nprotocol = 'mqtt311'"),
    ] {
        folder.write("g.toml", &format!("{table}\n{line}\n"));
        let (code, _, err) = folder.run(&["check-config", "--config", "g.toml"], "");
        let place = format!("warning: g.toml:{}:", table.lines().count() + 1);
        assert!(code == Some(0) && err.starts_with(&place), "{line}: {err}");
    }
}

#[test]
fn support_for_a_wrong_file_tells_nothing_of_another_gateway() {
    let usual = Daemon::started("usual", "");
    let folder = Folder::new("other");
    std::os::unix::fs::symlink(usual.state(), folder.0.join("state")).unwrap();
    for (path, is_other) in [("", false), ("path = 'other'", true)] {
        folder.write("g.toml", &format!("[storage]\nwrong = 1\n{path}\n"));
        let (_, out, _) = folder.run(&["support", "--config", "g.toml", "-"], "");
        assert_eq!(out.contains("running gateway: none answers"), is_other, "{out}");
    }
}

#[test]
fn a_script_gets_times_in_utc_except_in_tables_of_readings() {
    let daemon = Daemon::started("piped-times", "[gateway]\ntime_zone = 'Asia/Tokyo'");
    publish(&daemon, "topic=sensors/a&retain=true", "1");
    wait_until("the reading", || text_of(&daemon, "query readings").contains("sensors/a"));
    for (verb, is_local) in [
        ("status", false),
        ("retained ls", false),
        ("trace sensors/a", false),
        ("storage usage", true),
        ("query readings --format table", true),
    ] {
        let mut command = Command::new(crate::daemon::program());
        command.args(verb.split(' ')).arg("--config").arg(daemon.config()).env("TZ", "Asia/Tokyo");
        let text = String::from_utf8(command.output().unwrap().stdout).unwrap();
        assert_eq!((text.contains("+09:00"), text.contains('Z')), (is_local, !is_local), "{verb}: {text}");
    }
}
