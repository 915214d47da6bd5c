//! The exact moments of heartbeats and of expiry.

use super::*;

/// The seconds at which heartbeats arrive and the one at which the connection ends, for an interval of 10 s
/// and a client that sends its heartbeats at `client_beats`.
fn heartbeats(client_beats: &[u64]) -> (Vec<u64>, Option<u64>) {
    let mut bench = Bench::new();
    let id = bench.open();
    let (mut heartbeat, mut seen) = (Vec::new(), Vec::new());
    encode_heartbeat(&mut heartbeat);
    for second in 1..100 {
        bench.pass(1000);
        if bench.take_bytes(id) == heartbeat {
            seen.push(second);
        }
        if bench.closed.contains(&id) {
            return (seen, Some(second));
        }
        if client_beats.contains(&second) {
            bench.gateway.receive(bench.now, id, &heartbeat);
        }
    }
    (seen, None)
}

#[test]
fn heartbeats_leave_twice_an_interval_and_two_missed_ones_end_the_connection() {
    assert_eq!(heartbeats(&[]), (vec![5, 10, 15], Some(20)));
    assert_eq!(heartbeats(&[19]), (vec![5, 10, 15, 20, 25, 30, 35], Some(39)));
}

#[test]
fn short_heartbeats_leave_twice_an_interval_too() {
    for heartbeat_s in [1, 2, 3] {
        let mut bench = Bench { heartbeat_s, ..Bench::new() };
        let id = bench.open();
        let mut heartbeat = Vec::new();
        encode_heartbeat(&mut heartbeat);
        let mut count = 0;
        // Timers fire a little late, as real ones do.
        for _ in 0..12_050 / 7 {
            bench.pass(7);
            bench.gateway.receive(bench.now, id, &heartbeat);
            count += u16::from(bench.take_bytes(id) == heartbeat);
        }
        assert_eq!(count, 24 / heartbeat_s);
    }
}

#[test]
fn a_message_expires_on_time_however_it_came_to_the_front() {
    for way in ["get", "consume", "overflow"] {
        let mut bench = Bench::new();
        let (id, undertaker) = (bench.open(), bench.open());
        bench.declare_with(undertaker, "dead", &[]);
        bench.consume(undertaker, "dead", true);
        let arguments = [
            ("x-dead-letter-exchange", FieldValue::LongString(b"")),
            ("x-dead-letter-routing-key", FieldValue::LongString(b"dead")),
            ("x-max-length", FieldValue::LongInt(2)),
        ];
        bench.declare_with(id, "q", &arguments);
        bench.publish(id, "q", b"1", false);
        let expiring = BasicProperties { expiration: "400".try_into().ok(), ..BasicProperties::default() };
        bench.publish_to(id, ("", "q"), &expiring, b"22");
        bench.send(id, 1, &basic::Qos { prefetch_size: 0, prefetch_count: 1, global: false });
        bench.pass(100);
        match way {
            "get" => bench.send(id, 1, &basic::Get { queue: "q", no_ack: true }),
            "consume" => drop(bench.consume(id, "q", false)),
            _ => bench.publish(id, "q", b"333", false),
        }
        bench.pass(299);
        assert!(!bench.take_sizes(undertaker).contains(&2), "{way}");
        bench.pass(6);
        assert_eq!(bench.take_sizes(undertaker), [2], "{way}");
    }
}

#[test]
fn heartbeats_do_not_put_off_the_login() {
    let mut bench = Bench::new();
    let id = bench.accept();
    bench.gateway.receive(bench.now, id, &PROTOCOL_HEADER);
    for _ in 0..12 {
        bench.gateway.receive(bench.now, id, &raw(8, 0, &[]));
        bench.pass(1000);
    }
    bench.take(id);
    assert_eq!(bench.closed, [id]);
}

#[test]
fn a_client_whose_reply_waits_for_the_flash_misses_no_heartbeat() {
    let mut bench = Bench::new();
    let id = bench.open();
    declare(&mut bench, id, "q", true);
    for _ in 0..10 {
        bench.gateway.receive(bench.now, id, &raw(8, 0, &[]));
        bench.pass(5000);
    }
    bench.keep();
    assert!(bench.take(id).iter().any(|frame| frame.contains("DeclareOk")));
    assert_eq!(bench.closed, []);
}
