//! What must hold of readings: each that was acknowledged is found, and none twice.

use std::collections::BTreeMap;

use crate::machine::Machine;
use crate::model::{Check, MessageNumber, Model, is_match};
use crate::payload;
use crate::queues::Exchange;

/// What becomes a reading.
pub const ROUTE: &str = "a/#";
pub const COLLECTION: &str = "readings";

impl Machine {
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
    /// No receipt counts a reading that is found, unless the outcome of its flush was unknown.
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
        let receipts = self.gateway.broker().loss_receipts().filter(|receipt| *receipt.queue == *COLLECTION);
        let admitted: u64 = receipts.map(|receipt| receipt.messages).sum();
        if missing.iter().map(|(_, count)| *count as u64).sum::<u64>() > admitted {
            return Err(format!("acknowledged readings are missing, {admitted} are admitted: {missing:?}"));
        }
        let in_doubt = model.readings_in_doubt + self.flushes_in_doubt.values().sum::<u64>();
        if admitted > unstored_max + in_doubt {
            return Err(format!(
                "receipts count {admitted} readings, but at most {unstored_max} are not stored"
            ));
        }
        Ok(())
    }
}
