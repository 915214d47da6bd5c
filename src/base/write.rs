//! What the set-points and each way of writing to a device say to one another.

use std::time::Duration;

use crate::time::Mono;

/// Names a write until it has ended. A number is never used again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct WriteId(pub u64);

/// When and how a value is written.
#[derive(Clone, Copy, Debug)]
pub struct WriteTerms {
    /// From then on the write must not leave.
    pub expires_at: Mono,
    /// How long the device may take to show the value. With zero it is not asked.
    pub verify: Duration,
    /// Writes also a value that the device has already.
    pub always: bool,
    /// Since when its device has waited for the link. The longest wait goes first.
    pub waiting_since: Mono,
    /// An extra poll publishes the device's values afterwards.
    pub polls_after: bool,
}

/// How a command has ended. docs/reference/setpoints.md explains each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum WriteResult {
    Verified,
    Unchanged,
    Accepted,
    Differs,
    Refused,
    Expired,
    Replaced,
    Unknown,
}

impl WriteResult {
    /// In the order of their numbers.
    pub const ALL: [Self; 8] = [
        Self::Verified,
        Self::Unchanged,
        Self::Accepted,
        Self::Differs,
        Self::Refused,
        Self::Expired,
        Self::Replaced,
        Self::Unknown,
    ];

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Verified => "verified",
            Self::Unchanged => "unchanged",
            Self::Accepted => "accepted",
            Self::Differs => "differs",
            Self::Refused => "refused",
            Self::Expired => "expired",
            Self::Replaced => "replaced",
            Self::Unknown => "unknown",
        }
    }

    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|result| result.name() == name)
    }

    #[must_use]
    pub const fn is_success(self) -> bool {
        matches!(self, Self::Verified | Self::Unchanged | Self::Accepted)
    }
}

/// The end of a write of a value `V`.
#[derive(Clone, Debug)]
pub struct WriteEnd<V> {
    pub result: WriteResult,
    pub reason: Option<String>,
    /// What the device has shown last.
    pub reported: Option<V>,
}

impl<V> WriteEnd<V> {
    /// An end at which the device shows the wanted value.
    pub const fn showing(result: WriteResult, reported: V) -> Self {
        Self { result, reason: None, reported: Some(reported) }
    }

    pub fn because(result: WriteResult, reason: impl Into<String>) -> Self {
        Self { result, reason: Some(reason.into()), reported: None }
    }

    pub fn refused(reason: impl Into<String>) -> Self {
        Self::because(WriteResult::Refused, reason)
    }
}

/// What has come back for a write that has left.
#[derive(Clone, Debug)]
pub enum WriteAnswer {
    /// The protocol has no answer.
    Sent,
    Confirmed,
    /// It is confirmed by a driver that does not read back.
    Unchecked,
    /// It is confirmed, but could not be read back, for this reason.
    Unread(String),
    /// It is rejected or unconfirmed. The device may still show the value, which proves nothing if it `was_equal` before.
    Failed {
        reason: String,
        is_rejected: bool,
        was_equal: bool,
    },
}

/// What a writer reports.
#[derive(Clone, Debug)]
pub enum WriteEvent<V> {
    /// The write can leave, and waits to be released. `old` is the device's present value.
    Ready {
        old: Option<V>,
    },
    /// The value that the write has replaced, from a writer that learns it only then.
    Previous(V),
    /// The write has left. `shown` is a value that has come with the answer.
    Written {
        answer: WriteAnswer,
        shown: Option<V>,
    },
    /// The device was read since then. `is_equal` is set by a writer that compares the raw value with what it wrote.
    Shown {
        value: Option<V>,
        is_equal: Option<bool>,
    },
    ReadFailed,
    /// The writer has nothing to write, or cannot go on.
    Ended(WriteEnd<V>),
}
