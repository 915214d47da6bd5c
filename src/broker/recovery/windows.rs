//! Puts a session's exactly-once exchanges back where they stopped.

use gatewayd_base::ids::{BatchNumber, RowKey};
use gatewayd_base::message::Assurance;

use crate::ledger::rows::StoredChange;
use crate::queue::Queue;
use crate::queue::entry::{Entry, Flight, InFlight};
use crate::queue::session::{Releasing, Session};

pub(super) fn apply(session: &mut Session, tagged: &mut Vec<(u32, RowKey)>, change: StoredChange) {
    match change {
        StoredChange::Published(identifier) => {
            session.publisher_window.insert(identifier);
        }
        StoredChange::PublishReleased(identifier) => {
            session.publisher_window.remove(&identifier);
        }
        StoredChange::Tagged(tag, key) => {
            session.tags_continue_after(tag);
            tagged.push((tag, key));
        }
        StoredChange::Received(tag) => {
            tagged.retain(|(t, _)| *t != tag);
            session.releasing.push_back(Releasing { tag, kept_by: BatchNumber(0) });
        }
        StoredChange::Completed(tag) => {
            tagged.retain(|(t, _)| *t != tag);
            session.releasing.retain(|r| r.tag != tag);
        }
    }
}

/// Moves the messages whose tags are known back in flight.
pub(super) fn tag_entries(queue: &mut Queue, tagged: &[(u32, RowKey)]) {
    let Some(session) = queue.role.sure_session() else { return };
    for (tag, key) in tagged {
        session.tags_continue_after(*tag);
        let named = |e: &Entry| e.held.key() == *key;
        let found = if let Some(entry) = queue.waiting.take_oldest(named) {
            Some(entry)
        } else if let Some(position) = session.replay.iter().position(named) {
            let entry = session.replay.remove(position);
            if let Some(entry) = &entry {
                queue.messages += 1;
                queue.bytes += entry.charge();
            }
            entry
        } else {
            None
        };
        let Some(mut entry) = found else { continue };
        queue.in_flight_bytes += entry.charge();
        // Its identifier was on flash before it could be sent, so it may have been. [MQTT-3.3.1-1]
        entry.redelivered = true;
        queue.in_flight.push_back(InFlight {
            tag: u64::from(*tag),
            consumer: 0,
            entry,
            flight: Flight::Unsent,
        });
    }
    if let Some(tag) = session.releasing.iter().map(|r| r.tag).max() {
        session.tags_continue_after(tag.max(tagged.iter().map(|(t, _)| *t).max().unwrap_or(0)));
    }
    for entry in queue.waiting.entries_mut() {
        // An exactly-once message without a tag was not sent.
        let may_be_sent = entry.assurance == Assurance::AtLeastOnce && entry.held.key() <= session.sent_up_to;
        entry.redelivered |= session.was_connected || may_be_sent;
    }
}
