//! Decides from what a device shows whether a write has taken effect, and whether its value stays until `verify` ends.

use std::time::Duration;

use gatewayd_base::time::{Mono, earliest};
use gatewayd_base::units::{SECOND, show_duration};
use gatewayd_base::write::{WriteAnswer, WriteEnd, WriteResult};
use gatewayd_ingest::binary::{Number, Scalar};

use super::writer::{Order, WriterKind};

pub(super) const VALUE_GONE: &str = "the device has taken the value, but then reported another one";
/// The longest wait for the read that tells whether a value has stayed.
const LAST_READ_TIMEOUT: Duration = Duration::from_secs(5);

/// What a device has shown.
#[derive(Debug)]
struct Observation {
    value: Option<Scalar>,
    is_wanted: bool,
    at: Mono,
}

/// One write, from its answer until `verify` ends or a newer command begins.
#[derive(Debug)]
pub(super) struct Verifier {
    pub order: Order,
    answer: WriteAnswer,
    until: Mono,
    last: Option<Observation>,
    /// The wanted value in the device's own form, once it has shown it.
    pub shown_as: Option<Scalar>,
    /// The command has succeeded, and the value is only watched.
    pub is_watching: bool,
    /// A read since `last` has brought no value, or the link has ended.
    pub is_unread: bool,
    read_at: Option<Mono>,
    /// `None` while only the outcome of a read can end it.
    ends_at: Option<Mono>,
}

impl Verifier {
    pub fn new(now: Mono, order: Order, answer: WriteAnswer) -> Self {
        // An exception does not name its address, so it may be the late answer to another write. One read checks that.
        let is_rejected = matches!(answer, WriteAnswer::Failed { is_rejected: true, .. });
        let until = if is_rejected { now } else { now + order.terms.verify };
        let mut verifier = Self {
            order,
            answer,
            until,
            last: None,
            shown_as: None,
            is_watching: false,
            is_unread: false,
            read_at: None,
            ends_at: None,
        };
        verifier.schedule(now);
        verifier
    }

    fn schedule(&mut self, now: Mono) {
        let is_register = self.order.writer() == WriterKind::Modbus;
        let interval = if is_register { SECOND / 2 } else { SECOND };
        let verify = self.order.terms.verify;

        self.ends_at = Some(self.until);
        if self.is_watching {
            // One more read shows whether the value has stayed, unless a report near the end has done so.
            let near_end = self.until - interval.min(verify / 4);
            let is_settled = self.last.as_ref().is_some_and(|last| near_end <= last.at);
            self.read_at = (!is_settled).then_some(self.until);
        } else if is_register && !verify.is_zero() {
            // A busy bus may not get to a read within `verify`, but each read has an outcome.
            self.read_at = Some(self.until.min(now + interval));
            self.ends_at = None;
        } else {
            self.read_at = Some(now + interval).filter(|at| *at < self.until);
        }
    }

    /// Takes a report or the value of a read. `is_equal` comes from a writer that can compare exactly.
    pub fn observe(&mut self, now: Mono, value: Option<Scalar>, is_equal: Option<bool>) {
        let is_wanted =
            is_equal.unwrap_or_else(|| value.as_ref().is_some_and(|value| shows(value, &self.order.value)));
        if is_wanted {
            self.shown_as.clone_from(&value);
        }
        self.last = Some(Observation { value, is_wanted, at: now });
        self.is_unread = false;
        self.end_read(now);
    }

    /// A read has had its outcome, with a value or without.
    pub fn end_read(&mut self, now: Mono) {
        if self.until <= now {
            self.end(now);
        } else {
            self.schedule(now);
        }
    }

    /// Nothing more will be heard of the device.
    pub const fn end(&mut self, now: Mono) {
        self.read_at = None;
        self.ends_at = Some(now);
    }

    pub fn watch(&mut self, now: Mono) {
        self.is_watching = true;
        self.end_read(now);
    }

    /// Shortens the time that the device has to show the value, which counts from the write.
    pub fn limit(&mut self, now: Mono, verify_max: Duration) {
        let verify = self.order.terms.verify;
        if verify > verify_max {
            self.until = self.until - verify.saturating_sub(verify_max);
            self.order.terms.verify = verify_max;
            self.schedule(now);
        }
    }

    /// Whether the writer is to read the device now.
    pub fn take_due_read(&mut self, now: Mono) -> bool {
        self.read_at.take_if(|at| *at <= now).is_some()
    }

    /// The writer has agreed to that read.
    pub fn begin_read(&mut self, now: Mono) {
        self.is_unread = true;
        if self.is_watching {
            self.ends_at = Some(now + LAST_READ_TIMEOUT);
        }
    }

    pub fn deadline(&self) -> Option<Mono> {
        earliest(&[self.read_at, self.ends_at])
    }

    pub fn has_ended(&self, now: Mono) -> bool {
        self.ends_at.is_some_and(|at| at <= now)
    }

    pub fn shows_other(&self) -> bool {
        self.last.as_ref().is_some_and(|last| !last.is_wanted)
    }

    /// Whether the device has shown the value, and now shows another.
    pub fn is_gone(&self) -> bool {
        self.shown_as.is_some() && self.shows_other()
    }

    /// When the device last showed a value, if it could not be read afterwards.
    pub fn unread_since(&self) -> Option<Mono> {
        self.last.as_ref().filter(|_| self.is_unread).map(|last| last.at)
    }

    fn reported(&self) -> Option<Scalar> {
        self.last.as_ref()?.value.clone()
    }

    /// The command's result, once it is known. Another value ends nothing, since many devices show the old one at first.
    pub fn result(&self, now: Mono) -> Option<WriteEnd<Scalar>> {
        use WriteResult::{Accepted, Differs, Refused, Unknown, Verified};

        let verify = self.order.terms.verify;
        let is_shown = self.last.as_ref().is_some_and(|last| last.is_wanted);
        let (result, reason) = match &self.answer {
            WriteAnswer::Unchecked => (Accepted, None),
            _ if !is_shown && !self.has_ended(now) => return None,
            WriteAnswer::Failed { reason, is_rejected, was_equal } if *was_equal || !is_shown => {
                (if *is_rejected { Refused } else { Unknown }, Some(reason.clone()))
            }
            _ if verify.is_zero() => (Accepted, None),
            _ if is_shown => (Verified, None),
            _ if self.shows_other() => (Differs, Some(self.why_differs().to_owned())),
            WriteAnswer::Unread(reason) => (Unknown, Some(reason.clone())),
            WriteAnswer::Sent => {
                let verify = show_duration(verify);
                (Unknown, Some(format!("the device has not reported the field within {verify}")))
            }
            _ => (Unknown, Some("the device has not answered since the write".to_owned())),
        };
        Some(WriteEnd { result, reason, reported: self.reported() })
    }

    /// The result of a command that has joined this one, if the value has stayed.
    pub fn result_of_joined(&self) -> WriteEnd<Scalar> {
        let result = if self.last.is_some() { WriteResult::Unchanged } else { WriteResult::Accepted };
        WriteEnd { result, reason: None, reported: self.reported() }
    }

    pub fn why_differs(&self) -> &'static str {
        match self.order.writer() {
            _ if self.is_gone() => VALUE_GONE,
            WriterKind::Mqtt => "the device reports another value",
            WriterKind::Modbus => "the device has confirmed the write, but shows another value",
            WriterKind::Driver => "the driver has confirmed the write, but reads another value",
        }
    }
}

/// Whether the device has the wanted value, or the 32-bit float that is nearest to it.
#[expect(clippy::cast_possible_truncation, reason = "the device has rounded the value in the same way")]
pub(super) fn shows(reported: &Scalar, wanted: &Scalar) -> bool {
    if reported.means(wanted) {
        return true;
    }
    let (Some(shown), Scalar::Number(number)) = (reported.as_number(), wanted) else { return false };
    let rounded = number.to_f64() as f32;
    if (shown.to_f64() as f32).to_bits() != rounded.to_bits() {
        return false;
    }

    // Such a float is printed widened to 64 bits, in its shortest form, or with a fixed number of digits. Any other
    // number near it comes from a device with more precision, which has another value.
    let is_printed_as = |text: String| Number::parse(&text) == Some(shown);
    shown.to_f64() == f64::from(rounded)
        || is_printed_as(format!("{rounded:e}"))
        || (0..=f64::DIGITS as usize).any(|digits| is_printed_as(format!("{rounded:.digits$e}")))
}
