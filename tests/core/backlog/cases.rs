//! Single situations in which rows cannot leave the window, or in which a rule meets rows of the backlog.
//! Sizes are scaled to a store of 1 MiB.
//!
//! Reading the backlog takes time, so a queue with rows there differs from one in memory in these ways:
//!
//! * It exceeds its bounds until its oldest messages have been read for removal, and a flood can outrun those reads.
//!   A purge or a deletion waits for those reads, but only while the queue gets shorter.
//! * A rejected message must be read before it can become a dead letter. After a power cut during that read, it is
//!   delivered again. A clean stop waits up to 5 s for such reads.
//! * While memory is short, transient dead letters overtake those that have waited 200 ms for a read.
//! * The messages that a share hands to another member arrive after that member's own, not in publishing order.

mod parity;
mod stubs;

use std::ops::Range;
use std::time::Duration;

use gatewayd_base::message::{Assurance, Message};
use gatewayd_broker::{
    DeadLetter, Envelope, ExchangeIndex, Overflow, Policy, QueueBounds, QueueIndex, QueueSettings, Replay,
    SessionTerms, Settlement, SubscribeOptions,
};
use gatewayd_test_support::disk::SimDisk;

use crate::backlog::model::daemon::Daemon;
use crate::backlog::model::failure::Outcome;
use crate::backlog::world::{ME, OpenOnly, ROOMY, START, World, body, options, text};
use crate::publisher::Publish;

const MINUTE: Duration = Duration::from_secs(60);
const SHARE: &str = "$share/g/a";

struct Case {
    world: World,
    /// The tag and the number of each delivery.
    delivered: Vec<(u64, u64)>,
}

impl Daemon for Case {
    fn world(&mut self) -> &mut World {
        &mut self.world
    }

    fn take_events(&mut self) -> Outcome {
        let deliveries = self.world.deliveries();
        self.delivered.extend(deliveries.iter().map(|one| (one.tag, number_of(&one.held.message))));
        Ok(())
    }
}

impl Case {
    fn new() -> Self {
        Self::with(|_| {})
    }

    fn with(configure: impl FnOnce(&mut Policy)) -> Self {
        let world = World::start_with(SimDisk::new(1), START, ROOMY, options(), configure).unwrap();
        Self { world, delivered: Vec::new() }
    }

    /// With bounds for the queue `q`.
    fn bounded(bounds: QueueBounds) -> Self {
        Self::with(|policy| policy.named_bounds.push(("q".into(), bounds)))
    }

    /// A queue that takes the topics which end with its name.
    fn queue(&mut self, name: &str, settings: QueueSettings) -> QueueIndex {
        let queue = self.world.declare(name, settings);
        self.world.bind("amq.topic", queue, &format!("#/{name}"));
        queue
    }

    fn dead_letter_queue(&mut self) -> QueueIndex {
        let queue = self.world.declare("dead", plain());
        self.world.bind("amq.fanout", queue, "");
        queue
    }

    fn connect(&mut self, name: &str, filter: &str, clean_start: bool) -> QueueIndex {
        let (now, broker) = (self.world.now, &mut self.world.broker);
        let terms = SessionTerms { clean_start, ..SessionTerms::clean(false) };
        let queue = broker.open_session(now, name, terms, ME).unwrap().queue;
        broker.attach(now, queue, ME, 100);
        broker.subscribe(now, queue, filter, SubscribeOptions::new(Assurance::ExactlyOnce), Replay::Never);
        self.wait(Duration::from_secs(3));
        queue
    }

    fn send(&mut self, topic: &str, numbers: Range<u64>, bytes: usize) {
        self.send_as(topic, numbers, bytes, |_| {});
    }

    /// Publishes as fast as the broker allows.
    fn send_as(&mut self, topic: &str, numbers: Range<u64>, bytes: usize, change: fn(&mut Message)) {
        for number in numbers {
            assert!(self.await_room(MINUTE).unwrap(), "the congestion does not end");
            self.publish(topic, number, bytes, change);
            if bytes > 1000 || number % 100 == 99 {
                self.rest().unwrap();
            }
        }
        self.rest().unwrap();
    }

    fn publish(&mut self, topic: &str, number: u64, bytes: usize, change: fn(&mut Message)) {
        let mut message = self.world.message(topic, body(number, bytes), Assurance::AtLeastOnce);
        change(&mut message);
        self.world.broker.publish_as_client(
            self.world.now,
            message,
            Envelope::to(ExchangeIndex::SHARED).awaited_by(ME),
        );
    }

    fn wait(&mut self, time: Duration) {
        self.run_for(time).unwrap();
    }

    /// Moves the messages that wait to the backlog.
    fn push_out(&mut self) {
        let ballast = self.queue("ballast", plain());
        self.send("ballast", 0..20, 60_000);
        self.wait(Duration::from_secs(2));
        self.world.broker.purge_queue(self.world.now, ballast);
        self.rest().unwrap();
    }

    /// What a user gets up to the first `get-empty`.
    fn drain(&mut self, queue: QueueIndex) -> Vec<u64> {
        std::iter::from_fn(|| self.poll(queue, true, true).unwrap())
            .map(|got| number_of(&got.held.message))
            .collect()
    }

    fn numbers(&self) -> Vec<u64> {
        self.delivered.iter().map(|(_, number)| *number).collect()
    }

    fn lost(&self, queue: &str) -> u64 {
        let receipts = self.world.broker.loss_receipts().filter(|receipt| *receipt.queue == *queue);
        receipts.map(|receipt| receipt.messages).sum()
    }
}

fn number_of(message: &Message) -> u64 {
    text(&message.body).parse().unwrap()
}

fn plain() -> QueueSettings {
    QueueSettings::default()
}

fn with_priorities() -> QueueSettings {
    QueueSettings { priority_max: 5, ..plain() }
}

const fn urgent(message: &mut Message) {
    message.priority = 5;
}

const fn for_a_minute(message: &mut Message) {
    message.time_to_live_ms = Some(60_000);
}

#[test]
fn a_consumer_that_never_acknowledges_does_not_fill_the_store() {
    for (count, bytes) in [(20, 100_000), (500, 4000)] {
        let mut case = Case::new();
        let queue = case.queue("q", plain());
        case.world.consume(queue, 0);
        case.send("q", 0..count, bytes);
        assert_eq!(case.numbers(), Vec::from_iter(0..count));

        case.stop_and_start(MINUTE, |_| {}).unwrap();
        let queue = case.queue("q", plain());
        assert_eq!(case.drain(queue), Vec::from_iter(0..count));
    }
}

#[test]
fn sessions_that_leave_before_pubrec_do_not_fill_the_store() {
    let mut case = Case::new();
    let names: Vec<_> = (0..20).map(|number| format!("device{number}")).collect();
    for (number, name) in (0..).zip(&names) {
        let session = case.connect(name, name, false);
        case.send_as(name, number..number + 1, 100_000, |message| message.assurance = Assurance::ExactlyOnce);
        case.world.broker.detach(case.world.now, session, ME);
    }
    assert_eq!(case.numbers(), Vec::from_iter(0..20));
    let first = std::mem::take(&mut case.delivered);

    case.stop_and_start(MINUTE, |_| {}).unwrap();
    for name in &names {
        case.connect(name, name, false);
    }
    assert_eq!(case.delivered, first);
}

#[test]
fn a_small_queue_loses_nothing_for_the_deliveries_of_another() {
    let mut case = Case::new();
    let (large, small) = (case.queue("q", plain()), case.queue("small", plain()));
    case.world.consume(large, 0);
    for number in 0..120 {
        case.send("q", number..number + 1, 7000);
        case.send("small", number..number + 1, 8);
    }
    assert_eq!(case.drain(small), Vec::from_iter(0..120));
}

#[test]
fn a_held_urgent_message_does_not_keep_others_from_the_backlog() {
    let mut case = Case::new();
    let queue = case.queue("q", with_priorities());
    case.world.consume(queue, 1);
    case.send_as("q", 1000..1001, 8, urgent);
    for number in 0..100 {
        // The store has no turn before the next urgent message is held.
        assert!(case.await_room(MINUTE).unwrap());
        case.publish("q", number, 20_000, |_| {});
        case.publish("q", 1000, 8, urgent);
        let (tag, _) = case.delivered.pop().unwrap();
        case.world.broker.settle_deliveries(case.world.now, [(queue, tag)].into_iter(), Settlement::Accept);
        case.rest().unwrap();
    }
    assert_eq!(case.drain(queue), Vec::from_iter(0..100));
}

#[test]
fn messages_max_dead_letters_from_the_backlog() {
    for (messages_max, bytes) in [(30, 40_000), (1000, 1000)] {
        let mut case = Case::bounded(QueueBounds { messages_max, ..ROOMY });
        let dead = case.dead_letter_queue();
        let dead_letter = Some(DeadLetter { exchange: "amq.fanout".into(), address: None });
        let queue = case.queue("q", QueueSettings { dead_letter, ..plain() });
        let kept = u64::from(messages_max);
        case.send("q", 0..2 * kept, bytes);
        assert_eq!(case.drain(dead), Vec::from_iter(0..kept));
        assert_eq!(case.drain(queue), Vec::from_iter(kept..2 * kept));
    }
}

#[test]
fn max_length_drops_the_head_wherever_it_lies() {
    for is_pushed_out in [false, true] {
        let mut case = Case::new();
        let queue = case.queue("q", QueueSettings { ready_max: Some(3), ..with_priorities() });
        case.send_as("q", 1..4, 8, urgent);
        if is_pushed_out {
            case.push_out();
        }
        case.send("q", 4..6, 8);
        assert_eq!(case.drain(queue), [3, 4, 5]);
    }
}

#[test]
fn a_get_looks_behind_expired_rows() {
    let mut case = Case::new();
    let queue = case.queue("q", plain());
    case.send("q", 0..1, 8);
    case.send_as("q", 1..301, 1000, for_a_minute);
    case.send("q", 301..302, 8);
    case.push_out();
    case.wait(2 * MINUTE);
    assert_eq!(case.drain(queue), [0, 301]);
}

#[test]
fn a_get_looks_behind_forbidden_rows_before_it_takes_a_lower_priority() {
    for (forbidden, allowed, ordinary) in [(300, 1, 1), (1500, 1250, 20)] {
        let mut case = Case::new();
        case.world.broker.set_read_rules(START, Some(Box::new(OpenOnly)));
        let queue = case.queue("q", with_priorities());
        case.send_as("shut/q", 10_000..10_000 + forbidden, 1000, urgent);
        case.send_as("open/q", 0..allowed, 1000, urgent);
        case.push_out();
        case.send("open/q", allowed..allowed + ordinary, 1000);
        assert_eq!(case.drain(queue), Vec::from_iter(0..allowed + ordinary));
        assert_eq!(case.world.ready(queue) as u64, forbidden);
    }
}

#[test]
fn a_new_member_takes_over_what_waits_behind_an_expired_row() {
    let mut case = Case::new();
    case.world.subscribe("absent", SHARE);
    case.send_as("a", 0..1, 8, for_a_minute);
    case.push_out();
    case.send("a", 1..4, 8);
    case.stop_and_start(2 * MINUTE, |_| {}).unwrap();
    case.connect("new", SHARE, false);
    assert_eq!(case.numbers(), [1, 2, 3]);
}

#[test]
fn a_member_that_ends_leaves_its_backlog_to_the_other() {
    let mut case = Case::new();
    case.world.subscribe("ending", SHARE);
    case.world.subscribe("other", SHARE);
    case.send("a", 0..10, 8);
    case.push_out();
    case.connect("ending", "elsewhere", true);
    case.connect("other", SHARE, false);

    let mut numbers = case.numbers();
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..10));
    assert_eq!(case.lost("ending"), 0);
}

#[test]
fn a_rejecting_queue_uses_half_of_the_backlog() {
    let mut case = Case::bounded(QueueBounds { overflow: Overflow::Reject, ..ROOMY });
    let (large, small) = (case.queue("q", plain()), case.queue("small", plain()));
    case.send("small", 0..100, 100);
    for number in 0..900 {
        case.send("q", number..number + 1, 10_000);
        case.wait(Duration::from_secs(5));
    }

    let Policy { backlog_quota_bytes, flash_quota_bytes, .. } = case.world.policy;
    let bytes = case.world.ready(large) as u64 * 10_000;
    assert!(
        (backlog_quota_bytes / 4..=backlog_quota_bytes / 2 + flash_quota_bytes).contains(&bytes),
        "{bytes}"
    );
    assert_eq!(case.lost("q"), 0);
    assert_eq!(case.drain(small), Vec::from_iter(0..100));
}

#[test]
fn messages_max_drops_the_oldest_of_any_priority() {
    for is_pushed_out in [false, true] {
        let mut case = Case::bounded(QueueBounds { messages_max: 3, ..ROOMY });
        let queue = case.queue("q", with_priorities());
        case.send("q", 1..4, 8);
        if is_pushed_out {
            case.push_out();
        }
        case.send_as("q", 4..5, 8, urgent);
        assert_eq!(case.drain(queue), [4, 2, 3]);
    }
}

#[test]
fn a_queue_that_expires_leaves_a_receipt() {
    let mut case = Case::new();
    case.queue("q", QueueSettings { expires_ms: Some(60_000), ..plain() });
    case.send("q", 0..5, 8);
    case.push_out();
    case.send("q", 5..10, 8);
    case.wait(2 * MINUTE);
    assert_eq!(case.world.broker.named_queue("q"), None);
    assert_eq!(case.lost("q"), 10);
}

#[test]
fn a_session_dead_letters_a_message_with_a_long_topic() {
    let mut case = Case::with(|policy| {
        policy.session_bounds.messages_max = 1;
        policy.session_dead_letter = Some("amq.fanout".into());
    });
    let dead = case.dead_letter_queue();
    case.world.subscribe("absent", "t/#");
    case.send(&format!("t/{}", "x".repeat(300)), 0..2, 8);
    assert_eq!(case.drain(dead), [0]);
    assert_eq!(case.lost("absent"), 0);
}

#[test]
fn a_receipt_spans_the_earliest_to_the_latest_message() {
    let hour = 60 * MINUTE;
    let mut case = Case::with(|policy| policy.session_expiry_max = Some(7 * 24 * hour));
    case.world.subscribe("absent", "t");
    let mut times = Vec::new();
    for pause in [6 * 24 * hour, hour, hour, 22 * hour - 5 * MINUTE] {
        case.wait(pause);
        times.push(case.world.now.wall);
        case.send("t", 0..1, 8);
    }
    case.wait(hour);

    let receipt = case.world.broker.loss_receipts().next().unwrap();
    assert_eq!(
        (receipt.messages, receipt.first_received_at, receipt.last_received_at),
        (4, times[0], times[3])
    );
}

#[test]
fn a_flood_into_a_full_queue_does_not_starve_its_consumer() {
    let mut case = Case::new();
    case.dead_letter_queue();
    let dead_letter = Some(DeadLetter { exchange: "amq.fanout".into(), address: None });
    let queue = case.queue("q", QueueSettings { ready_max: Some(500), dead_letter, ..plain() });
    case.send("q", 0..500, 2000);
    case.push_out();

    // More is to be dropped than one read brings.
    (500..600).for_each(|number| case.publish("q", number, 100, |_| {}));
    case.world.consume(queue, 1);
    case.turn().unwrap();
    assert_eq!(case.delivered.len(), 1);
    case.rest().unwrap();
    assert_eq!(case.world.ready(queue), 500);
}

#[test]
fn a_queue_expires_only_after_its_expired_messages_are_dead_letters() {
    let mut case = Case::new();
    let dead = case.dead_letter_queue();
    let dead_letter = Some(DeadLetter { exchange: "amq.fanout".into(), address: None });
    case.queue(
        "q",
        QueueSettings { time_to_live_ms: Some(60_000), expires_ms: Some(70_000), dead_letter, ..plain() },
    );
    case.send("q", 0..100, 10_000);
    case.push_out();

    case.world.pass(2 * MINUTE);
    case.wait(MINUTE);
    assert_eq!(case.drain(dead), Vec::from_iter(0..100));
    assert_eq!(case.world.broker.named_queue("q"), None);
}

#[test]
fn a_member_that_has_unsubscribed_hands_its_rows_on_when_it_ends() {
    let mut case = Case::new();
    let [leaving, _] = ["leaving", "staying"].map(|name| case.world.subscribe(name, SHARE));
    case.send("a", 0..10, 100);
    case.push_out();
    case.world.broker.unsubscribe(case.world.now, leaving, SHARE);
    case.connect("leaving", "other", true);
    case.connect("staying", SHARE, false);
    assert_eq!(case.delivered.len(), 10);
}
