//! A removal that finds nothing left is answered only when the earlier removal is on flash.

use gatewayd_codec::amqp091::method::{exchange, queue};
use gatewayd_codec::amqp091::{Arguments, FieldTable};
use gatewayd_store::{Persisted, Salvaged};

use super::{Bench, declare};

/// A durable queue `q` with one message, bound to the durable exchange `x`.
fn declared() -> Bench {
    let mut bench = Bench::new();
    let id = bench.open();
    let arguments = FieldTable::EMPTY;
    declare(&mut bench, id, "q", true);
    bench.keep();
    let fanout = exchange::Declare {
        exchange: "x",
        kind: "fanout",
        passive: false,
        durable: true,
        auto_delete: false,
        internal: false,
        no_wait: true,
        arguments,
    };
    bench.send(id, 1, &fanout);
    bench.send(id, 1, &queue::Bind { queue: "q", exchange: "x", routing_key: "", no_wait: true, arguments });
    bench.publish(id, "q", b"x", true);
    bench.keep();
    bench
}

/// One client removes. Others ask for the same before, during and after the write.
fn assert_repeats_wait(removal: &impl Arguments, reply: &str) {
    let mut bench = declared();
    let [first, before, during, after] = [(); 4].map(|()| bench.open());
    bench.send(first, 1, removal);
    bench.send(before, 1, removal);
    let number = bench.gateway.close_batch(bench.now).unwrap().number;
    bench.send(during, 1, removal);
    for id in [first, before, during] {
        assert_eq!(bench.take(id), [""; 0]);
    }
    let persisted = Persisted { number, bytes_written: 1, syncs: 1, live_bytes: 0, overhead_bytes: 0 };
    bench.gateway.persisted(bench.now, persisted);
    bench.keep();
    bench.send(after, 1, removal);
    for id in [first, before, during, after] {
        let answered = bench.take(id);
        assert!(answered.iter().any(|frame| frame.contains(reply)), "{answered:?}");
    }
}

#[test]
fn a_repeated_purge_waits() {
    assert_repeats_wait(&queue::Purge { queue: "q", no_wait: false }, "PurgeOk");
}

#[test]
fn a_repeated_deletion_of_a_queue_waits() {
    let delete = queue::Delete { queue: "q", if_unused: false, if_empty: false, no_wait: false };
    assert_repeats_wait(&delete, "DeleteOk");
}

#[test]
fn a_repeated_deletion_of_an_exchange_waits() {
    assert_repeats_wait(&exchange::Delete { exchange: "x", if_unused: false, no_wait: false }, "DeleteOk");
}

#[test]
fn a_repeated_unbind_waits() {
    let unbind = queue::Unbind { queue: "q", exchange: "x", routing_key: "", arguments: FieldTable::EMPTY };
    assert_repeats_wait(&unbind, "UnbindOk");
}

#[test]
fn a_repeat_is_not_held_behind_a_reply_that_waits_for_a_later_batch() {
    let mut bench = declared();
    let [first, other, repeating] = [(); 3].map(|()| bench.open());
    let delete = exchange::Delete { exchange: "x", if_unused: false, no_wait: false };
    bench.send(first, 1, &delete);
    let number = bench.gateway.close_batch(bench.now).unwrap().number;
    declare(&mut bench, other, "later", true);
    bench.send(repeating, 1, &delete);
    assert_eq!(bench.take(repeating), [""; 0]);
    let persisted = Persisted { number, bytes_written: 1, syncs: 1, live_bytes: 0, overhead_bytes: 0 };
    bench.gateway.persisted(bench.now, persisted);
    assert_eq!(bench.take(repeating), ["1 Exchange(DeleteOk(DeleteOk))"]);
    assert_eq!(bench.take(other), [""; 0]);
}

#[test]
fn a_pending_removal_is_remembered_across_a_rewrite() {
    let mut bench = declared();
    let [first, before, during, after] = [(); 4].map(|()| bench.open());
    let delete = exchange::Delete { exchange: "x", if_unused: false, no_wait: false };
    bench.send(first, 1, &delete);
    // This batch never reaches flash.
    let last = bench.gateway.close_batch(bench.now).unwrap().number;
    bench.gateway.write_anew(bench.now, Salvaged { last, ..Salvaged::default() });
    bench.send(before, 1, &delete);
    let number = bench.gateway.close_batch(bench.now).unwrap().number;
    bench.send(during, 1, &delete);
    for id in [first, before, during] {
        assert_eq!(bench.take(id), [""; 0]);
    }
    let persisted = Persisted { number, bytes_written: 1, syncs: 1, live_bytes: 0, overhead_bytes: 0 };
    bench.gateway.persisted(bench.now, persisted);
    bench.send(after, 1, &delete);
    for id in [first, before, during, after] {
        assert_eq!(bench.take(id), ["1 Exchange(DeleteOk(DeleteOk))"]);
    }
}
