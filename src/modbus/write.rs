//! The write of one value: the register is read, written once, and read back as often as the caller asks.

use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_base::write::{WriteAnswer, WriteEnd, WriteEvent, WriteId, WriteResult, WriteTerms};
use gatewayd_codec::modbus::{Framing, WriteFunction, WriteRequest};
use gatewayd_config::modbus::Endpoint;
use gatewayd_config::setpoints::WritableRegister;
use gatewayd_ingest::binary::{FieldResult, Scalar, to_hex};

use crate::failure::Failure;
use crate::field_read::FieldRead;
use crate::master::{Outcome, Task};
use crate::plan::Slot;
use crate::poll::{Poll, Unit};
use crate::visit::Visit;

/// The time between two reads of a device that has not answered.
const READ_INTERVAL: Duration = Duration::from_millis(500);
/// A device that misses so many reads is not written.
const FIRST_READS_MAX: u8 = 3;

/// What is to be written.
#[derive(Clone, Copy, Debug)]
pub struct RegisterWrite<'a> {
    /// The topic on which a poll publishes the device's values.
    pub topic: &'a str,
    pub field: &'a str,
    pub value: &'a Scalar,
    pub function: Option<u8>,
    pub terms: WriteTerms,
}

/// The stages follow each other in this order, so none comes twice.
#[derive(Clone, Copy, Debug)]
enum Stage {
    /// The first read shows that the device is there and of the expected kind, its old value, and whether the line
    /// echoes.
    Reading {
        misses: u8,
    },
    /// The caller records the attempt.
    Held,
    Released,
    /// The master has the request.
    Writing,
    Written {
        wants_read: bool,
    },
}

#[derive(Debug)]
pub(crate) struct Write {
    pub id: WriteId,
    pub unit: u8,
    /// Its next request waits until then.
    due_at: Mono,
    stage: Stage,
    pub terms: WriteTerms,
    read: FieldRead,
    /// It takes the place of `read` if that fails.
    other_read: Option<FieldRead>,
    /// A register that only triggers something may refuse to be read. The refusal still shows that the device is there.
    is_trigger: bool,
    function: WriteFunction,
    pattern: u64,
    /// What is written.
    registers: Vec<u8>,
    visit: Option<Visit>,
    pub has_begun: bool,
    line_echoes: bool,
    /// The device had the value before, so reading it back proves nothing.
    was_equal: bool,
    /// A read since the write has found the value, so further ones are not urgent.
    pub was_shown: bool,
}

/// The field as one read has found it.
#[derive(Debug)]
struct Reading {
    value: Option<Scalar>,
    is_wanted: bool,
}

impl Write {
    pub fn new(id: WriteId, poll: &Poll, unit: &Unit, order: RegisterWrite<'_>) -> Result<Self, String> {
        let unknown_field = || format!("the poll has no register or coil {}", order.field);
        let placed = poll.config.fields.get(order.field).ok_or_else(unknown_field)?;
        let register = WritableRegister::of(placed).map_err(|why| format!("the field {why}"))?;
        let function = match register.function(order.function).map_err(|why| format!("function {why}"))? {
            5 => WriteFunction::Coil,
            6 => WriteFunction::Register,
            15 => WriteFunction::Coils,
            _ => WriteFunction::Registers,
        };

        let mut read = FieldRead::alone(poll, order.field).ok_or_else(unknown_field)?;
        let is_trigger = order.terms.always && order.terms.verify.is_zero() && read.plan.slots.len() == 1;
        let mut other_read = read.as_polled(poll, unit);
        // Further coils cost the bus next to nothing, so they begin with the request that is known to work.
        if let Some(polled) = &mut other_read
            && read.slot().table.has_bits()
            && unit.answered_at.is_some()
        {
            std::mem::swap(&mut read, polled);
        }

        let pattern = register.encode(order.value)?;
        let mut registers = vec![0; 2 * usize::from(read.slot().count)];
        placed.field.place(pattern, &mut registers);

        Ok(Self {
            id,
            unit: unit.address,
            due_at: Mono::ZERO,
            stage: Stage::Reading { misses: u8::from(unit.is_presumed_dead()) },
            terms: order.terms,
            read,
            other_read,
            is_trigger,
            function,
            pattern,
            registers,
            visit: None,
            has_begun: false,
            line_echoes: false,
            was_equal: false,
            was_shown: false,
        })
    }

    /// The request in words and bytes.
    pub fn describe(&self, framing: Framing) -> String {
        let Slot { table, address, .. } = self.slot();
        let bytes: Vec<_> = self.request().encode(framing).chunks(1).map(to_hex).collect();
        format!(
            "unit {}, {} {address}, function {}: {}",
            self.unit,
            table.name(),
            self.function as u8,
            bytes.join(" ")
        )
    }

    pub fn field(&self) -> &str {
        &self.slot().name
    }

    fn slot(&self) -> &Slot {
        self.read.slot()
    }

    fn request(&self) -> WriteRequest {
        WriteRequest::new(self.unit, self.function, self.slot().address, &self.registers)
    }

    /// Whether both write a register in common, so that one would outdate what the other has read.
    pub fn overlaps(&self, other: &Self) -> bool {
        let (own, others) = (self.slot(), other.slot());
        (self.unit, own.table) == (other.unit, others.table)
            && u32::from(own.start) < others.end()
            && u32::from(others.start) < own.end()
    }

    /// From when on it wants the bus.
    pub const fn due_at(&self) -> Option<Mono> {
        match self.stage {
            Stage::Held | Stage::Writing | Stage::Written { wants_read: false } => None,
            _ => Some(self.due_at),
        }
    }

    /// The lowest goes first. The number is that of the first reads which the device has missed, where the poll's
    /// unanswered requests count as one.
    pub const fn rank(&self) -> (u8, bool) {
        (if let Stage::Reading { misses } = self.stage { misses } else { 0 }, self.was_shown)
    }

    pub const fn read_back(&mut self) {
        if let Stage::Written { wants_read } = &mut self.stage {
            *wants_read = true;
        }
    }

    pub const fn is_released(&self) -> bool {
        matches!(self.stage, Stage::Released)
    }

    /// `is_in_flight` says whether the master has sent its present request.
    pub const fn has_left(&self, is_in_flight: bool) -> bool {
        match self.stage {
            Stage::Reading { .. } | Stage::Held | Stage::Released => false,
            Stage::Writing => is_in_flight,
            Stage::Written { .. } => true,
        }
    }

    pub const fn release(&mut self) {
        if matches!(self.stage, Stage::Held) {
            self.stage = Stage::Released;
        }
    }

    /// Its next request, once it is due.
    pub fn next_task(&mut self) -> Option<Task> {
        self.has_begun = true;
        if self.is_released() {
            self.stage = Stage::Writing;
            return Some(Task::Write {
                request: self.request(),
                expires_at: self.terms.expires_at,
                line_echoes: self.line_echoes,
            });
        }
        let visit = self.visit.get_or_insert_with(|| self.read.begin(self.unit));
        visit.request().map(Task::read)
    }

    /// Takes the outcome of that request.
    pub fn take(&mut self, now: Mono, outcome: &Outcome, bus: &Endpoint) -> Option<WriteEvent<Scalar>> {
        if matches!(self.stage, Stage::Writing) {
            return Some(self.take_answer(now, outcome, bus));
        }

        // An answer that merely begins like its request also counts. That can only turn `accepted` into `unknown`.
        let Outcome { sent, received, .. } = outcome;
        self.line_echoes |= !sent.is_empty() && received.windows(sent.len()).any(|bytes| bytes == sent);
        let has_time_for_retries = false;
        self.visit.as_mut()?.take(&outcome.result, has_time_for_retries);
        let visit = self.visit.take_if(|visit| visit.request().is_none())?;

        match self.stage {
            Stage::Reading { misses } => self.take_first_read(now, &visit, misses, bus),
            Stage::Written { .. } => {
                self.stage = Stage::Written { wants_read: false };
                let Ok(Reading { value, is_wanted }) = self.reading_in(&visit) else {
                    return Some(WriteEvent::ReadFailed);
                };
                self.was_shown |= is_wanted;
                Some(WriteEvent::Shown { value, is_equal: Some(is_wanted) })
            }
            Stage::Held | Stage::Released | Stage::Writing => None,
        }
    }

    fn reading_in(&self, visit: &Visit) -> Result<Reading, Failure> {
        let result = visit.snapshot.values().map_err(|_| Failure::Unexpected)?.swap_remove(self.read.slot);
        match result {
            FieldResult::Unread(failure) => return Err(failure),
            // The field's `when` does not hold, so its registers mean something else.
            FieldResult::Absent => return Err(Failure::Unexpected),
            FieldResult::Value(_) | FieldResult::Text(_) => {}
        }
        let field = &self.slot().field;
        let is_wanted =
            field.decode(visit.snapshot.part(self.read.slot, 0)?) == field.decode(&self.registers);
        Ok(Reading { value: Scalar::of_field(result), is_wanted })
    }

    fn take_first_read(
        &mut self,
        now: Mono,
        visit: &Visit,
        misses: u8,
        bus: &Endpoint,
    ) -> Option<WriteEvent<Scalar>> {
        let old = match self.reading_in(visit) {
            Ok(Reading { value: Some(value), is_wanted: true }) if !self.terms.always => {
                return Some(WriteEvent::Ended(WriteEnd::showing(WriteResult::Unchanged, value)));
            }
            Ok(Reading { value, is_wanted }) => {
                self.was_equal = is_wanted;
                self.registers.copy_from_slice(visit.snapshot.part(self.read.slot, 0).ok()?);
                self.read.slot().field.place(self.pattern, &mut self.registers);
                value
            }
            Err(failure @ Failure::Exception(_)) if self.is_trigger && failure.is_refusal() => None,
            Err(Failure::Unexpected) => {
                let reason =
                    "nothing was written, because the poll's expect or the field's when does not hold";
                return Some(WriteEvent::Ended(WriteEnd::refused(reason)));
            }
            Err(failure) if failure.is_answer() && !failure.is_busy() && self.other_read.is_some() => {
                self.read = self.other_read.take()?;
                return None;
            }
            Err(failure) if failure.is_answer() || misses + 1 >= FIRST_READS_MAX => {
                let reason = format!(
                    "nothing was written, because the device cannot be read: {}",
                    failure.describe(bus)
                );
                return Some(WriteEvent::Ended(WriteEnd::refused(reason)));
            }
            Err(_) => {
                // Some devices ignore a request that they cannot serve.
                if let Some(other) = &mut self.other_read {
                    std::mem::swap(&mut self.read, other);
                }
                self.stage = Stage::Reading { misses: misses + 1 };
                self.due_at = now + READ_INTERVAL;
                return None;
            }
        };
        self.stage = Stage::Held;
        Some(WriteEvent::Ready { old })
    }

    fn take_answer(&mut self, now: Mono, outcome: &Outcome, bus: &Endpoint) -> WriteEvent<Scalar> {
        if outcome.sent.is_empty() {
            return WriteEvent::Ended(if self.terms.expires_at <= now {
                WriteEnd::because(WriteResult::Expired, "the bus was not free in time")
            } else {
                WriteEnd::refused("nothing was written, because the bus is down")
            });
        }

        // The first read back is not left to the caller, or a poll would take the bus before it.
        self.stage = Stage::Written { wants_read: !self.terms.verify.is_zero() };
        let answer = match outcome.result {
            Ok(_) => WriteAnswer::Confirmed,
            Err(failure) => WriteAnswer::Failed {
                reason: self.explain(failure, bus),
                is_rejected: failure.is_rejection(),
                was_equal: self.was_equal,
            },
        };
        WriteEvent::Written { answer, shown: None }
    }

    fn explain(&self, failure: Failure, bus: &Endpoint) -> String {
        if !failure.is_rejection() {
            return format!("the write was not confirmed: {}", failure.describe(bus));
        }
        let mut reason = format!("the device has rejected the write: {}", failure.describe(bus));
        if failure.is_about_function() && self.slot().count == 1 {
            reason += &format!("; try function = {}", self.function.alternative() as u8);
        }
        reason
    }
}
