//! The real daemon on a file system that turns read-only, with a second gateway as its remote broker and its pager.

use std::fs;
use std::io::Write;
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

use gatewayd_codec::amqp091::method::queue;
use gatewayd_codec::amqp091::{FieldTable, encode_heartbeat, encode_method};
use gatewayd_test_support::{effort, frames};
use serde_json::Value;

use crate::daemon::{Daemon, PATIENCE, free_address, program, wait_until};
use crate::support::http::get;
use crate::support::mqtt::{Client, leave_session};
use crate::trickles::ahead::Ahead;

/// The publisher is at most so many readings ahead of the remote broker, so the uplink keeps up.
const AHEAD_READINGS_MAX: u64 = 1000;
/// What the process may grow by while it cannot write. A full collection of tiny readings takes about 75 MiB.
const GROWTH_MIB_MAX: u64 = 96;

struct Site {
    near: Ahead,
    remote: Daemon,
}

impl Site {
    /// A gateway that has stored and forwarded one reading, and whose file system then turns read-only.
    fn start(name: &str, storage_keys: &str) -> Self {
        // The remote gateway stores nothing, which saves time.
        let remote = Daemon::started("remote", "[ingest.nothing]\ntopics = ['nothing']");
        let (mqtt, http) = (remote.mqtt(), remote.http());
        let settings = format!(
            "{storage_keys}\n[caption.all]\ntopic = 'sensors/+'\nhigh = {{ value = 5 }}\n\
             [bridge.cloud]\nurl = 'mqtt://{mqtt}'\ntopics = 'sensors/# out 1'\nheartbeat = '0s'\n\
             [uplink.pager]\nurl = 'http://{http}/api/v1/publish?topic=pages'\nsource = ['alarms/#']"
        );
        let mut near = Ahead::new(name, &settings);
        near.preload("flash/read_only.c");
        near.start(program());

        let mut cloud = Client::new(&remote).subscribed("sensors/#", 0);
        Client::new(&near.daemon).publish("sensors/a", r#"{"value":1}"#);
        assert_eq!(cloud.receive(), r#"{"value":1}"#);
        fs::write(near.daemon.folder().join("read-only"), "").unwrap();
        Self { near, remote }
    }

    /// Every reading reaches the remote broker, once and in order. Returns how many there were.
    fn forward_readings(&self, qos: u8) -> u64 {
        let count = effort(21_000, 100_000);
        let reading = |number: u64| format!(r#"{{"value":1,"number":{}}}"#, 1_000_000 + number);
        let mut cloud = Client::new(&self.remote).subscribed("sensors/#", 0);
        let mut device = Client::new(&self.near.daemon);
        let (start, before_mib) = (Instant::now(), self.near.peak_mib());
        for step in 0..count + AHEAD_READINGS_MAX {
            if step < count {
                device.send("sensors/a", reading(step), qos, false);
            }
            if let Some(number) = step.checked_sub(AHEAD_READINGS_MAX) {
                assert_eq!(cloud.receive(), reading(number));
            }
            if step % AHEAD_READINGS_MAX == 0 {
                // This reads the acknowledgements that have come.
                device.is_acknowledged();
            }
        }
        device.wait_acknowledged();

        let growth_mib = self.near.peak_mib() - before_mib;
        println!(
            "QoS {qos}: {count} readings arrived in {:.1?}; memory grew by {growth_mib} MiB",
            start.elapsed()
        );
        assert!(growth_mib <= GROWTH_MIB_MAX);
        assert!(!self.is_ready(), "the file system is read-only");
        count
    }

    fn page_an_hour_later(&mut self) {
        self.near.pass(Duration::from_secs(3600));
        let mut pager = Client::new(&self.remote).subscribed("pages", 0);
        Client::new(&self.near.daemon).send("sensors/a", r#"{"value":9}"#, 0, false);
        let page: Value = serde_json::from_str(&pager.receive()).unwrap();
        assert_eq!(page["state"], "raised", "{page}");
    }

    /// Writes work again. After a kill, each of the readings so far is stored or on a receipt, and a new one is stored.
    fn resume_storing(&mut self, readings: u64) {
        fs::remove_file(self.near.daemon.folder().join("read-only")).unwrap();
        wait_until("the gateway is ready", || {
            // The pause before the next retry need not pass in real time.
            self.near.pass(Duration::from_secs(1));
            self.is_ready()
        });
        Client::new(&self.near.daemon).publish("sensors/b", r#"{"value":2.75}"#);

        self.near.start(program());
        let daemon = &self.near.daemon;
        assert!(get(daemon, "/api/v1/collections/readings/query?topic=sensors/b").body.contains("2.75"));
        let sum = |route: &str, keys: &[&str]| -> u64 {
            let rows = get(daemon, route).json();
            let cells =
                rows.as_array().unwrap().iter().flat_map(|row| keys.iter().map(move |key| &row[*key]));
            cells.map(|cell| cell.as_u64().unwrap()).sum()
        };
        let (stored, lost) =
            (sum("/api/v1/collections", &["readings"]), sum("/api/v1/losses", &["messages"]));
        println!("{stored} readings are stored, and {lost} are on receipts");
        assert_eq!(stored + lost, readings + 1, "{}", get(daemon, "/api/v1/losses").body);
    }

    fn is_ready(&self) -> bool {
        get(&self.near.daemon, "/readyz").status == 200
    }
}

fn forward_page_and_resume(mut site: Site, qos: u8) {
    let forwarded = site.forward_readings(qos);
    site.page_an_hour_later();
    // One reading came before the failure, and one was too warm.
    site.resume_storing(forwarded + 2);
}

#[test]
fn readings_with_qos_0_are_forwarded_and_a_limit_pages() {
    forward_page_and_resume(Site::start("read-only-0", ""), 0);
}

#[test]
fn readings_with_qos_1_are_forwarded_if_they_may_be_acknowledged_from_memory() {
    forward_page_and_resume(Site::start("read-only-1", "acknowledge_from_memory = true"), 1);
}

#[test]
fn by_default_a_publisher_with_qos_1_waits_and_the_problem_says_so() {
    let mut site = Site::start("read-only-wait", "");
    let mut device = Client::new(&site.near.daemon);
    device.send("sensors/a", r#"{"value":2}"#, 1, false);
    wait_until("the store fails", || !site.is_ready());

    site.page_an_hour_later();
    assert!(!device.is_acknowledged());
    let status = String::from_utf8(site.near.daemon.command(&["status"]).stdout).unwrap();
    assert!(status.contains("QoS 1"), "{status}");

    site.resume_storing(3);
}

#[test]
fn a_gateway_that_starts_on_a_read_only_card_forwards_and_pages() {
    let mut site = Site::start("read-only-start", "");
    site.near.start(program());
    let status = get(&site.near.daemon, "/api/v1/status").body;
    assert!(status.contains("the flash fails"), "{status}");

    // The uplink may send the first reading again, since its delivery was not recorded.
    let mut cloud = Client::new(&site.remote).subscribed("sensors/c", 0);
    Client::new(&site.near.daemon).send("sensors/c", r#"{"value":3}"#, 0, false);
    assert_eq!(cloud.receive(), r#"{"value":3}"#);
    site.page_an_hour_later();
    site.resume_storing(3);
}

#[test]
fn a_connection_that_waits_for_a_reply_ends_when_its_client_has_gone() {
    let site = Site::start("read-only-gone", "");
    let declare = queue::Declare {
        queue: "orders",
        passive: false,
        durable: true,
        exclusive: false,
        auto_delete: false,
        no_wait: false,
        arguments: FieldTable::EMPTY,
    };
    let mut input = frames::opening();
    encode_method(&mut input, 1, &declare).unwrap();
    encode_heartbeat(&mut input);

    // The first client is paused before the gateway knows of the failure, and the second after that.
    for _ in 0..2 {
        let mut client = TcpStream::connect(site.near.daemon.amqp()).unwrap();
        client.set_read_timeout(Some(PATIENCE)).unwrap();
        client.write_all(&input).unwrap();
        client.shutdown(Shutdown::Write).unwrap();
        std::io::copy(&mut client, &mut std::io::sink()).expect("the gateway closes the connection");
        wait_until("the store fails", || !site.is_ready());
    }
}

#[test]
fn half_closed_redis_clients_get_their_replies_and_lock_nobody_out() {
    // A `QUIT` stays unhandled input until the reply before it has left.
    for (last_command, replies) in [("", ":2\r\n"), ("QUIT\r\n", ":2\r\n+OK\r\n")] {
        let redis = free_address();
        let settings =
            format!("[limits]\nconnections_max = 10\n[listener.redis]\nkind = 'redis'\nbind = '{redis}'");
        let mut near = start_alone("read-only-redis", &settings);
        let mut watcher = Client::new(&near.daemon).subscribed("sensors/#", 0);
        fs::write(near.daemon.folder().join("read-only"), "").unwrap();

        let mut scripts = Vec::new();
        for _ in 0..20 {
            let mut script = TcpStream::connect(redis).unwrap();
            script.set_read_timeout(Some(PATIENCE)).unwrap();
            script.write_all(format!("PUBLISH sensors/a 1\r\n{last_command}").as_bytes()).unwrap();
            script.shutdown(Shutdown::Write).unwrap();
            assert_eq!(watcher.receive(), "1");
            wait_until("the store fails", || get(&near.daemon, "/readyz").status != 200);
            scripts.push(script);
        }

        fs::remove_file(near.daemon.folder().join("read-only")).unwrap();
        wait_until("the gateway is ready", || {
            near.pass(Duration::from_secs(1));
            get(&near.daemon, "/readyz").status == 200
        });
        // The watcher has the tenth connection.
        let answers = scripts.iter().map(|script| std::io::read_to_string(script).unwrap_or_default());
        assert_eq!(answers.filter(|answer| !answer.is_empty()).collect::<Vec<_>>(), [replies; 9]);
    }
}

#[test]
fn the_problem_and_the_log_say_that_an_interval_acknowledges_from_memory() {
    let mut near = Ahead::new("read-only-interval", "[ingest.readings]\ndurability = '1s'");
    near.preload("flash/read_only.c");
    near.start(program());
    fs::write(near.daemon.folder().join("read-only"), "").unwrap();
    let mut device = Client::new(&near.daemon);
    device.publish("sensors/a", "1");
    wait_until("the store fails", || get(&near.daemon, "/readyz").status != 200);

    (0..6).for_each(|_| device.publish("sensors/a", "2"));
    let status = get(&near.daemon, "/api/v1/status").body;
    assert!(status.contains("with an interval, and a restart now loses 7 messages"), "{status}");
    near.pass(Duration::from_secs(60));
    near.daemon.wait_for_log("acknowledgements come from memory");
}

fn start_alone(name: &str, settings: &str) -> Ahead {
    let mut near = Ahead::new(name, settings);
    near.preload("flash/read_only.c");
    near.start(program());
    near
}

/// Makes writes fail, and sends messages of a megabyte. Returns their publisher once all are routed.
fn flood_read_only(daemon: &Daemon, topic: &str, count: usize) -> Client {
    fs::write(daemon.folder().join("read-only"), "").unwrap();
    let mut device = Client::new(daemon);
    device.send("online", "1", 1, true);
    wait_until("the store fails", || get(daemon, "/readyz").status != 200);

    let mut watcher = Client::new(daemon).subscribed("end", 0);
    (0..count).for_each(|_| device.send(topic, "x".repeat(1_000_000), 1, false));
    device.send("end", "end", 0, false);
    assert_eq!(watcher.receive(), "end");
    device
}

#[test]
fn unacknowledged_messages_push_no_stored_one_out_of_memory() {
    let near = start_alone(
        "read-only-memory",
        "[limits]\nmemory_max = '32MiB'\n[queue.session]\nbytes_max = '64MiB'",
    );
    leave_session(&near.daemon, "keeper", "t/#");
    Client::new(&near.daemon).publish("t/a", "stored");
    flood_read_only(&near.daemon, "t/a", 50);
    assert!(Client::persistent(&near.daemon, "keeper").receive().starts_with("stored"));
}

/// Overfills the share of a queue that rejects, which a working flash would have moved to the backlog.
fn assert_refusals_are_not_acknowledged(topic: &str, further_settings: &str) {
    let settings = format!(
        "gateway_bytes_max = '17MiB'\n[limits]\nretained_bytes_max = '1MiB'\n\
         [queue.strict]\noverflow = 'reject'\nbind = [{{ exchange = 'amq.topic', key = 't.strict' }}]\n\
         {further_settings}"
    );
    let mut near = start_alone("read-only-reject", &settings);
    let mut device = flood_read_only(&near.daemon, topic, 10);

    fs::remove_file(near.daemon.folder().join("read-only")).unwrap();
    wait_until("the gateway is ready", || {
        near.pass(Duration::from_secs(1));
        get(&near.daemon, "/readyz").status == 200
    });
    assert!(device.is_closed_unacknowledged());
}

#[test]
fn a_large_message_that_finds_no_room_is_not_acknowledged() {
    assert_refusals_are_not_acknowledged("t/strict", "");
}

#[test]
fn a_message_whose_dead_letter_finds_no_room_is_not_acknowledged() {
    let jobs = "[queue.jobs]\narguments = { x-max-length = 1 }\nbind = [{ exchange = 'amq.topic', key = 't.jobs' }]\n\
                dead_letter = 'amq.default'\ndead_letter_key = 'strict'";
    assert_refusals_are_not_acknowledged("t/jobs", jobs);
}

#[test]
fn departed_publishers_lock_nobody_out_while_only_the_backlog_fails() {
    let near = start_alone(
        "read-only-backlog",
        "gateway_bytes_max = '17MiB'\n[limits]\nretained_bytes_max = '1MiB'\nconnections_max = 10\n\
         [queue.session]\nbytes_max = '64MiB'",
    );
    leave_session(&near.daemon, "keeper", "t/#");
    let payload = "x".repeat(60_000);
    let mut device = Client::new(&near.daemon);
    (0..100).for_each(|_| device.publish("t/a", &payload));

    fs::write(near.daemon.folder().join("read-only-backlog"), "").unwrap();
    let is_paused = (0..300).any(|_| {
        device.send("t/a", &payload, 1, false);
        (0..500).all(|_| {
            std::thread::sleep(Duration::from_millis(1));
            !device.is_acknowledged()
        })
    });
    assert!(is_paused);

    (0..30).for_each(|_| Client::new(&near.daemon).send("t/a", "gone", 1, false));
    let mut pager = Client::new(&near.daemon).subscribed("alarm", 0);
    Client::new(&near.daemon).send("alarm", "warm", 0, false);
    assert_eq!(pager.receive(), "warm");

    fs::remove_file(near.daemon.folder().join("read-only-backlog")).unwrap();
    device.wait_acknowledged();
}
