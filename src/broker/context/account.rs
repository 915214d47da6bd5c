//! The account of what a spool's remote broker lacks, beside the messages that still wait.
//!
//! A message that leaves the spool unconfirmed is in one of three places: in the [`Debt`] of a loss span, among the
//! parked ones, or among the lost ones. Only a proven backfill cancels a debt; any other end of its span makes it a loss.
//! A message that was in doubt when it was dropped stays a loss in any case, but does not spoil the rest of its span.
//!
//! A span has the times that its messages bear, since it selects readings. The account has true times, since a consumer
//! reads them. A message with an estimated time counts for the whole period in which the clock was not trusted.

use gatewayd_base::message::record::{Reader, put_bytes, put_integer, put_optional, read_optional};
use gatewayd_base::time::{Mono, Now, Wall};

use super::arrival_set::ArrivalSet;
use super::doubts::Doubts;
use super::receipt::LostRun;
use crate::terms::counters::LossReason;

/// The two clocks are rounded apart, so a time that is worked out from both may be off by this.
const ROUNDING_MS: u64 = 2;
/// While messages pass, the last trusted time goes to flash so often.
const TRUSTED_SAVED_EVERY_MS: u64 = 3_600_000;
/// A clock that is set forward by less has only drifted.
const DRIFT_MS_MAX: u64 = 60_000;

/// The messages that one receipt has counted, and the times that they bear.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Share {
    pub queue: Box<str>,
    pub reason: LossReason,
    pub messages: u64,
    pub first: Wall,
    pub last: Wall,
}

/// At most one share for each receipt of a spool.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Shares(pub Vec<Share>);

impl Share {
    pub fn of(queue: &str, reason: LossReason, run: LostRun) -> Self {
        let (first, last) = (run.first.1.min(run.last.1), run.first.1.max(run.last.1));
        Self { queue: queue.into(), reason, messages: run.messages, first, last }
    }
}

impl Shares {
    pub fn add(&mut self, new: &Share) {
        match self.0.iter_mut().find(|share| share.queue == new.queue && share.reason == new.reason) {
            Some(share) => {
                share.messages = share.messages.saturating_add(new.messages);
                share.first = share.first.min(new.first);
                share.last = share.last.max(new.last);
            }
            None => self.0.push(new.clone()),
        }
    }

    fn put(&self, out: &mut Vec<u8>) {
        put_integer(out, self.0.len() as u64);
        for share in &self.0 {
            put_bytes(out, share.queue.as_bytes());
            out.push(share.reason.code());
            for number in [share.messages, share.first.0, share.last.0] {
                put_integer(out, number);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let mut shares = Vec::new();
        for _ in 0..reader.integer()? {
            let (queue, code) = (reader.string()?.into(), reader.byte()?);
            shares.push(Share {
                queue,
                reason: LossReason::ALL.into_iter().find(|reason| reason.code() == code)?,
                messages: reader.integer()?,
                first: Wall(reader.integer()?),
                last: Wall(reader.integer()?),
            });
        }
        Some(Self(shares))
    }
}

/// What the account holds for one loss span. The default is that of a span from an earlier version.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Debt {
    pub arrivals: ArrivalSet<1>,
    /// What a proven backfill takes off the unacknowledged messages of the receipts.
    pub shares: Shares,
    /// True while nothing is known that would keep a backfill from replacing all the dropped messages, apart
    /// from those in `doubted`.
    pub is_provable: bool,
    /// At least so many of its messages had a topic that no backfill sends.
    pub unsendable: u64,
    /// The number of dropped messages that may have no stored reading. `shares` does not count them.
    pub doubted: u64,
    pub doubted_arrivals: ArrivalSet<4>,
}

impl Debt {
    pub fn join(&mut self, other: &Self) {
        self.arrivals.add_all(&other.arrivals);
        other.shares.0.iter().for_each(|share| self.shares.add(share));
        self.is_provable &= other.is_provable;
        self.unsendable = self.unsendable.saturating_add(other.unsendable);
        self.doubted = self.doubted.saturating_add(other.doubted);
        self.doubted_arrivals.add_all(&other.doubted_arrivals);
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        self.arrivals.put(out);
        self.shares.put(out);
        out.push(self.is_provable.into());
        put_integer(out, self.unsendable);
    }

    pub fn read(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            arrivals: ArrivalSet::read(reader)?,
            shares: Shares::read(reader)?,
            is_provable: reader.byte()? != 0,
            unsendable: reader.integer()?,
            ..Self::default()
        })
    }

    /// Writes the members that a record of version 0.9.0 lacks.
    pub fn put_doubted(&self, out: &mut Vec<u8>) {
        out.push(self.is_provable.into());
        put_integer(out, self.doubted);
        self.doubted_arrivals.put(out);
    }

    pub fn read_doubted(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        (self.is_provable, self.doubted, self.doubted_arrivals) =
            (reader.byte()? != 0, reader.integer()?, ArrivalSet::read(reader)?);
        Some(())
    }
}

/// The true times between which the messages with estimated times have arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UntrustedPeriod {
    first: Wall,
    /// `None` while it lasts.
    last: Option<Wall>,
    /// When it began, if that was in this run. Then `first` can be made exact.
    began: Option<Mono>,
}

/// The account of one spool, without the debts.
#[derive(Debug, Default)]
pub(crate) struct Account {
    /// 0 until the spool is opened.
    pub state_id: u64,
    /// The mark of the last restore that it knows of.
    pub restore_mark: u32,
    /// The spool's reservation of serial numbers. Another one shows that an earlier version has spooled messages.
    pub reserved: u64,
    /// A power cut may take acknowledged messages from the spool.
    pub has_sync_interval: bool,
    /// The uplink is disabled or removed, so messages pass its spool by.
    pub is_suspended: bool,
    /// It knows every message that has arrived from then on. `None` until the clock is trusted.
    pub since: Option<Wall>,
    /// What becomes `since` once the clock is trusted.
    pub opened: Mono,
    /// `since` was worked out from `opened` in this run.
    is_dated_in_run: bool,
    /// A recent time of the trusted clock.
    trusted_at: Wall,
    pub untrusted: Option<UntrustedPeriod>,
    pub lost: ArrivalSet<64>,
    pub parked: ArrivalSet<16>,
    /// Messages that were parked and have not come back into the spool.
    pub parked_messages: u64,
    /// At least so many of them are loss reports. It is stored after the debts.
    pub parked_reports: u64,
    /// Messages of backfills that have ended without proof, until an operator acknowledges the loss.
    pub unproven: u64,
    /// All messages for which backfills have found no reading.
    pub not_stored: u64,
    /// The drops since the last loss report.
    pub unreported: Shares,
    pub doubts: Doubts,
}

impl Account {
    pub fn awaits_clock(&self) -> bool {
        self.untrusted.is_some_and(|period| period.last.is_none())
    }

    /// Gives estimated arrivals their true times, unless those are not known yet.
    pub fn dated<const MAX: usize>(&self, now: Now, mut arrivals: ArrivalSet<MAX>) -> ArrivalSet<MAX> {
        match self.untrusted {
            Some(UntrustedPeriod { first, last: Some(last), .. }) => arrivals.date_estimates(first, last),
            // They have come from a queue, and may be of any earlier time.
            None if now.wall_trusted => arrivals.date_estimates(Wall(0), now.wall),
            _ => {}
        }
        arrivals
    }

    /// Returns the first and the last arrival time in `arrivals`, by the true clock. The last time is `None`
    /// while the clock is not trusted.
    pub fn bounds(&self, arrivals: &ArrivalSet<1>) -> Option<(Wall, Option<Wall>)> {
        let dated = arrivals.ranges().first().copied();
        if !arrivals.has_estimates {
            return dated.map(|(first, last)| (first, Some(last)));
        }
        let first = self.untrusted.map_or(Wall(0), |period| period.first);
        Some((dated.map_or(first, |dated| first.min(dated.0)), None))
    }

    pub fn add_lost(&mut self, now: Now, arrivals: ArrivalSet<1>) {
        let arrivals = self.dated(now, arrivals);
        self.lost.add_all(&arrivals);
    }

    /// The parked messages will not all come back.
    pub fn lose_parked(&mut self) {
        self.lost.add_all(&std::mem::take(&mut self.parked));
        self.parked_messages = 0;
        self.parked_reports = 0;
    }

    /// Notes whether the clock is trusted, or was set again. True if that has changed the account.
    pub fn follow_clock(&mut self, now: Now) -> bool {
        if !now.wall_trusted {
            let begins = !self.awaits_clock();
            let new = UntrustedPeriod { first: self.trusted_at, last: None, began: Some(now.mono) };
            self.untrusted.get_or_insert(new).last = None;
            return begins;
        }

        // A trusted clock may have been wrong. A `since` in the future would allow no promise until then, and one that
        // is too early would vouch for the time before the account.
        let time_of = |then: Mono| now.wall.0.saturating_sub(now.mono.0.saturating_sub(then.0) / 1000);
        let is_too_early =
            |since: Wall| self.is_dated_in_run && time_of(self.opened).saturating_sub(since.0) > DRIFT_MS_MAX;
        if self.since.is_some_and(|since| since > now.wall || is_too_early(since)) {
            (self.since, self.opened) = (None, now.mono);
        }
        if self.since.is_some() && !self.awaits_clock() {
            return false;
        }

        self.is_dated_in_run |= self.since.is_none();
        self.since.get_or_insert_with(|| Wall(time_of(self.opened)));
        self.trusted_at = now.wall;
        if let Some(period) = self.untrusted.as_mut().filter(|period| period.last.is_none()) {
            if let Some(began) = period.began.take() {
                period.first = Wall(time_of(began).saturating_sub(ROUNDING_MS));
            }
            let last = *period.last.insert(Wall(now.wall.0.saturating_add(ROUNDING_MS)));
            self.lost.date_estimates(period.first, last);
            self.parked.date_estimates(period.first, last);
        }
        true
    }

    /// Notes a time before which no later untrusted period can begin. True if it is worth writing.
    pub const fn note_trusted_time(&mut self, now: Now) -> bool {
        let is_due = now.wall_trusted && now.wall.0.abs_diff(self.trusted_at.0) >= TRUSTED_SAVED_EVERY_MS;
        if is_due {
            self.trusted_at = now.wall;
        }
        is_due
    }

    /// Forgets what only waiting messages need. True if the record must be written.
    pub fn note_empty_spool(&mut self) -> bool {
        let ended = self.untrusted.take_if(|period| period.last.is_some() && self.parked.is_empty());
        self.doubts.clear() || ended.is_some()
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        for number in [
            self.state_id,
            self.restore_mark.into(),
            self.reserved,
            self.has_sync_interval.into(),
            self.is_suspended.into(),
            self.trusted_at.0,
            self.parked_messages,
            self.unproven,
            self.not_stored,
        ] {
            put_integer(out, number);
        }
        let period = self.untrusted;
        for time in [self.since, period.map(|period| period.first), period.and_then(|period| period.last)] {
            put_optional(out, time.map(|time| time.0));
        }
        self.lost.put(out);
        self.parked.put(out);
        self.unreported.put(out);
        self.doubts.put(out);
    }

    pub fn read(reader: &mut Reader<'_>, now: Now) -> Option<Self> {
        Some(Self {
            state_id: reader.integer()?,
            restore_mark: reader.integer32()?,
            reserved: reader.integer()?,
            has_sync_interval: reader.integer()? != 0,
            is_suspended: reader.integer()? != 0,
            trusted_at: Wall(reader.integer()?),
            parked_messages: reader.integer()?,
            parked_reports: 0,
            unproven: reader.integer()?,
            not_stored: reader.integer()?,
            since: read_optional(reader)?.map(Wall),
            untrusted: {
                let (first, last) = (read_optional(reader)?.map(Wall), read_optional(reader)?.map(Wall));
                first.map(|first| UntrustedPeriod { first, last, began: None })
            },
            lost: ArrivalSet::read(reader)?,
            parked: ArrivalSet::read(reader)?,
            unreported: Shares::read(reader)?,
            doubts: Doubts::read(reader, now)?,
            opened: now.mono,
            is_dated_in_run: false,
        })
    }
}
