//! The identifiers under which other gateways have forwarded messages to each collection since the start.
//!
//! The series store keeps only a hash of an identifier. This table has them whole, as ranges of serial numbers, and
//! tells the store which messages cannot be repeats of one that came in this run. When it is short of room it
//! answers "perhaps seen", which leaves the decision to the store.

use std::collections::BTreeMap;
use std::sync::Arc;

use gatewayd_base::message::Message;

use super::Protocols;
use super::forwarded::split_serial;

/// The ranges of one spool. Its live messages and each part of its backlog make one that grows.
const RANGES_MAX: usize = 12;
/// The memory of the table, and that of an entry without its name.
const BYTES_MAX: usize = 2 << 20;
const ENTRY_BYTES: usize = 384;

/// The first and the last number of ranges that ascend and do not touch. They may hold numbers that never came.
#[derive(Debug, Default)]
struct Serials(Vec<(u64, u64)>);

/// The serial numbers that have come, by collection and `GATEWAY/UPLINK`.
#[derive(Debug, Default)]
pub struct SeenIds {
    spools: BTreeMap<(Arc<str>, Box<str>), Serials>,
    bytes: usize,
}

impl SeenIds {
    /// Notes that `collection` takes a message. True when its identifier is certain to come for the first time.
    pub fn note(&mut self, protocols: &Protocols, collection: &Arc<str>, message: &Message) -> bool {
        protocols.forwarded_id(message).is_some_and(|id| self.note_id(collection, &id))
    }

    fn note_id(&mut self, collection: &Arc<str>, id: &str) -> bool {
        let Some((spool, serial)) = split_serial(id) else { return false };
        let key = (Arc::clone(collection), spool.into());
        if !self.spools.contains_key(&key) {
            // No spool makes way for another, since its repeats would then count as new.
            let bytes = self.bytes + ENTRY_BYTES + spool.len();
            if bytes > BYTES_MAX {
                return false;
            }
            self.bytes = bytes;
        }
        self.spools.entry(key).or_default().insert(serial)
    }
}

impl Serials {
    /// True when no range held the number.
    fn insert(&mut self, serial: u64) -> bool {
        let ranges = &mut self.0;
        let at = ranges.partition_point(|(_, last)| *last < serial);
        if ranges.get(at).is_some_and(|(first, _)| *first <= serial) {
            return false;
        }
        ranges.insert(at, (serial, serial));
        while let Some((gap, after)) = (1..ranges.len()).map(|at| (ranges[at].0 - ranges[at - 1].1, at)).min()
            && (gap == 1 || ranges.len() > RANGES_MAX)
        {
            let (_, last) = ranges.remove(after);
            ranges[after - 1].1 = last;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_lanes_with_gaps_are_new_once() {
        let (mut seen, [one, other]) = (SeenIds::default(), ["one", "other"].map(Arc::from));
        let lanes = (0..3000).flat_map(|step: u64| [step * 3, 5_000_000 + step * 7]);
        let ids: Vec<String> = lanes.chain([u64::MAX]).map(|serial| format!("g/u/{serial}")).collect();
        for (collection, is_new) in [(&one, true), (&one, false), (&other, true)] {
            assert!(ids.iter().all(|id| seen.note_id(collection, id) == is_new));
        }
        assert!(seen.spools.values().all(|serials| serials.0.len() == RANGES_MAX));
        assert_eq!(["g/v/0", "g/u/x", ""].map(|id| seen.note_id(&one, id)), [true, false, false]);
    }

    #[test]
    fn a_full_table_keeps_its_spools_and_vouches_for_no_other() {
        let (mut seen, collection) = (SeenIds::default(), Arc::from("readings"));
        let admitted =
            (0..10_000).filter(|n| seen.note_id(&collection, &format!("gateway-{n}/up/1"))).count();
        assert!((5000..6000).contains(&admitted) && seen.bytes <= BYTES_MAX, "{admitted}");
        let ids = ["gateway-0/up/1", "gateway-0/up/2", "gateway-9999/up/2"];
        assert_eq!(ids.map(|id| seen.note_id(&collection, id)), [false, true, false]);
    }
}
