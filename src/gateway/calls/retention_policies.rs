//! Gives each measurement of a database one retention policy. A collection has one point for a series and a time, so
//! the points of a second policy would overwrite those of the first.
//!
//! The policy of a database's first write has every measurement that no other policy has claimed. So a database
//! with one policy has one memo, and its writes are not looked into. A measurement without readings is free to claim.

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_auth::WriteFault;
use gatewayd_base::message::record::{Reader, put_bytes};
use gatewayd_base::sort::CollectTree;
use gatewayd_base::text::shortened;
use gatewayd_base::time::Now;
use gatewayd_broker::{MemoGroup, MemoOwner};

use crate::machine::Gateway;

/// The characters by which policies and measurements are told apart.
const NAME_CHARS_MAX: usize = 128;
/// Claims leave the rest of their owner's share to trials and uplinks.
const SHARE_PERCENT: u64 = 50;

/// Measurements, each with its retention policy.
pub type MeasurementPolicies = BTreeMap<String, String>;

/// The part of a name by which policies and measurements are told apart.
#[must_use]
pub fn policy_key(name: &str) -> &str {
    shortened(name, NAME_CHARS_MAX)
}

/// A memo about retention policies.
struct Memo<'a> {
    number: u64,
    database: &'a str,
    policy: &'a str,
    /// `None` for the database's first policy.
    measurement: Option<&'a str>,
}

impl<'a> Memo<'a> {
    /// The first policy follows its database and a slash. A claim begins with the slash, since no database has an empty name.
    fn read((number, content): (u64, &'a [u8])) -> Option<Self> {
        let Some(claim) = content.strip_prefix(b"/") else {
            let (database, policy) = str::from_utf8(content).ok()?.split_once('/')?;
            return Some(Self { number, database, policy, measurement: None });
        };
        let mut reader = Reader::new(claim);
        Some(Self {
            number,
            database: reader.string()?,
            policy: reader.string()?,
            measurement: Some(reader.string()?),
        })
    }
}

/// The policies of one database.
struct Policies {
    first: String,
    /// For each claimed measurement, its memo and its policy.
    claims: BTreeMap<String, (u64, String)>,
}

impl Policies {
    fn of(&self, measurement: &str) -> &str {
        self.claims.get(measurement).map_or(&self.first, |(_, policy)| policy)
    }
}

impl Gateway {
    fn policy_memos(&self) -> impl Iterator<Item = Memo<'_>> {
        self.broker.memos(MemoGroup::RETENTION_POLICIES).filter_map(Memo::read)
    }

    fn policies_of(&self, database: &str) -> Option<Policies> {
        let memos = || self.policy_memos().filter(|memo| memo.database == database);
        let claim =
            |memo: Memo<'_>| Some((memo.measurement?.to_owned(), (memo.number, memo.policy.to_owned())));
        let first = memos().find(|memo| memo.measurement.is_none())?.policy.to_owned();
        Some(Policies { first, claims: memos().filter_map(claim).collect_tree() })
    }

    /// Stores a memo under a free number. It reaches flash with the lines that are written next.
    fn add_policy_memo(&mut self, now: Now, content: &[u8]) {
        let mut number = *MemoGroup::RETENTION_POLICIES.start();
        for (used, _) in self.broker.memos(MemoGroup::RETENTION_POLICIES) {
            number += u64::from(used == number);
        }
        self.broker.put_memo(now, number, Some(content));
    }

    /// The retention policies that writes have named, by database.
    #[must_use]
    pub fn retention_policies(&self) -> BTreeMap<String, BTreeSet<String>> {
        let mut names: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for memo in self.policy_memos() {
            names.entry(memo.database).or_default().insert(memo.policy);
        }
        let owned = |policies: BTreeSet<&str>| policies.into_iter().map(str::to_owned).collect_tree();
        names.into_iter().map(|(database, policies)| (database.to_owned(), owned(policies))).collect_tree()
    }

    /// Makes `policy` the first of a database which has none. True if the database has no other policy, so that
    /// the write needs no further check.
    pub fn claim_database(&mut self, now: Now, database: &str, policy: &str) -> bool {
        let policy = policy_key(policy);
        let has_first =
            self.policy_memos().any(|memo| memo.database == database && memo.measurement.is_none());
        if !has_first && self.broker.has_memo_room(MemoOwner::Other) {
            self.add_policy_memo(now, format!("{database}/{policy}").as_bytes());
        }
        self.policy_memos().all(|memo| memo.database != database || memo.policy == policy)
    }

    /// Those of the `measurements` that have another policy than `policy`.
    #[must_use]
    pub fn foreign_measurements(
        &self,
        database: &str,
        policy: &str,
        measurements: &BTreeSet<String>,
    ) -> MeasurementPolicies {
        let Some(policies) = self.policies_of(database) else { return BTreeMap::new() };
        let foreign = measurements.iter().filter(|name| policies.of(name) != policy_key(policy));
        foreign.map(|name| (name.clone(), policies.of(name).to_owned())).collect_tree()
    }

    /// Gives `policy` those of the `foreign` measurements that have no readings, which are all but the `stored` ones.
    /// A measurement stays with its policy if it has got that since `foreign` was found, or if memos have no room.
    pub fn claim_measurements(
        &mut self,
        now: Now,
        (database, policy): (&str, &str),
        foreign: &MeasurementPolicies,
        stored: &BTreeSet<String>,
    ) {
        let Some(policies) = self.policies_of(database) else { return };
        let policy = policy_key(policy);
        let has_room = |gateway: &Self| gateway.broker.is_memo_share_below(MemoOwner::Other, SHARE_PERCENT);
        if !has_room(self) {
            for (_, (number, _)) in policies.claims.iter().filter(|(name, _)| !stored.contains(*name)) {
                self.broker.put_memo(now, *number, None);
            }
        }

        let is_free =
            |(name, owner): &(&String, &String)| !stored.contains(*name) && policies.of(name) == *owner;
        let free: Vec<_> = foreign.iter().filter(is_free).map(|(name, _)| name).collect();
        for (number, _) in free.iter().filter_map(|name| policies.claims.get(*name)) {
            self.broker.put_memo(now, *number, None);
        }
        for name in free.into_iter().filter(|_| policy != policies.first) {
            if !has_room(self) {
                return;
            }
            let mut content = vec![b'/'];
            for part in [database, policy, name] {
                put_bytes(&mut content, part.as_bytes());
            }
            self.add_policy_memo(now, &content);
        }
    }

    /// Lets a database that was emptied take any policy again.
    pub fn forget_retention_policy(&mut self, now: Now, database: &str) {
        let memos = self.policy_memos().filter(|memo| memo.database == database);
        for number in memos.map(|memo| memo.number).collect::<Vec<_>>() {
            self.broker.put_memo(now, number, None);
        }
        let writes = &mut self.insight.lasting_refusals.writes;
        writes.retain(|cause, _| cause.fault != WriteFault::RetentionPolicy || *cause.target != *database);
    }
}
