//! A whole message from a client on its way into the broker, and the outcome that its publisher is owed.

use gatewayd_auth::WriteFault;
use gatewayd_base::limits::SHARED_ADDRESS_BYTES_MAX;
use gatewayd_base::message::{Annotations, Assurance, Message, swap_separators};
use gatewayd_broker::{Envelope, ExchangeIndex, Gate, Routed};

use super::address::Address;
use super::codec::{DeliveryState, Encoded, Properties, Rejected, Sections, Value, condition};
use super::container::Container;
use super::fault::Fault;
use crate::amqp::rights::{check_measurements, may_publish_body};
use crate::amqp::{ALSO_MAX, Context};
use crate::batches::{self, Batch, ReplyTo, Unpacked};
use crate::endpoint::Peer;

/// The outcome of a published message.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Outcome {
    /// Every queue that wants the message has it.
    Accepted,
    /// No queue wants it.
    Released,
    Rejected(Box<Fault>),
}

impl Outcome {
    pub fn state(&self) -> DeliveryState<'_> {
        match self {
            Self::Accepted => DeliveryState::Accepted,
            Self::Released => DeliveryState::Released,
            Self::Rejected(fault) => DeliveryState::Rejected(Rejected { error: Some(fault.error()) }),
        }
    }
}

/// Where messages go, in the broker's terms. It holds names, as an exchange may be deleted and declared
/// again.
#[derive(Debug)]
pub(super) struct Route {
    /// Empty for a queue.
    exchange: Box<str>,
    address: Box<str>,
}

impl Route {
    pub fn new(address: &Address) -> Self {
        let (exchange, key) = match address {
            Address::Queue(name) => ("", name),
            Address::Exchange { name, key } => (name.as_str(), key),
        };
        Self { exchange: exchange.into(), address: swap_separators(key).into() }
    }

    /// The route of a message on a link without a target address.
    pub fn of_message(sections: &Sections<'_>) -> Result<Self, Fault> {
        let to =
            Properties::from_list(sections.properties).unwrap_or_default().to.as_str().unwrap_or_default();
        Address::parse(to).as_ref().map(Self::new).ok_or_else(|| {
            let text = format!("bad 'to' address '{to}': use /queues/NAME or /exchanges/NAME/KEY");
            Fault::new(condition::PRECONDITION_FAILED, text)
        })
    }

    /// The route of a message on a link whose address names an exchange and no key.
    pub fn of_subject(exchange: &str, sections: &Sections<'_>) -> Result<Self, Fault> {
        let subject = Properties::from_list(sections.properties).unwrap_or_default().subject;
        let key = subject.as_str().unwrap_or_default();
        if key.len() > SHARED_ADDRESS_BYTES_MAX {
            let text =
                format!("the subject is the routing key, and has at most {SHARED_ADDRESS_BYTES_MAX} bytes");
            return Err(Fault::new(condition::PRECONDITION_FAILED, text));
        }
        Ok(Self { exchange: exchange.into(), address: swap_separators(key).into() })
    }

    /// The exchange, if it exists and the client may publish there.
    pub fn resolve(&self, peer: &Peer, context: &Context<'_>) -> Result<ExchangeIndex, Fault> {
        let name = &*self.exchange;
        let exchange = match name {
            "" => ExchangeIndex::DEFAULT,
            _ => context.broker.exchange(name).ok_or_else(|| Fault::not_found("exchange", name))?,
        };
        if context.broker.exchange_options(exchange).is_some_and(|options| options.internal) {
            let text = format!("forbidden to publish to internal exchange '{name}' in vhost '/'");
            return Err(Fault::new(condition::UNAUTHORIZED_ACCESS, text));
        }
        may_publish_body(peer, context, exchange, &self.address, &[])?;
        Ok(exchange)
    }

    /// The name of the queue that the route leads to, if there is no such queue. A downlink's reply address needs none.
    pub fn missing_queue(&self, context: &Context<'_>) -> Option<String> {
        let is_queue = self.exchange.is_empty() && !self.address.starts_with(gatewayd_auth::REPLY_PREFIX);
        let queue = is_queue.then(|| swap_separators(&self.address));
        queue.filter(|name| context.broker.named_queue(name).is_none())
    }

    /// Routes a message. If its header does not say whether it is durable, it is durable unless the transfer
    /// is settled: stock clients leave the field out, and `accepted` promises that the message is on flash.
    /// `None` for a batch, which is left with the peer.
    pub fn publish(
        &self,
        peer: &mut Peer,
        context: &mut Context<'_>,
        sections: &Sections<'_>,
        unsettled: Option<u32>,
    ) -> Result<Option<(Gate, Outcome)>, Fault> {
        let is_settled = unsettled.is_none();
        let exchange = self.resolve(peer, context)?;
        check_user_id(peer, sections.properties)?;
        let annotations = read_annotations(sections.message_annotations)?;
        let also = annotations.as_ref().map(|annotations| annotations.also.clone()).unwrap_or_default();
        let is_durable = sections.header.durable.unwrap_or(!is_settled);
        let (body, properties) = Container::store(sections);
        check_measurements(peer, context, exchange, &self.address, &body)?;
        also.iter().try_for_each(|address| may_publish_body(peer, context, exchange, address, &body))?;
        let message = Message {
            address: self.address.clone(),
            body: body.into(),
            assurance: if is_durable { Assurance::AtLeastOnce } else { Assurance::AtMostOnce },
            received_at: context.now.wall,
            received_trusted: context.now.wall_trusted,
            properties: properties.into(),
            exchange: if exchange == ExchangeIndex::SHARED {
                None
            } else {
                context.broker.exchange_name(exchange).cloned()
            },
            priority: sections.header.priority.unwrap_or(0),
            time_to_live_ms: sections.header.ttl_ms.map(u64::from),
            annotations,
            ..Message::default()
        };
        if batches::is_batch(&message) {
            return Ok(receive_batch(peer, context, message, unsettled));
        }
        let waiter = (!is_settled).then_some(peer.id.into());
        let routed = context.publish(
            peer,
            message,
            Envelope { exchange, also: &also, waiter, ..Envelope::default() },
            !is_settled,
        );
        Ok(Some(outcome_of(context, routed)))
    }
}

fn outcome_of(context: &Context<'_>, routed: Routed) -> (Gate, Outcome) {
    let outcome = match routed {
        Routed { refused: true, .. } => Outcome::Rejected(Box::new(queue_full(context, &routed))),
        Routed { queues: 0, .. } => Outcome::Released,
        _ => Outcome::Accepted,
    };
    (routed.gate, outcome)
}

fn rejected(condition: &'static str, why: &str) -> (Gate, Outcome) {
    (Gate::Open, Outcome::Rejected(Box::new(Fault::new(condition, why))))
}

/// Leaves a batch with the peer, or returns its refusal.
#[cold]
fn receive_batch(
    peer: &mut Peer,
    context: &Context<'_>,
    packed: Message,
    unsettled: Option<u32>,
) -> Option<(Gate, Outcome)> {
    if context.broker.is_congested() {
        context.denials.note_refused_write(WriteFault::Unavailable, None);
        // The link's credit counts a batch by its packed size.
        return Some(rejected(condition::RESOURCE_LIMIT_EXCEEDED, "too much waits for the flash"));
    }
    peer.batch = Some(Batch::new(packed, ReplyTo { identifier: unsettled, ..ReplyTo::default() }));
    None
}

/// Routes the messages of a batch. It is released whole if any of them has no queue.
pub(super) fn publish_batch(
    peer: &mut Peer,
    context: &mut Context<'_>,
    unpacked: Unpacked,
    is_answered: bool,
) -> Result<(Gate, Outcome), Fault> {
    let messages = match unpacked {
        Ok(messages) => messages,
        Err(why) => return Ok(rejected(condition::DECODE_ERROR, why)),
    };
    for message in &messages {
        may_publish_body(peer, context, ExchangeIndex::SHARED, &message.address, &message.body)?;
    }
    let is_mandatory = true;
    let routed =
        batches::publish_for_amqp(context.broker, context.now, peer, messages, is_mandatory, is_answered);
    batches::note_refusal(context.denials, &routed);
    Ok(outcome_of(context, routed))
}

fn queue_full(context: &Context<'_>, routed: &Routed) -> Fault {
    let Some(queue) = routed.refused_by.and_then(|queue| context.broker.queue_facts(queue)) else {
        return Fault::new(condition::RESOURCE_LIMIT_EXCEEDED, "a subscriber's queue is full");
    };
    Fault {
        info: Encoded::fields([("queue", Value::string(queue.name)), ("reason", Value::symbol("maxlen"))]),
        ..Fault::new(
            condition::RESOURCE_LIMIT_EXCEEDED,
            format!("queue '{}' exceeded maximum length", queue.name),
        )
    }
}

fn check_user_id(peer: &Peer, properties: Value<'_>) -> Result<(), Fault> {
    let claimed = properties.items().nth(1).and_then(Value::as_bytes).unwrap_or_default();
    let user = peer.user.as_deref().unwrap_or_default();
    if claimed.is_empty() || claimed == user.as_bytes() {
        return Ok(());
    }
    let claimed = String::from_utf8_lossy(claimed);
    let text = format!("user_id property set to '{claimed}' but authenticated user was '{user}'");
    Err(Fault::new(condition::UNAUTHORIZED_ACCESS, text))
}

/// Reads the message annotations that the broker acts on. Keys without `x-` are reserved by section 3.2.10.
fn read_annotations(map: Value<'_>) -> Result<Option<Box<Annotations>>, Fault> {
    let mut annotations: Option<Box<Annotations>> = None;
    for (key, value) in map.entries() {
        match key.as_str().unwrap_or_default() {
            "x-cc" => annotations.get_or_insert_default().also = further_addresses(value)?,
            "x-delay" => {
                let delay_ms = value.as_integer::<u64>().filter(|ms| *ms > 0);
                annotations.get_or_insert_default().delay_ms = delay_ms.map(|ms| ms.min(u32::MAX.into()));
            }
            name if name.starts_with("x-") => {}
            name => {
                let text = format!("failed to parse message: annotation key '{name}' must begin with 'x-'");
                return Err(Fault::new(condition::DECODE_ERROR, text));
            }
        }
    }
    Ok(annotations)
}

fn further_addresses(keys: Value<'_>) -> Result<Vec<Box<str>>, Fault> {
    let address = |(at, key): (usize, Value<'_>)| {
        let key = key.as_str().filter(|key| at < ALSO_MAX && key.len() <= SHARED_ADDRESS_BYTES_MAX)?;
        Some(swap_separators(key).into())
    };
    keys.multiple().enumerate().map(address).collect::<Option<_>>().ok_or_else(|| {
        Fault::new(
            condition::INVALID_FIELD,
            format!("x-cc must be a list of at most {ALSO_MAX} routing keys"),
        )
    })
}
