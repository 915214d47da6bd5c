//! Holds messages back until their serial numbers are on flash.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use gatewayd_base::ids::BatchNumber;
use gatewayd_broker::{Broker, SpoolIndex};

use super::UplinkContext;
use super::parcel::{Item, Parcel};

/// The serial numbers of moved and escalated messages, by the batch that takes them to flash. After a power cut before that, such a
/// message is moved again and gets another number. So it must not be sent yet.
#[derive(Debug, Default)]
pub(crate) struct UnsyncedSerials(VecDeque<(BatchNumber, RangeInclusive<u64>)>);

impl UnsyncedSerials {
    /// Notes the message that enters the spool next.
    pub fn note_next(&mut self, broker: &Broker, spool: SpoolIndex) {
        self.forget_synced(broker);
        let (open, serial) = (broker.open_batch(), broker.next_serial(spool));
        match self.0.back_mut() {
            Some((batch, serials)) if *batch == open => *serials = *serials.start()..=serial,
            _ => self.0.push_back((open, serial..=serial)),
        }
    }

    /// True when the parcel must wait for a sync, which is then asked for. Nothing waits for a flash that fails or is
    /// over its budget.
    pub fn delay(&mut self, context: &mut UplinkContext<'_>, parcel: &Parcel) -> bool {
        if self.0.is_empty() || !context.flash_works {
            return false;
        }
        self.forget_synced(context.broker);
        let batch_of = |item: &Item| {
            let serial: u64 = item.serial().parse().ok()?;
            self.0.iter().find(|(_, serials)| serials.contains(&serial)).map(|(batch, _)| *batch)
        };
        let Some(batch) = parcel.items.iter().filter_map(batch_of).max() else { return false };
        batch != context.broker.open_batch() || context.broker.hurry_batch(context.now)
    }

    fn forget_synced(&mut self, broker: &Broker) {
        self.0.retain(|(batch, _)| *batch > broker.persisted_batch());
    }
}
