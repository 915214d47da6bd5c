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
}

impl WriteTerms {
    /// Returns how much shorter `verify` has become.
    pub fn limit_verify(&mut self, verify_max: Duration) -> Duration {
        let cut = self.verify.saturating_sub(verify_max);
        self.verify = self.verify.min(verify_max);
        cut
    }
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

/// What a writer reports.
#[derive(Clone, Debug)]
pub enum WriteEvent<V> {
    /// The write can leave, and waits to be released. `old` is the device's present value.
    Ready {
        old: Option<V>,
    },
    /// The value that the write has replaced, from a writer that learns it only then.
    Previous(V),
    Ended(WriteEnd<V>),
}
