//! The rule that tells whether the last value of a periodic sensor holds through its silence, because the device has stopped.

use crate::terms::captions::{
    comparable_number, is_housekeeping, is_named_like_counter, is_named_like_output,
};
use crate::terms::rhythm::STEADY_MS;
use crate::terms::value::Value;

/// A machine's largest value is at least so many times a value that counts as zero.
const NEAR_ZERO_RATIO: f64 = 20.0;
/// A machine's working value is at least so many times its standby value, for at least [`WORKING_MS`] of a day.
const STANDBY_RATIO: f64 = 2.0;
const WORKING_MS: i64 = STEADY_MS / 4;
/// A device has just switched off if one of its fields has worked for [`WORKING_MS`] of this time.
pub(crate) const SWITCH_OFF_MS: i64 = WORKING_MS + 3_600_000;
/// So many fields of a last reading are asked whether the device has just switched off.
pub(crate) const SWITCH_OFF_FIELDS_MAX: usize = 64;
/// A polled state does not change so often with at most one repeat between, which may be a resend.
const CHANGES_MIN: usize = 8;
/// A polled number would repeat within so many readings if a quarter as many different values make them up,
/// unless it cycles as a freezer does. A dying probe's last value does harm if it leaps, so the last change must be usual.
pub(crate) const NUMBER_CHANGES: std::ops::RangeInclusive<usize> = 48..=256;
/// A change is usual if it is at most so many times as large as an earlier change.
const LEAP_RATIO: f64 = 2.0;
/// The declared words of a state in which a machine rests.
const REST_WORDS: [&str; 4] = ["off", "stopped", "idle", "standby"];

/// Compares the value before a long silence with those of the day before. An earlier value can only speak for a stop,
/// so a dead sensor does not revive when part of that day expires. A stop outlives that day as a [`Stop`](super::stop::Stop).
///
/// A last value holds if it says that the device has stopped. A number does if it is no further from zero than a twentieth
/// of that day's largest, or if it was at least twice as large, with the same sign, for six hours. A state does if it is 0,
/// `false` or `off`, or has one of [`REST_WORDS`], or if the day had another state than off, and the last is not `on` or
/// `running`. A value whose last readings show that it is sent only on change holds too. So does a field
/// that more than a fifth of the readings lack, since it may not come again when its device is back.
#[derive(Clone, Debug)]
pub(crate) struct LastValue {
    time_ms: i64,
    /// `Missing` until the value of `time_ms` has been added.
    last: Value,
    /// The time of the value that was added last, at which the next earlier value ends.
    until_ms: i64,
    /// The readings that have the field, and those that lack it.
    with: u64,
    without: u64,
    /// The earliest of the `changes`.
    later: Value,
    /// The readings at the end that brought another value, and those among them that did not.
    changes: usize,
    repeats: usize,
    /// The different numbers of the `changes`, as bits; `None` after a repeat.
    numbers: Option<Vec<u64>>,
    /// The size of the last change, and the largest size of an earlier change.
    last_step: Option<f64>,
    earlier_step: f64,
    /// See [`NUMBER_CHANGES`].
    sends_changed_numbers: bool,
    /// The largest distance from zero.
    largest: f64,
    /// For how long the value was at least [`STANDBY_RATIO`] times the last, or active if the last is off.
    working_ms: i64,
    /// Some value was neither the last nor off.
    has_other_state: bool,
    has_just_switched_off: Option<bool>,
    is_cut: bool,
}

impl LastValue {
    pub const fn at(time_ms: i64) -> Self {
        Self {
            time_ms,
            last: Value::Missing,
            until_ms: time_ms,
            with: 0,
            without: 0,
            later: Value::Missing,
            changes: 0,
            repeats: 0,
            numbers: Some(Vec::new()),
            last_step: None,
            earlier_step: 0.0,
            sends_changed_numbers: false,
            largest: 0.0,
            working_ms: 0,
            has_other_state: false,
            has_just_switched_off: None,
            is_cut: false,
        }
    }

    /// Takes the field's value in each reading, from the newest to the oldest.
    pub fn add_earlier(&mut self, time_ms: i64, value: &Value) {
        if *value == Value::Missing {
            self.without += 1;
            return;
        }
        self.with += 1;
        if self.repeats < 2 && self.changes < *NUMBER_CHANGES.end() {
            self.count_change(value);
        }
        if time_ms == self.time_ms && self.last == Value::Missing {
            self.last = value.clone();
        }
        let length_ms = self.until_ms.saturating_sub(time_ms).max(0);
        self.until_ms = self.until_ms.min(time_ms);

        self.add_peak(value);
        let mut is_working = is_off(&self.last) && is_active_state(value);
        if let Some((number, last)) = value.number().zip(self.last.number()) {
            is_working |= number / last >= STANDBY_RATIO;
        }
        self.working_ms += if is_working { length_ms } else { 0 };

        let age_ms = self.time_ms.saturating_sub(self.until_ms);
        if self.has_just_switched_off.is_none() {
            if age_ms > SWITCH_OFF_MS || age_ms - self.working_ms > SWITCH_OFF_MS - WORKING_MS {
                self.has_just_switched_off = Some(false);
            } else if self.working_ms >= WORKING_MS {
                self.has_just_switched_off = Some(true);
            }
        }
    }

    /// Takes a value that a sample may have left out, since a single one can show that the device has run.
    pub fn add_peak(&mut self, value: &Value) {
        self.has_other_state = self.has_other_state || *value != self.last && is_active_state(value);
        if let Some(number) = value.number() {
            self.largest = self.largest.max(number.abs());
        }
    }

    fn count_change(&mut self, value: &Value) {
        if *value == self.later {
            self.repeats += 1;
            self.numbers = None;
            return;
        }
        self.changes += 1;
        if let Some((number, later)) = value.number().zip(self.later.number()) {
            let step = (later - number).abs();
            match self.last_step {
                None => self.last_step = Some(step),
                Some(_) => self.earlier_step = self.earlier_step.max(step),
            }
        }
        self.later = value.clone();
        if let Some((numbers, bits)) = self.numbers.as_mut().zip(value.number().map(f64::to_bits)) {
            if !numbers.contains(&bits) {
                numbers.push(bits);
            }
            self.sends_changed_numbers |= NUMBER_CHANGES.contains(&self.changes)
                && 4 * numbers.len() <= self.changes
                && self.last_step.is_some_and(|step| step <= LEAP_RATIO * self.earlier_step);
        }
    }

    pub const fn value(&self) -> &Value {
        &self.last
    }

    /// See [`SWITCH_OFF_MS`]. `None` until enough values have been added to tell.
    pub const fn has_just_switched_off(&self) -> Option<bool> {
        self.has_just_switched_off
    }

    /// Says that part of the day was not judged. It may have shown a stop, unless the last value is on.
    pub const fn cut_short(&mut self) {
        self.is_cut = true;
    }

    /// `is_state` says that numbers are codes, and `word` is the declared word of the last value.
    pub fn holds(&self, is_state: bool, word: Option<&str>) -> bool {
        let is_working = is_word(&self.last, "on") || is_word(&self.last, "running");
        let is_on = is_working || comparable_number(&self.last) == Some(1.0);
        match self.last.number().filter(|_| !is_state) {
            _ if self.with < 4 * self.without || self.is_cut && !is_on => true,
            // A number that is only 0 or 1 is a state, even without a declaration.
            Some(1.0) if self.largest <= 1.0 && self.changes >= CHANGES_MIN => true,
            Some(last) => {
                last.abs() <= self.largest / NEAR_ZERO_RATIO
                    || self.working_ms >= WORKING_MS
                    || self.sends_changed_numbers
            }
            None if matches!(self.last, Value::Missing | Value::Null) => false,
            None => {
                let is_rest = |word: &str| REST_WORDS.iter().any(|rest| word.eq_ignore_ascii_case(rest));
                is_off(&self.last)
                    || word.is_some_and(is_rest)
                    || self.has_other_state && !is_working
                    || self.changes >= CHANGES_MIN
            }
        }
    }
}

/// A battery, a radio link or an uptime falls just before a sensor dies, and a counter falls when it is reset.
pub(crate) fn may_show_switch_off(name: &str) -> bool {
    let lower_case = name.to_ascii_lowercase();
    let has_other_cause =
        ["today", "daily", "online", "mains"].iter().any(|word| lower_case.ends_with(*word));
    is_named_like_output(name) || !has_other_cause && !is_housekeeping(name) && !is_named_like_counter(name)
}

/// Whether a machine that goes from this state to another may have stopped.
fn is_active_state(value: &Value) -> bool {
    !matches!(value, Value::Missing | Value::Null) && !is_off(value)
}

pub(crate) fn is_off(value: &Value) -> bool {
    is_word(value, "off") || comparable_number(value) == Some(0.0)
}

fn is_word(value: &Value, word: &str) -> bool {
    matches!(value, Value::Text(text) if text.eq_ignore_ascii_case(word))
}
