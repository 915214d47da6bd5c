//! Which queues count as unreadable, against a model of who consumes and what waits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gatewayd_base::message::Message;
use gatewayd_base::random::Random;
use gatewayd_broker::{Credit, QueueSettings, ReadRules, Service, Settlement, Subscriber, unreadable_queues};
use gatewayd_test_support::seeds::Seeds;

use crate::backlog::world::{ME, World, body, text};

const USERS: [&str; 3] = ["ann", "bob", "eve"];

/// A bit for each user and each of three classes of message.
#[derive(Clone, Copy, Debug)]
struct Rights(u64);

impl Rights {
    fn allow(self, user: &str, number: u64) -> bool {
        let at = USERS.iter().position(|known| *known == user).unwrap() as u64;
        (self.0 >> (3 * at + number % 3)) & 1 == 1
    }
}

impl ReadRules for Rights {
    fn may_receive(&self, user: Option<&str>, message: &Message) -> bool {
        self.0 != 0 && self.allow(user.unwrap(), number_of(message))
    }
}

fn number_of(message: &Message) -> u64 {
    text(&message.body).parse().unwrap()
}

#[test]
fn a_queue_is_unreadable_just_while_none_of_its_consumers_may_read_what_waits() {
    Seeds::new(0..12).run(|seed| {
        let mut random = Random::new(seed);
        let mut world = World::new(seed);
        let queue = world.declare("q", QueueSettings::default());
        let mut rights = Rights(0);
        world.broker.set_read_rules(world.now, Some(Box::new(rights)));
        let mut waiting = BTreeSet::new();
        let mut consumers = BTreeMap::new();
        let mut polled_at = BTreeMap::new();

        for step in 1..150 {
            let (now, user) = (world.now, USERS[random.below(3) as usize]);
            let request =
                Subscriber::service(Service::Workers, step, Credit::Granted(random.below(3) as u32));
            match random.below(10) {
                0 | 1 => {
                    world.send("q", body(step, 20));
                    waiting.insert(step);
                }
                2 => {
                    let subscriber = Subscriber { client: ME.into(), ..request };
                    world.broker.consume_as(now, queue, subscriber, Some(user)).unwrap();
                    consumers.insert(step, user);
                }
                3 | 4 => {
                    if let Some((handle, _)) = consumers.pop_first() {
                        world.broker.cancel(now, queue, ME, handle);
                    }
                }
                5 => {
                    world.broker.consume_as(now, queue, request, Some(user)).unwrap();
                    world.broker.cancel(now, queue, Service::Workers, step);
                    polled_at.insert(user, now.mono);
                }
                6 => {
                    if let Some(got) = world.broker.get_as(now, queue, true, Some(user)) {
                        waiting.remove(&number_of(&got.held.message));
                    }
                    polled_at.insert(user, now.mono);
                }
                7 => {
                    rights = Rights(random.next() & random.next());
                    world.broker.set_read_rules(now, Some(Box::new(rights)));
                }
                _ => world.now.mono = now.mono + Duration::from_secs(35),
            }

            let mut deliveries = world.deliveries();
            while let Some(one) = deliveries.pop() {
                let settlement = if random.below(3) == 0 { Settlement::Requeue } else { Settlement::Accept };
                if settlement == Settlement::Accept {
                    waiting.remove(&number_of(&one.held.message));
                }
                world.broker.settle_deliveries(world.now, [(queue, one.tag)].into_iter(), settlement);
                deliveries.extend(world.deliveries());
            }

            polled_at.retain(|_, at| world.now.mono <= *at + Duration::from_secs(60));
            let mut expected: BTreeSet<&str> = consumers.values().chain(polled_at.keys()).copied().collect();
            if waiting.is_empty()
                || expected.iter().any(|user| waiting.iter().any(|one| rights.allow(user, *one)))
            {
                expected.clear();
            }
            let found = unreadable_queues(&world.broker, world.now.mono);
            let named: BTreeSet<&str> =
                found.iter().flat_map(|queue| &queue.users).flatten().copied().collect();
            assert_eq!(named, expected, "step {step}: {waiting:?} {rights:?}");
        }
    });
}

#[test]
fn a_queue_in_the_backlog_stays_unreadable_between_two_requests() {
    let mut world = World::new(1);
    let queue = world.declare("q", QueueSettings::default());
    for number in 0..2000 {
        world.send("q", body(number, 200));
        if number % 50 == 49 {
            world.settle();
            world.pass(Duration::from_millis(20));
        }
    }
    world.cool();
    assert!(world.moved > 0);
    let count = |world: &World| unreadable_queues(&world.broker, world.now.mono).len();

    world.broker.set_read_rules(world.now, Some(Box::new(Rights(0))));
    let request = Subscriber::service(Service::Workers, 1, Credit::Granted(1));
    world.broker.consume_as(world.now, queue, request, Some("ann")).unwrap();
    while world.serve().unwrap() {}
    assert_eq!(count(&world), 1);
    world.broker.cancel(world.now, queue, Service::Workers, 1);
    assert_eq!(count(&world), 1);

    world.broker.set_read_rules(world.now, Some(Box::new(Rights(u64::MAX))));
    assert_eq!(count(&world), 0);
}
