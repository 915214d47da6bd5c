//! The record with the last transaction of `series.redb`, by which a start notices that this is an older file.

use super::Recovered;
use crate::Broker;
use crate::ledger::rows::RecordKey;

impl Recovered {
    /// The last transaction of `series.redb` that the rows know of; 0 for none.
    #[must_use]
    pub fn series_transaction(&self) -> u64 {
        self.records.get(&RecordKey::Series).and_then(|(_, content)| read_transaction(content)).unwrap_or(0)
    }
}

pub(super) fn recover(broker: &mut Broker, content: &[u8]) -> Option<()> {
    broker.series_transaction = read_transaction(content)?;
    Some(())
}

fn read_transaction(content: &[u8]) -> Option<u64> {
    content.try_into().ok().map(u64::from_le_bytes)
}
