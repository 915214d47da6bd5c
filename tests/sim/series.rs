//! What must hold of readings: each that was acknowledged is found, and none twice.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::time::Mono;

use crate::machine::Machine;
use crate::model::{Check, MessageNumber, Model, is_match};
use crate::payload;
use crate::queues::Exchange;

/// What becomes a reading.
pub const ROUTE: &str = "a/#";
pub const COLLECTION: &str = "readings";
/// A repeated flush waits this long for the row log to record drops. A flush on request does not wait.
const RETRY_HOLD_MAX: Duration = Duration::from_secs(1);

/// Follows the dropped readings until the row log records their drop. A flush that begins before stores them.
#[derive(Debug, Default)]
pub struct DroppedReadings {
    /// How many readings the receipts counted at the last look.
    pub admitted: u64,
    /// Since when drops wait for the row log, and how many.
    unrecorded: Option<(Mono, u64)>,
    is_flush_requested: bool,
    /// How many were in a flush that did not have to wait for them.
    flushed: u64,
}

impl Machine {
    /// Asks for a flush, as a backup or a stop does.
    pub fn request_flush(&mut self) {
        self.dropped_readings.is_flush_requested = true;
        self.gateway.want_series_flush();
    }

    /// Counts the dropped readings that a flush may store all the same.
    pub fn note_dropped_readings(&mut self, now: Mono) {
        let admitted = self.readings_admitted_lost();
        let dropped = &mut self.dropped_readings;
        let new = admitted.saturating_sub(dropped.admitted);
        dropped.admitted = admitted;
        let broker = self.gateway.broker();
        if broker.collections().all(|(index, _)| broker.drops_are_kept(index)) {
            dropped.unrecorded = None;
        } else if new > 0 {
            dropped.unrecorded.get_or_insert((now, 0)).1 += new;
        }
        if !self.gateway.is_series_flushing() {
            dropped.is_flush_requested = false;
        } else if self.workers.has_series_write() {
            let is_requested = dropped.is_flush_requested;
            let flushed =
                dropped.unrecorded.take_if(|(since, _)| is_requested || now >= *since + RETRY_HOLD_MAX);
            dropped.flushed += flushed.map_or(0, |(_, count)| count);
        }
    }

    /// How many readings of this start may be both stored and counted in a receipt.
    pub fn readings_in_doubt(&self) -> u64 {
        self.flushes_in_doubt.values().sum::<u64>() + self.dropped_readings.flushed
    }

    pub fn readings_admitted_lost(&self) -> u64 {
        let receipts = self.gateway.broker().loss_receipts().filter(|receipt| *receipt.queue == *COLLECTION);
        receipts.map(|receipt| receipt.messages).sum()
    }

    /// Asks for all readings and goes away after `wanted` of them: no more may come.
    pub fn abandon_query(&self, wanted: u64) -> Check {
        let mut got = 0;
        // The disk may fail it.
        drop(self.workers.query(COLLECTION, |_| {
            got += 1;
            got < wanted
        }));
        if got > wanted { Err("a query went on for a client that had gone".into()) } else { Ok(()) }
    }

    /// How often the reading of each message is found. `None` while the file is not open.
    fn found_readings(&self) -> Option<BTreeMap<MessageNumber, u32>> {
        let mut counts = BTreeMap::new();
        let shown = self.workers.query(COLLECTION, |item| {
            if let Some(number) = payload::decode(item.payload) {
                *counts.entry(number).or_default() += 1;
            }
            true
        });
        shown.is_ok().then_some(counts)
    }

    /// Each reading that was acknowledged is found, but for those whose loss is admitted, and none too often.
    /// No receipt counts a reading that is found, but for those of [`Machine::readings_in_doubt`].
    pub fn check_readings(&self, model: &Model) -> Check {
        let Some(found) = self.found_readings() else { return Ok(()) };
        let mut missing = Vec::new();
        // The deletion of a retained value makes no reading, but waits in the collection like any message.
        let mut unstored_max = model.retained.deletions_sent(ROUTE);
        for (message, number) in model.messages.iter().zip(0..) {
            if message.exchange != Exchange::Topic || !is_match(ROUTE, message.topic) {
                continue;
            }
            let found = found.get(&number).copied().unwrap_or(0);
            let most = message.routed_max();
            if found > most {
                return Err(format!("the reading of message {number} is there {found} times, not {most}"));
            }
            unstored_max += u64::from(most - found);
            let accepted = message.instances.iter().filter(|sending| !sending.refused);
            let acknowledged = accepted.filter(|sending| sending.acknowledged_at.is_some());
            let least = if message.qos > 0 { acknowledged.count() } else { 0 };
            if (found as usize) < least {
                missing.push((number, least - found as usize));
            }
        }
        let admitted = self.readings_admitted_lost();
        if missing.iter().map(|(_, count)| *count as u64).sum::<u64>() > admitted {
            return Err(format!("acknowledged readings are missing, {admitted} are admitted: {missing:?}"));
        }
        let in_doubt = model.readings_in_doubt + self.readings_in_doubt();
        if admitted > unstored_max + in_doubt {
            return Err(format!(
                "receipts count {admitted} readings, but at most {unstored_max} are not stored"
            ));
        }
        Ok(())
    }
}
