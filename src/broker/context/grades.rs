//! How much a drop matters, and what a receipt keeps of that. One receipt may count drops of all grades.

use std::collections::BTreeSet;

use gatewayd_base::message::record::{Reader, put_integer, put_stamp, read_stamp};
use gatewayd_base::time::Stamp;

/// The kind of limit for which a message was dropped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DropCause {
    /// A time to live, or a retention.
    Lifetime,
    /// `x-max-length = 1`.
    LastValue,
    /// The client's own packet size or session expiry.
    ClientTerms,
    /// Any other limit in a client's declaration of a queue.
    DeclaredBound,
    /// The size or the expiry that the gateway gives a session whose client is away.
    OfflineSession,
    /// A collection's own `bytes_max`.
    CollectionSize,
    /// The same, where the operator has made it the only limit.
    SizeAsRetention,
    /// Damage, a shared limit, and everything else.
    Other,
}

impl DropCause {
    pub const fn grade(self) -> LossGrade {
        match self {
            Self::Lifetime | Self::LastValue | Self::ClientTerms | Self::SizeAsRetention => {
                LossGrade::AskedFor
            }
            Self::DeclaredBound | Self::OfflineSession | Self::CollectionSize => LossGrade::Minor,
            Self::Other => LossGrade::Serious,
        }
    }
}

/// What the configuration says about limits, and a queue does not know of itself.
#[derive(Debug, Default)]
pub struct ConfiguredLimits {
    /// The queues that it declares. Their arguments are the operator's limits, like `messages_max`.
    pub queues: BTreeSet<String>,
    /// The collections with `retention = ""` and a `bytes_max` that the operator has set.
    pub collections_limited_by_size: BTreeSet<String>,
}

impl ConfiguredLimits {
    pub(crate) fn refine(&self, name: &str, cause: DropCause) -> DropCause {
        match cause {
            DropCause::DeclaredBound if self.queues.contains(name) => DropCause::Other,
            DropCause::CollectionSize if self.collections_limited_by_size.contains(name) => {
                DropCause::SizeAsRetention
            }
            _ => cause,
        }
    }
}

/// How much a loss matters. The numbers are on flash.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum LossGrade {
    AskedFor = 0,
    Minor = 1,
    #[default]
    Serious = 2,
}

impl LossGrade {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::AskedFor => "asked_for",
            Self::Minor => "minor",
            Self::Serious => "serious",
        }
    }
}

/// The grades of one receipt. Its unacknowledged messages that are not counted here are serious, unless a backfill
/// owes them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Grades {
    /// The grade of the last drop, or of the messages that were acknowledged or settled after it.
    pub last: LossGrade,
    pub asked_for: u64,
    pub minor: u64,
    /// Messages that were not serious when they were acknowledged or settled.
    pub excused: u64,
    pub minor_at: Option<Stamp>,
    /// The serious messages at the last review, and when a review last found more.
    pub reviewed: u64,
    pub grown_at: Option<Stamp>,
    /// A serious loss has begun or resumed, and no alarm has told of that.
    pub is_news: bool,
    /// The drops since the start that were not for a lifetime, and those of them that nobody asked for. Not stored.
    pub drops: u64,
    pub unasked_drops: u64,
}

impl Grades {
    /// Counts a drop. Returns by how much the unacknowledged messages rise.
    pub fn count(&mut self, cause: DropCause, messages: u64, at: Stamp) -> u64 {
        self.last = cause.grade();
        // Whatever `health.minor_losses` says, nobody has to acknowledge these.
        if cause == DropCause::Lifetime {
            return 0;
        }

        self.drops += messages;
        match self.last {
            LossGrade::AskedFor => self.asked_for += messages,
            LossGrade::Minor => {
                self.minor += messages;
                self.minor_at = Some(at);
                self.unasked_drops += messages;
            }
            LossGrade::Serious => self.unasked_drops += messages,
        }
        messages
    }

    /// Takes in the grades of a receipt that is folded away.
    pub fn join(&mut self, other: &Self) {
        let later =
            |stamps: [Option<Stamp>; 2]| stamps.into_iter().flatten().max_by_key(|at| (at.boot, at.mono));
        self.last = other.last;
        self.asked_for += other.asked_for;
        self.minor += other.minor;
        self.excused += other.excused;
        self.minor_at = later([self.minor_at, other.minor_at]);
        self.reviewed += other.reviewed;
        self.grown_at = later([self.grown_at, other.grown_at]);
        self.is_news |= other.is_news;
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        out.extend([self.last as u8, self.is_news.into()]);
        for number in [self.asked_for, self.minor, self.excused, self.reviewed] {
            put_integer(out, number);
        }
        put_stamp(out, self.minor_at);
        put_stamp(out, self.grown_at);
    }

    pub fn read(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            last: *[LossGrade::AskedFor, LossGrade::Minor, LossGrade::Serious]
                .get(usize::from(reader.byte()?))?,
            is_news: reader.byte()? != 0,
            asked_for: reader.integer()?,
            minor: reader.integer()?,
            excused: reader.integer()?,
            reviewed: reader.integer()?,
            minor_at: read_stamp(reader)?,
            grown_at: read_stamp(reader)?,
            ..Self::default()
        })
    }
}
