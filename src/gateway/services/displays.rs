//! Wall displays: each a choice of tiles and the digest of the key that may read them, in one memo.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use gatewayd_base::sort::CollectTree;
use gatewayd_broker::MemoGroup;
use gatewayd_documents::Display;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::captions::{NotKept, free_memo, keep};
use super::{Service, ServiceContext, Setup};

const MEMOS: RangeInclusive<u64> = MemoGroup::Displays.memos();
const DISPLAYS_MAX: usize = 32;
/// The member that a memo adds to the display's JSON. A memo without it names only the user who chose the tiles.
const CREATOR: &str = "creator";

/// What a display shows, and with whose rights.
#[derive(Clone, PartialEq, Debug)]
pub struct DisplayChoice {
    pub display: Display,
    /// It was chosen through the control socket, so no access rule hides anything from it.
    pub reads_all: bool,
    /// The user who was given the key. It stays the same when somebody else chooses other tiles.
    pub creator: Option<String>,
}

#[derive(Debug)]
struct Kept {
    memo: u64,
    /// A key is long and random, so a quick digest keeps it secret.
    digest: [u8; 32],
    choice: DisplayChoice,
}

impl Kept {
    fn read(memo: u64, content: &[u8]) -> Option<Self> {
        let (digest, rest) = content.split_first_chunk()?;
        let (reads_all, json) = rest.split_first()?;
        let display: Display = serde_json::from_slice(json).ok()?;
        let creator = match serde_json::from_slice::<Value>(json).ok()?.get(CREATOR) {
            Some(creator) => creator.as_str().map(str::to_owned),
            None => display.by.clone(),
        };
        let choice = DisplayChoice { display, reads_all: *reads_all == 1, creator };
        Some(Self { memo, digest: *digest, choice })
    }

    fn write(&self, context: &mut ServiceContext<'_>) -> Result<(), NotKept> {
        let mut json = serde_json::json!(Display { seen_ms: None, ..self.choice.display.clone() });
        json[CREATOR] = self.choice.creator.clone().into();
        let json = json.to_string();
        keep(
            context,
            self.memo,
            &[&self.digest[..], &[u8::from(self.choice.reads_all)], json.as_bytes()].concat(),
        )
    }
}

/// All wall displays. After a change the caller commits.
#[derive(Debug, Default)]
pub struct Displays {
    by_name: BTreeMap<String, Kept>,
}

impl Service for Displays {
    fn new(setup: &mut Setup<'_>) -> Self {
        let kept = setup.broker.memos(MEMOS).filter_map(|(memo, content)| Kept::read(memo, content));
        Self { by_name: kept.map(|kept| (kept.choice.display.name.clone(), kept)).collect_tree() }
    }
}

impl Displays {
    /// By name.
    pub fn all(&self) -> impl Iterator<Item = &Display> {
        self.by_name.values().map(|kept| &kept.choice.display)
    }

    /// Adds a display that `key` may read.
    ///
    /// # Errors
    /// See [`NotKept`].
    pub fn add(
        &mut self,
        context: &mut ServiceContext<'_>,
        choice: DisplayChoice,
        key: &str,
    ) -> Result<(), NotKept> {
        if self.by_name.contains_key(&choice.display.name) {
            return Err(NotKept::NameTaken);
        }
        if self.by_name.len() >= DISPLAYS_MAX {
            return Err(NotKept::TooManyDisplays);
        }
        let kept =
            Kept { memo: free_memo(context.broker, MEMOS), digest: Sha256::digest(key).into(), choice };
        kept.write(context)?;
        self.by_name.insert(kept.choice.display.name.clone(), kept);
        Ok(())
    }

    /// Gives the display of that name another choice, under the same key. `None` if there is no such display.
    ///
    /// # Errors
    /// See [`NotKept`].
    pub fn change(
        &mut self,
        context: &mut ServiceContext<'_>,
        mut choice: DisplayChoice,
    ) -> Result<Option<Display>, NotKept> {
        let Some(kept) = self.by_name.get_mut(&choice.display.name) else { return Ok(None) };
        choice.display.created_ms = kept.choice.display.created_ms;
        choice.display.seen_ms = kept.choice.display.seen_ms;
        choice.creator.clone_from(&kept.choice.creator);
        let changed = Kept { choice, ..*kept };
        changed.write(context)?;
        *kept = changed;
        Ok(Some(kept.choice.display.clone()))
    }

    /// Removes a display, which revokes its key.
    pub fn remove(&mut self, context: &mut ServiceContext<'_>, name: &str) -> Option<Display> {
        let kept = self.by_name.remove(name)?;
        context.broker.put_memo(context.now, kept.memo, None);
        Some(kept.choice.display)
    }

    /// Removes the displays whose key one of these users was given. Returns their names.
    pub fn remove_created_by(&mut self, context: &mut ServiceContext<'_>, users: &[String]) -> Vec<String> {
        let is_theirs = |_: &String, kept: &mut Kept| {
            kept.choice.creator.as_ref().is_some_and(|creator| users.contains(creator))
        };
        let mut names = Vec::new();
        for (name, kept) in self.by_name.extract_if(.., is_theirs) {
            context.broker.put_memo(context.now, kept.memo, None);
            names.push(name);
        }
        names
    }

    /// What a key may read. Its use is noted in memory only.
    pub fn open(&mut self, key: &str, now_ms: i64) -> Option<&DisplayChoice> {
        let digest: [u8; 32] = Sha256::digest(key).into();
        let kept = self.by_name.values_mut().find(|kept| kept.digest == digest)?;
        kept.choice.display.seen_ms = Some(now_ms);
        Some(&kept.choice)
    }
}
