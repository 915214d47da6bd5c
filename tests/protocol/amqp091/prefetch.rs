//! basic.qos: which consumers a limit applies to, and how they share the limit of a channel.

use super::*;

fn qos(bench: &mut Bench, id: ConnectionId, prefetch_count: u16, global: bool) {
    bench.send(id, 1, &basic::Qos { prefetch_size: 0, prefetch_count, global });
}

/// Fills a queue with messages of `size` bytes, by which tests tell the queues apart, and consumes from it.
fn consume_full(bench: &mut Bench, id: ConnectionId, size: usize, count: usize) {
    let (queue, publisher) = (&*format!("q{size}"), bench.open());
    bench.declare_with(publisher, queue, &[]);
    (0..count).for_each(|_| bench.publish(publisher, queue, &vec![0; size], false));
    let arguments = FieldTable::EMPTY;
    bench.send(
        id,
        1,
        &basic::Consume {
            queue,
            consumer_tag: queue,
            no_local: false,
            no_ack: false,
            exclusive: false,
            no_wait: true,
            arguments,
        },
    );
}

#[test]
fn a_running_consumer_keeps_its_limit_except_under_celerys_library() {
    for (product, expected) in
        [("Pika Python Client Library", &[1, 2, 2, 2][..]), ("py-amqp", &[1, 1, 1, 2, 2, 2])]
    {
        let (mut bench, mut properties) = (Bench::new(), FieldTableBuilder::new());
        properties.push("product", FieldValue::LongString(product.as_bytes())).unwrap();
        let id = bench.open_as(properties.table());
        qos(&mut bench, id, 1, false);
        consume_full(&mut bench, id, 1, 5);
        qos(&mut bench, id, 3, false);
        consume_full(&mut bench, id, 2, 5);
        assert_eq!(bench.take_sizes(id), expected, "{product}");
    }
}

#[test]
fn consumers_take_turns_at_the_limit_of_their_channel() {
    for (limit, at_once) in [(1, 1), (2, 1), (10, 1), (10, 10)] {
        let mut bench = Bench::new();
        let id = bench.open();
        qos(&mut bench, id, limit, true);
        (1..=3).for_each(|size| consume_full(&mut bench, id, size, 700));
        assert_eq!(bench.take_sizes(id).len(), usize::from(limit));
        let mut counts = [0; 3];
        for round in 1..=600 / at_once {
            bench.send(id, 1, &basic::Ack { delivery_tag: round * at_once, multiple: true });
            bench.take_sizes(id).into_iter().for_each(|size| counts[size - 1] += 1);
        }
        assert_eq!(counts, [200; 3], "limit {limit}, {at_once} acknowledged at once");
    }
}

#[test]
fn a_negative_delivery_limit_is_none() {
    for (limit, deliveries) in [(-1, 30), (0, 1), (2, 3)] {
        let mut bench = Bench::new();
        let id = bench.open();
        bench.declare_with(id, "q", &[("x-delivery-limit", FieldValue::LongInt(limit))]);
        bench.consume(id, "q", false);
        bench.publish(id, "q", b"x", false);
        let mut delivery_tag = 0;
        while delivery_tag < 30 && bench.take_sizes(id) == [1] {
            delivery_tag += 1;
            bench.send(id, 1, &basic::Reject { delivery_tag, requeue: true });
        }
        assert_eq!(delivery_tag, deliveries, "limit {limit}");
    }
}
