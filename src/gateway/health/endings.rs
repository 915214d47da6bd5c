//! The last messages of alarms, for the receivers that were full when they were published.
//!
//! Good news must not push a message out of a full queue: that would be a new loss and a new alarm, whose end would
//! push out the next. So a full receiver is left out, and gets the message when it has room. All others get it at once.

use std::collections::BTreeSet;

use gatewayd_base::ids::QueueId;
use gatewayd_base::message::record::{Reader, put_bytes, put_integer};
use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::Now;
use gatewayd_broker::{Broker, MemoGroup, MemoOwner};

use super::Id;
use super::alarm::{Alarm, report_refusal};
use super::restricted::Bodies;

/// The most messages that wait. Each review looks up the receivers of all of them.
const WAITING_MAX: usize = 256;

/// An alarm that has ended. It keeps its memo until every receiver has been told.
#[derive(Debug)]
struct Ending {
    id: Id,
    alarm: Alarm,
    body: Vec<u8>,
    /// The receivers that have not got the message yet.
    untold: BTreeSet<QueueId>,
}

impl Ending {
    fn of_memo(number: u64, content: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(content);
        let (id, alarm) = Alarm::read(number, &mut reader)?;
        let body = reader.bytes()?.to_vec();
        let untold = std::iter::from_fn(|| reader.integer()).map(QueueId).collect_tree();
        Some(Self { id, alarm, body, untold })
    }

    fn save(&self, now: Now, broker: &mut Broker) {
        let memo = (!self.untold.is_empty()).then(|| {
            let mut memo = self.alarm.memo(&self.id.0, &self.id.1);
            put_bytes(&mut memo, &self.body);
            self.untold.iter().for_each(|receiver| put_integer(&mut memo, receiver.0));
            memo
        });
        broker.put_memo(now, MemoGroup::Health.memo(self.alarm.index), memo.as_deref());
    }

    fn tell(&mut self, now: Now, broker: &mut Broker, receivers: &BTreeSet<QueueId>) {
        let is_taken = broker.deliver_late(now, self.alarm.message(now, self.body.clone()), receivers);
        if !is_taken {
            report_refusal(now, broker, self.alarm.topic.len() + self.body.len());
        }
        self.untold.retain(|receiver| !receivers.contains(receiver));
    }

    /// Stops waiting. A receiver that is still full handles the message like any other, with a loss receipt.
    fn tell_all(mut self, now: Now, broker: &mut Broker) {
        let receivers = self.untold.clone();
        self.tell(now, broker, &receivers);
        self.save(now, broker);
    }
}

/// The ended alarms that some receiver does not know of yet, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Endings(Vec<Ending>);

impl Endings {
    pub fn saved(broker: &Broker) -> Self {
        let memos = broker.memos(MemoGroup::Health.memos());
        Self(memos.filter_map(|(number, content)| Ending::of_memo(number, content)).collect())
    }

    /// The indices of their memos.
    pub fn indices(&self) -> impl Iterator<Item = u32> {
        self.0.iter().map(|ending| ending.alarm.index)
    }

    /// Publishes that an alarm's problem has ended. Queues and sessions come and go, so only an `ok` about the
    /// gateway as a whole stays retained.
    pub fn clear(&mut self, now: Now, broker: &mut Broker, id: Id, alarm: Alarm, bodies: Bodies) {
        let stays_retained = id.1.is_empty();
        self.end(now, broker, id, alarm, bodies, stays_retained);
    }

    /// Publishes that nothing more will be told on an alarm's topic.
    pub fn withdraw(&mut self, now: Now, broker: &mut Broker, id: Id, alarm: Alarm, bodies: Bodies) {
        let stays_retained = false;
        self.end(now, broker, id, alarm, bodies, stays_retained);
    }

    fn end(
        &mut self,
        now: Now,
        broker: &mut Broker,
        id: Id,
        alarm: Alarm,
        bodies: Bodies,
        stays_retained: bool,
    ) {
        let whole_bytes = bodies.for_uplinks.as_ref().map_or(0, |whole| alarm.bytes_max(whole));
        let receivers = broker.receivers(&alarm.topic, alarm.bytes_max(&bodies.published).max(whole_bytes));
        let full = receivers.into_iter().filter(|(_, has_room)| !has_room);
        let untold = full.map(|(receiver, _)| receiver).collect_tree();
        broker.leaving_out(&alarm.topic, &untold, |broker| alarm.publish(now, broker, &bodies));
        if !stays_retained {
            broker.clear_retained(now, &alarm.topic);
        }
        let ending = Ending { id, alarm, body: bodies.published, untold };
        ending.save(now, broker);
        if ending.untold.is_empty() {
            return;
        }

        while !self.0.is_empty() && (self.0.len() >= WAITING_MAX || !broker.has_memo_room(MemoOwner::Health))
        {
            self.0.remove(0).tell_all(now, broker);
        }
        self.0.push(ending);
    }

    /// Tells the receivers that have room by now, and forgets those that are gone.
    pub fn deliver_where_room(&mut self, now: Now, broker: &mut Broker) {
        if self.0.is_empty() {
            return;
        }
        let existing = broker.receiver_ids();
        for ending in &mut self.0 {
            let untold_before = ending.untold.len();
            ending.untold.retain(|receiver| existing.contains(receiver));

            let receivers =
                broker.receivers(&ending.alarm.topic, ending.alarm.bytes_max(&ending.body)).into_iter();
            let ready =
                receivers.filter(|(receiver, has_room)| *has_room && ending.untold.contains(receiver));
            let ready: BTreeSet<_> = ready.map(|(receiver, _)| receiver).collect_tree();
            if !ready.is_empty() {
                ending.tell(now, broker, &ready);
            }
            if ending.untold.len() < untold_before {
                ending.save(now, broker);
            }
        }
        self.0.retain(|ending| !ending.untold.is_empty());
    }

    /// Delivers what waits on a topic before its alarm is raised again, so that each receiver gets them in order.
    pub fn deliver_before_raise(&mut self, now: Now, broker: &mut Broker, topic: &str) {
        for ending in self.0.extract_if(.., |ending| ending.alarm.topic == topic) {
            ending.tell_all(now, broker);
        }
    }
}
