//! What clients have got wrong since the start, for the list, the log and a metric. It is kept in memory only.
//!
//! A faulty worker mostly connects again and repeats its error, from a new port each time. So an entry stands for one
//! error of one client at one address, and counts the repeats.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use gatewayd_auth::address_of;
use gatewayd_base::text::shortened;
use gatewayd_base::time::{Mono, Now};
use gatewayd_documents::{self as documents, Page, Selection};
use gatewayd_protocols::client_error::{ClientError, ErrorKind};
use gatewayd_protocols::mqtt;

use super::View;
use crate::connections::Endpoint;
use crate::{CloseReason, Gateway};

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

#[derive(Debug)]
struct Entry {
    error: documents::ClientError,
    logged_at: Option<Mono>,
}

/// The errors of all clients.
#[derive(Debug, Default)]
pub(crate) struct ErrorList {
    /// The one that was last repeated is at the back.
    entries: VecDeque<Entry>,
    /// By protocol and kind.
    counts: BTreeMap<(&'static str, &'static str), u64>,
    to_log: Vec<documents::ClientError>,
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
            count: 0,
            first_at_ms: now.wall.0,
            last_at_ms: now.wall.0,
        };
        let mut entry = self.take_same(&new).unwrap_or_else(|| {
            self.make_room_for(&new);
            Entry { error: new, logged_at: None }
        });
        entry.error.count += 1;
        entry.error.last_at_ms = now.wall.0;

        if entry.logged_at.is_none_or(|at| now.mono.since(at) >= LOG_AGAIN_AFTER) && self.take_line(now.mono)
        {
            entry.logged_at = Some(now.mono);
            self.to_log.push(entry.error.clone());
        }
        self.entries.push_back(entry);
    }

    /// MQTT and Redis have no smaller unit to close than the connection.
    pub fn note_end(&mut self, now: Now, endpoint: &Endpoint, end: &CloseReason) {
        let reason = match end {
            CloseReason::Mqtt(mqtt::connection::End::Protocol(error)) => error.to_string(),
            CloseReason::Redis(end) if end.is_fault() => end.to_string(),
            _ => return,
        };
        self.note(now, endpoint, &ClientError { kind: ErrorKind::ConnectionClosed, reason });
    }

    fn take_same(&mut self, new: &documents::ClientError) -> Option<Entry> {
        let at = self.entries.iter().rposition(|Entry { error, .. }| {
            (&error.reason, &error.kind, &error.client_identifier)
                == (&new.reason, &new.kind, &new.client_identifier)
                && is_of_same_user(error, new)
        })?;
        self.entries.remove(at)
    }

    fn make_room_for(&mut self, new: &documents::ClientError) {
        let is_own = |entry: &Entry| is_of_same_user(&entry.error, new);
        if self.entries.iter().filter(|entry| is_own(entry)).count() >= ENTRIES_OF_ONE_MAX
            && let Some(oldest) = self.entries.iter().position(is_own)
        {
            self.entries.remove(oldest);
        } else if self.entries.len() >= ENTRIES_MAX {
            self.entries.pop_front();
        }
    }

    /// False while the log has had its lines. An error that goes on gets one later.
    fn take_line(&mut self, now: Mono) -> bool {
        while self.lines_at.pop_front_if(|at| now.since(*at) >= LOG_AGAIN_AFTER).is_some() {}
        let has_room = self.lines_at.len() < LOG_LINES_MAX && self.to_log.len() < LOG_LINES_MAX;
        if has_room {
            self.lines_at.push_back(now);
        }
        has_room
    }
}

fn is_of_same_user(one: &documents::ClientError, other: &documents::ClientError) -> bool {
    one.address == other.address && one.user_name == other.user_name
}

/// The call of a driver that has a log.
pub trait ClientErrorLog {
    /// The errors that are due for a line since the last call.
    fn take_errors_to_log(&mut self) -> Vec<documents::ClientError>;
}

impl ClientErrorLog for Gateway {
    #[inline]
    fn take_errors_to_log(&mut self) -> Vec<documents::ClientError> {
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
