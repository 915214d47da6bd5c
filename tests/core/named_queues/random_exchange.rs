//! A random exchange gives each message to one of its queues.

use super::*;

/// How many of 300 messages with one key each of the queues gets.
fn shares(broker: &mut Broker, at: u64, names: &[&str]) -> Vec<usize> {
    let exchange = broker.exchange("random").unwrap();
    for _ in 0..300 {
        broker.publish_as_client(now(at), message("key", "x", Assurance::AtMostOnce), Envelope::to(exchange));
    }
    let share = |name: &&str| {
        let queue = broker.named_queue(name).unwrap();
        drain(broker, at, queue).len()
    };
    names.iter().map(share).collect()
}

#[test]
fn all_queues_get_a_share_also_when_one_goes_and_the_gateway_starts() {
    let is_fair = |shares: Vec<usize>| {
        shares.iter().sum::<usize>() == 300
            && shares.iter().all(|share| share.abs_diff(300 / shares.len()) < 35)
    };
    let disk = SimDisk::new(9);
    let (mut store, mut broker, _) = start(&disk, 0);
    broker.declare_exchange(now(0), "random", ExchangeOptions::new(ExchangeKind::Random)).unwrap();
    let exchange = broker.exchange("random").unwrap();
    for name in ["a", "b", "c"] {
        let queue = declare(&mut broker, name, QueueSettings::default(), true);
        broker.bind(now(0), exchange, Target::Queue(queue), "", BindingArguments::default()).unwrap();
    }
    assert!(is_fair(shares(&mut broker, 1, &["a", "b", "c"])));
    let gone = broker.named_queue("a").unwrap();
    broker.delete_queue(now(2), gone, false, false).unwrap();
    assert!(is_fair(shares(&mut broker, 3, &["b", "c"])));
    keep(&mut store, &mut broker, 4);
    drop(store);
    let (_, mut broker, _) = start(&disk.reboot(), 5);
    assert!(is_fair(shares(&mut broker, 6, &["b", "c"])));
}
