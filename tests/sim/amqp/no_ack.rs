//! A consumer without acknowledgements, on a third channel, shortly before its connection breaks.
//!
//! What is on its way to such a consumer may be lost. So the client reads all its output before the break, and everything
//! that it has not seen by then is still owed.

use gatewayd_codec::amqp091::method::{basic, channel};
use gatewayd_codec::amqp091::{FieldTable, Frame, FrameType};

use super::AmqpClient;
use crate::model::{Check, Model};
use crate::network::Party;
use crate::payload;
use crate::world::World;

pub(super) const CHANNEL: u16 = 3;

impl AmqpClient {
    pub(super) fn handle_without_ack(&self, model: &mut Model, frame: Frame<'_>) {
        if frame.frame_type == FrameType::Body
            && let Some(number) = payload::head(frame.payload)
        {
            model.queues[self.profile.consumes[0]].delivered_settled(number);
        }
    }
}

impl World {
    /// Does nothing unless the client speaks 0-9-1, holds a delivery and awaits no answer.
    pub fn lose_no_ack_consumer(&mut self, at: usize) -> Check {
        let party = Party::Amqp(at);
        let client = &self.amqp[at];
        let Some((link, &queue)) = self.link_of(party).zip(client.profile.consumes.first()) else {
            return Ok(());
        };
        let holds_one = client.unsettled.iter().any(|one| one.queue == queue);
        if !holds_one || client.version10.is_some() || !client.is_free() || !client.may_end_transaction() {
            return Ok(());
        }
        self.trace.note(format_args!("amqp {at} consumes without acknowledgements"));
        self.amqp[at].ask_on(CHANNEL, &channel::Open {});
        if self.hand_in(party, link) {
            let consume = basic::Consume {
                queue: self.model.queues[queue].name,
                consumer_tag: "no-ack",
                no_local: false,
                no_ack: true,
                exclusive: false,
                no_wait: true,
                arguments: FieldTable::EMPTY,
            };
            self.amqp[at].ask_on(CHANNEL, &consume);
            self.outcome.no_ack_losses += u64::from(self.hand_in(party, link));
            while self.carry_out(link, usize::MAX)? {}
        }
        self.break_link(link);
        Ok(())
    }

    /// Carries a client's bytes to the gateway. True when it has handled them all.
    fn hand_in(&mut self, party: Party, number: u64) -> bool {
        self.post(party);
        while self.carry_in(number, usize::MAX) {}
        let (gateway, link) = (&self.machine.gateway, &self.links[&number]);
        link.to_gateway.is_empty()
            && gateway.wants_read(link.connection)
            && !gateway.awaits_turn(link.connection)
    }
}
