//! Shows the first messages of a queue or session without consuming them.

use gatewayd_auth::{Identity, Resource, Right};
use gatewayd_base::message::Message;
use gatewayd_broker::{Peeked, QueueKind};
use gatewayd_documents::QueuedMessage;

use super::operator::kind_of;
use super::payload::{self, PAYLOAD_BYTES_MAX};
use crate::{Gateway, Output, Ticket};

/// A look into a queue that may have to wait for rows of the backlog. [`Gateway::end_peek`] must end it.
#[derive(Debug)]
pub struct PendingPeek {
    /// [`Output::Kept`] reports it when the messages are there.
    pub ticket: Ticket,
    queue: Box<str>,
    is_session: bool,
}

impl Gateway {
    /// Begins to gather the first `limit` messages of a queue or session; `None` when there is none of that
    /// name. `kind` is `queue` or `session`.
    pub fn start_peek(&mut self, name: &str, kind: Option<&str>, limit: usize) -> Option<PendingPeek> {
        let index = self.broker.find_queue(name, kind_of(kind))?;
        let is_session = self.broker.status_of_queue(index)?.kind == QueueKind::Session;
        let ticket = self.next_ticket();
        self.broker.start_peek(ticket.0, index, limit);
        self.report_peeks();
        Some(PendingPeek { ticket, queue: name.into(), is_session })
    }

    /// Ends a peek. Returns its messages in the order in which they leave, or `None` when some of them have not
    /// been read. With a `reader`, only messages that the ACL lets that user read.
    pub fn end_peek(
        &mut self,
        peek: &PendingPeek,
        reader: Option<Identity<'_>>,
    ) -> Option<Vec<QueuedMessage>> {
        let messages = self.broker.end_peek(peek.ticket.0)?;
        Some(self.readable(&peek.queue, peek.is_session, &messages, reader))
    }

    /// A peek that does not wait, and so ends before the first message that is on flash only.
    #[must_use]
    pub fn peek(
        &self,
        name: &str,
        kind: Option<&str>,
        limit: usize,
        reader: Option<Identity<'_>>,
    ) -> Option<Vec<QueuedMessage>> {
        let index = self.broker.find_queue(name, kind_of(kind))?;
        let is_session = self.broker.status_of_queue(index)?.kind == QueueKind::Session;
        Some(self.readable(name, is_session, &self.broker.first_in_memory(index, limit), reader))
    }

    pub(crate) fn report_peeks(&mut self) {
        while let Some(number) = self.broker.poll_peeked() {
            self.outputs.push_back(Output::Kept { ticket: Ticket(number) });
        }
    }

    fn readable(
        &self,
        queue: &str,
        is_session: bool,
        messages: &[Peeked],
        reader: Option<Identity<'_>>,
    ) -> Vec<QueuedMessage> {
        let is_readable = |message: &Message| {
            self.acl.as_ref().zip(reader).is_none_or(|(acl, reader)| {
                let may_open = if is_session {
                    acl.may_read_body(reader, &message.address, &message.body)
                } else {
                    acl.may_use(reader, Resource::Queue, Right::Read, queue)
                };
                may_open && acl.may_receive(reader, message)
            })
        };
        messages.iter().filter(|peeked| is_readable(&peeked.message)).map(document).collect()
    }
}

fn document(peeked: &Peeked) -> QueuedMessage {
    let message = &peeked.message;
    let (payload, encoding) = payload::shown(&message.body, message.body.len(), PAYLOAD_BYTES_MAX);
    QueuedMessage {
        address: message.address.to_string(),
        payload,
        encoding,
        payload_bytes: message.body.len(),
        received_at_ms: message.received_at.0,
        received_trusted: message.received_trusted,
        assurance: message.assurance.code(),
        retain: message.retain,
        in_flight: peeked.in_flight,
        redelivered: peeked.redelivered,
        sequence: peeked.key.0,
    }
}
