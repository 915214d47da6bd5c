//! Drivers in the program, on real sockets: the guide, secrets, set-points and trials. The simulator has the failures.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::Command;
use std::sync::mpsc;
use std::thread;

use serde_json::{Value, json};

use crate::daemon::{Daemon, wait_until};
use crate::support::http::get;
use crate::support::verbs::{done, printed, run};

/// Serves one connection after the other, in place of a socket unit. Returns the table of the driver `press`.
fn listen(daemon: &Daemon, serve: impl FnMut(UnixStream) + Send + 'static) -> String {
    let listener = UnixListener::bind(daemon.folder().join("d.sock")).unwrap();
    thread::spawn(move || listener.incoming().map_while(Result::ok).for_each(serve));
    "[driver.press]\nsocket = 'd.sock'\nevery = '1h'\n".to_owned()
}

fn requests(stream: &UnixStream) -> impl Iterator<Item = Value> {
    BufReader::new(stream).lines().map_while(|line| line.ok()?.parse().ok())
}

/// A driver that answers each line with `answer`.
pub fn answering(daemon: &Daemon, answer: &'static str) -> String {
    listen(daemon, move |stream| requests(&stream).for_each(|_| drop(writeln!(&stream, "{answer}"))))
}

fn wait_for_list(daemon: &Daemon, text: &str) {
    wait_until(text, || get(daemon, "/api/v1/drivers").body.contains(text));
}

#[test]
fn the_driver_of_the_guide_reads_a_probe_and_reports_its_loss() {
    let guide = fs::read_to_string("docs/guides/write-a-driver.md").unwrap();
    let block = |part: &str| {
        let mut blocks = guide.split("```").skip(1).step_by(2);
        blocks.find(|block| block.contains(part)).unwrap().split_once('\n').unwrap().1
    };
    let mut daemon = Daemon::new("driver-guide", "");
    let probe = daemon.folder().join("28-0316a2794aff");
    fs::create_dir(&probe).unwrap();
    fs::write(probe.join("temperature"), "-562\n").unwrap();

    let script = block("#!/bin/sh").replace("/sys/bus/w1/devices", daemon.folder().to_str().unwrap());
    let (ended, has_ended) = mpsc::channel();
    listen(&daemon, move |stream| {
        let (input, output) = (OwnedFd::from(stream.try_clone().unwrap()), OwnedFd::from(stream));
        ended.send(Command::new("sh").args(["-c", &script]).stdin(input).stdout(output).status()).ok();
    });
    let socket = block("[Socket]").lines().find_map(|line| line.strip_prefix("ListenStream=")).unwrap();
    daemon.configure(&block("[driver.").replace(socket, "d.sock"));
    daemon.start_listening();

    wait_until("its tile has the unit", || printed(&daemon, &["tile", "ls"]).contains("°C"));
    for step in block("$ sudo gatewayd driver test").split("$ sudo gatewayd ").skip(1) {
        let (command, output) = step.split_once('\n').unwrap();
        assert_eq!(printed(&daemon, &Vec::from_iter(command.split(' '))), output);
    }
    done(&daemon, &["reload"]);
    assert!(printed(&daemon, &["tile", "ls"]).contains("°C"));
    assert!(get(&daemon, "/metrics").body.contains("gatewayd_driver_up{driver=\"cellar\"} 1"));

    fs::remove_dir_all(probe).unwrap();
    let (code, _, err) = run(&daemon, &["driver", "test", "cellar"]);
    assert!(code == Some(1) && err.contains("the probe does not answer"), "{err}");
    assert!(run(&daemon, &["doctor"]).1.contains(block("reports:").trim()));

    daemon.configure("");
    done(&daemon, &["reload"]);
    wait_until("the driver has ended", || has_ended.try_recv().is_ok());
}

#[test]
fn large_settings_and_a_changed_secret_reach_a_driver_that_prints_first() {
    const KEY: &str = "-----BEGIN KEY-----\nhunter2\n-----END KEY-----";
    let mut daemon = Daemon::new("driver-secret", "");
    let (sender, received) = mpsc::channel();
    let table = listen(&daemon, move |stream| {
        // More than the socket holds, in both directions.
        (&stream).write_all(format!("{}\n", " ".repeat(100_000)).repeat(4).as_bytes()).unwrap();
        for line in requests(&stream).filter(|line| line.get("settings").is_some()) {
            writeln!(&stream, "{}", json!({ "_problem": format!("bad key {}", line["settings"]["key"]) }))
                .ok();
            sender.send(line["settings"].clone()).ok();
        }
    });
    let nodes: String = (0..5000).map(|n| format!("n{n} = 'nsu=urn:plant;s={n:040}'\n")).collect();
    let (key, drop_ins) = (daemon.folder().join("key.pem"), daemon.config().with_extension("d"));
    fs::create_dir(&drop_ins).unwrap();
    fs::write(drop_ins.join("nodes.toml"), format!("[driver.press.settings.nodes]\n{nodes}")).unwrap();
    daemon.configure(&format!("{table}settings.key.file = 'key.pem'"));
    assert!(run(&daemon, &["check-config"]).2.contains("driver.press.settings: cannot read the secret"));

    fs::write(&key, KEY).unwrap();
    daemon.start_listening();
    wait_for_list(&daemon, "bad key");
    let settings = received.recv().unwrap();
    assert_eq!((&settings["key"], settings["nodes"].as_object().unwrap().len()), (&json!(KEY), 5000));
    assert!(!(get(&daemon, "/api/v1/status").body + &daemon.log()).contains("hunter2"));

    // `transfer` packs these files.
    let config =
        gatewayd_test_support::setup::parse_config(&format!("{table}settings.a = [{{ file = '/k' }}]"));
    assert_eq!(gatewayd_host::named_files::named_by(&config.unwrap()).0, [std::path::Path::new("/k")]);

    fs::write(&key, "renewed").unwrap();
    assert!(done(&daemon, &["reload"]).contains("driver.press"));
    wait_until("the driver has the new key", || received.try_recv().is_ok_and(|new| new["key"] == "renewed"));
}

#[test]
fn a_set_point_writes_through_a_driver_unless_that_is_on_trial() {
    let mut daemon = Daemon::new("driver-trial", "");
    let table = listen(&daemon, |stream| {
        for line in requests(&stream) {
            writeln!(&stream, "{}", json!({ "_reply": line["write"], "value": 7 })).ok();
        }
    });
    daemon.configure(&format!("{table}[setpoint.t]\ntopic = 'sensors/press'\nvalues = 7\nusers = []"));
    daemon.start_listening();
    wait_for_list(&daemon, "\"ok\"");
    assert!(printed(&daemon, &["setpoint", "set", "t", "7"]).contains("verified"));

    let candidate = daemon.folder().join("new.toml");
    let apply = |old: &str, new: &str, timeout: &str| {
        fs::write(&candidate, fs::read_to_string(daemon.config()).unwrap().replace(old, new)).unwrap();
        run(&daemon, &["trial", "apply", candidate.to_str().unwrap(), "--settle", "0s", "--timeout", timeout])
    };
    let (code, _, err) = apply("d.sock", "misspelt.sock", "1s");
    assert!(code == Some(1) && err.contains("driver press is"), "{err}");

    assert_eq!(apply("'1h'", "'2h'", "1m").0, Some(0));
    let (_, out, err) = run(&daemon, &["setpoint", "set", "t", "7"]);
    assert!((out + &err).contains("on trial"));
    done(&daemon, &["trial", "confirm"]);
    done(&daemon, &["setpoint", "set", "t", "7"]);
}

#[test]
fn a_missing_socket_the_gateways_own_and_a_flood_are_named() {
    let mut daemon = Daemon::new("driver-faults", "");
    let table = listen(&daemon, |mut stream| {
        stream.write_all(&[b"{}\n".repeat(3000), b"{\"n\":1}\n".to_vec()].concat()).unwrap();
        requests(&stream).for_each(drop);
    });
    std::os::unix::fs::symlink(daemon.state().join("control.sock"), daemon.folder().join("own")).unwrap();
    daemon.configure(&format!("{table}[driver.own]\nsocket = 'own'\n[driver.gone]\nsocket = 'gone'"));
    daemon.start_listening();

    for told in ["this socket is the gateway's own", "No such file", "is slowed down"] {
        wait_for_list(&daemon, told);
    }
    wait_until("reading resumes", || get(&daemon, "/api/v1/drivers").json()[2]["published"] == 1);
    assert!(run(&daemon, &["doctor"]).1.contains("gone does not exist; start its socket unit"));
}

#[test]
fn a_caption_finds_a_field_that_the_tile_does_not_list() {
    let mut daemon = Daemon::new("driver-wide", "");
    let reading: Value = (100..200).map(|n| (format!("f{n}"), n)).collect();
    let mut spare = reading.clone();
    spare["_topic"] = "spare".into();
    daemon.configure(&answering(&daemon, format!("{reading}\n{spare}").leak()));
    daemon.start_listening();
    wait_until("both have a tile", || printed(&daemon, &["tile", "ls"]).contains("sensors/press/spare"));

    for (field, warning) in [("f150", "f150 was 150"), ("f199", "f199 was 199"), ("f200", "no field f200")] {
        let (_, out, err) =
            run(&daemon, &["caption", "set", "--topic", "sensors/press", "--field", field, "--high", "5"]);
        let told = out + &err;
        assert!(told.contains(warning) && told.contains("no field") == (field == "f200"), "{told}");
    }

    run(&daemon, &["caption", "set", "--topic", "sensors/press", "--name", "Main"]);
    let (_, out, err) = run(&daemon, &["tile", "replace", "Main", "--with", "sensors/press/spare"]);
    assert!(format!("{out}{err}").contains("has not sent f200:"), "{out}{err}");
}
