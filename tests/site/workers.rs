//! The workers that take messages from the queue `work`, over AMQP or HTTP.

use std::time::Duration;

use gatewayd_gateway::{StoreAnswer, Verdict, WorkSource};
use gatewayd_test_support::driver::World;

use crate::books::{End, Place};
use crate::pairs::Feature;
use crate::protocols::{Client, Delivery, Request};
use crate::site::Site;
use crate::story::{Settlement, Via};

const BATCH_MESSAGES: u16 = 500;
const LEASE: Duration = Duration::from_secs(30);

/// What a worker holds.
struct Batch {
    deliveries: Vec<Delivery>,
    /// Only HTTP has these.
    receipts: Vec<String>,
    has_read_backlog: bool,
}

impl Site {
    /// Takes and acknowledges messages until none is left.
    pub fn work(&mut self, end: End, via: Via) {
        while self.work_on_batch(end, via, BATCH_MESSAGES, Settlement::Acknowledge) {}
    }

    /// Takes up to `count` messages, and settles them. True when there were any.
    pub fn work_on_batch(&mut self, end: End, via: Via, count: u16, settlement: Settlement) -> bool {
        if self.settings.queue_at(end).is_none() {
            return false;
        }

        let batch = match via {
            Via::Http => self.take_over_http(end, count),
            _ => self.take_over_amqp(end, via, count),
        };
        self.check_batch(end, via, &batch, settlement);

        let has_any = !batch.deliveries.is_empty();
        match via {
            _ if !has_any => self.settle(),
            Via::Http => self.settle_over_http(end, &batch.receipts, settlement),
            _ => self.settle_over_amqp(settlement),
        }
        self.hang_up();
        has_any
    }

    fn check_batch(&mut self, end: End, via: Via, batch: &Batch, settlement: Settlement) {
        let deliveries = &batch.deliveries;
        let (place, now) = (Place::Queue(end), self.moment());
        let numbers: Vec<_> =
            deliveries.iter().filter_map(|one| self.books.number_of(&one.payload)).collect();

        // An uplink may drain its spool in any order.
        if end == End::Near {
            self.books.check_order(&numbers, &mut self.findings);
            self.pairs.note_overtaking(place, &numbers);
        }
        if batch.has_read_backlog {
            self.pairs.note_each(Feature::Backlog, place, &numbers);
        }

        for delivery in deliveries {
            self.books.check_redelivery(place, delivery, now, &mut self.findings);
            if settlement == Settlement::Acknowledge {
                self.take(place, via, &delivery.topic, &delivery.payload);
            } else {
                self.note_shown(&delivery.topic, &format!("{place:?}"));
                self.books.requeue(place, &delivery.payload, now, &mut self.findings);
            }
        }
        if settlement != Settlement::Acknowledge {
            self.pairs.note_each(Feature::Requeue, place, &numbers);
        }
    }

    fn take_over_amqp(&mut self, end: End, via: Via, count: u16) -> Batch {
        let world = self.world(end).unwrap();
        let mut client = Client::connect(world, end, via);
        client.request(Request::Take(count));
        client.exchange(world);
        let has_read_backlog = reads_backlog(world);

        self.client = Some(client);
        self.wait_for(Self::is_consuming, "a consumer gets no answer");
        let deliveries = std::mem::take(&mut self.client.as_mut().unwrap().inbox.deliveries);
        Batch { deliveries, receipts: Vec::new(), has_read_backlog }
    }

    fn settle_over_amqp(&mut self, settlement: Settlement) {
        if settlement != Settlement::Abandon {
            let requeues = settlement == Settlement::Requeue;
            self.client.as_mut().unwrap().request(Request::Settle { requeues });
            self.wait_for(|site| !site.is_consuming(), "a consumer cannot stop");
        }
    }

    fn is_consuming(&self) -> bool {
        self.client.as_ref().is_some_and(|client| client.inbox.is_consuming)
    }

    fn take_over_http(&mut self, end: End, count: u16) -> Batch {
        let world = self.world(end).unwrap();
        let take = world.gateway.with_services(world.now, |services, context| {
            services.workers.begin_take(context, None, WorkSource::Queue("work"), count.into()).unwrap()
        });
        let has_read_backlog = reads_backlog(world);

        let taken = world.gateway.with_services(world.now, |services, context| {
            services.workers.finish_take(context, take, LEASE).unwrap()
        });
        let parts = taken.into_iter().map(|one| {
            (
                Delivery { topic: one.topic, payload: one.payload, is_redelivered: one.redelivered },
                one.receipt,
            )
        });
        let (deliveries, receipts) = parts.unzip();
        Batch { deliveries, receipts, has_read_backlog }
    }

    fn settle_over_http(&mut self, end: End, receipts: &[String], settlement: Settlement) {
        let verdict = match settlement {
            Settlement::Acknowledge => Verdict::Acknowledge,
            Settlement::Requeue => Verdict::Release { delay: Duration::ZERO },
            Settlement::Abandon => return self.pass(LEASE),
        };
        let receipts: Vec<_> = receipts.iter().map(String::as_str).collect();
        let world = self.world(end).unwrap();
        world.gateway.with_services(world.now, |services, context| {
            services.workers.settle_receipts(context, None, &receipts, verdict).unwrap()
        });
        world.settle();
        self.settle();
    }
}

/// Settles a gateway that has a new consumer. True when it begins by reading the backlog.
fn reads_backlog(world: &mut World) -> bool {
    world.workers.take_requests(&mut world.gateway, world.now);
    world.workers.serve_backlog();
    let is_read = |answer: &StoreAnswer| matches!(answer, StoreAnswer::BacklogRead(Some(_)));
    let has_read = world.workers.store_answers.iter().any(is_read);

    while let Some(answer) = world.workers.store_answers.pop_front() {
        answer.deliver(&mut world.gateway, world.now);
    }
    world.settle();
    has_read
}
