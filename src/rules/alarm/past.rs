//! Past alarms: those that delayed readings would have raised, had they come in time.
//!
//! Delayed readings never touch the present state. They are evaluated beside it, with the same conditions and by
//! their own times. A *spell* is a run of them that begins with one which meets `raise`. If it lasts as long as `for`
//! says, it is reported once: at its end, or when the delayed readings pause.

use std::time::Duration;

use gatewayd_base::message::record::{Reader, put_bytes};
use gatewayd_series::Item;

use super::Alarms;
use super::judgement::Verdict;
use super::known::Known;
use super::message::shown;
use super::sentence::Wording;
use super::watch::{Phase, State, Watch};
use crate::memo::{put_option, put_signed, read_option, read_signed};
use crate::step::Step;

/// After this long without a delayed reading, a spell is reported without waiting for its end.
pub(super) const PAUSE: Duration = Duration::from_secs(60);

/// What an alarm knows of the delayed readings of one series.
#[derive(Debug, Default)]
pub(super) struct Past {
    spell: Option<Spell>,
    last_live: Option<LiveSpell>,
    /// The time of a delayed reading that has cleared within a live spell. What follows it is another spell.
    cleared_ms: Option<i64>,
    /// The last values among the delayed readings.
    known: Known,
}

/// A run of delayed readings.
#[derive(Clone, Debug)]
pub(super) struct Spell {
    pub first_ms: i64,
    last_ms: i64,
    /// The time since which `clear` holds.
    clearing_ms: Option<i64>,
    /// The present when its first reading arrived. A later reading belongs to another backlog.
    live_ms: i64,
    /// When its last reading arrived, on the clock of the timers. `None` after a pause.
    pub listened_ms: Option<i64>,
    /// Its readings have come oldest first, so an older one belongs to another backlog.
    is_ascending: bool,
    is_reported: bool,
    /// The reading that began it, as JSON, and its values in words.
    pub reading: Box<str>,
    pub values: Box<str>,
}

/// The times between which live readings last met `raise`. A backlog may hold the middle of that spell.
#[derive(Clone, Copy, Debug)]
struct LiveSpell {
    first_ms: i64,
    end_ms: i64,
    was_raised: bool,
}

impl LiveSpell {
    fn contains(&self, time_ms: i64) -> bool {
        (self.first_ms..self.end_ms).contains(&time_ms)
    }
}

impl Spell {
    pub fn end_ms(&self) -> i64 {
        self.clearing_ms.unwrap_or(self.last_ms)
    }

    /// Whether a later reading has cleared it.
    pub const fn has_end(&self) -> bool {
        self.clearing_ms.is_some()
    }

    const fn is_raised(&self, delay_ms: i64) -> bool {
        self.last_ms.saturating_sub(self.first_ms) >= delay_ms
    }

    fn has_cleared(&self, clear_for_ms: i64) -> bool {
        self.clearing_ms.is_some_and(|since_ms| self.last_ms.saturating_sub(since_ms) >= clear_for_ms)
    }

    /// Lets the spell run on to the time of a reading, as a live value holds until the next. False if it ends before.
    fn reaches(&mut self, clear_for_ms: i64, silent_ms: Option<i64>, time_ms: i64) -> bool {
        let distance_ms = time_ms.saturating_sub(self.last_ms).max(self.first_ms.saturating_sub(time_ms));
        let is_after_silence = silent_ms.is_some_and(|silent_ms| distance_ms >= silent_ms);
        if is_after_silence || time_ms > self.live_ms || self.is_ascending && time_ms < self.first_ms {
            return false;
        }
        self.is_ascending |= time_ms > self.last_ms;
        self.last_ms = self.last_ms.max(time_ms);
        !self.has_cleared(clear_for_ms)
    }

    /// Takes a reading that it reaches. False if that ends it.
    fn takes(&mut self, clear_for_ms: i64, delay_ms: i64, time_ms: i64, verdict: Verdict) -> bool {
        match verdict {
            Verdict::Raises => {
                self.first_ms = self.first_ms.min(time_ms);
                self.clearing_ms = None;
            }
            _ if time_ms < self.first_ms || !self.is_raised(delay_ms) => return false,
            Verdict::Clears | Verdict::Voids => self.clearing_ms = self.clearing_ms.or(Some(time_ms)),
            Verdict::Neither => self.clearing_ms = None,
            Verdict::DoesNotRaise => {}
        }
        !self.has_cleared(clear_for_ms)
    }

    fn put(out: &mut Vec<u8>, spell: &Self) {
        for time_ms in [spell.first_ms, spell.last_ms, spell.live_ms] {
            put_signed(out, time_ms);
        }
        put_option(out, spell.clearing_ms, put_signed);
        put_option(out, spell.listened_ms, put_signed);
        out.extend([spell.is_ascending, spell.is_reported].map(u8::from));
        put_bytes(out, spell.reading.as_bytes());
        put_bytes(out, spell.values.as_bytes());
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            first_ms: read_signed(reader)?,
            last_ms: read_signed(reader)?,
            live_ms: read_signed(reader)?,
            clearing_ms: read_option(reader, read_signed)?,
            listened_ms: read_option(reader, read_signed)?,
            is_ascending: reader.byte()? != 0,
            is_reported: reader.byte()? != 0,
            reading: reader.string()?.into(),
            values: reader.string()?.into(),
        })
    }
}

impl Past {
    /// The start of [`Timer::Past`], if that runs.
    pub fn waits_since_ms(&self) -> Option<i64> {
        self.spell.as_ref().filter(|spell| !spell.is_reported)?.listened_ms
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        put_option(out, self.spell.as_ref(), Spell::put);
        put_option(out, self.last_live, |out, live| {
            put_signed(out, live.first_ms);
            put_signed(out, live.end_ms);
            out.push(live.was_raised.into());
        });
        put_option(out, self.cleared_ms, put_signed);
        self.known.put(out);
    }

    pub fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let spell = read_option(reader, Spell::read)?;
        let last_live = read_option(reader, |reader| {
            Some(LiveSpell {
                first_ms: read_signed(reader)?,
                end_ms: read_signed(reader)?,
                was_raised: reader.byte()? != 0,
            })
        })?;
        Some(Self {
            spell,
            last_live,
            cleared_ms: read_option(reader, read_signed)?,
            known: Known::read(reader)?,
        })
    }
}

impl Watch {
    /// Keeps the times of the live spell up to date, before a live reading leads to the phase `next`.
    pub(super) fn note_live_phase(&mut self, next: Phase, item: &Item<'_>) {
        if item.measured
            && matches!(next, Phase::Normal | Phase::Clearing(_))
            && let Some(live) = self.live_spell()
        {
            self.past.get_or_insert_default().last_live = Some(LiveSpell { end_ms: item.time, ..live });
        }
    }

    /// The live spell that is still going on.
    fn live_spell(&self) -> Option<LiveSpell> {
        let (first_ms, was_raised) = match self.phase {
            Phase::Pending(since) => (since.measured_ms()?, false),
            Phase::Raised => (self.alarm().change.since_ms, true),
            Phase::Expected | Phase::Normal | Phase::Clearing(_) => return None,
        };
        Some(LiveSpell { first_ms, end_ms: i64::MAX, was_raised })
    }
}

impl Alarms {
    /// Evaluates a delayed reading, and reports the spell that it ends.
    pub(super) fn read_delayed(&mut self, step: &mut Step<'_>, index: u32, item: &Item<'_>) {
        let plan = step.plan;
        let Some((origin, watch)) = self.table.get_mut(index) else { return };
        let raised_now = watch.live_spell().filter(|live| live.was_raised);
        let (terms, silent_ms) = (watch.terms(plan), watch.silent_ms(plan));
        let (delay_ms, clear_for_ms) = (terms.for_ms, terms.clear_for_ms);
        let past = watch.past.get_or_insert_default();
        let had_spell = past.spell.is_some();

        // Asked as for a raised alarm, the verdict also says whether the reading clears.
        let verdict = Verdict::by_values(plan, watch.limits.as_deref(), &past.known, true, item);
        past.known.prune(plan);
        past.known.note(plan, item);
        let Some(verdict) = verdict else { return };
        let ended = past.spell.take_if(|spell| {
            !(spell.reaches(clear_for_ms, silent_ms, item.time)
                && spell.takes(clear_for_ms, delay_ms, item.time, verdict))
        });

        // Live readings have shown the beginning of a wait. Only the first delayed one behind it can continue that.
        let continued = past.last_live.take_if(|live| !live.was_raised && live.contains(item.time));
        let is_unbroken =
            |live: &&LiveSpell| past.cleared_ms.is_none_or(|ms| !(live.first_ms..=item.time).contains(&ms));
        let is_in_live_alarm =
            past.last_live.iter().chain(&raised_now).filter(is_unbroken).any(|live| live.contains(item.time));
        let ends_live_alarm = is_in_live_alarm && past.spell.is_none() && verdict == Verdict::Clears;
        if ends_live_alarm {
            past.cleared_ms = Some(item.time);
        }

        let beginning = watch.past.as_ref().filter(|past| past.spell.is_none() && verdict == Verdict::Raises);
        let values = beginning.map(|past| Wording::of(plan, origin, watch).breach(&past.known, "was", false));
        let past = watch.past.get_or_insert_default();
        if let Some(values) = values {
            past.spell = Some(Spell {
                first_ms: continued.map_or(item.time, |live| live.first_ms),
                last_ms: item.time,
                clearing_ms: None,
                live_ms: step.moment.wall_ms.max(watch.newest.measured_ms.unwrap_or(item.time)),
                listened_ms: None,
                is_ascending: false,
                is_reported: is_in_live_alarm,
                reading: shown(plan, item).into(),
                values: values.into(),
            });
        }
        if let Some(spell) = &mut past.spell {
            spell.listened_ms = Some(step.moment.listened_ms);
        }

        if had_spell || past.spell.is_some() || continued.is_some() || ends_live_alarm {
            self.update(plan, index);
        }
        // A spell that had its pause without a report was the beginning of a live alarm, unless it has an end now.
        if let Some(spell) = ended.filter(|spell| spell.listened_ms.is_some() || spell.clearing_ms.is_some())
        {
            self.report_past(step, index, &spell);
        }
    }

    /// Reports a spell after which no delayed reading has come. It stays open, since the backlog may go on.
    pub(super) fn pause_past(&mut self, step: &mut Step<'_>, index: u32) {
        let Some((_, watch)) = self.table.get_mut(index) else { return };
        let delay_ms = watch.terms(step.plan).for_ms;
        if let Some(spell) = watch.past.as_mut().and_then(|past| past.spell.as_mut()) {
            let so_far = spell.clone();
            spell.listened_ms = None;
            // Without an end it may be the beginning of the present alarm, of which people know.
            if spell.clearing_ms.is_some() || watch.phase.state() != State::Raised {
                spell.is_reported |= spell.is_raised(delay_ms);
                self.report_past(step, index, &so_far);
            }
        }
        self.update(step.plan, index);
    }

    fn report_past(&self, step: &mut Step<'_>, index: u32, spell: &Spell) {
        let Some((origin, watch)) = self.table.get(index) else { return };
        let terms = watch.terms(step.plan);
        if spell.is_reported
            || !spell.is_raised(terms.for_ms)
            || terms.hours.as_ref().is_some_and(|hours| !hours.overlap(spell.first_ms, spell.end_ms()))
        {
            return;
        }
        let (message, entry) = watch.past_report(step.plan, origin, spell);
        step.record(self.mutes.mark(origin, entry));
        if self.mutes.of(origin).is_none() {
            step.emit(message);
        }
    }
}
