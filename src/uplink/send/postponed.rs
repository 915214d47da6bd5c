//! Mail for recipients who got a temporary error, such as greylisting, while others were accepted.
//!
//! Each of them gets a copy of the message in the spool, so a restart neither loses the mail nor repeats it to the
//! others. Only a recipient's oldest copy is retried, and the rest follow once that is accepted.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use gatewayd_base::message::Message;
use gatewayd_base::message::rank::set_recipient;
use gatewayd_base::time::Mono;

use crate::alarms::rank_of;
use crate::context::parcel::Parcel;
use crate::terms::reason::Reason;

/// The first delay between the tries for one recipient. It doubles up to the second.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(30);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(240);

/// The copies that wait in memory for their next try.
#[derive(Debug, Default)]
pub(crate) struct Postponed {
    by_recipient: BTreeMap<u32, Backlog>,
    /// The server's last temporary error, while copies wait.
    pub reason: Option<Reason>,
}

#[derive(Debug, Default)]
struct Backlog {
    /// The oldest first.
    parcels: VecDeque<Parcel>,
    retry_at: Mono,
    delay: Duration,
}

impl Backlog {
    fn back_off(&mut self, now: Mono) {
        self.delay = (2 * self.delay).clamp(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        self.retry_at = now + self.delay;
    }
}

impl Postponed {
    pub fn add(&mut self, now: Mono, parcel: Parcel) {
        let backlog = self.by_recipient.entry(parcel.recipient().unwrap_or_default()).or_default();
        if backlog.retry_at <= now {
            backlog.back_off(now);
        }
        let rank = |parcel: &Parcel| rank_of(&parcel.first().held.message);
        let position = backlog.parcels.partition_point(|other| rank(other) <= rank(&parcel));
        backlog.parcels.insert(position, parcel);
    }

    pub fn due_at(&self) -> Option<Mono> {
        let waiting = self.by_recipient.values().filter(|backlog| !backlog.parcels.is_empty());
        waiting.map(|backlog| backlog.retry_at).min()
    }

    pub fn take_due(&mut self, now: Mono) -> impl Iterator<Item = Parcel> {
        self.by_recipient.values_mut().filter_map(move |backlog| {
            let parcel = backlog.parcels.pop_front_if(|_| backlog.retry_at <= now)?;
            backlog.back_off(now);
            Some(parcel)
        })
    }

    /// Makes the next copy due for the recipient of a copy that was accepted.
    pub fn confirmed(&mut self, parcel: &Parcel) {
        let Some(backlog) = parcel.recipient().and_then(|key| self.by_recipient.get_mut(&key)) else {
            return;
        };
        backlog.retry_at = Mono::ZERO;
        backlog.delay = Duration::ZERO;
        if self.due_at().is_none() {
            self.reason = None;
        }
    }

    /// Makes every recipient's oldest copy due.
    pub fn flush(&mut self) {
        for backlog in self.by_recipient.values_mut() {
            backlog.retry_at = Mono::ZERO;
        }
    }

    pub fn take_all(&mut self) -> impl Iterator<Item = Parcel> {
        std::mem::take(&mut self.by_recipient).into_values().flat_map(|backlog| backlog.parcels)
    }
}

/// The copy keeps the serial number, and so the `Message-ID`.
pub(crate) fn copy_for(recipient: u32, message: &Message) -> Message {
    let mut copy = message.clone();
    set_recipient(&mut copy, rank_of(message), recipient);
    copy
}
