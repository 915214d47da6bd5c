//! The reading of one unit, request by request, and the JSON object that it makes.

use std::collections::VecDeque;
use std::io::Write as _;
use std::rc::Rc;

use gatewayd_codec::modbus::Request;
use gatewayd_documents::json::Object;
use gatewayd_ingest::binary::Value;

use crate::failure::Failure;
use crate::plan::{Plan, Raw, Slot, Span};

/// A unit that has answered is left after so many requests in a row without an answer.
const UNANSWERED_MAX: u8 = 3;

#[derive(Debug)]
pub(crate) struct Visit {
    pub plan: Rc<Plan>,
    pub unit: u8,
    /// The first is the one that is asked.
    waiting: VecDeque<Span>,
    /// The slots at which requests of the last visit were merged, in ascending order.
    borders: Vec<usize>,
    /// The unit has refused or ignored a merged request.
    pub has_refused_merge: bool,
    answered: Vec<Span>,
    unanswered: Vec<Span>,
    unanswered_in_a_row: u8,
    /// For each slot of the plan.
    pub raws: Vec<Result<Raw, Failure>>,
    pub has_answer: bool,
    /// It was left before its last request.
    is_abandoned: bool,
    /// It takes the time to find out which requests the unit ignores.
    is_thorough: bool,
}

impl Visit {
    pub fn new(plan: &Rc<Plan>, unit: u8, spans: &[Span], borders: &[usize]) -> Self {
        Self {
            plan: Rc::clone(plan),
            unit,
            waiting: spans.iter().cloned().collect(),
            borders: borders.to_vec(),
            has_refused_merge: false,
            answered: Vec::new(),
            unanswered: Vec::new(),
            unanswered_in_a_row: 0,
            raws: vec![Err(Failure::Timeout); plan.slots.len()],
            has_answer: false,
            is_abandoned: false,
            is_thorough: false,
        }
    }

    /// A visit for a test.
    pub fn thorough(plan: &Rc<Plan>, unit: u8) -> Self {
        Self { is_thorough: true, ..Self::new(plan, unit, &plan.spans, &[]) }
    }

    /// The next request; `None` at the end.
    pub fn request(&self) -> Option<Request> {
        let span = self.waiting.front().filter(|_| !self.is_abandoned)?;
        Some(self.plan.request(self.unit, span))
    }

    /// Takes the result of [`Visit::request`]. Returns the failure, unless the request is tried again in halves.
    pub fn take(&mut self, result: &Result<Vec<u8>, Failure>) -> Option<Failure> {
        let span = self.waiting.pop_front()?;
        let failure = result.as_ref().err().copied();
        let is_answer = failure.is_none_or(Failure::is_answer);
        self.has_answer |= is_answer;
        if failure.is_some_and(|failure| failure.is_timeout() || failure.may_be_about_addresses())
            && let Some(border) = self.middle_border(&span)
        {
            self.has_refused_merge = true;
            self.waiting.push_front(border..span.end);
            self.waiting.push_front(span.start..border);
            return None;
        }
        self.unanswered_in_a_row = if is_answer { 0 } else { self.unanswered_in_a_row + 1 };
        if failure.is_some_and(Failure::may_be_about_addresses)
            && let Some([lower, upper]) = self.plan.halves(&span)
        {
            self.waiting.push_front(upper);
            self.waiting.push_front(lower);
            return None;
        }
        let is_searching = self.is_thorough && failure.is_some_and(Failure::is_timeout);
        let goes_on = (self.has_answer || is_searching) && self.unanswered_in_a_row < UNANSWERED_MAX;
        if is_searching
            && goes_on
            && let Some(halves) = self.plan.halves(&span)
        {
            self.waiting.extend(halves);
            return None;
        }
        let first_address = self.plan.slots[span.start].address;
        for index in span.clone() {
            let slot = &self.plan.slots[index];
            let raw = result.as_ref().map(|data| slot.cut(data, slot.address - first_address));
            self.raws[index] = raw.map_err(|failure| *failure);
        }
        if is_answer {
            self.answered.push(span);
            return failure;
        }
        self.unanswered.push(span);
        if !goes_on {
            self.is_abandoned = true;
            for index in self.waiting.iter().cloned().flatten() {
                self.raws[index] = Err(failure?);
            }
        }
        failure
    }

    /// Where a merged request is split again; `None` for one that was not merged.
    fn middle_border(&self, span: &Span) -> Option<usize> {
        let inside =
            self.borders.iter().copied().filter(|border| (span.start + 1..span.end).contains(border));
        inside.min_by_key(|border| border.abs_diff(span.start.midpoint(span.end)))
    }

    /// The requests for the next visit. Some devices ignore a request for an address that they lack, and that must
    /// not hide their other fields. So those without an answer come last, and in halves if `splits_ignored`.
    pub fn next_spans(&self, splits_ignored: bool) -> Vec<Span> {
        let mut spans: Vec<_> = self.answered.iter().chain(&self.waiting).cloned().collect();
        for span in &self.unanswered {
            let is_ignored = self.raws[span.start].is_err_and(Failure::is_timeout);
            match self.plan.halves(span).filter(|_| splits_ignored && is_ignored) {
                Some(halves) => spans.extend(halves),
                None => spans.push(span.clone()),
            }
        }
        spans
    }

    /// Whether any field's registers could be read. Without that there is no message.
    pub fn has_registers(&self) -> bool {
        self.raws.iter().any(Result::is_ok)
    }

    /// Each field with its value.
    pub fn values(&self) -> impl Iterator<Item = (&Slot, Result<Value, Failure>)> {
        self.plan.slots.iter().zip(&self.raws).map(|(slot, raw)| (slot, raw.and_then(|raw| slot.value(&raw))))
    }

    /// The message, and the number of its fields whose registers say that there is no value.
    pub fn payload(&self) -> (Vec<u8>, u64) {
        let mut object = Object::default();
        let mut failures = Vec::new();
        for (slot, value) in self.values() {
            match value {
                Ok(value) => {
                    write!(object.member(&slot.name), "{value}").expect("writing to memory cannot fail")
                }
                Err(failure) => failures.push((&slot.name, failure)),
            }
        }
        if !failures.is_empty() {
            let mut errors = Object::compact(object.member("_errors"));
            failures.iter().for_each(|(name, failure)| errors.string(name, failure.kind()));
            errors.end();
        }
        let without_value = failures.iter().filter(|(_, failure)| *failure == Failure::NoValue).count();
        (object.end(), without_value as u64)
    }
}
