//! The writes of set-points through a driver. Each is sent at most once, and only after its release.

use std::time::Duration;

use gatewayd_base::polling::{Context, milliseconds};
use gatewayd_base::text::shortened;
use gatewayd_base::time::Mono;
use gatewayd_base::write::{WriteAnswer, WriteEnd, WriteEvent, WriteId, WriteResult, WriteTerms};
use gatewayd_config::setpoints::VALUE_BYTES_MAX;
use gatewayd_ingest::binary::Scalar;
use gatewayd_series::Path;

use crate::connection::{Connection, Request};
use crate::line::Reply;
use crate::{Drivers, Outbox};

/// A driver has so long for its reply, or `verify` if that is longer.
const REPLY_TIMEOUT_MIN: Duration = Duration::from_secs(10);

/// What is to be written.
#[derive(Clone, Copy, Debug)]
pub struct DriverWrite<'a> {
    pub driver: &'a str,
    /// The topic on which the driver publishes the field.
    pub topic: &'a str,
    pub field: &'a str,
    pub value: &'a Scalar,
    pub terms: WriteTerms,
}

/// The stages follow each other in this order, so none comes twice.
#[derive(Debug)]
enum Stage {
    /// The caller records the attempt.
    Held,
    Released,
    Sent {
        at: Mono,
    },
    /// The caller is told what each reading shows, until it closes the write.
    Written,
}

#[derive(Debug)]
struct Write {
    id: WriteId,
    topic: String,
    /// The part of `topic` below `publish`.
    levels: Option<String>,
    field: String,
    value: Scalar,
    terms: WriteTerms,
    stage: Stage,
}

impl Write {
    fn deadline(&self) -> Option<Mono> {
        match self.stage {
            Stage::Held | Stage::Released | Stage::Written => None,
            Stage::Sent { at } => Some(at + self.terms.verify.max(REPLY_TIMEOUT_MIN)),
        }
    }

    /// Its result if nothing more will be heard of it, for the reason `why`.
    fn abandoned(&self, why: &str) -> WriteEnd<Scalar> {
        match &self.stage {
            Stage::Held | Stage::Released => WriteEnd::refused(format!("nothing was written, because {why}")),
            Stage::Sent { .. } => {
                WriteEnd::because(WriteResult::Unknown, format!("the write was not confirmed: {why}"))
            }
            Stage::Written => {
                WriteEnd::because(WriteResult::Unknown, format!("the value was not read back: {why}"))
            }
        }
    }
}

/// The writes of one driver, the oldest first. The set-points bound their number.
#[derive(Debug, Default)]
pub(crate) struct Writes(Vec<Write>);

impl Writes {
    /// Returns whether a write was sent. One that has expired is left for its set-point to cancel.
    pub fn send_next(&mut self, now: Mono, connection: &mut Connection, outbox: &mut Outbox) -> bool {
        let is_due =
            |write: &&mut Write| matches!(write.stage, Stage::Released) && now < write.terms.expires_at;
        let next = self.0.iter_mut().filter(is_due).min_by_key(|write| write.terms.waiting_since);
        let Some(write) = next else { return false };
        write.stage = Stage::Sent { at: now };

        let mut line = connection.begin_request(now, Request::Write);
        line.string("field", &write.field);
        line.raw("value", &write.value.to_json());
        if let Some(levels) = &write.levels {
            line.string("topic", levels);
        }
        line.integer("expires_in_ms", milliseconds(write.terms.expires_at.since(now)));
        if let Some(answered_at) = connection.answered_at {
            line.integer("idle_ms", milliseconds(now.since(answered_at)));
        }
        connection.send_request(line, Some(write.terms.expires_at), outbox);
        true
    }

    /// Returns whether an extra poll is to follow.
    pub fn take_reply(&mut self, reply: Reply<'_>, outbox: &mut Outbox) -> bool {
        let Some(index) = self.0.iter().position(|write| matches!(write.stage, Stage::Sent { .. })) else {
            return false;
        };
        let write = &mut self.0[index];
        if let Some(previous) = reply.previous {
            outbox.write_events.push_back((write.id, WriteEvent::Previous(scalar_of(previous))));
        }

        let polls_after = write.terms.polls_after && reply.refused.is_none();
        let written = match (reply.unknown, reply.refused, reply.value) {
            (Some(why), None, _) if reply.is_written => Ok((WriteAnswer::Unread(why), None)),
            (Some(why), _, _) => Err(WriteEnd::because(WriteResult::Unknown, why)),
            (None, Some(why), _) => Err(WriteEnd::refused(why)),
            (None, None, Some(json)) => Ok((WriteAnswer::Confirmed, Some(scalar_of(json)))),
            (None, None, None) => Ok((WriteAnswer::Unchecked, None)),
        };
        match written {
            Ok((answer, shown)) => {
                write.stage = Stage::Written;
                outbox.write_events.push_back((write.id, WriteEvent::Written { answer, shown }));
            }
            Err(end) => self.end(index, end, outbox),
        }
        polls_after
    }

    /// Reports what a reading shows of the written fields.
    pub fn take_reading(&self, topic: &str, body: &str, outbox: &mut Outbox) {
        for write in
            self.0.iter().filter(|write| matches!(write.stage, Stage::Written) && write.topic == topic)
        {
            let json = Path::name(&write.field).text_in(body).filter(|json| *json != "null");
            let shown = json.map(|json| WriteEvent::Shown { value: Some(scalar_of(json)), is_equal: None });
            outbox.write_events.push_back((write.id, shown.unwrap_or(WriteEvent::ReadFailed)));
        }
    }

    /// Ends the writes whose time is up. Returns whether there was one.
    pub fn handle_timeout(&mut self, now: Mono, outbox: &mut Outbox) -> bool {
        let mut has_missed_reply = false;
        while let Some(index) = self.0.iter().position(|write| write.deadline().is_some_and(|at| at <= now)) {
            has_missed_reply = true;
            self.end(index, self.0[index].abandoned("the driver has not replied in time"), outbox);
        }
        has_missed_reply
    }

    /// No write outlasts its connection.
    pub fn end_all(&mut self, why: &str, outbox: &mut Outbox) {
        while let Some(first) = self.0.first() {
            self.end(0, first.abandoned(why), outbox);
        }
    }

    fn end(&mut self, index: usize, end: WriteEnd<Scalar>, outbox: &mut Outbox) {
        outbox.write_events.push_back((self.0.remove(index).id, WriteEvent::Ended(end)));
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.0.iter().filter_map(Write::deadline).min()
    }
}

/// The value goes to flash with the result, so a long text is cut. It stays longer than any permitted value.
fn scalar_of(json: &str) -> Scalar {
    match Scalar::parse(json) {
        Scalar::Text(text) => Scalar::Text(shortened(&text, VALUE_BYTES_MAX + 1).to_owned()),
        other => other,
    }
}

impl Drivers {
    /// The index of a write's driver, and the levels of its topic below `publish`.
    fn target_of<'a>(&self, order: DriverWrite<'a>) -> Result<(usize, Option<&'a str>), String> {
        let DriverWrite { driver: name, topic, .. } = order;
        let index = self.drivers.iter().position(|driver| driver.name == name && driver.config.enabled);
        let index = index.ok_or_else(|| format!("driver {name} is not enabled"))?;
        let topics = &self.drivers[index].topics;

        // A driver that knows nothing of `_topic` would ignore the levels, and write to its only device.
        if topic != topics.root && !topics.known.contains_key(topic) {
            return Err(format!("driver {name} has not published on {topic}"));
        }
        Ok((index, topic.get(topics.root.len() + 1..)))
    }

    /// What would be sent, in words.
    ///
    /// # Errors
    /// Why the value cannot be written.
    pub fn describe_write(&self, order: DriverWrite<'_>) -> Result<String, String> {
        self.target_of(order)?;
        Ok(format!("driver {}: {} of {} = {}", order.driver, order.field, order.topic, order.value.to_json()))
    }

    /// [`WriteEvent::Ready`] then asks for [`Drivers::release_write`].
    ///
    /// # Errors
    /// Why the value cannot be written.
    pub fn begin_write(&mut self, id: WriteId, order: DriverWrite<'_>) -> Result<(), String> {
        let (index, levels) = self.target_of(order)?;
        let driver = &mut self.drivers[index];
        if driver.connection.is_none() {
            return Err(format!("nothing was written, because driver {} is down", driver.name));
        }

        driver.writes.0.push(Write {
            id,
            topic: order.topic.to_owned(),
            levels: levels.map(str::to_owned),
            field: order.field.to_owned(),
            value: order.value.clone(),
            terms: order.terms,
            stage: Stage::Held,
        });
        self.outbox.write_events.push_back((id, WriteEvent::Ready { old: None }));
        Ok(())
    }

    /// Lets the write leave.
    pub fn release_write(&mut self, context: Context, id: WriteId) {
        if let Some((writes, index)) = self.find_write(id)
            && matches!(writes[index].stage, Stage::Held)
        {
            writes[index].stage = Stage::Released;
            self.advance(context);
        }
    }

    /// Asks the driver of a write for a reading. Returns false for one that is never asked.
    pub fn read_back_write(&mut self, context: Context, id: WriteId) -> bool {
        let driver =
            self.drivers.iter_mut().find(|driver| driver.writes.0.iter().any(|write| write.id == id));
        let Some(driver) = driver.filter(|driver| driver.config.every.is_some()) else { return false };
        let Some(connection) = &mut driver.connection else { return false };
        if !matches!(connection.request, Some((Request::Read | Request::Reread, _))) {
            connection.reread_at = Some(context.now);
            self.advance(context);
        }
        true
    }

    /// Forgets a write that has been verified for long enough.
    pub fn close_write(&mut self, id: WriteId) {
        if let Some((writes, index)) = self.find_write(id) {
            writes.remove(index);
        }
    }

    /// Forgets a write unless it has left or ended. Returns whether it did.
    pub fn cancel_write(&mut self, id: WriteId) -> bool {
        let Some((writes, index)) = self.find_write(id) else { return false };
        let is_unsent = matches!(writes[index].stage, Stage::Held | Stage::Released);
        if is_unsent {
            writes.remove(index);
        }
        is_unsent
    }

    pub fn poll_write_event(&mut self) -> Option<(WriteId, WriteEvent<Scalar>)> {
        self.outbox.write_events.pop_front()
    }

    fn find_write(&mut self, id: WriteId) -> Option<(&mut Vec<Write>, usize)> {
        for driver in &mut self.drivers {
            if let Some(index) = driver.writes.0.iter().position(|write| write.id == id) {
                return Some((&mut driver.writes.0, index));
            }
        }
        None
    }
}
