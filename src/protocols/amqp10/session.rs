//! One session: its links by their handles, and what each performative means to them. Sections 2.5 and 2.6.
//!
//! A fault of a link detaches that link alone. An error of a `handle_*` method is a fault of the session.

use std::collections::BTreeMap;

use gatewayd_base::invariant::Sure;
use gatewayd_broker::mutation::{Mutation, is_injected};
use gatewayd_broker::{Delivery, HoldsGates};

use super::attach::{Attachment, Link, LinkKind};
use super::codec::{
    Attach, Begin, DeliveryState, Detach, Disposition, End, Flow, Performative, Role, Transfer, condition,
};
use super::consumer::{Consumer, settlement};
use super::container::Container;
use super::fault::Fault;
use super::handshake::Product;
use super::outbox::Outbox;
use super::publisher::{Destination, Incoming};
use super::transport::{Transport, handle_of};
use super::window::Window;
use crate::amqp::Context;
use crate::amqp::rights::may_go_on_consuming;
use crate::batches::{ReplyTo, Unpacked};
use crate::client_error::ErrorKind;

#[derive(Debug)]
pub(super) struct Session {
    pub window: Window,
    /// The links by handle. The gateway answers with the handle that the client chose.
    links: BTreeMap<u32, Box<Link>>,
    outbox: Outbox,
    /// A link may have something to send.
    is_busy: bool,
    /// The gateway has sent its `end`; frames are dropped until the client answers.
    has_ended: bool,
}

impl HoldsGates for Session {
    fn free_settled_messages(&mut self) {
        for link in self.links.values_mut() {
            if let LinkKind::Publisher(publisher) = &mut link.kind {
                publisher.free_settled_messages();
            }
        }
    }
}

impl Session {
    pub fn begin(transport: &mut Transport, channel: u16, begin: &Begin<'_>) -> Self {
        let window = Window::begin(transport, channel, begin);
        Self { window, links: BTreeMap::new(), outbox: Outbox::default(), is_busy: false, has_ended: false }
    }

    pub fn handle(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        performative: &Performative<'_>,
        payload: &[u8],
    ) {
        if self.has_ended {
            return;
        }
        self.is_busy = true;
        let handled = match performative {
            Performative::Transfer(transfer) => self.handle_transfer(transport, context, transfer, payload),
            Performative::Disposition(disposition) => {
                self.handle_disposition(transport, context, disposition);
                Ok(())
            }
            Performative::Flow(flow) => self.handle_flow(transport, context, flow),
            Performative::Attach(attach) => self.handle_attach(transport, context, attach),
            Performative::Detach(detach) => self.handle_detach(transport, context, detach),
            _ => Err(Fault::new(condition::ILLEGAL_STATE, "the frame has no place in a session")),
        };
        if let Err(fault) = handled {
            self.end(transport, context, Some(&fault));
        }
    }

    fn handle_attach(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        attach: &Attach<'_>,
    ) -> Result<(), Fault> {
        let handle = attach.handle;
        if self.links.contains_key(&handle) {
            return Err(Fault::new(condition::HANDLE_IN_USE, format!("handle {handle} is already attached")));
        }
        if let Some((older, _)) = self.named(attach.name, attach.role) {
            self.detach(
                transport,
                context,
                older,
                &Fault::new(condition::STOLEN, "a newer link has the same name"),
            );
        }
        let link = self.links.entry(handle).or_default();
        let attachment = Attachment {
            transport,
            context,
            outbox: &self.outbox,
            channel: self.window.channel,
            attach,
            link,
        };
        if let Err(fault) = attachment.answer() {
            if attach.role == Role::Sender {
                fault.note_refused_write(context.denials);
            }
            self.detach(transport, context, handle, &fault);
        }
        if transport.product == Product::RabbitMq
            && let Some(consumer) = self.consumer_at(handle)
        {
            consumer.attach_request = Some(transport.requests.attach());
        }
        // A client may send right behind its attach, so the first credit does not wait for the end of the
        // input.
        self.advance(transport, context);
        Ok(())
    }

    fn handle_flow(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        flow: &Flow<'_>,
    ) -> Result<(), Fault> {
        self.window.handle_flow(flow)?;
        match flow.handle {
            Some(handle) => match &mut self.link(handle)?.kind {
                LinkKind::Publisher(publisher) => publisher.handle_flow(flow),
                LinkKind::Consumer(consumer) => consumer.handle_flow(context, flow),
                LinkKind::Responder(responder) => responder.credit.handle_flow(flow),
                LinkKind::Detached => {}
            },
            None if flow.echo => self.window.send_flow(transport, &Flow::default()),
            None => {}
        }
        Ok(())
    }

    fn handle_transfer(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        transfer: &Transfer<'_>,
        payload: &[u8],
    ) -> Result<(), Fault> {
        self.window.count_incoming()?;
        let link = self.link(transfer.handle)?;
        let publisher = match &mut link.kind {
            LinkKind::Publisher(publisher) => publisher,
            LinkKind::Detached => return Ok(()),
            _ => return Err(Fault::new(condition::ILLEGAL_STATE, "a receiver cannot send transfers")),
        };
        let is_management = matches!(publisher.destination, Destination::Management);
        let taken = match publisher.assemble(transport, transfer, payload, context.message_bytes_max) {
            Ok(Some(request)) if is_management => {
                if let Some(id) = request.unsettled {
                    publisher.accept(transport, id);
                }
                let name = link.name.clone();
                self.respond(transport, context, &name, &request.with_null_body_last())
            }
            Ok(Some(incoming)) => publisher.publish(transport, context, &incoming),
            Ok(None) => Ok(()),
            Err(fault) => Err(fault),
        };
        if let Err(fault) = taken {
            if !is_management {
                fault.note_refused_write(context.denials);
            }
            self.detach(transport, context, transfer.handle, &fault);
        }
        if let Some(batch) = &mut transport.peer.batch {
            batch.reply = ReplyTo { channel: self.window.channel, link: transfer.handle, ..batch.reply };
        }
        Ok(())
    }

    pub fn publish_batch(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        reply: ReplyTo,
        unpacked: Unpacked,
    ) {
        let kind = self.links.get_mut(&reply.link).map(|link| &mut link.kind);
        let Some(LinkKind::Publisher(publisher)) = kind else { return };
        self.is_busy = true;
        if let Err(fault) = publisher.publish_batch(transport, context, reply.identifier, unpacked) {
            fault.note_refused_write(context.denials);
            self.detach(transport, context, reply.link, &fault);
        }
    }

    fn respond(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        name: &str,
        request: &Incoming<'_>,
    ) -> Result<(), Fault> {
        let Some((_, LinkKind::Responder(responder))) = self.named(name, Role::Receiver) else {
            return Err(Fault::new(
                condition::PRECONDITION_FAILED,
                "attach a receiver with the same link name to /management first",
            ));
        };
        responder.handle_request(transport, context, &request.sections()?)
    }

    fn handle_disposition(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        disposition: &Disposition<'_>,
    ) {
        let outcome = disposition.state.and_then(settlement);
        if disposition.role == Role::Sender || outcome.is_none() && !disposition.settled {
            return;
        }
        let taken = self.outbox.take_range(disposition.first, disposition.last.unwrap_or(disposition.first));
        for run in taken.chunk_by(|a, b| a.handle == b.handle) {
            let Some(consumer) = self.consumer_at(run[0].handle).sure("a link's deliveries end with it")
            else {
                continue;
            };
            if let Some(DeliveryState::Modified(modified)) = disposition.state {
                consumer.annotate(context, run, modified.message_annotations);
            }
            let settlement = outcome.unwrap_or(consumer.terms.default_settlement);
            context.broker.settle_deliveries(context.now, run.iter().map(|one| one.key), settlement);
            if is_injected(Mutation::CreditBySettling) {
                consumer.refund(context.broker, context.now);
            }
        }
        if !disposition.settled {
            transport.send(
                self.window.channel,
                &Disposition { role: Role::Sender, settled: true, ..*disposition },
            );
        }
    }

    fn handle_detach(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        detach: &Detach<'_>,
    ) -> Result<(), Fault> {
        let link = self.links.remove(&detach.handle).ok_or_else(|| unattached(detach.handle))?;
        if !matches!(link.kind, LinkKind::Detached) {
            self.release(transport, context, detach.handle, *link);
            transport.send(self.window.channel, &Detach { error: None, ..*detach });
        }
        Ok(())
    }

    /// Ends a link from this side. Its handle stays in use until the client answers.
    pub fn detach(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        handle: u32,
        fault: &Fault,
    ) {
        if let Some(link) = self.links.insert(handle, Box::default()) {
            self.release(transport, context, handle, *link);
        }
        transport.send(self.window.channel, &Detach { handle, closed: true, error: Some(fault.error()) });
        // That somebody has deleted its queue is no error of this client.
        if fault.condition != condition::RESOURCE_DELETED {
            transport.errors.push(fault.report(ErrorKind::LinkDetached));
        }
    }

    fn release(&mut self, transport: &mut Transport, context: &mut Context<'_>, handle: u32, link: Link) {
        match link.kind {
            LinkKind::Publisher(publisher) => publisher.leave(transport, self.window.channel, context.broker),
            LinkKind::Consumer(consumer) => {
                // Its deliveries go back first, so that a single active successor gets them in order.
                consumer.grant(context.broker, context.now, 0);
                self.outbox.give_back(context.broker, context.now, handle);
                context.broker.cancel(context.now, consumer.terms.queue, transport.peer.id, consumer.id);
            }
            LinkKind::Responder(_) => self.outbox.give_back(context.broker, context.now, handle),
            LinkKind::Detached => {}
        }
        if let Some(queue) = link.own_queue.and_then(|name| context.broker.named_queue(&name)) {
            context.delete_own_queue(queue);
        }
    }

    /// Sends the session's one `end`.
    pub fn end(&mut self, transport: &mut Transport, context: &mut Context<'_>, fault: Option<&Fault>) {
        if !self.has_ended {
            self.has_ended = true;
            self.leave(transport, context);
            transport.send(self.window.channel, &End { error: fault.map(Fault::error) });
            transport.errors.extend(fault.map(|fault| fault.report(ErrorKind::SessionEnded)));
        }
    }

    /// The broker hands nothing more to the session's consumers.
    pub fn stop_deliveries(&self) {
        self.outbox.outlet.room.set(0);
    }

    /// Releases all links without a `detach`.
    pub fn leave(&mut self, transport: &mut Transport, context: &mut Context<'_>) {
        self.stop_deliveries();
        for (handle, link) in std::mem::take(&mut self.links) {
            self.release(transport, context, handle, *link);
        }
    }

    /// Sends everything that is due: transfers, outcomes, flows.
    pub fn advance(&mut self, transport: &mut Transport, context: &mut Context<'_>) {
        if self.has_ended {
            return;
        }
        let may_resume = self.outbox.advance(transport, &mut self.window, context.broker, context.now);
        if may_resume {
            self.consumers().for_each(|consumer| context.broker.hand_over(context.now, consumer.terms.queue));
        }
        let window = &mut self.window;
        let outbox = &mut self.outbox;
        let mut faults = Vec::new();
        if self.is_busy {
            self.is_busy = false;
            for (handle, link) in &mut self.links {
                self.is_busy |= match &mut link.kind {
                    LinkKind::Publisher(publisher) => {
                        publisher.advance(transport, window, context.broker, *handle)
                    }
                    LinkKind::Consumer(consumer) => {
                        faults.extend(consumer.fault.take().map(|fault| (*handle, fault)));
                        consumer.advance(transport, window, outbox, context, *handle)
                    }
                    LinkKind::Responder(responder) => {
                        responder.advance(transport, window, outbox, context.broker, *handle)
                    }
                    LinkKind::Detached => false,
                };
            }
        }
        window.advance(transport);
        for (handle, fault) in faults {
            self.detach(transport, context, handle, &fault);
        }
    }

    /// Sends a delivery. Returns false when the consumer is gone, or about to be detached.
    pub fn deliver(
        &mut self,
        transport: &mut Transport,
        delivery: &Delivery,
        container: &Container<'_>,
    ) -> bool {
        let Some(consumer) = self.consumer(delivery.consumer) else { return false };
        let Some(mut outgoing) = consumer.deliver(handle_of(delivery.consumer), delivery, container) else {
            self.is_busy = true;
            return false;
        };
        let request = if is_reply(container) { transport.requests.newest_unanswered() } else { None };
        outgoing.behind_request = outgoing.behind_request.max(request);
        self.outbox.push(transport, &mut self.window, outgoing);
        true
    }

    pub fn is_draining(&self) -> bool {
        self.is_busy && self.consumers().any(Consumer::is_draining)
    }

    /// Detaches the consumers whose right to their queue is gone. A link's own queue needs none.
    pub fn review_rights(&mut self, transport: &mut Transport, context: &mut Context<'_>) {
        let refusals = self.links.iter().filter_map(|(handle, link)| match &link.kind {
            LinkKind::Consumer(consumer) if link.own_queue.is_none() => {
                Some((*handle, may_go_on_consuming(&transport.peer, context, consumer.terms.queue).err()?))
            }
            _ => None,
        });
        for (handle, refused) in refusals.collect::<Vec<_>>() {
            self.detach(transport, context, handle, &refused.into());
        }
    }

    /// The consumer that the broker knows by `id`, while its link lasts.
    pub fn consumer(&mut self, id: u64) -> Option<&mut Consumer> {
        self.consumer_at(handle_of(id)).filter(|consumer| consumer.id == id)
    }

    fn consumer_at(&mut self, handle: u32) -> Option<&mut Consumer> {
        if let LinkKind::Consumer(consumer) = &mut self.links.get_mut(&handle)?.kind {
            Some(consumer)
        } else {
            None
        }
    }

    fn consumers(&self) -> impl Iterator<Item = &Consumer> {
        self.links.values().filter_map(|link| {
            if let LinkKind::Consumer(consumer) = &link.kind { Some(consumer) } else { None }
        })
    }

    fn link(&mut self, handle: u32) -> Result<&mut Link, Fault> {
        self.links.get_mut(&handle).map(Box::as_mut).ok_or_else(|| unattached(handle))
    }

    fn named(&mut self, name: &str, role: Role) -> Option<(u32, &mut LinkKind)> {
        let mut attached = self.links.iter_mut().filter(|(_, link)| !matches!(link.kind, LinkKind::Detached));
        attached
            .find(|(_, link)| link.role == role && *link.name == *name)
            .map(|(handle, link)| (*handle, &mut link.kind))
    }
}

fn unattached(handle: u32) -> Fault {
    Fault::new(condition::UNATTACHED_HANDLE, format!("handle {handle} is not attached"))
}

/// A message that has a `reply-to` is a request itself, even if it has a correlation identifier. The exception is
/// one that is sent to that very address: its responder has made the reply out of the request.
fn is_reply(container: &Container<'_>) -> bool {
    let properties = container.properties();
    let is_request =
        properties.reply_to.as_str().is_some_and(|address| properties.to.as_str() != Some(address));
    !properties.correlation_id.is_null() && !is_request
}
