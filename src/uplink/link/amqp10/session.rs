//! The client's one session: its window, its four links with their credit, and transfers in both directions.

use std::collections::VecDeque;

use gatewayd_codec::amqp10::{
    Attach, Begin, Detach, Encoded, FRAME_BYTES_MIN, Field, Flow, Role, Source, Target, Transfer, Value,
    put_frame, put_transfer_head, settle_mode, window_left,
};

use crate::link::{Failure, Wire};

/// Link credit bounds what comes, so the windows need not. Some servers read them as signed.
const WINDOW: u32 = i32::MAX.cast_unsigned();

/// The purpose of a link. Its number is the link's handle.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Purpose {
    Messages,
    Commands,
    TokenRequests,
    TokenResponses,
}

impl Purpose {
    const ALL: [Self; 4] = [Self::Messages, Self::Commands, Self::TokenRequests, Self::TokenResponses];

    const fn role(self) -> Role {
        match self {
            Self::Messages | Self::TokenRequests => Role::Sender,
            Self::Commands | Self::TokenResponses => Role::Receiver,
        }
    }
}

/// A delivery from the far end.
#[derive(Debug)]
pub(super) struct Incoming {
    pub id: u32,
    pub is_settled: bool,
    /// The encoded message, or `None` when it is too large.
    pub bytes: Option<Vec<u8>>,
}

#[derive(Debug, Default)]
pub(super) struct LinkState {
    /// Empty until `attach` is sent.
    name: String,
    remote_handle: Option<u32>,
    /// The far end has answered with its terminus.
    pub is_attached: bool,
    delivery_count: u32,
    pub credit: u32,
    /// The far end has given credit back in a drain: its queue was empty once.
    pub has_drained: bool,
    pub message_bytes_max: Option<u64>,
    partial: Option<Incoming>,
}

/// A delivery of which some frames have not been sent yet.
#[derive(Debug)]
struct Unsent {
    purpose: Purpose,
    id: u32,
    format: u32,
    bytes: Vec<u8>,
    sent_bytes: usize,
}

/// The state of the one session, with a link for each [`Purpose`].
#[derive(Debug, Default)]
pub(super) struct Session {
    /// The largest frame that the far end accepts.
    pub frame_bytes_max: usize,
    /// A terminus with a bare address gets the capability `queue`. Otherwise Artemis would create a topic,
    /// which accepts messages and keeps none.
    pub names_queues: bool,
    next_incoming_id: u32,
    next_outgoing_id: u32,
    remote_incoming: u32,
    next_delivery_id: u32,
    attaches: u64,
    links: [LinkState; 4],
    /// Deliveries that wait for the far end's window.
    unsent: VecDeque<Unsent>,
}

pub(super) fn send<'a>(wire: &mut Wire, performative: &impl Field<'a>) {
    wire.output.append(|out| put_frame(out, 0, performative));
}

impl Session {
    pub fn begin(wire: &mut Wire) {
        send(wire, &Begin { incoming_window: WINDOW, outgoing_window: WINDOW, ..Begin::default() });
    }

    pub const fn handle_begin(&mut self, begin: &Begin<'_>) {
        self.next_incoming_id = begin.next_outgoing_id;
        self.remote_incoming = begin.incoming_window;
    }

    pub const fn link(&self, purpose: Purpose) -> &LinkState {
        &self.links[purpose as usize]
    }

    /// Attaches a link between the addresses `own` and `remote`, unless that was done already.
    pub fn attach(&mut self, wire: &mut Wire, purpose: Purpose, own: &str, remote: Option<&str>) {
        let link = &mut self.links[purpose as usize];
        if !link.name.is_empty() {
            return;
        }
        self.attaches += 1;
        link.name = format!("{own}-{}", self.attaches);
        let sends = purpose.role() == Role::Sender;
        let (source, target) = if sends { (Some(own), remote) } else { (remote, Some(own)) };
        let is_queue = self.names_queues
            && remote.is_some_and(|address| !address.starts_with('/') && !address.contains(':'));
        let kind = |is_remote: bool| if is_queue && is_remote { Value::symbol("queue") } else { Value::Null };
        let source =
            Encoded::of(&Source { address: source, capabilities: kind(!sends), ..Source::default() });
        let target = Encoded::of(&Target { address: target, capabilities: kind(sends), ..Target::default() });
        let attach = Attach {
            name: &link.name,
            handle: purpose as u32,
            role: purpose.role(),
            snd_settle_mode: Some(settle_mode::UNSETTLED),
            source: source.value(),
            target: target.value(),
            initial_delivery_count: sends.then_some(0),
            ..Attach::default()
        };
        send(wire, &attach);
    }

    /// An answer without a terminus is a refusal, whose reason follows in a `detach`.
    pub fn handle_attach(&mut self, attach: &Attach<'_>) -> Result<(), Failure> {
        let link = self.links.iter_mut().find(|link| !link.name.is_empty() && link.name == attach.name);
        let link =
            link.ok_or_else(|| Failure::broken("the remote broker attached a link that was not asked for"))?;
        link.remote_handle = Some(attach.handle);
        link.message_bytes_max = attach.max_message_size.filter(|max| *max > 0);
        match attach.role {
            Role::Sender => {
                link.is_attached = !attach.source.is_null();
                link.delivery_count = attach.initial_delivery_count.unwrap_or(0);
            }
            Role::Receiver => {
                link.is_attached = !attach.target.is_null();
                link.delivery_count = 0;
            }
        }
        Ok(())
    }

    pub fn handle_detach(&mut self, wire: &mut Wire, detach: &Detach<'_>) -> Result<Purpose, Failure> {
        let purpose = self.purpose_of(detach.handle)?;
        self.links[purpose as usize] = LinkState::default();
        send(wire, &Detach { handle: purpose as u32, closed: detach.closed, error: None });
        Ok(purpose)
    }

    pub fn handle_flow(&mut self, wire: &mut Wire, flow: &Flow<'_>) -> Result<(), Failure> {
        self.remote_incoming =
            window_left(flow.incoming_window, flow.next_incoming_id.unwrap_or(0), self.next_outgoing_id)
                .unwrap_or(flow.incoming_window);
        self.flush(wire);
        let purpose = flow.handle.map(|handle| self.purpose_of(handle)).transpose()?;
        let drains = flow.drain && purpose.is_some_and(|purpose| purpose.role() == Role::Sender);
        if let Some(purpose) = purpose {
            self.links[purpose as usize].handle_flow(purpose.role(), flow);
        }
        if flow.echo || drains {
            self.send_flow(wire, purpose, drains);
        }
        Ok(())
    }

    /// Sets the credit of a link on which the gateway receives.
    pub fn grant(&mut self, wire: &mut Wire, purpose: Purpose, credit: u32, drain: bool) {
        let link = &mut self.links[purpose as usize];
        if link.is_attached && link.credit < credit {
            link.credit = credit;
            self.send_flow(wire, Some(purpose), drain);
        }
    }

    fn send_flow(&self, wire: &mut Wire, purpose: Option<Purpose>, drain: bool) {
        let flow = Flow {
            next_incoming_id: Some(self.next_incoming_id),
            incoming_window: WINDOW,
            next_outgoing_id: self.next_outgoing_id,
            outgoing_window: WINDOW,
            handle: purpose.map(|purpose| purpose as u32),
            delivery_count: purpose.map(|purpose| self.link(purpose).delivery_count),
            link_credit: purpose.map(|purpose| self.link(purpose).credit),
            drain,
            ..Flow::default()
        };
        send(wire, &flow);
    }

    /// Takes a transfer frame, and returns the delivery if the frame completes one.
    pub fn handle_transfer(
        &mut self,
        transfer: &Transfer<'_>,
        payload: &[u8],
        bytes_max: usize,
    ) -> Result<Option<(Purpose, Incoming)>, Failure> {
        self.next_incoming_id = self.next_incoming_id.wrapping_add(1);
        let purpose = self.purpose_of(transfer.handle)?;
        let link = &mut self.links[purpose as usize];
        let first =
            transfer.delivery_id.map(|id| Incoming { id, is_settled: false, bytes: Some(Vec::new()) });
        let incoming = link.partial.take().or(first);
        let may_receive = link.credit > 0 && purpose.role() == Role::Receiver;
        let incoming = if may_receive { incoming } else { None };
        let mut incoming = incoming.ok_or_else(|| {
            Failure::broken("the remote broker sent a transfer without credit or delivery-id")
        })?;
        incoming.is_settled |= transfer.settled;
        match &mut incoming.bytes {
            Some(bytes) if bytes.len() + payload.len() <= bytes_max => bytes.extend_from_slice(payload),
            bytes => *bytes = None,
        }
        if transfer.more && !transfer.aborted {
            link.partial = Some(incoming);
            return Ok(None);
        }
        link.spend(1);
        Ok((!transfer.aborted).then_some((purpose, incoming)))
    }

    pub fn may_send(&self, purpose: Purpose) -> bool {
        self.link(purpose).is_attached
            && self.link(purpose).credit > 0
            && self.remote_incoming > 0
            && self.unsent.is_empty()
    }

    /// Sends a message unsettled; returns its delivery-id.
    pub fn transfer(&mut self, wire: &mut Wire, purpose: Purpose, format: u32, bytes: Vec<u8>) -> u32 {
        let id = self.next_delivery_id;
        self.next_delivery_id = id.wrapping_add(1);
        self.links[purpose as usize].spend(1);
        self.unsent.push_back(Unsent { purpose, id, format, bytes, sent_bytes: 0 });
        self.flush(wire);
        id
    }

    fn flush(&mut self, wire: &mut Wire) {
        while self.remote_incoming > 0
            && let Some(unsent) = self.unsent.front_mut()
        {
            let transfer = Transfer {
                handle: unsent.purpose as u32,
                delivery_id: Some(unsent.id),
                delivery_tag: Some(&unsent.id.to_be_bytes()),
                message_format: Some(unsent.format),
                ..Transfer::default()
            };
            let rest = &unsent.bytes[unsent.sent_bytes..];
            unsent.sent_bytes += wire.output.append(|out| {
                let fitting = put_transfer_head(
                    out,
                    0,
                    &transfer,
                    rest.len(),
                    self.frame_bytes_max.max(FRAME_BYTES_MIN),
                );
                out.extend_from_slice(&rest[..fitting]);
                fitting
            });
            self.remote_incoming -= 1;
            self.next_outgoing_id = self.next_outgoing_id.wrapping_add(1);
            self.unsent.pop_front_if(|unsent| unsent.sent_bytes == unsent.bytes.len());
        }
    }

    fn purpose_of(&self, remote_handle: u32) -> Result<Purpose, Failure> {
        let found =
            Purpose::ALL.into_iter().find(|purpose| self.link(*purpose).remote_handle == Some(remote_handle));
        found.ok_or_else(|| Failure::broken("the remote broker used a handle that is not attached"))
    }
}

impl LinkState {
    fn handle_flow(&mut self, role: Role, flow: &Flow<'_>) {
        let counted = flow.delivery_count.unwrap_or(0);
        let skipped = counted.wrapping_sub(self.delivery_count);
        match (role, flow.link_credit) {
            (Role::Sender, Some(granted)) => {
                self.credit = window_left(granted, counted, self.delivery_count).unwrap_or(granted);
                self.spend(if flow.drain { self.credit } else { 0 });
            }
            (Role::Receiver, Some(0)) if (1..=self.credit).contains(&skipped) => {
                self.spend(skipped);
                self.has_drained = true;
            }
            _ => {}
        }
    }

    const fn spend(&mut self, credit: u32) {
        self.credit -= credit;
        self.delivery_count = self.delivery_count.wrapping_add(credit);
    }
}
