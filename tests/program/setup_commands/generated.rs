//! Random commands on random sites. No command changes the rights of another client, and a failed one changes no file.

use std::fs;
use std::net::TcpListener;
use std::process::Command;

use gatewayd_base::random::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use super::oracle::Access;
use super::{append, field, log_in, read, set_up, snapshot, write};
use crate::daemon::{Daemon, free_address, wait_until};
use crate::support::verbs::{done, run};

/// Names that both `device add` and `worker add` accept. The first three may belong to a client already.
const GOOD_NAMES: [&str; 12] = [
    "ann",
    "meter",
    "pump",
    "boiler",
    "cold room",
    "o'neil",
    "say \"hi\"",
    "$(id) `id`",
    "a\\b",
    "küche.1",
    "%u",
    "user x",
];
/// Only the name of a worker may have these characters.
const WORKER_NAMES: [&str; 4] = ["a/b", "c++", "no#1", "../up"];
const REFUSED_NAMES: [&str; 7] =
    ["two\nlines", "x\npattern readwrite #", "#note", " edge", "a:b", "uplink.cloud", ""];

const ACLS: [&str; 4] = [
    "user ann\ntopic readwrite #\nuser meter\ntopic write sensors/meter/#",
    "topic read public/#\r\npattern write sensors/%u/#\r\nuser pump\r\ntopic read cmd/#\r\n",
    "# Imported from RabbitMQ\npattern deny sensors/%u/secret\nuser meter\nqueue configure|write|read *\ntopic readwrite #\n",
    "",
];

pub(super) fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[usize::try_from(random.below(choices.len() as u64)).unwrap()]
}

/// A site, and the clients that it has. `None` stands for anonymous clients.
pub(super) fn site(random: &mut Random) -> (Daemon, Vec<Option<&'static str>>) {
    let daemon = Daemon::new("generated", "");
    let mut clients = vec![Some("ann")];
    let mut extra = String::new();
    let has_setup = random.below(3) > 0;
    if has_setup {
        set_up(&daemon);
        let variant = random.below(7);
        // An earlier release's `setup` has written no ACL file.
        if variant == 1 || random.below(2) == 0 {
            for file in ["gateway/acl", "gateway.d/05-acl.toml"] {
                fs::remove_file(daemon.folder().join(file)).ok();
            }
        }
        match variant {
            0 => {
                done(
                    &daemon,
                    &["cert", "device", "pump", "--output", daemon.folder().join("pump").to_str().unwrap()],
                );
                clients.push(Some("pump"));
            }
            1 => {
                write(&daemon, "company.pem", &read(&daemon, "gateway/certs/ca.pem"));
                write(
                    &daemon,
                    "gateway.d/91-ca.toml",
                    "[tls.server]\nclient_ca = '../company.pem'\ncrl = ''\n",
                );
                clients.push(Some("stranger"));
            }
            2 => {
                append(&daemon, "gateway/passwd", &read(&daemon, "gateway/passwd").replace("ann:", "meter:"));
                clients.push(Some("meter"));
            }
            // The layout that a board's setup file leaves.
            3 => {
                write(&daemon, "gateway/acl", pick(random, &ACLS));
                write(
                    &daemon,
                    "gateway.d/10-acl.toml",
                    &format!("[auth]\nacl_file = {:?}\n", daemon.folder().join("gateway/acl")),
                );
                write(&daemon, "gateway.d/60-admins.toml", "[auth]\nadmins = [\"ann\"]\n");
            }
            _ => {}
        }
    } else {
        let auth = daemon.write_users(&["ann", "meter"], pick(random, &ACLS));
        write(&daemon, "passwd", read(&daemon, "passwd").trim_end());
        extra += &if random.below(4) == 0 { auth.replace("acl_file = 'acl'", "") } else { auth };
        extra += "admins = ['ann']\n";
        clients.push(Some("meter"));
    }
    if random.below(5) == 0 {
        extra +=
            &format!("[listener.open]\nkind = 'mqtt'\nbind = '{}'\nallow_anonymous = true\n", free_address());
        clients.push(None);
    }
    if random.below(6) == 0 {
        extra += &format!("[bridge.up]\nurl = 'mqtt://{}'\ntopics = ['cmd/# in 1']\n", free_address());
        clients.push(Some("bridge.up"));
    }
    extra += pick(random, &["", "", "[ingest.plant]\ntopics = ['plant/+device/data']\n"]);
    daemon.configure(&extra);
    (daemon, clients)
}

/// The arguments that a shell passes to the printed test command.
fn test_arguments(printed: &str, program: &str) -> Vec<String> {
    let line = printed.lines().find_map(|line| line.split_once(&format!(" {program} "))).unwrap().1;
    let line = line.strip_suffix(')').unwrap_or(line);
    let output = Command::new("sh").args(["-c", &format!("printf '%s\\n' {line}")]).output().unwrap();
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

/// Checks a new login against what the command has printed.
fn check_new_login(daemon: &Daemon, is_running: bool, [kind, name]: [&str; 2], printed: &str, notes: &str) {
    let (access, password) = (Access::read(daemon), field(printed, "password"));
    assert_eq!(!access.has_acl(), notes.contains("are not limited"), "{notes}");
    let has_foreign_ca = daemon.folder().join("company.pem").exists();
    assert_eq!(access.has_acl(), !has_foreign_ca, "{notes}");
    let has_own_rules = !notes.contains(&format!("has rules for {name} already"));
    let has = |arguments: &[String], pair: [&str; 2]| arguments.windows(2).any(|found| found == pair);
    if kind == "worker" {
        assert!(has(&test_arguments(printed, "amqp-consume"), ["--queue", name]), "{printed}");
        assert_eq!(
            access.allows(Some(name), "queue", "read", name),
            !notes.contains("does not let"),
            "{notes}"
        );
        assert!(!has_own_rules || access.allows(Some(name), "queue", "read", name));
        assert!(!access.has_acl() || !access.allows(Some(name), "queue", "read", "other"));
    } else {
        let (topic, arguments) = (field(printed, "topic"), test_arguments(printed, "mosquitto_pub"));
        assert!([["-u", name], ["-t", topic]].iter().all(|pair| has(&arguments, *pair)), "{printed}");
        assert!(printed.contains(&format!("'-P {password}'")), "{printed}");
        assert_eq!(
            access.allows(Some(name), "topic", "write", topic),
            !notes.contains("does not let"),
            "{notes}"
        );
        assert!(!access.has_acl() || !access.allows(Some(name), "topic", "write", "sensors/other"));
        if is_running && has_own_rules {
            log_in(daemon, name, password).unwrap().publish(topic, r#"{"value": 1}"#);
            let quoted = serde_json::to_string(topic).unwrap();
            let collection = if topic.starts_with("plant") { "plant" } else { "readings" };
            wait_until("the reading", || {
                done(daemon, &["query", collection, "--format", "jsonl"]).contains(&quoted)
            });
        }
    }
    assert!(!daemon.log().contains(password));
}

/// Leaves the files as a `device add` does that is killed before it writes the drop-in for a first ACL file.
fn interrupt_first_add(daemon: &Daemon) {
    let before = snapshot(daemon);
    done(daemon, &["device", "add", "fan"]);
    for path in snapshot(daemon).keys().filter(|path| !path.ends_with("acl")) {
        let file = daemon.folder().join(path);
        match before.get(path) {
            _ if file.is_dir() => {}
            Some((_, text)) => fs::write(file, text).unwrap(),
            None => fs::remove_file(file).unwrap(),
        }
    }
}

/// Gives an added client another topic, or a new password. It loses no right, and no other client changes.
fn change_client(
    random: &mut Random,
    daemon: &Daemon,
    [kind, name]: [&str; 2],
    clients: &[Option<&str>],
    names: &[&str],
) {
    let topic = format!("tele/{}", pick(random, &GOOD_NAMES[..10]));
    let replaces_password = kind == "device" && random.below(3) == 0;
    let mut arguments = vec![kind, "passwd"];
    if !replaces_password {
        arguments = vec![kind, "add", "--keep", "--topic", &topic];
        arguments.extend(
            pick(random, &[None, Some("--bridge"), Some("--one-device")]).filter(|_| kind == "device"),
        );
    }
    arguments.extend(["--", name]);

    let (files, before) = (snapshot(daemon), Access::read(daemon));
    let (exit, out, err) = run(daemon, &arguments);
    let (story, after) = (format!("{arguments:?}: {out}{err}"), Access::read(daemon));
    if exit != Some(0) {
        assert!(err.contains("by hand") && snapshot(daemon) == files, "{story}");
        return;
    }
    assert_eq!(after.line_without_colon(), None, "{story}");
    for client in clients.iter().filter(|client| **client != Some(name)) {
        assert_eq!(
            after.standing(*client, names),
            before.standing(*client, names),
            "{client:?} after {story}"
        );
    }
    let [old, new] = [&before, &after].map(|access| access.standing(Some(name), names));
    assert!(old[1..].iter().all(|right| new.contains(right)), "{story}");
    assert_eq!(after.hash_of(name) != before.hash_of(name), replaces_password, "{story}");
    let access = if kind == "device" { "write" } else { "read" };
    assert!(replaces_password || after.allows(Some(name), "topic", access, &topic), "{story}");
}

fn play(seed: u64) {
    let mut random = Random::new(seed);
    let (mut daemon, mut clients) = site(&mut random);
    let is_running = random.below(4) > 0;
    if random.below(3) == 0 {
        let is_limited = !done(&daemon, &["device", "add", "fan", "--dry-run"]).contains("are not limited");
        interrupt_first_add(&daemon);
        done(&daemon, &["device", "add", "fan"]);
        assert_eq!(Access::read(&daemon).allows(Some("fan"), "topic", "write", "sensors/other"), !is_limited);
        clients.push(Some("fan"));
    }
    if is_running {
        daemon.start_listening();
    }
    let names = [&GOOD_NAMES[..], &WORKER_NAMES[..]].concat();
    let mut added: Vec<[&str; 2]> = Vec::new();
    // The removed logins for which a person has written rules.
    let mut reserved = Vec::new();

    for _ in 0..8 {
        let any_kind = pick(&mut random, &["device", "worker"]);
        let (step, [kind, name]) = match random.below(10) {
            0..=2 if !added.is_empty() => {
                (pick(&mut random, &["rm", "rm", "add"]), pick(&mut random, &added))
            }
            3 => ("rm", [any_kind, pick(&mut random, &GOOD_NAMES[..4])]),
            4 => ("add", [any_kind, pick(&mut random, &REFUSED_NAMES)]),
            _ => ("add", [any_kind, pick(&mut random, &names)]),
        };
        // A person appends a rule, which belongs to the last user in the file.
        let acl = ["gateway/acl", "acl"].into_iter().find(|name| daemon.folder().join(name).exists());
        if let Some(acl) = acl.filter(|_| random.below(4) == 0) {
            append(&daemon, acl, &format!("\ntopic read extra/{}/#\n", pick(&mut random, &GOOD_NAMES[..4])));
            // A command for another login would leave this edit waiting.
            if is_running {
                done(&daemon, &["reload"]);
            }
        }

        // Each obstacle makes another step fail: the first check, the writing of a file, or a whole reload.
        let taken = TcpListener::bind(free_address()).unwrap();
        let passwords = if daemon.folder().join("passwd").exists() { "passwd" } else { "gateway/passwd" };
        let obstacle = match random.below(12) {
            0 => Some(("gateway.d/99-edit.toml".to_owned(), "[limits]\nconections_max = 1\n".to_owned())),
            1 => Some((format!("{passwords}.new/x"), String::new())),
            2 if is_running => Some((
                "gateway.d/99-edit.toml".to_owned(),
                format!("[listener.x]\nkind = 'mqtt'\nbind = '{}'\n", taken.local_addr().unwrap()),
            )),
            _ => None,
        };
        obstacle.iter().for_each(|(file, text)| write(&daemon, file, text));
        let is_dry_run = obstacle.is_none() && random.below(8) == 0;

        let (files, before) = (snapshot(&daemon), Access::read(&daemon));
        let mut arguments = vec![kind, step];
        arguments.extend(is_dry_run.then_some("--dry-run"));
        arguments.extend((kind == "worker" && step == "rm").then_some("--drop-messages"));
        arguments.extend(["--", name]);
        let (exit, out, err) = run(&daemon, &arguments);
        let story = format!("{arguments:?}: {out}{err}");
        if exit != Some(0) || is_dry_run {
            assert_eq!(snapshot(&daemon), files, "{story}");
        }

        let after = Access::read(&daemon);
        assert_eq!(after.line_without_colon(), None, "{story}");
        let is_own_removal = step == "rm" && added.contains(&[kind, name]);
        for client in clients.iter().filter(|client| !is_own_removal || **client != Some(name)) {
            assert_eq!(
                after.standing(*client, &names),
                before.standing(*client, &names),
                "{client:?} after {story}"
            );
        }
        let is_refused = REFUSED_NAMES.contains(&name) || kind == "device" && WORKER_NAMES.contains(&name);
        let is_new = step == "add" && !clients.contains(&Some(name));
        let is_reserved = is_new && reserved.contains(&name);
        assert!(!is_reserved || exit != Some(0), "{story}");
        match &obstacle {
            _ if is_refused => assert!(exit == Some(2) || obstacle.is_some() && exit == Some(78), "{story}"),
            // A listener that cannot open is another edit, which keeps waiting.
            Some((_, text)) if text.starts_with("[listener") => {
                assert!(exit == Some(0) || is_reserved || !is_new && !is_own_removal, "{story}");
            }
            Some(_) => assert!(exit != Some(0) || !is_new && !is_own_removal, "{story}"),
            None => assert!(exit == Some(0) || is_reserved || !is_new && !is_own_removal, "{story}"),
        }
        if obstacle.is_some() {
            fs::remove_file(daemon.folder().join("gateway.d/99-edit.toml")).ok();
            fs::remove_dir_all(daemon.folder().join(format!("{passwords}.new"))).ok();
        }
        if exit != Some(0) || is_dry_run {
            continue;
        }

        if is_new {
            check_new_login(&daemon, is_running, [kind, name], &out, &err);
            added.push([kind, name]);
            clients.push(Some(name));
        } else if is_own_removal {
            assert_eq!(after.hash_of(name), None, "{story}");
            reserved.extend(err.contains("is still named in").then_some(name));
            added.retain(|other| *other != [kind, name]);
            clients.retain(|client| *client != Some(name));
        }
        if !added.is_empty() && random.below(2) == 0 {
            let client = pick(&mut random, &added);
            change_client(&mut random, &daemon, client, &clients, &names);
        }
        assert!(
            !is_running || !done(&daemon, &["status", "--json"]).contains("settings_not_loaded"),
            "{story}"
        );
    }
    // Some sites have a bridge to which their own ACL gives no right, which only a start accepts.
    done(&daemon, &["check-config", "--for-start"]);
}

#[test]
fn no_command_changes_another_clients_rights_and_a_failed_command_changes_no_file() {
    Seeds::new(0..effort(4, 100)).run(play);
}
