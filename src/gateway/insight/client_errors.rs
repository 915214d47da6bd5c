//! What clients have got wrong since the start, for the list, the log and a metric. It is kept in memory only.
//!
//! A faulty worker mostly connects again and repeats its error, from a new port each time, and often under a new
//! random name. So an entry stands for one error of one user at one address, and counts the repeats.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use gatewayd_auth::address_of;
use gatewayd_base::text::shortened;
use gatewayd_base::time::{Mono, Now};
use gatewayd_documents::{self as documents, Page, Selection};
use gatewayd_protocols::client_error::{ClientError, ErrorKind};

use super::View;
use crate::Gateway;
use crate::connections::Endpoint;

/// The entries of the list, and those of one user at one address, whose errors must not push out all others.
const ENTRIES_MAX: usize = 256;
const ENTRIES_OF_ONE_MAX: usize = 64;
/// Clients choose their names, and the names in a reason.
const NAME_CHARS_MAX: usize = 128;
const REASON_CHARS_MAX: usize = 400;

/// An error that goes on is logged again after this time, with its count.
const LOG_AGAIN_AFTER: Duration = Duration::from_mins(10);
/// The most lines for different errors within that time.
const LOG_LINES_MAX: usize = 50;
/// Passive declarations are mostly harmless, and leave the other lines to real errors.
const LOG_LINES_FOR_PASSIVE: usize = 5;

#[derive(Debug)]
struct Entry {
    error: documents::ClientError,
    kind: ErrorKind,
    logged_at: Option<Mono>,
}

/// The errors of all clients.
#[derive(Debug, Default)]
pub(crate) struct ErrorList {
    /// The one that was last repeated is at the back.
    entries: VecDeque<Entry>,
    /// By protocol and kind.
    counts: BTreeMap<(&'static str, &'static str), u64>,
    to_log: ErrorLines,
    /// When the newest lines were logged.
    lines_at: VecDeque<Mono>,
}

impl ErrorList {
    #[cold]
    pub fn note(&mut self, now: Now, endpoint: &Endpoint, error: &ClientError) {
        *self.counts.entry((endpoint.protocol.interface().name(), error.kind.name())).or_default() += 1;

        let identity = endpoint.protocol.identity();
        let new = documents::ClientError {
            client_identifier: shortened(identity.client_identifier, NAME_CHARS_MAX).to_owned(),
            user_name: identity.username.map(|name| shortened(name, NAME_CHARS_MAX).to_owned()),
            protocol: endpoint.protocol.version_name().to_owned(),
            address: address_of(&endpoint.peer).to_owned(),
            kind: error.kind.name().to_owned(),
            reason: shortened(&error.reason, REASON_CHARS_MAX).to_owned(),
            count: 1,
            first_at_ms: now.wall.0,
            last_at_ms: now.wall.0,
        };
        let mut entry = if let Some(Entry { error: old, kind, logged_at }) = self.take_same(&new) {
            let error = documents::ClientError { count: old.count + 1, first_at_ms: old.first_at_ms, ..new };
            Entry { error, kind, logged_at }
        } else {
            self.make_room_for(&new);
            Entry { error: new, kind: error.kind, logged_at: None }
        };

        let is_due = entry.logged_at.is_none_or(|at| now.mono.since(at) >= LOG_AGAIN_AFTER);
        if is_due && self.take_line(now.mono, entry.kind) {
            entry.logged_at = Some(now.mono);
            self.to_log.errors.push(entry.error.clone());
        }
        self.entries.push_back(entry);
    }

    fn take_same(&mut self, new: &documents::ClientError) -> Option<Entry> {
        let at = self.entries.iter().rposition(|Entry { error, .. }| {
            error.kind == new.kind
                && is_of_same_user(error, new)
                && without_numbers(&error.reason).eq(without_numbers(&new.reason))
        })?;
        self.entries.remove(at)
    }

    fn make_room_for(&mut self, new: &documents::ClientError) {
        let is_own = |entry: &Entry| is_of_same_user(&entry.error, new);
        let has_its_share = self.entries.iter().filter(|entry| is_own(entry)).count() >= ENTRIES_OF_ONE_MAX;
        if !has_its_share && self.entries.len() < ENTRIES_MAX {
            return;
        }

        // The oldest passive declaration goes first.
        let candidates = self.entries.iter().enumerate().filter(|(_, entry)| !has_its_share || is_own(entry));
        if let Some((at, _)) = candidates.min_by_key(|(_, entry)| entry.kind != ErrorKind::NotDeclared) {
            self.entries.remove(at);
        }
    }

    /// False while the log has had its lines. An error that goes on gets one later.
    fn take_line(&mut self, now: Mono, kind: ErrorKind) -> bool {
        while self.lines_at.pop_front_if(|at| now.since(*at) >= LOG_AGAIN_AFTER).is_some() {}
        let lines_max = if kind == ErrorKind::NotDeclared { LOG_LINES_FOR_PASSIVE } else { LOG_LINES_MAX };
        let has_room = self.lines_at.len().max(self.to_log.errors.len()) < lines_max;
        if has_room {
            self.lines_at.push_back(now);
            self.to_log.is_limit_reached |= self.lines_at.len() == LOG_LINES_MAX;
        }
        has_room
    }
}

/// A reason without the numbers that change with each repeat, such as a delivery tag. Those in a quoted name stay.
fn without_numbers(reason: &str) -> impl Iterator<Item = u8> {
    let mut is_quoted = false;
    reason.bytes().filter(move |byte| {
        is_quoted ^= *byte == b'\'';
        is_quoted || !byte.is_ascii_digit()
    })
}

fn is_of_same_user(one: &documents::ClientError, other: &documents::ClientError) -> bool {
    one.address == other.address && one.user_name == other.user_name
}

/// What is due for the log.
#[derive(Debug, Default)]
pub struct ErrorLines {
    pub errors: Vec<documents::ClientError>,
    /// After these, further errors get no line for a while.
    pub is_limit_reached: bool,
}

/// The call of a driver that has a log.
pub trait ClientErrorLog {
    /// The errors that are due for a line since the last call.
    fn take_errors_to_log(&mut self) -> ErrorLines;
}

impl ClientErrorLog for Gateway {
    #[inline]
    fn take_errors_to_log(&mut self) -> ErrorLines {
        std::mem::take(&mut self.insight.client_errors.to_log)
    }
}

impl<'a> View<'a> {
    /// The errors of one client or of all, the newest first.
    #[must_use]
    pub fn client_errors(&self, client: Option<&str>, selection: &Selection) -> Page<documents::ClientError> {
        let errors = self.insight.client_errors.entries.iter().rev().map(|entry| &entry.error);
        let chosen = errors.filter(|error| {
            let user = error.user_name.as_deref().unwrap_or_default();
            client.is_none_or(|client| client == error.client_identifier)
                && selection.covers(error.last_at_ms.cast_signed())
                && selection.matches(&[&error.client_identifier, user, &error.address, &error.reason])
        });
        selection.page(&chosen.collect::<Vec<_>>(), |error| (*error).clone())
    }

    /// The number of errors since the start, by protocol and kind.
    #[must_use]
    pub const fn client_error_counts(&self) -> &'a BTreeMap<(&'static str, &'static str), u64> {
        &self.insight.client_errors.counts
    }
}
