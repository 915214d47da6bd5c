//! The real daemon on a flash that fails, hangs, or loses what was not synced. kill -9 shows none of these.

mod board;
mod read_only;

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use board::Board;
use gateway_bench::packet::{self, ConnectOptions, Publish};

use crate::daemon::{Daemon, PATIENCE, program};
use crate::support::http::{self, get};
use crate::support::mqtt::{self, Client, leave_session, resume};
use crate::support::verbs::run;
use crate::tool::Tool;

/// A board with a persistent session that is away.
fn board(name: &str, flags: &[&str]) -> Board {
    let board = Board::start(name, flags);
    leave_session(&board.daemon, "keeper", "log/#");
    board
}

/// Publishes a message of several pages, which the store's thread writes, without waiting for its PUBACK.
fn begin_publish(board: &Board) -> Client {
    let mut client = Client::new(&board.daemon);
    client.send("log/late", "x".repeat(30_000), 1, false);
    client
}

fn queued(board: &Board) -> u64 {
    let status = board.daemon.command(&["status", "--json"]).stdout;
    serde_json::from_slice::<serde_json::Value>(&status).unwrap()["sessions"]["queued"].as_u64().unwrap()
}

#[test]
fn a_power_cut_in_the_middle_of_a_sync_keeps_what_was_acknowledged() {
    for unsynced_percent in [0, 50] {
        let mut board = board("flash-cut", &[]);
        let bodies: Vec<_> = (0..20).map(|number| format!("{number:02}").repeat(50_000)).collect();
        for body in &bodies {
            mqtt::publish(&board.daemon, "log/a", body);
        }
        board.wait_until("rows move", |board| board.daemon.folder().join("state/backlog.redb").exists());
        mqtt::publish(&board.daemon, "sensors/a", r#"{"value":71.5}"#);
        board.set("hangs");
        let _torn = begin_publish(&board);
        board.wait_until("a sync hangs", Board::is_hanging);
        board.cut_power(unsynced_percent);
        assert!(queued(&board) >= 20 && !board.daemon.log().contains("damaged"));
        assert!(resume(&board.daemon, "keeper", 20) == bodies);
        assert!(get(&board.daemon, "/api/v1/collections/readings/query").body.contains("71.5"));
    }
}

/// The test above can fail: without either kind of sync a cut loses the message. The daemon starts even then.
#[test]
fn syncs_that_do_nothing_are_noticed() {
    for (flags, kept) in [(&[][..], 1), (&["ignores-files"], 0), (&["ignores-folder"], 0)] {
        let mut board = board("flash-lies", flags);
        mqtt::publish(&board.daemon, "log/a", "x");
        board.cut_power(0);
        assert_eq!(queued(&board), kept, "{flags:?}");
    }
}

#[test]
fn a_failing_flash_acknowledges_nothing_until_it_works_again() {
    let mut board = board("flash-fails", &[]);
    board.set("fails");
    let mut by_mqtt = begin_publish(&board);
    let by_http = http::publish(&board.daemon, "topic=log/http", "x");
    assert_eq!(by_http.status, 503, "{}", by_http.body);
    assert!(!by_mqtt.is_acknowledged());
    assert_eq!(get(&board.daemon, "/readyz").status, 503);
    assert!(!board.daemon.command(&["status", "--check"]).status.success());
    board.feeds();
    board.wait_until("the watchdog is fed: a restart would lose what waits", |board| board.feeds() > 0);
    board.clear("fails");
    by_mqtt.wait_acknowledged();
    assert_eq!(get(&board.daemon, "/readyz").status, 200);
    board.cut_power(0);
    assert!(queued(&board) >= 1);
}

#[test]
fn the_backlog_is_delivered_while_the_flash_fails() {
    let board = board("flash-delivers", &[]);
    let bodies: Vec<_> = (0..20).map(|number| format!("{number:02}").repeat(50_000)).collect();
    for body in &bodies {
        mqtt::publish(&board.daemon, "log/a", body);
    }
    for file in ["state/backlog.redb", "state/gateway.essentials"] {
        board.wait_until(file, |board| board.daemon.folder().join(file).exists());
    }

    board.set("fails");
    let mut waiting = begin_publish(&board);
    board.wait_until("the store fails", |board| get(&board.daemon, "/readyz").status == 503);
    assert!(resume(&board.daemon, "keeper", 20) == bodies);
    board.clear("fails");
    waiting.wait_acknowledged();
}

#[test]
fn a_hanging_flash_starves_the_watchdog_while_live_messages_flow() {
    let board = board("flash-hangs", &[]);
    // Takes the lazy record of the session along.
    begin_publish(&board).wait_acknowledged();
    board.set("hangs");
    let mut waiting = begin_publish(&board);
    board.wait_until("a sync hangs", Board::is_hanging);
    board.wait_until("the watchdog misses ten feeds", |board| {
        std::thread::sleep(Duration::from_secs(1));
        board.feeds() == 0
    });
    let mut live = Client::new(&board.daemon).subscribed("live", 0);
    let mut sender = Client::new(&board.daemon);
    sender.send("live", "flows", 0, false);
    assert_eq!(live.receive(), "flows");
    assert!(!waiting.is_acknowledged());
    board.clear("hangs");
    waiting.wait_acknowledged();
    board.wait_until("the watchdog is fed again", |board| board.feeds() > 0);
}

/// After quick syncs the core thread may be the one that hangs, and then it reads the repeats only afterwards.
#[test]
fn a_message_that_is_repeated_while_its_sync_hangs_is_stored_once() {
    let board = board("flash-repeats", &["ignores-files", "ignores-folder"]);
    let mut sensor = Client::new(&board.daemon);
    (0..100).for_each(|number| sensor.publish("log/a", number.to_string()));

    board.set("hangs");
    sensor.send("log/a", "last", 1, false);
    board.wait_until("a sync hangs", Board::is_hanging);
    for _ in 0..3 {
        sensor.repeat("log/a", "last");
        std::thread::sleep(Duration::from_millis(100));
    }
    board.clear("hangs");
    sensor.wait_acknowledged();
    sensor.publish("log/a", "next");
    assert_eq!(queued(&board), 102);
}

#[test]
fn a_stop_completes_the_exchanges_of_qos_2_that_it_has_answered_and_begins_no_more() {
    let board = board("stop-qos-2", &[]);
    let mut sensor = TcpStream::connect(board.daemon.mqtt()).unwrap();
    sensor.set_read_timeout(Some(PATIENCE)).unwrap();
    let publish = |id| Publish { dup: false, qos: 2, retain: false, topic: b"log/a", id, payload: b"x" };
    let mut packets = Vec::new();
    packet::encode_connect(&mut packets, &ConnectOptions::clean("sensor"));
    packet::encode_publish(&mut packets, &publish(1));
    sensor.write_all(&packets).unwrap();
    let mut connack_and_pubrec = [0; 8];
    sensor.read_exact(&mut connack_and_pubrec).unwrap();
    assert_eq!(connack_and_pubrec[4..], [0x50, 2, 0, 1]);

    // Other clients are not kept waiting for it. Its PUBREL comes behind its next message.
    let mut other = Client::new(&board.daemon);
    board.begin_stop();
    assert!(!other.is_closed_unacknowledged());
    packets.clear();
    packet::encode_publish(&mut packets, &publish(2));
    packet::encode_pubrel(&mut packets, 1);
    sensor.write_all(&packets).unwrap();
    let mut rest = Vec::new();
    sensor.read_to_end(&mut rest).unwrap();
    assert_eq!(rest, [0x70, 2, 0, 1], "only the PUBCOMP");
}

#[test]
fn a_stop_during_a_slow_sync_acknowledges_what_has_come_and_takes_no_more() {
    let mut board = board("flash-stop", &[]);
    let mut live = Client::new(&board.daemon).subscribed("log/#", 0);
    let mut late_by_http = TcpStream::connect(board.daemon.http()).unwrap();
    let mut late_by_mqtt = Client::new(&board.daemon);
    // Takes the lazy record of the session along.
    begin_publish(&board).wait_acknowledged();
    board.set("hangs");
    let mut in_sync = begin_publish(&board);
    board.wait_until("a sync hangs", Board::is_hanging);
    let mut behind_it = begin_publish(&board);
    for _ in 0..3 {
        live.receive();
    }

    board.begin_stop();
    board.wait_until("the listeners close", |board| TcpStream::connect(board.daemon.http()).is_err());
    late_by_mqtt.send("log/late", "x", 1, false);
    let request =
        "POST /api/v1/publish?topic=log/late HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    late_by_http.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    late_by_http.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 503") && answer.contains("stopping"), "{answer}");

    board.clear("hangs");
    in_sync.wait_acknowledged();
    behind_it.wait_acknowledged();
    assert!(late_by_mqtt.is_closed_unacknowledged());
    board.daemon.wait_for_log("stopped cleanly");

    board.cut_power(0);
    assert_eq!(queued(&board), 3);
}

#[test]
fn a_stalled_series_thread_shows_in_status_metrics_readiness_and_the_watchdog() {
    let board = board("flash-stalls", &[]);
    let daemon = &board.daemon;
    mqtt::publish(daemon, "sensors/a", "1");
    board.set("series-hangs");
    // A backup begins with a flush of the readings.
    let (file, config) = (daemon.folder().join("backup"), daemon.config());
    let arguments = ["backup", file.to_str().unwrap(), "--config", config.to_str().unwrap()];
    let backup = Tool::start(daemon, program(), &arguments);
    board.wait_until("a sync hangs", Board::is_hanging);

    let (code, said, _) = run(daemon, &["status", "--check"]);
    assert!(code == Some(1) && said.contains("their thread has been busy for"), "{code:?}: {said}");
    assert!(get(daemon, "/metrics").body.contains("\ngatewayd_healthy 0\n"));
    assert_eq!(get(daemon, "/readyz").status, 503);
    mqtt::publish(daemon, "log/a", "flows");
    board.wait_until("the watchdog misses five feeds", |board| {
        std::thread::sleep(Duration::from_millis(500));
        board.feeds() == 0
    });

    board.clear("series-hangs");
    backup.succeed();
    assert_eq!(run(daemon, &["status", "--check"]).0, Some(0));
    assert_eq!(get(daemon, "/readyz").status, 200);
    board.wait_until("the watchdog is fed again", |board| board.feeds() > 0);
}

#[test]
fn another_format_of_redb_ends_with_status_78_and_untouched_files() {
    let mut daemon = Daemon::started("flash-format", "gateway_bytes_max = \"32MiB\"\n");
    mqtt::publish(&daemon, "sensors/a", "1");
    daemon.terminate();
    let state = daemon.folder().join("state");
    let files =
        || ["gateway.journal", "gateway.redb", "series.redb"].map(|name| fs::read(state.join(name)).unwrap());
    for (name, format) in [("series.redb", 4), ("gateway.redb", 2)] {
        let mut content = fs::read(state.join(name)).unwrap();
        (content[64], content[192]) = (format, format);
        fs::write(state.join(name), content).unwrap();
        let (before, ended) = (files(), daemon.command(&["run"]));
        let said = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.code(), Some(78), "{said}");
        assert!(said.contains(&format!("{name} has redb format {format}")), "{said}");
        assert!(files() == before);
    }
}

#[test]
fn files_that_a_reload_has_accepted_are_synced() {
    let board = Board::start("flash-reload", &[]);
    let folder = board.daemon.folder();
    let files = [("gateway.d/rules.toml", "auth.acl_file = '../acl'\n"), ("acl", "topic readwrite log/#\n")];
    fs::create_dir_all(folder.join("gateway.d")).unwrap();
    for (name, text) in files {
        fs::write(folder.join(name), text).unwrap();
        assert_eq!(board.synced(&folder.join(name)), None);
    }
    assert_eq!(run(&board.daemon, &["reload"]).0, Some(0));
    for (name, text) in files {
        assert_eq!(board.synced(&folder.join(name)).as_deref(), Some(text));
    }
}
