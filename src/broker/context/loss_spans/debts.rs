//! What becomes of the debt of a loss span: a backfill proves that it has sent all of it, or it stays a loss.

use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_base::time::{Now, Wall};

use super::{LossSpan, LossSpans, SpanCause};
use crate::context::account::{Account, Debt, Shares};
use crate::context::arrival_set::ArrivalSet;
use crate::context::doubts::Repeats;
use crate::context::receipt::LossReceipt;

impl LossSpans {
    /// Ends an open span without proof, so its messages stay missing.
    pub fn close(&mut self, at: usize) -> LossSpan {
        let span = self.open.remove(at);
        self.account.lost.add_all(&span.debt.arrivals);
        span
    }

    /// Leaves the open spans to an operator's replay.
    pub(crate) fn exempt_from_backfill(&mut self) {
        let spans: Vec<_> = self.open.extract_if(.., |span| span.cause == SpanCause::Size).collect();
        spans.into_iter().for_each(|span| self.insert(LossSpan { cause: SpanCause::Other, ..span }));
    }

    /// Hands an open span to the backfill. Later drops of the same times make another one.
    pub fn begin_backfill(&mut self, at: usize) -> &LossSpan {
        self.abandon_backfill();
        self.backfilled.insert(self.open.remove(at))
    }

    /// Makes the backfill's span an open one again. The uplink gives it, since an earlier version may have begun it.
    pub fn cancel_backfill(&mut self, span: LossSpan) {
        let debt = self.backfilled.take().map(|span| span.debt).unwrap_or_default();
        self.insert(LossSpan { debt, ..span });
    }

    /// The backfill may not deliver all that it has read.
    pub const fn doubt_backfill(&mut self) {
        if let Some(span) = &mut self.backfilled {
            span.debt.is_provable = false;
        }
    }

    /// Removes the spans of dropped replayed readings, which are read again. If they are all the backfill's, its proof
    /// settles their receipts too.
    pub fn repeat_replayed(&mut self, are_of_backfill: bool) {
        for dropped in self.open.extract_if(.., |span| span.cause == SpanCause::Replay) {
            if let Some(span) = self.backfilled.as_mut().filter(|_| are_of_backfill) {
                dropped.debt.shares.0.iter().for_each(|share| span.debt.shares.add(share));
                span.messages = span.messages.saturating_add(dropped.messages);
            }
        }
    }

    /// Ends the backfill of `messages` dropped messages. If the backfill is proven complete, returns the
    /// shares of the loss receipts to settle, and the number of messages that the backfill has replaced.
    pub(crate) fn finish_backfill(
        &mut self,
        messages: u64,
        readings: u64,
        is_whole: bool,
    ) -> Option<(Shares, u64)> {
        let (owed, debt) =
            self.backfilled.take().map(|span| (span.undoubted(), span.debt)).unwrap_or_default();
        // Split messages raise the count of readings, so it can only show that some are missing.
        let found = readings.saturating_add(self.account.doubts.repeats.messages);
        let not_stored = messages.saturating_sub(found).max(debt.unsendable);
        self.unrecovered = self.unrecovered.saturating_add(not_stored);
        self.account.not_stored = self.account.not_stored.saturating_add(not_stored);

        if is_whole && debt.is_provable && not_stored <= debt.doubted && owed > 0 {
            self.account.unproven = self.account.unproven.saturating_add(debt.doubted);
            self.account.lost.add_all(&debt.doubted_arrivals);
            return Some((debt.shares, owed));
        }
        self.account.unproven = self.account.unproven.saturating_add(messages);
        self.account.lost.add_all(&debt.arrivals);
        None
    }

    fn abandon_backfill(&mut self) {
        if let Some(span) = self.backfilled.take() {
            self.account.lost.add_all(&span.debt.arrivals);
        }
    }

    /// Takes out all spans for another spool: the open ones, and the backfill's. That spool has other filters, so it
    /// can prove none.
    pub fn hand_over(&mut self) -> (Vec<LossSpan>, Option<LossSpan>) {
        self.spans_mut().for_each(|span| span.debt.is_provable = false);
        (std::mem::take(&mut self.open), self.backfilled.take())
    }

    pub fn take_over(&mut self, (open, backfilled): (Vec<LossSpan>, Option<LossSpan>)) {
        open.into_iter().for_each(|span| self.insert(span));
        if let Some(span) = backfilled {
            self.account.lost.add_all(&span.debt.arrivals);
        }
    }

    /// The spans whose dropped messages a backfill can still provably replace.
    fn provable(&self) -> impl Iterator<Item = &LossSpan> {
        let has_backfill = self.account.doubts.has_backfill() && !self.account.is_suspended;
        let is_provable =
            |span: &LossSpan| span.debt.is_provable && span.debt.unsendable <= span.debt.doubted;
        self.open.iter().chain(&self.backfilled).filter(move |span| match span.cause {
            SpanCause::Size => has_backfill && is_provable(span),
            // The backfill reads these again.
            SpanCause::Replay => has_backfill && self.backfilled.as_ref().is_some_and(is_provable),
            SpanCause::Other => false,
        })
    }

    /// The dropped messages that a backfill can still make up for, whether or not their loss is acknowledged.
    pub(crate) fn to_backfill(&self) -> u64 {
        self.provable().map(LossSpan::undoubted).fold(0, u64::saturating_add)
    }

    /// The number of dropped messages that a backfill has still to send, provably or not, plus those whose
    /// backfill could not be proven complete and whose loss nobody has acknowledged.
    pub(super) fn unsettled(&self) -> u64 {
        if !self.account.doubts.has_backfill() {
            return 0;
        }
        let spans = self.open.iter().chain(&self.backfilled).filter(|span| span.cause != SpanCause::Other);
        spans.map(|span| span.messages).fold(self.account.unproven, u64::saturating_add)
    }

    /// Forgets the bookkeeping that is needed only while messages wait in the spool or for a backfill.
    /// Returns true if the account's record must be written.
    pub(crate) fn note_empty_spool(&mut self) -> bool {
        if self.to_backfill() == 0 {
            self.account.doubts.repeats.clear();
        }
        self.account.note_empty_spool()
    }

    /// The unacknowledged messages of a receipt that a backfill can still settle.
    pub(crate) fn owed(&self, receipt: &LossReceipt) -> u64 {
        let shares = self.provable().flat_map(|span| &span.debt.shares.0);
        let own = shares.filter(|share| share.queue == receipt.queue && share.reason == receipt.reason);
        own.map(|share| share.messages).fold(0, u64::saturating_add)
    }

    /// Messages of backfills that have ended without proof, until an operator acknowledges the loss.
    #[must_use]
    pub const fn unproven(&self) -> u64 {
        self.account.unproven
    }

    /// All messages for which backfills have found no reading.
    #[must_use]
    pub const fn not_stored_total(&self) -> u64 {
        self.account.not_stored
    }

    /// The first and the last arrival of the newest `messages` of a receipt, for a loss report. `None` if an earlier
    /// version has dropped some of them.
    pub fn take_unreported(&mut self, receipt: &LossReceipt, messages: u64) -> Option<(Wall, Wall)> {
        let shares = &mut self.account.unreported.0;
        let at =
            shares.iter().position(|share| share.queue == receipt.queue && share.reason == receipt.reason)?;
        let share = shares.remove(at);
        (share.messages == messages).then_some((share.first, share.last))
    }

    /// Notes that a message was parked. `arrival` is its time and whether that is estimated, unless the uplink has
    /// made the message itself.
    pub fn note_parked(&mut self, now: Now, arrival: Option<(Wall, bool)>) {
        self.account.parked_messages = self.account.parked_messages.saturating_add(1);
        if let Some((at, is_estimated)) = arrival {
            let arrivals = self.account.dated(now, ArrivalSet::<1>::of(at, at, is_estimated));
            self.account.parked.add_all(&arrivals);
        }
    }

    /// Notes that the message that was parked last is a loss report.
    pub const fn note_parked_report(&mut self) {
        self.account.parked_reports = self.account.parked_reports.saturating_add(1);
    }

    /// True if the `waiting` messages of the parking queue are known to be loss reports.
    #[must_use]
    pub fn are_parked_reports(&self, waiting: u64) -> bool {
        self.account.parked_reports >= self.account.parked_messages.max(waiting)
    }

    /// Notes that a parked message is in the spool again.
    pub fn note_unparked(&mut self) {
        self.account.parked_messages = self.account.parked_messages.saturating_sub(1);
        self.account.parked_reports = self.account.parked_reports.saturating_sub(1);
        if self.account.parked_messages == 0 {
            self.account.parked = ArrivalSet::default();
        }
    }

    /// Counts the message that was dropped last, if no backfill sends its topic.
    pub(crate) fn note_dropped_topic(&mut self, topic: &str) {
        if self.account.doubts.coverage.as_ref().is_some_and(|coverage| !coverage.sends(topic))
            && let Some(span) = self.open.iter_mut().find(|span| span.growing_in.is_some())
        {
            span.debt.unsendable = span.debt.unsendable.saturating_add(1);
        }
    }

    /// A collection lacks readings that arrived at these times. True if the record must be written.
    pub(crate) fn doubt_arrivals(&mut self, collection: &str, first: Wall, last: Wall) -> bool {
        if !self.account.doubts.relies_on(collection) {
            return false;
        }
        let mut has_changed = self.account.doubts.add(first, last);
        for span in self.spans_mut().filter(|span| span.first <= last && span.last >= first) {
            has_changed |= std::mem::take(&mut span.debt.is_provable);
        }
        has_changed
    }

    /// A collection has removed readings up to this time, so the backfill of an older span would skip some. The running
    /// one may have passed them. True if the record must be written.
    pub(crate) fn doubt_removed(&mut self, collection: &str, last: Wall) -> bool {
        if self.account.doubts.coverage.is_none() || !self.account.doubts.relies_on(collection) {
            return false;
        }
        // The account has true times, while those of a span may be estimates.
        let is_reached = |debt: &Debt| debt.arrivals.ranges().first().is_some_and(|(first, _)| *first < last);
        let mut has_changed = false;
        for span in self.open.iter_mut().filter(|span| span.first < last && is_reached(&span.debt)) {
            has_changed |= std::mem::take(&mut span.debt.is_provable);
        }
        has_changed
    }

    /// No backfill can prove anything for the messages that have arrived so far.
    pub(crate) fn doubt_all(&mut self, now: Now) {
        // An estimated time may lie in the future.
        let are_times_true = now.wall_trusted && self.account.untrusted.is_none();
        self.account.doubts.add_until(if are_times_true { now.wall } else { Wall(u64::MAX) });
        self.spans_mut().for_each(|span| span.debt.is_provable = false);
    }

    /// Messages may have gone without the account's knowledge, so it holds only from now on.
    pub(crate) fn restart_account(&mut self, now: Now) {
        self.account.since = None;
        self.account.opened = now.mono;
        self.account.unreported = Shares::default();
        self.doubt_all(now);
    }

    /// See [`Account::follow_clock`].
    pub(crate) fn follow_clock(&mut self, now: Now) -> bool {
        let has_changed = self.account.follow_clock(now);
        if has_changed {
            for LossSpan { debt, .. } in self.open.iter_mut().chain(&mut self.backfilled) {
                debt.arrivals = self.account.dated(now, std::mem::take(&mut debt.arrivals));
                debt.doubted_arrivals = self.account.dated(now, std::mem::take(&mut debt.doubted_arrivals));
            }
        }
        has_changed
    }

    /// The true arrival times of all messages that have left the spool and are not known to have reached the remote
    /// broker.
    pub(crate) fn missing(&self) -> ArrivalSet<64> {
        let mut missing = self.account.lost.clone();
        missing.add_all(&self.account.parked);
        self.open.iter().chain(&self.backfilled).for_each(|span| missing.add_all(&span.debt.arrivals));
        missing
    }

    /// The receipts of this queue, or all, no longer count the messages of the spans as unacknowledged. Settling those
    /// would hide a later loss.
    pub(super) fn forget_shares(&mut self, queue: Option<&str>) {
        for span in self.spans_mut() {
            span.debt.shares.0.retain(|share| queue.is_some_and(|queue| *queue != *share.queue));
        }
    }

    fn spans_mut(&mut self) -> impl Iterator<Item = &mut LossSpan> {
        self.open.iter_mut().chain(&mut self.backfilled)
    }

    /// Version 0.8.0 rewrites the spans and leaves the account as it is. This checksum shows that.
    fn checksum(&self) -> u32 {
        let mut stored = Vec::new();
        self.put(&mut stored);
        crc32fast::hash(&stored)
    }

    pub(super) fn put_account(&self, out: &mut Vec<u8>) {
        self.account.put(out);
        put_integer(out, self.checksum().into());
        self.open.iter().for_each(|span| span.debt.put(out));
        out.push(self.backfilled.is_some().into());
        if let Some(span) = &self.backfilled {
            for number in [span.first.0, span.last.0, span.messages] {
                put_integer(out, number);
            }
            span.debt.put(out);
        }
        put_integer(out, self.account.parked_reports);
        put_integer(out, self.account.doubts.repeats.stored);
        self.open.iter().chain(&self.backfilled).for_each(|span| span.debt.put_doubted(out));
    }

    /// `None` if the record is unreadable, or older than the spans.
    pub(super) fn read_account(&mut self, reader: &mut Reader<'_>, now: Now) -> Option<()> {
        self.account = Account::read(reader, now)?;
        reader.integer32().filter(|checksum| *checksum == self.checksum())?;
        for span in &mut self.open {
            span.debt = Debt::read(reader)?;
        }
        if reader.byte()? != 0 {
            let (first, last) = (Wall(reader.integer()?), Wall(reader.integer()?));
            let span = LossSpan::new(SpanCause::Size, first, last, reader.integer()?);
            self.backfilled = Some(LossSpan { debt: Debt::read(reader)?, ..span });
        }
        // Older records end before this.
        self.account.parked_reports = reader.integer().unwrap_or(0);
        let Some(repeats) = reader.integer() else { return Some(()) };
        self.account.doubts.repeats = Repeats { messages: repeats, stored: repeats };
        self.spans_mut().try_for_each(|span| span.debt.read_doubted(reader))
    }
}

#[cfg(test)]
mod tests {
    use gatewayd_base::ids::QueueId;
    use gatewayd_base::time::Mono;

    use super::*;

    const NOW: Now = Now { mono: Mono::ZERO, wall: Wall(1000), wall_trusted: true };

    fn with_provable_span() -> LossSpans {
        let mut spans = LossSpans::default();
        spans.follow_clock(NOW);
        let (first, last) = (Wall(2000), Wall(3000));
        let debt =
            Debt { arrivals: ArrivalSet::of(first, last, false), is_provable: true, ..Debt::default() };
        spans.add_drop(QueueId(1), LossSpan { debt, ..LossSpan::new(SpanCause::Size, first, last, 10) });
        spans
    }

    /// What the next start finds, after `meanwhile` has changed the spans and not the account.
    fn restarted(mut spans: LossSpans, meanwhile: fn(&mut LossSpans)) -> Option<LossSpans> {
        let (mut account, mut stored) = (Vec::new(), Vec::new());
        spans.put_account(&mut account);
        meanwhile(&mut spans);
        spans.put(&mut stored);
        let mut found = LossSpans::read(&mut Reader::new(&stored)).unwrap();
        found.read_account(&mut Reader::new(&account), NOW).map(|()| found)
    }

    /// The length of the part of a record that version 0.9.0 writes.
    fn end_of_release_0_9(spans: &LossSpans, record: &[u8]) -> usize {
        let mut later = vec![0];
        spans.open[0].debt.put_doubted(&mut later);
        record.len() - later.len()
    }

    #[test]
    fn a_doubted_message_stays_missing_alone() {
        let mut spans = with_provable_span();
        spans.open[0].debt.doubted = 1;
        spans.open[0].debt.doubted_arrivals.add(Wall(2500), Wall(2500));
        let mut spans = restarted(spans, |_| {}).unwrap();
        spans.begin_backfill(0);
        assert!(spans.finish_backfill(10, 9, true).is_some());
        assert_eq!(spans.missing().ranges(), [(Wall(2500), Wall(2500))]);
    }

    #[test]
    fn only_a_whole_backfill_with_enough_readings_cancels_a_debt() {
        for (readings, is_whole, is_proven) in [(10, true, true), (9, true, false), (20, false, false)] {
            let mut spans = restarted(with_provable_span(), |_| {}).unwrap();
            spans.begin_backfill(0);
            let mut spans = restarted(spans, |_| {}).unwrap();
            assert_eq!(spans.missing().ranges(), [(Wall(2000), Wall(3000))]);
            assert_eq!(spans.finish_backfill(10, readings, is_whole).is_some(), is_proven);
            assert_eq!(spans.missing().is_empty(), is_proven);
        }
    }

    #[test]
    fn a_backfill_that_a_rollback_forgets_stays_missing() {
        let mut spans = with_provable_span();
        spans.begin_backfill(0);
        spans.insert(LossSpan::new(SpanCause::Size, Wall(5000), Wall(6000), 1));
        spans.begin_backfill(0);
        assert!(spans.finish_backfill(1, 1, true).is_none(), "a span of an earlier version has no proof");
        assert_eq!(spans.missing().ranges(), [(Wall(2000), Wall(3000))]);
    }

    #[test]
    fn a_record_without_the_parked_reports_is_read_whole() {
        let (mut spans, mut record) = (with_provable_span(), Vec::new());
        (spans.account.parked_reports, spans.account.unproven) = (3, 7);
        spans.put_account(&mut record);
        let older = &record[..end_of_release_0_9(&spans, &record) - 1];
        for (content, reports) in [(&record[..], 3), (older, 0)] {
            spans.read_account(&mut Reader::new(content), NOW).unwrap();
            assert_eq!((spans.account.parked_reports, spans.account.unproven), (reports, 7));
        }
    }

    #[test]
    fn a_change_by_an_earlier_version_shows() {
        assert!(restarted(with_provable_span(), |spans| spans.open.clear()).is_none());
        assert!(restarted(with_provable_span(), |spans| spans.add_purge(Wall(4000))).is_none());
        assert!(restarted(with_provable_span(), |spans| spans.receipted += 1).is_none());
    }
}
