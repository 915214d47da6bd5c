//! Refused actions of clients. They are counted for metrics, and the newest wait here for the gateway's list of
//! refusals, which adds the address that a check of a right does not know.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use gatewayd_base::text::shortened;
use gatewayd_base::time::Wall;

use super::Identity;

/// Different denials that are remembered; the oldest make room.
const REMEMBERED_MAX: usize = 64;
/// Reports that wait for the audit log; more are only counted.
const REPORTS_MAX: usize = 16;
/// Refused writes that wait for the gateway, which takes them after each packet.
const REFUSED_WRITES_MAX: usize = 1024;
/// Characters of a name that are remembered: they are the client's choice.
const NAME_CHARS_MAX: usize = 200;

/// The kind of action that was denied.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Denied {
    /// To log in.
    Login,
    /// To publish to a topic.
    Publish,
    /// To subscribe with a filter, or to bind.
    Subscribe,
    /// To get a message that a wider subscription matches.
    Deliver,
}

impl Denied {
    pub const ALL: [Self; 4] = [Self::Login, Self::Publish, Self::Subscribe, Self::Deliver];

    /// The name in `status` and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Login => "login",
            Self::Publish => "publish",
            Self::Subscribe => "subscribe",
            Self::Deliver => "deliver",
        }
    }

    const fn index(self) -> usize {
        match self {
            Self::Login => 0,
            Self::Publish => 1,
            Self::Subscribe => 2,
            Self::Deliver => 3,
        }
    }
}

/// A limit of the gateway that all clients share, and at which it refuses further ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SharedLimit {
    Connections,
    OpenFiles,
    Sessions,
    Queues,
}

impl SharedLimit {
    /// Notes that the limit has refused the client whose input is being handled.
    pub fn note_refusal(self, denials: &Denials) {
        denials.limit.set(Some(self));
        denials.has_unlisted.set(true);
    }
}

/// Why a message or a request with readings was not taken.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum WriteFault {
    Denied,
    TooLarge,
    /// The write is malformed, or names a destination that does not exist.
    Invalid,
    /// Its points are beyond the retention of their collection.
    TooOld,
    /// Its measurement has the points of another retention policy.
    RetentionPolicy,
    TooManyCollections,
    /// An empty queue has no room for it.
    QueueTooSmall,
    /// A set-point does not take the command, whenever it comes.
    Command,
    /// The same write may succeed later. A full queue and a failing flash have problems of their own.
    Unavailable,
}

impl WriteFault {
    /// The name in `status`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Denied => "denied",
            Self::TooLarge => "too_large",
            Self::Invalid => "invalid",
            Self::TooOld => "too_old",
            Self::RetentionPolicy => "retention_policy",
            Self::TooManyCollections => "too_many_collections",
            Self::QueueTooSmall => "queue_too_small",
            Self::Command => "command",
            Self::Unavailable => "unavailable",
        }
    }
}

/// A write that was refused to the client whose input is being handled.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RefusedWrite {
    pub fault: WriteFault,
    /// The text for `client errors`, without any payload. `None` if the protocol lists the error itself.
    pub reason: Option<String>,
    /// Set for a command to a set-point, which is judged after its input has been handled.
    pub command: Option<CommandOrigin>,
}

/// Who has sent a command, and to which set-point.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommandOrigin {
    pub protocol: &'static str,
    /// Only a name that is proven.
    pub user_name: Option<Box<str>>,
    pub client_identifier: Box<str>,
    pub setpoint: Box<str>,
}

impl RefusedWrite {
    #[must_use]
    pub const fn new(fault: WriteFault, reason: Option<String>) -> Self {
        Self { fault, reason, command: None }
    }
}

/// The same thing denied to the same client, once or often.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Denial {
    pub denied: Denied,
    pub user_name: Option<Box<str>>,
    pub client_identifier: Box<str>,
    /// Topic or filter; for a login where it came from.
    pub what: Box<str>,
    pub count: u64,
    pub last_at: Wall,
}

/// A refused right, on its way to the audit log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Report {
    pub right: &'static str,
    pub user_name: Option<Box<str>>,
    pub client_identifier: Box<str>,
    /// The topic, filter, queue or exchange.
    pub what: Box<str>,
}

/// The counts of denials, the newest of them, and the reports that wait for the audit log. They change
/// through a shared reference, so that a check of a right needs no mutable access.
#[derive(Debug, Default)]
pub struct Denials {
    pub(crate) counts: [Cell<u64>; 4],
    /// Each with the number of its repeats that are [`Unlisted`].
    pub(crate) remembered: RefCell<VecDeque<(Denial, u64)>>,
    pub(crate) limit: Cell<Option<SharedLimit>>,
    pub(crate) refused_writes: RefCell<Vec<RefusedWrite>>,
    pub(crate) has_unlisted: Cell<bool>,
    pub(crate) reports: RefCell<Vec<Report>>,
    /// Refusals since the reports were last taken, with those that found no room.
    pub(crate) reported: Cell<u64>,
}

impl Denials {
    /// Notes a denial.
    pub fn note(&self, at: Wall, denied: Denied, client: Identity<'_>, what: &str) {
        if let Some(count) = self.counts.get(denied.index()) {
            count.set(count.get() + 1);
        }
        // A refused login is logged when its connection ends, and a withheld message is nothing that a client
        // asked for.
        if matches!(denied, Denied::Publish | Denied::Subscribe) {
            self.report(denied.name(), client, what);
        }
        let what = shortened(what, NAME_CHARS_MAX);
        let mut remembered = self.remembered.borrow_mut();
        let same = |(old, _): &(Denial, u64)| {
            old.denied == denied
                && *old.what == *what
                && old.user_name.as_deref() == client.username.map(|name| shortened(name, NAME_CHARS_MAX))
                && *old.client_identifier == *shortened(client.client_identifier, NAME_CHARS_MAX)
        };
        let (mut denial, unlisted) =
            match remembered.iter().position(same).and_then(|at| remembered.remove(at)) {
                Some(known) => known,
                None => {
                    if remembered.len() >= REMEMBERED_MAX {
                        remembered.pop_front();
                    }
                    let denial = Denial {
                        denied,
                        user_name: client.username.map(|name| shortened(name, NAME_CHARS_MAX).into()),
                        client_identifier: shortened(client.client_identifier, NAME_CHARS_MAX).into(),
                        what: what.into(),
                        count: 0,
                        last_at: at,
                    };
                    (denial, 0)
                }
            };
        denial.count += 1;
        denial.last_at = at;
        // The gateway lists a refused login itself, with its reason.
        remembered.push_back((denial, unlisted + u64::from(denied != Denied::Login)));
        self.has_unlisted.set(true);
    }

    /// Notes a refused write. See [`RefusedWrite`].
    #[cold]
    pub fn note_refused_write(&self, fault: WriteFault, reason: Option<String>) {
        self.push_refused_write(RefusedWrite::new(fault, reason));
    }

    /// Notes a command that a set-point has refused on its arrival.
    pub fn note_refused_command(&self, fault: WriteFault, reason: Option<String>, origin: CommandOrigin) {
        self.push_refused_write(RefusedWrite { fault, reason, command: Some(origin) });
    }

    fn push_refused_write(&self, write: RefusedWrite) {
        let mut writes = self.refused_writes.borrow_mut();
        if writes.len() < REFUSED_WRITES_MAX {
            writes.push(write);
        }
        self.has_unlisted.set(true);
    }

    /// Hands a refused right to the audit log.
    pub fn report(&self, right: &'static str, client: Identity<'_>, what: &str) {
        self.reported.set(self.reported.get() + 1);
        let mut reports = self.reports.borrow_mut();
        if reports.len() < REPORTS_MAX {
            reports.push(Report {
                right,
                user_name: client.username.map(|name| shortened(name, NAME_CHARS_MAX).into()),
                client_identifier: shortened(client.client_identifier, NAME_CHARS_MAX).into(),
                what: shortened(what, NAME_CHARS_MAX).into(),
            });
        }
    }

    /// Whether [`Self::take_reports`] has something.
    #[must_use]
    pub const fn has_reports(&self) -> bool {
        self.reported.get() > 0
    }

    /// The reports since the last call, and how many more were only counted.
    pub fn take_reports(&self) -> (Vec<Report>, u64) {
        let reports = self.reports.take();
        let left_out = self.reported.take() - reports.len() as u64;
        (reports, left_out)
    }

    /// The number of denials of one kind.
    #[must_use]
    pub fn count(&self, denied: Denied) -> u64 {
        self.counts.get(denied.index()).map_or(0, Cell::get)
    }
}

/// The refusals that the gateway has not put on its list yet.
#[derive(Clone, Copy, Debug)]
pub struct Unlisted<'a>(pub &'a Denials);

impl Unlisted<'_> {
    #[must_use]
    #[inline]
    pub const fn is_empty(self) -> bool {
        !self.0.has_unlisted.get()
    }

    /// Calls `visit` with each denial and the number of its new repeats, the oldest first.
    pub fn for_each(self, mut visit: impl FnMut(&Denial, u64)) {
        for (denial, count) in self.0.remembered.borrow().iter().filter(|(_, count)| *count > 0) {
            visit(denial, *count);
        }
    }

    #[must_use]
    pub const fn limit(self) -> Option<SharedLimit> {
        self.0.limit.get()
    }

    /// Takes the newest refused write, unless that is a command.
    #[must_use]
    pub fn take_refused_message(self) -> Option<RefusedWrite> {
        self.0.refused_writes.borrow_mut().pop_if(|write| write.command.is_none())
    }

    #[must_use]
    pub fn take_refused_writes(self) -> Vec<RefusedWrite> {
        self.0.refused_writes.take()
    }

    pub fn clear(self) {
        for (_, count) in self.0.remembered.borrow_mut().iter_mut() {
            *count = 0;
        }
        self.0.limit.set(None);
        self.0.has_unlisted.set(false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(denials: &Denials) -> Vec<Denial> {
        denials.remembered.borrow().iter().map(|(denial, _)| denial.clone()).collect()
    }

    #[test]
    fn repeats_are_one_and_the_oldest_make_room() {
        let denials = Denials::default();
        let client = Identity { username: Some("ada"), client_identifier: "c" };
        for n in 0..200u64 {
            denials.note(Wall(n), Denied::Publish, client, &format!("t/{}", n % 100));
        }
        denials.note(Wall(900), Denied::Publish, client, "t/99");
        assert_eq!(denials.count(Denied::Publish), 201);
        assert_eq!(denials.count(Denied::Login), 0);
        let remembered = listed(&denials);
        assert_eq!(remembered.len(), REMEMBERED_MAX);
        let last = remembered.last().unwrap();
        assert_eq!((&*last.what, last.count, last.last_at), ("t/99", 2, Wall(900)));
    }

    #[test]
    fn names_of_any_length_take_bounded_room() {
        let denials = Denials::default();
        let long = "ä".repeat(10_000);
        denials.note(Wall(1), Denied::Login, Identity { username: None, client_identifier: &long }, &long);
        let remembered = listed(&denials);
        assert_eq!(remembered[0].what.chars().count(), NAME_CHARS_MAX);
        denials.note(Wall(2), Denied::Login, Identity { username: None, client_identifier: &long }, &long);
        assert_eq!(listed(&denials).len(), 1);
    }
}
