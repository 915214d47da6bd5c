//! Last known values: one message for each address, found by pattern.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::hash_map::{self, Map};
use gatewayd_base::ids::BatchNumber;
use gatewayd_base::message::Message;
use gatewayd_base::time::Mono;
use gatewayd_base::topic::{literal_beginning, matches_text};

use crate::ledger::held::Held;
use crate::terms::policy::Policy;
use crate::terms::queue::NEVER;

/// The values by address.
#[derive(Debug)]
pub(crate) struct Retained {
    values: Map<Rc<str>, Rc<Held>>,
    /// The same addresses in order, so that a pattern's literal beginning limits the walk. A value that replaces
    /// another does not touch them.
    addresses: BTreeSet<Rc<str>>,
    /// The expiry times of the values that have one, by address and in order of time.
    expiries: BTreeMap<Box<str>, Mono>,
    expiring: BTreeSet<(Mono, Box<str>)>,
    bytes: u64,
    /// The newest batch on its way to flash that deletes a value: until then a cut would bring it back. A map by
    /// address would grow without bound while the flash stalls.
    deletion: Option<BatchNumber>,
}

impl Retained {
    pub fn new(seed: u64) -> Self {
        Self {
            values: hash_map::map(seed),
            addresses: BTreeSet::new(),
            expiries: BTreeMap::new(),
            expiring: BTreeSet::new(),
            bytes: 0,
            deletion: None,
        }
    }

    pub fn len(&self) -> usize {
        self.values.len()
    }

    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn get(&self, address: &str) -> Option<&Rc<Held>> {
        self.values.get(address)
    }

    /// Whether the bounds allow this value. One that adds nothing is allowed even beyond them.
    pub fn has_room_for(&self, message: &Message, policy: &Policy) -> bool {
        let bytes = sent_bytes(message);
        let fits_without = |old_bytes| self.bytes - old_bytes + bytes <= policy.retained_bytes_max;
        if self.len() < policy.retained_max && fits_without(0) {
            return true;
        }
        let old_bytes = self.get(&message.address).map(|old| sent_bytes(&old.message));
        old_bytes.is_some_and(|old_bytes| bytes <= old_bytes || fits_without(old_bytes))
    }

    /// Sets the value of the message's address; answers the one that it replaces.
    pub fn set(&mut self, held: &Rc<Held>, expires_at: Mono) -> Option<Rc<Held>> {
        self.bytes += sent_bytes(&held.message);
        self.forget_expiry(&held.message.address);
        if expires_at != NEVER {
            self.expiries.insert(held.message.address.clone(), expires_at);
            self.expiring.insert((expires_at, held.message.address.clone()));
        }
        if let Some(value) = self.values.get_mut(&*held.message.address) {
            self.bytes -= sent_bytes(&value.message);
            return Some(std::mem::replace(value, Rc::clone(held)));
        }
        let address = Rc::<str>::from(&*held.message.address);
        self.addresses.insert(Rc::clone(&address));
        self.values.insert(address, Rc::clone(held))
    }

    /// Forgets the value of `address`.
    pub fn remove(&mut self, address: &str) -> Option<Rc<Held>> {
        let old = self.values.remove(address)?;
        self.addresses.remove(address);
        self.forget_expiry(address);
        self.bytes -= sent_bytes(&old.message);
        Some(old)
    }

    /// When the value of `address` expires.
    pub fn expires_at(&self, address: &str) -> Mono {
        self.expiries.get(address).copied().unwrap_or(NEVER)
    }

    /// Makes each value that expires do so no later than `latest` says.
    pub fn expire_sooner(&mut self, latest: impl Fn(&Held) -> Mono) {
        for (address, at) in &mut self.expiries {
            *at = self.values.get(&**address).map_or(*at, |held| latest(held).min(*at));
        }
        self.expiring = self.expiries.iter().map(|(address, at)| (*at, address.clone())).collect();
    }

    /// When the first value expires.
    pub fn next_expiry(&self) -> Option<Mono> {
        // A second late, so that many values cost one wake-up.
        self.expiring.first().map(|(at, _)| *at + Duration::from_secs(1))
    }

    /// The address of a value that has expired by `now`.
    pub fn expired(&self, now: Mono) -> Option<Box<str>> {
        self.expiring.first().filter(|(at, _)| *at <= now).map(|(_, address)| address.clone())
    }

    /// Forgets when the value of `address` expires.
    fn forget_expiry(&mut self, address: &str) {
        if let Some((address, at)) = self.expiries.remove_entry(address) {
            self.expiring.remove(&(at, address));
        }
    }

    /// A value was deleted, and `batch` will say so.
    pub const fn deleted_with(&mut self, batch: BatchNumber) {
        self.deletion = Some(batch);
    }

    /// A batch after which no value that is gone from here can come back.
    pub const fn deletion_under_way(&self) -> Option<BatchNumber> {
        self.deletion
    }

    /// Forgets the deletions of the batches up to `kept`, which are on flash.
    pub fn persisted(&mut self, kept: BatchNumber) {
        self.deletion = self.deletion.filter(|batch| *batch > kept);
    }

    /// Moves all deletions that are under way to `batch`, for a rewrite.
    pub fn written_anew_with(&mut self, batch: BatchNumber) {
        self.deletion = self.deletion.and(Some(batch));
    }

    /// All values, by address.
    pub fn values(&self) -> impl Iterator<Item = &Rc<Held>> {
        self.values_from(Bound::Unbounded)
    }

    /// The values from `start` on, by address.
    pub fn values_from<'a>(&'a self, start: Bound<&str>) -> impl Iterator<Item = &'a Rc<Held>> + use<'a> {
        self.addresses.range::<str, _>((start, Bound::Unbounded)).filter_map(|address| self.get(address))
    }

    /// The values from the address `from` on that may match `filter`, by address, each with whether it does.
    pub fn candidates<'a>(
        &'a self,
        filter: &'a str,
        from: &'a str,
    ) -> impl Iterator<Item = (&'a Rc<Held>, bool)> {
        let literal = literal_beginning(filter);
        self.addresses
            .range::<str, _>((Bound::Included(literal.max(from)), Bound::Unbounded))
            .take_while(move |address| address.starts_with(literal))
            .filter_map(move |address| Some((self.get(address)?, matches_text(filter, address))))
    }
}

/// The bytes that a value counts against `retained_bytes_max`: those that its publisher sent, without
/// annotations.
pub(crate) fn sent_bytes(message: &Message) -> u64 {
    (message.address.len() + message.body.len() + message.properties.len()) as u64
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use bytes::Bytes;

    use super::*;
    use gatewayd_base::message::{Assurance, Message};
    use gatewayd_base::time::Wall;

    fn held(address: &str) -> Rc<Held> {
        let message = Message {
            address: address.into(),
            body: Bytes::from_static(b"x"),
            assurance: Assurance::AtMostOnce,
            retain: true,
            received_at: Wall(0),
            received_trusted: true,
            ..Message::default()
        };
        Held::new(message, &Rc::new(Cell::new(0)))
    }

    #[test]
    fn a_filter_finds_exactly_what_it_matches() {
        let addresses = ["a", "a/b", "a/b/c", "a/bc", "ab", "$SYS/x", "/", "/a", "b/x/c"];
        let mut retained = Retained::new(1);
        for address in addresses {
            assert!(retained.set(&held(address), NEVER).is_none());
        }
        for filter in
            ["#", "+", "a/#", "a", "a/b", "a/+", "+/b", "$SYS/#", "a/+/c", "+/+/c", "/+", "+/#", "ab/#"]
        {
            let expected: Vec<_> = {
                let mut all: Vec<_> = addresses.into_iter().filter(|a| matches_text(filter, a)).collect();
                all.sort_unstable();
                all
            };
            let found: Vec<_> = retained
                .candidates(filter, "")
                .filter(|(_, matches)| *matches)
                .map(|(h, _)| &*h.message.address)
                .collect();
            assert_eq!(found, expected, "{filter}");
        }
    }
}
