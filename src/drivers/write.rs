//! The writes of set-points through a driver. Each is sent at most once, and only after its release.

use std::time::Duration;

use gatewayd_base::polling::Context;
use gatewayd_base::text::shortened;
use gatewayd_base::time::Mono;
use gatewayd_base::write::{WriteEnd, WriteEvent, WriteId, WriteResult, WriteTerms};
use gatewayd_config::setpoints::VALUE_BYTES_MAX;
use gatewayd_ingest::binary::{Number, Scalar};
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
    /// The reply had another value. A PLC may show the new one only after its next scan.
    Verifying {
        since: Mono,
        reported: Scalar,
    },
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
            Stage::Held | Stage::Released => None,
            Stage::Sent { at } => Some(at + self.terms.verify.max(REPLY_TIMEOUT_MIN)),
            Stage::Verifying { since, .. } => Some(since + self.terms.verify),
        }
    }

    /// Its result if nothing more will be heard of it, for the reason `why`.
    fn abandoned(&self, why: &str) -> WriteEnd<Scalar> {
        match &self.stage {
            Stage::Held | Stage::Released => WriteEnd::refused(format!("nothing was written, because {why}")),
            Stage::Sent { .. } => {
                WriteEnd::because(WriteResult::Unknown, format!("the write was not confirmed: {why}"))
            }
            Stage::Verifying { reported, .. } => WriteEnd {
                reported: Some(reported.clone()),
                ..WriteEnd::because(
                    WriteResult::Differs,
                    "the driver has confirmed the write, but reads another value",
                )
            },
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
        let Some(write) = self.0.iter_mut().find(is_due) else { return false };
        write.stage = Stage::Sent { at: now };

        let mut line = connection.begin_request(now, Request::Write);
        line.string("field", &write.field);
        line.raw("value", &write.value.to_json());
        if let Some(levels) = &write.levels {
            line.string("topic", levels);
        }
        connection.send_request(line, Some(write.terms.expires_at), outbox);
        true
    }

    pub fn take_reply(&mut self, now: Mono, reply: Reply<'_>, outbox: &mut Outbox) {
        let Some(index) = self.0.iter().position(|write| matches!(write.stage, Stage::Sent { .. })) else {
            return;
        };
        let write = &mut self.0[index];
        if let Some(previous) = reply.previous {
            outbox.write_events.push_back((write.id, WriteEvent::Previous(scalar_of(previous))));
        }

        let end = match (reply.unknown, reply.refused, reply.value.map(scalar_of)) {
            (Some(why), _, _) => WriteEnd::because(WriteResult::Unknown, why),
            (None, Some(why), _) => WriteEnd::refused(why),
            (None, None, Some(reported)) if !write.terms.verify.is_zero() => {
                if !shows(&reported, &write.value) {
                    write.stage = Stage::Verifying { since: now, reported };
                    return;
                }
                WriteEnd::showing(WriteResult::Verified, reported)
            }
            (None, None, reported) => WriteEnd { result: WriteResult::Accepted, reason: None, reported },
        };
        self.end(index, end, outbox);
    }

    /// Verifies the writes whose values a reading shows.
    pub fn take_reading(&mut self, topic: &str, body: &str, outbox: &mut Outbox) {
        for index in (0..self.0.len()).rev() {
            let write = &mut self.0[index];
            if let Stage::Verifying { reported, .. } = &mut write.stage
                && write.topic == topic
                && let Some(json) = Path::name(&write.field).text_in(body)
            {
                *reported = scalar_of(json);
                if shows(reported, &write.value) {
                    let end = WriteEnd::showing(WriteResult::Verified, reported.clone());
                    self.end(index, end, outbox);
                }
            }
        }
    }

    /// Ends the writes whose time is up. Returns whether one of them has had no reply.
    pub fn handle_timeout(&mut self, now: Mono, outbox: &mut Outbox) -> bool {
        let mut has_missed_reply = false;
        while let Some(index) = self.0.iter().position(|write| write.deadline().is_some_and(|at| at <= now)) {
            has_missed_reply |= matches!(self.0[index].stage, Stage::Sent { .. });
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

    pub fn is_verifying(&self) -> bool {
        self.0.iter().any(|write| matches!(write.stage, Stage::Verifying { .. }))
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

/// Whether the device has the wanted value, or the 32-bit float that is nearest to it.
#[expect(clippy::cast_possible_truncation, reason = "the device has rounded the value in the same way")]
fn shows(reported: &Scalar, wanted: &Scalar) -> bool {
    let (Scalar::Number(shown), Scalar::Number(number)) = (reported, wanted) else {
        return reported.means(wanted);
    };
    let rounded = number.to_f64() as f32;
    // A driver prints such a float in its shortest form, or widened to 64 bits.
    shown == number
        || Number::parse(&format!("{rounded:e}")) == Some(*shown)
        || shown.to_f64() == f64::from(rounded)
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

    /// Shortens the time for which a write is read back.
    pub fn limit_write_verify(&mut self, id: WriteId, verify_max: Duration) {
        if let Some((writes, index)) = self.find_write(id) {
            writes[index].terms.limit_verify(verify_max);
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
