//! basic.ack, nack, reject, recover and qos: how the client settles its deliveries, and how many it takes at
//! once.

use gatewayd_base::time::Now;
use gatewayd_broker::{Broker, Credit, QueueIndex, Settlement};

use super::channel::Channel;
use super::codec::method::basic;
use super::fault::Fault;
use super::transport::Transport;
use crate::amqp::Context;

/// A delivery that the client has not acknowledged.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unsettled {
    pub tag: u64,
    pub queue: QueueIndex,
    /// The delivery's number in the broker.
    pub number: u64,
    /// The delivery counts against the channel's shared credit. One from basic.get does not.
    pub credited: bool,
}

/// Deliveries that are settled together in the same way.
#[derive(Debug)]
pub(super) struct Settling {
    pub deliveries: Vec<Unsettled>,
    pub settlement: Settlement,
}

impl Channel {
    pub(super) fn handle_settled(
        &mut self,
        context: &mut Context<'_>,
        tag: u64,
        multiple: bool,
        settlement: Settlement,
    ) -> Result<(), Fault> {
        if !multiple && self.transaction.is_none() && self.unsettled.front().is_some_and(|u| u.tag == tag) {
            // Settling the oldest delivery alone is by far the most frequent case.
            if let Some(unsettled) = self.unsettled.pop_front() {
                self.settle_all(context, &[unsettled], settlement);
            }
            return Ok(());
        }
        let deliveries = self.take_unsettled(tag, multiple)?;
        let settling = Settling { deliveries, settlement };
        match &mut self.transaction {
            // Settling "all" may cover no delivery, and repeating that must not grow the transaction.
            Some(_) if settling.deliveries.is_empty() => {}
            Some(transaction) => transaction.settled.push_back(settling),
            None => self.settle(context, settling),
        }
        Ok(())
    }

    pub(super) fn settle(&mut self, context: &mut Context<'_>, settling: Settling) {
        self.settle_all(context, &settling.deliveries, settling.settlement);
    }

    pub(super) fn handle_recover(&mut self, context: &mut Context<'_>, requeue: bool) -> Result<(), Fault> {
        if !requeue {
            return Err(Fault::not_implemented("requeue=false"));
        }
        let deliveries: Vec<_> = std::mem::take(&mut self.unsettled).into();
        self.settle(context, Settling { deliveries, settlement: Settlement::Requeue });
        Ok(())
    }

    /// Sets the prefetch count: of the whole channel, or of each consumer that starts from now on.
    pub(super) fn handle_qos(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        qos: basic::Qos,
    ) -> Result<(), Fault> {
        if qos.prefetch_size != 0 {
            return Err(Fault::not_implemented(format!("prefetch_size!=0 ({})", qos.prefetch_size)));
        }
        if qos.global {
            self.pool.limit.set(u32::from(qos.prefetch_count));
            self.resume_all(context.now, context.broker);
        } else {
            self.prefetch = qos.prefetch_count;
            let changed = transport.qos_changes_consumers.then(|| self.consumers.values());
            for consumer in changed.into_iter().flatten() {
                let credit = Credit::Window(u32::from(qos.prefetch_count));
                context.broker.set_credit(
                    context.now,
                    consumer.queue,
                    transport.peer.id,
                    consumer.handle,
                    credit,
                );
            }
        }
        transport.send(self.number, &basic::QosOk {});
        Ok(())
    }

    fn take_unsettled(&mut self, tag: u64, multiple: bool) -> Result<Vec<Unsettled>, Fault> {
        if multiple && tag == 0 {
            return Ok(std::mem::take(&mut self.unsettled).into());
        }
        let unknown = || Fault::precondition(format!("unknown delivery tag {tag}"));
        let at =
            self.unsettled.binary_search_by_key(&tag, |unsettled| unsettled.tag).map_err(|_| unknown())?;
        if multiple {
            return Ok(self.unsettled.drain(..=at).collect());
        }
        Ok(self.unsettled.remove(at).into_iter().collect())
    }

    fn settle_all(&mut self, context: &mut Context<'_>, deliveries: &[Unsettled], settlement: Settlement) {
        let credited = deliveries.iter().filter(|unsettled| unsettled.credited).count();
        let settled = deliveries.iter().map(|unsettled| (unsettled.queue, unsettled.number));
        context.broker.settle_deliveries(context.now, settled, settlement);
        // Shared credit comes back afterwards, or the queue that was just settled would always take it.
        let was_used_up = self.take_back(u32::try_from(credited).unwrap_or(u32::MAX));
        if was_used_up {
            self.resume_all(context.now, context.broker);
        }
    }

    /// Returns the shared credit for a delivery that was not sent.
    pub(super) fn give_back_credit(&self, now: Now, broker: &mut Broker) {
        let was_used_up = self.take_back(1);
        if was_used_up {
            self.resume_all(now, broker);
        }
    }

    /// Returns the shared credit for this many deliveries. True when the credit had been used up.
    fn take_back(&self, credited: u32) -> bool {
        let limit = self.pool.limit.get();
        let used = self.pool.used.get();
        self.pool.used.set(used.saturating_sub(credited));
        limit != 0 && used >= limit
    }
}
