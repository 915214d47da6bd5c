//! One channel: dispatches its methods, and keeps its state between them.
//!
//! Owns the order of methods and contents. The methods themselves are in `publish`, `declaration`,
//! `binding`, `consumer`, `settlement`, `transaction` and `delivery`.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::Now;
use gatewayd_broker::{CreditPool, QueueIndex, Settlement};

use super::codec::method::{basic, channel, confirm, queue};
use super::codec::{Arguments, Frame, FrameType, Method, MethodId, ReplyCode};
use super::consumer::Consumer;
use super::fault::Fault;
use super::publish::Content;
use super::settlement::Unsettled;
use super::transaction::Transaction;
use super::transport::Transport;
use crate::amqp::Context;

/// The state of one channel.
#[derive(Debug)]
pub(super) struct Channel {
    pub number: u16,
    /// Distinguishes the channel from an earlier one with the same number.
    pub serial: u64,
    open: bool,
    /// A publish whose content is not whole.
    pub content: Option<Content>,
    pub has_published: bool,
    /// The number of the newest publish; `None` unless the channel is in confirm mode.
    pub confirm: Option<u64>,
    pub transaction: Option<Box<Transaction>>,
    pub last_delivery_tag: u64,
    /// Deliveries that the client has not settled, in the order of their tags.
    pub unsettled: VecDeque<Unsettled>,
    pub consumers: BTreeMap<Box<str>, Consumer>,
    /// Tags of the consumers by their handles.
    pub handles: BTreeMap<u64, Box<str>>,
    pub last_handle: u64,
    /// Handle of the consumer that took shared credit last.
    pub last_served: u64,
    pub pool: Rc<CreditPool>,
    /// Prefetch of each consumer.
    pub prefetch: u16,
    /// The queue that was declared last, meant where none is named.
    pub last_queue: Box<str>,
    /// Name of the queue of the direct replies to this channel. The queue ends with its consumer, before the
    /// channel does: ask [`Channel::reply_name`].
    pub replies: Option<Box<str>>,
}

impl Channel {
    pub fn new(number: u16, serial: u64, transport: &Transport) -> Self {
        Self {
            number,
            serial,
            open: true,
            content: None,
            has_published: false,
            confirm: None,
            transaction: None,
            last_delivery_tag: 0,
            unsettled: VecDeque::new(),
            consumers: BTreeMap::new(),
            handles: BTreeMap::new(),
            last_handle: u64::from(number) << 48,
            pool: Rc::new(CreditPool::new(Rc::clone(&transport.outlet))),
            prefetch: 0,
            last_served: 0,
            last_queue: Box::default(),
            replies: None,
        }
    }

    /// A channel of which only the client's answer to its closing is awaited.
    pub fn closing(number: u16, transport: &Transport) -> Self {
        Self { open: false, ..Self::new(number, 0, transport) }
    }

    pub const fn is_open(&self) -> bool {
        self.open
    }

    /// Handles a frame. `method` is the decoded method, if it is a method frame.
    pub fn handle(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        frame: Frame<'_>,
        method: Option<Method<'_>>,
    ) -> Result<(), Fault> {
        // A fault in a content frame is reported as a fault of its basic.publish.
        let publishing = self.content.is_some();
        let of_publish = |fault: Fault| match fault.method {
            MethodId::NONE if publishing => Fault { method: basic::Publish::ID, ..fault },
            _ => fault,
        };
        let Some(method) = method else {
            let handled = match frame.frame_type {
                FrameType::Header => self.handle_header(transport, context, frame),
                FrameType::Body => self.handle_body(transport, context, frame.payload),
                FrameType::Method | FrameType::Heartbeat => Ok(()),
            };
            return handled.map_err(of_publish);
        };
        if let Some(content) = &self.content {
            return Err(of_publish(Fault::new(ReplyCode::UnexpectedFrame, content.expected())));
        }
        match method {
            Method::Basic(method) => self.handle_basic(transport, context, method),
            Method::Queue(method) => self.handle_queue(transport, context, &method),
            Method::Exchange(method) => self.handle_exchange(transport, context, &method),
            Method::Confirm(confirm::Method::Select(select)) => self.handle_confirm_select(transport, select),
            Method::Tx(method) => self.handle_tx(transport, context, method),
            Method::Channel(channel::Method::Flow(flow)) => {
                if !flow.active {
                    return Err(Fault::not_implemented("active=false"));
                }
                transport.send(self.number, &channel::FlowOk { active: true });
                Ok(())
            }
            Method::Access(super::codec::method::access::Method::Request(_)) => {
                transport.send(self.number, &super::codec::method::access::RequestOk { ticket: 1 });
                Ok(())
            }
            Method::Channel(channel::Method::FlowOk(_) | channel::Method::CloseOk(_)) => Ok(()),
            Method::Connection(_) | Method::Confirm(_) | Method::Channel(_) | Method::Access(_) => {
                Err(Fault::new(ReplyCode::CommandInvalid, "unexpected method on a channel"))
            }
        }
    }

    /// Ends the channel: cancels its consumers, and requeues their unsettled deliveries.
    pub fn close(mut self, transport: &Transport, context: &mut Context<'_>) {
        let consumers = std::mem::take(&mut self.consumers);
        // Consumers are cancelled first, so that requeued messages go to others. Those of auto-delete queues
        // are cancelled last, since their queues may end with them.
        let settled = self.transaction.take().into_iter().flat_map(|transaction| transaction.settled);
        let mut back: Vec<_> = settled.flat_map(|settling| settling.deliveries).collect();
        back.extend(std::mem::take(&mut self.unsettled));
        back.compact_sort_by_key(|unsettled| unsettled.tag);
        let auto_delete = |queue: QueueIndex, context: &Context<'_>| {
            context.broker.queue_facts(queue).is_some_and(|facts| facts.options.auto_delete)
        };
        let (ending, staying): (Vec<_>, Vec<_>) =
            consumers.into_values().partition(|consumer| auto_delete(consumer.queue, context));
        for consumer in staying {
            context.broker.cancel(context.now, consumer.queue, transport.peer.id, consumer.handle);
        }
        let back = back.iter().map(|unsettled| (unsettled.queue, unsettled.number));
        context.broker.settle_deliveries(context.now, back, Settlement::Requeue);
        for consumer in ending {
            context.broker.cancel(context.now, consumer.queue, transport.peer.id, consumer.handle);
        }
        if let Some(queue) = self.reply_name(context.broker).and_then(|name| context.broker.named_queue(name))
        {
            context.delete_own_queue(queue);
        }
    }

    /// Resumes deliveries to all consumers, round-robin, after the output or the shared credit has room
    /// again.
    pub fn resume_all(&self, now: Now, broker: &mut gatewayd_broker::Broker) {
        let round_robin =
            self.handles.range(self.last_served + 1..).chain(self.handles.range(..=self.last_served));
        for consumer in round_robin.filter_map(|(_, tag)| self.consumers.get(tag)) {
            broker.hand_over(now, consumer.queue);
        }
    }

    fn handle_basic(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        method: basic::Method<'_>,
    ) -> Result<(), Fault> {
        match method {
            basic::Method::Publish(publish) => self.handle_publish(transport, context, &publish),
            basic::Method::Qos(qos) => self.handle_qos(transport, context, qos),
            basic::Method::Consume(consume) => self.handle_consume(transport, context, &consume),
            basic::Method::Cancel(cancel) => {
                self.handle_cancel(transport, context, &cancel);
                Ok(())
            }
            basic::Method::CancelOk(_) => Ok(()),
            basic::Method::Get(get) => self.handle_get(transport, context, get),
            basic::Method::Ack(ack) => {
                self.handle_settled(context, ack.delivery_tag, ack.multiple, Settlement::Accept)
            }
            basic::Method::Reject(reject) => {
                let settlement = if reject.requeue { Settlement::Requeue } else { Settlement::Discard };
                let multiple = false;
                self.handle_settled(context, reject.delivery_tag, multiple, settlement)
            }
            basic::Method::Nack(nack) => {
                let settlement = if nack.requeue { Settlement::Requeue } else { Settlement::Discard };
                self.handle_settled(context, nack.delivery_tag, nack.multiple, settlement)
            }
            basic::Method::Recover(recover) => {
                self.handle_recover(context, recover.requeue)?;
                transport.send(self.number, &basic::RecoverOk {});
                Ok(())
            }
            basic::Method::RecoverAsync(recover) => self.handle_recover(context, recover.requeue),
            basic::Method::QosOk(_)
            | basic::Method::ConsumeOk(_)
            | basic::Method::Return(_)
            | basic::Method::Deliver(_)
            | basic::Method::GetOk(_)
            | basic::Method::GetEmpty(_)
            | basic::Method::RecoverOk(_) => {
                Err(Fault::new(ReplyCode::CommandInvalid, "a method that only servers send"))
            }
        }
    }

    pub(super) fn handle_queue(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        method: &queue::Method<'_>,
    ) -> Result<(), Fault> {
        match method {
            queue::Method::Declare(declare) => self.handle_queue_declare(transport, context, declare),
            queue::Method::Bind(bind) => self.handle_queue_bind(transport, context, bind),
            queue::Method::Unbind(unbind) => self.handle_queue_unbind(transport, context, unbind),
            queue::Method::Purge(purge) => self.handle_purge(transport, context, purge),
            queue::Method::Delete(delete) => self.handle_queue_delete(transport, context, delete),
            queue::Method::DeclareOk(_)
            | queue::Method::BindOk(_)
            | queue::Method::UnbindOk(_)
            | queue::Method::PurgeOk(_)
            | queue::Method::DeleteOk(_) => {
                Err(Fault::new(ReplyCode::CommandInvalid, "a method that only servers send"))
            }
        }
    }

    fn handle_confirm_select(
        &mut self,
        transport: &mut Transport,
        select: confirm::Select,
    ) -> Result<(), Fault> {
        if self.transaction.is_some() {
            return Err(Fault::precondition("cannot switch from tx to confirm mode"));
        }
        self.confirm.get_or_insert(0);
        if !select.no_wait {
            transport.send(self.number, &confirm::SelectOk {});
        }
        Ok(())
    }
}
