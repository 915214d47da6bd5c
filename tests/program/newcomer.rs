//! A newcomer's mistakes with files, folders, ports and verbs: each gets one message that says where, at
//! which key and what to do, and the documented exit status. Mistakes in the text of the configuration alone
//! are in `config_mistakes.rs`, which has the message of each word for word.

use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::support::mistakes::{CHECK, Mistake, Newcomer};

/// Users and rules.
const LISTS: [Mistake; 9] = [
    (
        "a password file that is not there",
        "[auth]\npassword_file = '{d}/none'",
        CHECK,
        78,
        &["gateway.toml:2:1: auth.password_file: {d}/none cannot be read: No such file"],
    ),
    (
        "a password in clear text",
        "[auth]\npassword_file = '{d}/clear'",
        CHECK,
        78,
        &["{d}/clear:1:5: not a password hash", "a password in clear text is refused"],
    ),
    (
        "a user without a password",
        "[auth]\npassword_file = '{d}/bare'",
        CHECK,
        78,
        &["{d}/bare:1:1: not a line of the form NAME:HASH"],
    ),
    (
        "a password file that is not text",
        "[auth]\npassword_file = '{d}/server.der'",
        CHECK,
        78,
        &["{d}/server.der:1:", "the text is not UTF-8"],
    ),
    (
        "a rule with an unknown word",
        "[auth]\nacl_file = '{d}/acl-word'",
        CHECK,
        78,
        &["{d}/acl-word:2:1: unknown word \"topics\"", "a line starts with user, topic, pattern"],
    ),
    (
        "a rule with an unknown access",
        "[auth]\nacl_file = '{d}/acl-access'",
        CHECK,
        78,
        &["{d}/acl-access:1:"],
    ),
    (
        "a rule with a bad filter",
        "[auth]\nacl_file = '{d}/acl-filter'",
        CHECK,
        78,
        &["{d}/acl-filter:1:14: not a topic filter", "before its last level"],
    ),
    (
        "a rule without a filter",
        "[auth]\nacl_file = '{d}/acl-empty'",
        CHECK,
        78,
        &["{d}/acl-empty:1:", "is missing"],
    ),
    (
        "rules that are not text",
        "[auth]\nacl_file = '{d}/latin1'",
        CHECK,
        78,
        &["{d}/latin1:1:7: the text is not UTF-8"],
    ),
];

/// The gateway does not start.
const STARTS: [Mistake; 9] = [
    (
        "a port that is taken",
        "[listener.mqtt]\nbind = '127.0.0.1:{taken}'",
        "run",
        1,
        &[
            "gateway.toml:2:1: listener.mqtt.bind: cannot listen on 127.0.0.1:{taken}",
            "`ss -ltnp sport = :{taken}` names it",
        ],
    ),
    (
        "an address of another machine",
        "[listener.mqtt]\nbind = '192.0.2.1:1883'\nallow_anonymous = true",
        "run",
        1,
        &["gateway.toml:2:1: listener.mqtt.bind: cannot listen on 192.0.2.1:1883", "`ip address` shows"],
    ),
    (
        "a socket in a folder that is not there",
        "[listener.mqtt]\nbind = 'unix:{d}/none/mqtt.sock'",
        "run",
        1,
        &[
            "gateway.toml:2:1: listener.mqtt.bind: cannot listen on unix:{d}/none/mqtt.sock: the folder does not exist",
        ],
    ),
    ("a state folder below a file", "[storage]\npath = '{d}/clear/state'", "run", 1, &["{d}/clear/state"]),
    (
        "a state folder that is a file",
        "[storage]\npath = '{d}/clear'",
        "run",
        1,
        &["gateway.toml:2:1: storage.path: state folder {d}/clear: "],
    ),
    (
        "a state folder that nobody may write",
        "[storage]\npath = '/proc/gatewayd'",
        "run",
        1,
        &["/proc/gatewayd"],
    ),
    ("a state folder that another gateway uses", "[storage]\npath = '{d}/busy'", "run", 1, &["{d}/busy"]),
    (
        "two listeners on one port",
        "[listener.a]\nkind = 'mqtt'\nbind = '127.0.0.1:1883'",
        "run",
        78,
        &["gateway.toml:3:1: listener.a.bind: 127.0.0.1:1883 is taken by listener mqtt"],
    ),
    (
        "a bad route",
        "[ingest.a]\ntopics = ['a/#/b']",
        "run",
        78,
        &["gateway.toml:2:11: ingest.a.topics: 'a/#/b' has `#` before its last level"],
    ),
];

/// Verbs.
const VERBS: [Mistake; 15] = [
    (
        "status of no daemon",
        "",
        "status",
        3,
        &["no gateway answers on {d}/state/control.sock", "is it running?"],
    ),
    (
        "reload of no daemon",
        "",
        "reload",
        3,
        &["no gateway answers on {d}/state/control.sock", "is it running?"],
    ),
    ("query of no daemon", "", "query readings", 3, &["no gateway answers on", "is it running?"]),
    ("a check of no daemon", "", "status --check", 3, &["no gateway answers on", "is it running?"]),
    (
        "status with a typo in the file",
        "[limit]",
        "status",
        78,
        &["gateway.toml:3:2: limit", "did you mean [limits]?"],
    ),
    (
        "reload with a typo in the file",
        "[limit]",
        "reload",
        78,
        &["gateway.toml:3:2: limit", "did you mean [limits]?"],
    ),
    ("a verb that is none", "", "start", 2, &["'start'", "--help"]),
    ("a misspelt verb", "", "statsu", 2, &["'statsu'", "status"]),
    ("an option that is none", "", "status --jsn", 2, &["'--jsn'", "--json"]),
    ("a query without a name", "", "query", 3, &["no gateway answers on"]),
    ("a user without a file", "", "user add ann --password-stdin", 1, &["set password_file under [auth]"]),
    ("a user with a colon", "", "user add a:b --password-file {d}/users --password-stdin", 2, &["colon"]),
    ("a user that is not there", "", "user rm eve --password-file {d}/users", 1, &["eve"]),
    ("a shell that nobody has", "", "completions tcsh", 2, &["'tcsh'", "bash"]),
    (
        "a configuration that is not there",
        "",
        "check-config --config {d}/none.toml",
        78,
        &["{d}/none.toml: cannot be read"],
    ),
];

/// The configuration itself.
const FILES: [(&str, &str, &str); 4] = [
    ("a configuration that is a folder", "{d}", "{d}: cannot be read: Is a directory"),
    ("a configuration that is not text", "{d}/server.der", "the text is not UTF-8"),
    ("a configuration in Latin-1", "{d}/latin1", "{d}/latin1:1:7: not valid TOML: the text is not UTF-8"),
    ("Mosquitto's configuration", "{d}/mosquitto.conf", "{d}/mosquitto.conf:1:10: not valid TOML"),
];

#[test]
fn users_and_rules() {
    let newcomer = Newcomer::new("newcomer-lists");
    for mistake in LISTS {
        newcomer.make(mistake);
    }
}

#[test]
fn a_gateway_that_does_not_start() {
    let newcomer = Newcomer::new("newcomer-starts");
    // Another gateway in the folder `busy`.
    let busy = newcomer.folder.join("busy.toml");
    let quiet = "[listener.mqtt]\nenabled = false\n[listener.amqp]\nenabled = false\n[listener.http]\nenabled = false\n";
    fs::write(&busy, newcomer.filled(&format!("{quiet}[storage]\npath = '{{d}}/busy'\n"))).unwrap();
    let mut other = Command::new(crate::daemon::program())
        .args(["run", "--config", busy.to_str().unwrap()])
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let start = Instant::now();
    while !newcomer.folder.join("busy/control.sock").exists() {
        assert!(start.elapsed() < Duration::from_secs(30), "the other gateway does not start");
        std::thread::sleep(Duration::from_millis(5));
    }
    let made = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        for (what, config, command, status, says) in STARTS {
            // A folder of its own and no other listeners, unless the mistake is about them.
            let mut whole = config.to_owned();
            for name in ["mqtt", "amqp", "http"] {
                if !whole.contains(&format!("[listener.{name}]")) && status == 1 {
                    whole.push_str(&format!("\n[listener.{name}]\nenabled = false"));
                }
            }
            if !whole.contains("[storage]") {
                whole.push_str("\n[storage]\npath = '{d}/state'");
            }
            newcomer.make((what, whole.leak(), command, status, says));
        }
    }));
    other.kill().unwrap();
    other.wait().unwrap();
    if let Err(panic) = made {
        std::panic::resume_unwind(panic);
    }
}

#[test]
fn verbs() {
    let newcomer = Newcomer::new("newcomer-verbs");
    for (what, config, command, status, says) in VERBS {
        let config: &'static str = format!("[storage]\npath = '{{d}}/state'\n{config}\n").leak();
        newcomer.make((what, config, command, status, says));
    }
}

#[test]
fn files_that_are_no_configuration() {
    let newcomer = Newcomer::new("newcomer-files");
    for (what, file, says) in FILES {
        let (file, says) = (newcomer.filled(file), newcomer.filled(says));
        let (code, error) = newcomer.run(&["check-config", "--config", &file]);
        assert_eq!(code, Some(78), "{what}: {error}");
        assert!(error.contains(&says) && error.ends_with("1 error\n"), "{what}: {error}");
    }
}
