//! Collections as stream queues: the arguments and rules that RabbitMQ has for consuming from one.

use gatewayd_auth::{Resource, Right};
use gatewayd_base::time::Now;
use gatewayd_broker::QueueIndex;

use super::channel::Channel;
use super::codec::FieldValue;
use super::codec::method::{basic, queue};
use super::fault::Fault;
use super::transport::Transport;
use crate::amqp::Context;
use crate::amqp::rights::may_use;
use crate::stream::{self, START_FORMS, Selector, StreamStart, parse_start};

impl Channel {
    /// Answers a declaration that refers to a collection, and returns false for any other. It creates
    /// nothing, since collections come from the configuration.
    pub(super) fn confirm_stream(
        &mut self,
        transport: &mut Transport,
        context: &Context<'_>,
        declare: &queue::Declare<'_>,
    ) -> bool {
        let wants_stream =
            declare.arguments.find("x-queue-type").and_then(FieldValue::as_text) == Some("stream");
        if !((declare.passive || wants_stream) && stream::exists(context.broker, declare.queue)) {
            return false;
        }
        self.last_queue = declare.queue.into();
        if !declare.no_wait {
            transport.send(
                self.number,
                &queue::DeclareOk { queue: declare.queue, message_count: 0, consumer_count: 0 },
            );
        }
        true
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
        let invalid = |argument: &str, why: &str| {
            Fault::precondition(format!("invalid arg '{argument}' for queue '{name}' in vhost '/': {why}"))
        };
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
            .map_err(|refused| Fault::precondition(refused.to_string()))
    }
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
