//! What connections hold outside the broker has a bound for all of them together.

use gatewayd_codec::amqp091::method::tx;

use super::*;

/// Opens a connection with a transaction of so many mebibytes. `None` when it is closed for want of memory.
fn hold(bench: &mut Bench, mebibytes: usize) -> Option<ConnectionId> {
    let id = bench.open();
    bench.send(id, 1, &tx::Select {});
    (0..mebibytes).for_each(|_| bench.publish(id, "q", &vec![0; 1 << 20], false));
    let code = close_code(&bench.take(id));
    assert!(matches!(code, None | Some(506)), "{code:?}");
    code.is_none().then_some(id)
}

#[test]
fn open_transactions_share_memory_max() {
    let mut config = Config::default();
    config.limits.memory_max = 40 << 20;
    let mut bench = Bench::with(&config, None);
    let first = hold(&mut bench, 25).unwrap();
    assert_eq!(hold(&mut bench, 16), None);
    bench.send(first, 1, &tx::Rollback {});
    assert!(hold(&mut bench, 30).is_some());
}

#[test]
fn a_message_may_be_as_large_as_message_bytes_max() {
    let mut config = Config::default();
    config.limits.message_bytes_max = 33 << 20;
    let mut bench = Bench::with(&config, None);
    let id = bench.open();
    bench.send(id, 1, &confirm::Select { no_wait: true });
    bench.publish(id, "nowhere", &vec![0; 33 << 20], false);
    let answered = bench.take(id);
    assert!(answered[0].starts_with("1 Basic(Ack("), "{answered:?}");
}

#[test]
fn consumers_count_towards_the_memory_of_their_connection() {
    let mut bench = Bench::new();
    let id = hold(&mut bench, 31).unwrap();
    declare(&mut bench, id, "q", false);
    for number in 0..1500 {
        let consumer_tag = &format!("{number:250}");
        let consume = basic::Consume {
            queue: "q",
            consumer_tag,
            no_local: false,
            no_ack: false,
            exclusive: false,
            no_wait: true,
            arguments: FieldTable::EMPTY,
        };
        bench.send(id, 1, &consume);
    }
    assert_eq!(close_code(&bench.take(id)), Some(506));
}
