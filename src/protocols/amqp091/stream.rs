//! Consuming from a declared stream or a collection, with RabbitMQ's arguments and rules.

use gatewayd_auth::{Resource, Right};
use gatewayd_base::time::Now;
use gatewayd_broker::{Broker, QueueIndex};

use super::channel::Channel;
use super::codec::FieldValue;
use super::codec::method::basic;
use super::fault::Fault;
use super::transport::Transport;
use crate::amqp::Context;
use crate::amqp::rights::may_use;
use crate::stream::{self, START_FORMS, Selector, StreamStart, parse_start};

/// The arguments that only the consumer of a stream has.
const ARGUMENTS: [&str; 4] =
    ["x-stream-offset", "x-stream-filter", "x-stream-match-unfiltered", "x-stream-sql"];

impl Channel {
    /// Whether a consumer reads a stream. One that has a stream's arguments never consumes from a queue, which
    /// would remove the messages that it means to read.
    pub(super) fn reads_stream(&self, broker: &Broker, consume: &basic::Consume<'_>) -> Result<bool, Fault> {
        let name = self.queue_name(consume.queue)?;
        let argument = ARGUMENTS.into_iter().find(|argument| consume.arguments.find(argument).is_some());
        if stream::exists(broker, name) || argument.is_some() && stream::is_collection(broker, name) {
            return Ok(true);
        }
        match argument {
            Some(argument) if broker.named_queue(name).is_some() => {
                Err(invalid(name, argument, "the queue is no stream"))
            }
            _ => Ok(false),
        }
    }

    /// Makes a reader; returns its queue.
    pub(super) fn open_stream(
        &self,
        transport: &Transport,
        context: &mut Context<'_>,
        consume: &basic::Consume<'_>,
    ) -> Result<QueueIndex, Fault> {
        let name = self.queue_name(consume.queue)?;
        may_use(&transport.peer, context, Resource::Queue, Right::Read, name)?;
        if consume.no_ack {
            return Err(Fault::not_implemented(format!(
                "automatic acknowledgement not supported by stream queue '{name}'"
            )));
        }
        if self.prefetch == 0 {
            return Err(Fault::precondition(format!(
                "consumer prefetch count is not set for stream queue '{name}' in vhost '/'"
            )));
        }
        let invalid = |argument: &str, why: &str| invalid(name, argument, why);
        if consume.arguments.find("x-priority").is_some() {
            return Err(invalid("x-priority", "each reader of a stream gets every message"));
        }
        let start = start(consume.arguments.find("x-stream-offset"), context.now)
            .ok_or_else(|| invalid("x-stream-offset", START_FORMS))?;
        let mut selector = Selector::for_stream(context.broker, name);
        let filtered = match consume.arguments.find("x-stream-filter") {
            Some(FieldValue::Array(values)) => selector.any_of(values.iter().map(FieldValue::as_text)),
            Some(value) => selector.any_of(std::iter::once(value.as_text())),
            None => Ok(()),
        };
        filtered.map_err(|why| invalid("x-stream-filter", &why))?;
        selector.matches_unfiltered = match consume.arguments.find("x-stream-match-unfiltered") {
            None => false,
            Some(FieldValue::Boolean(matches)) => matches,
            Some(_) => return Err(invalid("x-stream-match-unfiltered", "expected a boolean")),
        };
        if let Some(sql) = consume.arguments.find("x-stream-sql") {
            selector
                .sql(sql.as_text().unwrap_or_default(), context.now)
                .map_err(|why| invalid("x-stream-sql", &why))?;
        }
        context
            .streams
            .open_reader(context.broker, context.now, transport.peer.id, name, start, selector)
            .inspect(|queue| context.streams.set_user(*queue, transport.peer.account().username))
            .map_err(|refused| Fault::precondition(refused.to_string()))
    }
}

fn invalid(queue: &str, argument: &str, why: &str) -> Fault {
    Fault::precondition(format!("invalid arg '{argument}' for queue '{queue}' in vhost '/': {why}"))
}

fn start(argument: Option<FieldValue<'_>>, now: Now) -> Option<StreamStart> {
    match argument {
        None => Some(StreamStart::Next),
        Some(FieldValue::Timestamp(seconds)) => {
            Some(StreamStart::Time(i64::try_from(seconds.saturating_mul(1000)).unwrap_or(i64::MAX)))
        }
        Some(text @ FieldValue::LongString(_)) => parse_start(text.as_text()?, now),
        Some(number) => u64::try_from(number.as_integer()?).ok().map(StreamStart::Offset),
    }
}
