//! A consumer beside the rest of its connection: its full output, and its end.

use super::*;

#[test]
fn a_consumer_of_a_long_queue_on_a_slow_line_is_heard() {
    let mut bench = Bench { heartbeat_s: 0, ..Bench::new() };
    let publisher = bench.open();
    declare(&mut bench, publisher, "q", false);
    (0..20).for_each(|_| bench.publish(publisher, "q", &vec![0; 100_000], false));
    bench.heartbeat_s = 10;
    let id = bench.open();
    let consume = basic::Consume {
        queue: "q",
        consumer_tag: "c",
        no_local: false,
        no_ack: true,
        exclusive: false,
        no_wait: true,
        arguments: FieldTable::EMPTY,
    };
    bench.send(id, 1, &consume);
    for _ in 0..10 {
        assert!(bench.gateway.wants_read(id));
        bench.gateway.receive(bench.now, id, &raw(8, 0, &[]));
        bench.gateway.sent(bench.now, id, 30_000);
        bench.pass(5000);
    }
    bench.send(id, 1, &basic::Cancel { consumer_tag: "c", no_wait: true });
    bench.take_bytes(id);
    assert_eq!(bench.closed, []);
    // Three messages fill the output, and it was filled twice before the cancel.
    assert_eq!(bench.ready(publisher, "q"), Some(14));
}

#[test]
fn small_deliveries_make_no_room_for_more_unread_replies() {
    let mut bench = Bench::new();
    let (id, publisher) = (bench.open(), bench.open());
    declare(&mut bench, id, "q", false);
    declare(&mut bench, id, "large", false);
    let consume = basic::Consume {
        queue: "q",
        consumer_tag: "c",
        no_local: false,
        no_ack: true,
        exclusive: false,
        no_wait: true,
        arguments: FieldTable::EMPTY,
    };
    bench.send(id, 1, &consume);
    for _ in 0..3 {
        assert!(bench.gateway.wants_read(id));
        bench.publish(publisher, "large", &vec![0; 100_000], false);
        bench.send(id, 1, &basic::Get { queue: "large", no_ack: true });
        bench.publish(publisher, "q", b"1", false);
    }
    assert!(!bench.gateway.wants_read(id));
}

#[test]
fn what_a_lost_connection_gives_back_goes_to_none_of_its_own_consumers() {
    let mut bench = Bench::new();
    let (id, other) = (bench.open(), bench.open());
    declare(&mut bench, id, "q", false);
    bench.publish(id, "q", b"1", false);
    bench.send(id, 1, &basic::Get { queue: "q", no_ack: false });
    bench.send(id, 2, &channel::Open {});
    let consume = basic::Consume {
        queue: "q",
        consumer_tag: "c",
        no_local: false,
        no_ack: true,
        exclusive: false,
        no_wait: true,
        arguments: FieldTable::EMPTY,
    };
    bench.send(id, 2, &consume);
    bench.gateway.peer_closed(bench.now, id);
    assert_eq!(bench.ready(other, "q"), Some(1));
}
