//! Declaring a stream, with RabbitMQ's arguments and rules. A declaration that names a collection creates
//! nothing, since collections come from the configuration.

use bytes::Bytes;
use gatewayd_auth::{Resource, Right};
use gatewayd_broker::{Broker, QueueIndex, StreamLimits};

use super::arguments::{QueueArguments, require_same};
use super::channel::Channel;
use super::codec::method::queue;
use super::codec::{FieldTable, FieldValue, ReplyCode};
use super::declaration::{RESERVED, cannot_declare, reserved};
use super::fault::Fault;
use super::transport::Transport;
use crate::amqp::Context;
use crate::amqp::rights::may_use;
use crate::stream::{interval_ms, means_collection};

const TYPE: &str = "x-queue-type";
const BYTES_MAX: &str = "x-max-length-bytes";
const AGE_MAX: &str = "x-max-age";

/// The arguments of classic and quorum queues, which a stream refuses.
const QUEUES_ONLY: [&str; 19] = [
    "x-consumer-timeout",
    "x-dead-letter-exchange",
    "x-dead-letter-routing-key",
    "x-dead-letter-strategy",
    "x-delayed-retry-type",
    "x-delivery-limit",
    "x-expires",
    "x-max-in-memory-bytes",
    "x-max-in-memory-length",
    "x-max-length",
    "x-max-priority",
    "x-message-deduplication",
    "x-message-ttl",
    "x-overflow",
    "x-queue-master-locator",
    "x-queue-mode",
    "x-queue-version",
    "x-quorum-initial-group-size",
    "x-single-active-consumer",
];

/// The numbers that only tune how RabbitMQ stores a stream, each with its valid range. Retention works in
/// smaller steps here than any segment, and filters are exact.
const TUNING: [(&str, u64, u64); 3] = [
    ("x-stream-max-segment-size-bytes", 0, 3_000_000_000),
    ("x-stream-filter-size-bytes", 16, 255),
    ("x-initial-cluster-size", 1, u64::MAX),
];

impl Channel {
    /// Answers a declaration that asks for a stream, names one, or finds a collection. False for any other.
    pub(super) fn declare_stream(
        &mut self,
        transport: &mut Transport,
        context: &mut Context<'_>,
        name: &str,
        declare: &queue::Declare<'_>,
    ) -> Result<bool, Fault> {
        let wants_stream = type_of(declare.arguments) == "stream";
        if (declare.passive || wants_stream) && means_collection(context.broker, name, wants_stream) {
            self.confirm_collection(transport, name, declare)?;
            return Ok(true);
        }
        let existing = context.broker.named_queue(name);
        if declare.passive || !wants_stream && context.broker.declared_stream(name).is_none() {
            return Ok(false);
        }
        if name.is_empty() {
            return Err(Fault::precondition("a stream needs a name: it cannot be server-named"));
        }
        may_use(&transport.peer, context, Resource::Queue, Right::Configure, name)?;
        let index = match existing {
            Some(index) => check_stream(context.broker, index, name, declare).map(|()| index)?,
            None => create_stream(context, name, declare)?,
        };
        self.declared(transport, context, index, name, declare.no_wait);
        Ok(true)
    }

    fn confirm_collection(
        &mut self,
        transport: &mut Transport,
        name: &str,
        declare: &queue::Declare<'_>,
    ) -> Result<(), Fault> {
        if !declare.passive
            && limits_of(name, &queue::Declare { durable: true, ..*declare })? != StreamLimits::default()
        {
            return Err(Fault::precondition(format!(
                "stream '{name}' is a collection: its retention is set under [collection.{name}], not by \
                 {BYTES_MAX} or {AGE_MAX}"
            )));
        }
        self.last_queue = name.into();
        if !declare.no_wait {
            transport
                .send(self.number, &queue::DeclareOk { queue: name, message_count: 0, consumer_count: 0 });
        }
        Ok(())
    }
}

/// The refusal of a method that would change a collection, or put a message into it.
pub(super) fn read_only(name: &str) -> Fault {
    Fault::new(ReplyCode::NotFound, crate::stream::read_only(name))
}

fn type_of(arguments: FieldTable<'_>) -> &str {
    arguments.find(TYPE).and_then(FieldValue::as_text).unwrap_or("classic")
}

fn create_stream(
    context: &mut Context<'_>,
    name: &str,
    declare: &queue::Declare<'_>,
) -> Result<QueueIndex, Fault> {
    if name.starts_with(RESERVED) {
        return Err(reserved("queue", name));
    }
    let limits = limits_of(name, declare)?;
    let arguments = Bytes::copy_from_slice(declare.arguments.as_bytes());
    let created = context.broker.create_stream(context.now, name, limits, arguments);
    crate::client_error::note_refused_queue(context.denials, &created);
    created.map(|(index, _)| index).map_err(|refused| cannot_declare("queue", name, refused))
}

/// Compares a declaration with the queue or stream of its name. One of the two is a stream.
fn check_stream(
    broker: &Broker,
    index: QueueIndex,
    name: &str,
    declare: &queue::Declare<'_>,
) -> Result<(), Fault> {
    let compare = |argument, wanted, existing| require_same("queue", name, argument, wanted, existing);
    let stored =
        broker.queue_facts(index).and_then(|facts| FieldTable::decode(&facts.options.arguments).ok());
    let existing_type = stored.map_or("classic", type_of);
    compare(TYPE, Some(type_of(declare.arguments).to_owned()), Some(existing_type.to_owned()))?;
    let wanted = limits_of(name, declare)?;
    let existing = broker.stream_facts(index).map(|facts| facts.limits).unwrap_or_default();
    let bytes = |limits: StreamLimits| limits.bytes_max.map(|bytes| bytes.to_string());
    compare(BYTES_MAX, bytes(wanted), bytes(existing))?;
    let age = |limits: StreamLimits| limits.age_max_ms.map(|ms| format!("{}s", ms / 1000));
    compare(AGE_MAX, age(wanted), age(existing))
}

/// Checks the properties and arguments of a stream's declaration, and returns its retention.
fn limits_of(name: &str, declare: &queue::Declare<'_>) -> Result<StreamLimits, Fault> {
    let properties = [
        ("auto-delete", declare.auto_delete),
        ("exclusive-owner", declare.exclusive),
        ("non-durable", !declare.durable),
    ];
    if let Some((property, _)) = properties.into_iter().find(|(_, is_set)| *is_set) {
        return Err(Fault::precondition(format!(
            "invalid property '{property}' for queue '{name}' in vhost '/'"
        )));
    }
    let arguments = QueueArguments { queue: name, arguments: declare.arguments };
    if let Some(argument) =
        QUEUES_ONLY.into_iter().find(|argument| declare.arguments.find(argument).is_some())
    {
        return Err(arguments.refuse(argument, "a stream does not have it"));
    }
    for (argument, min, max) in TUNING {
        if let Some(number) = arguments.number(argument, max)?.filter(|number| *number < min) {
            return Err(arguments.refuse(argument, &format!("{number} is less than {min}")));
        }
    }
    let age_max_ms = arguments.text(AGE_MAX)?.map(|age| {
        let form = "expected a number above 0 and one of the units Y, M, D, h, m, s, such as 7D";
        interval_ms(age).filter(|ms| *ms > 0).ok_or_else(|| arguments.refuse(AGE_MAX, form))
    });
    let bytes_max = arguments.number(BYTES_MAX, i64::MAX.cast_unsigned())?;
    Ok(StreamLimits { bytes_max, age_max_ms: age_max_ms.transpose()? })
}
