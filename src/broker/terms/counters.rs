//! The broker's counters for `status` and metrics, and the reasons for which it loses messages.

/// Counters since the start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counters {
    /// Messages that publishers handed over.
    pub published: u64,
    /// Messages that no queue wanted.
    pub unrouted: u64,
    /// Copies put into queues.
    pub queued: u64,
    /// Copies handed to consumers, repeats included.
    pub delivered: u64,
    /// Copies handed to clients that polled for one. They are in `delivered` too.
    pub fetched: u64,
    /// Copies that consumers acknowledged.
    pub settled: u64,
    /// At-most-once copies that were dropped because the consumer's output was full.
    pub dropped_output_full: u64,
    /// Last known values that were delivered but not kept, the bound being reached.
    pub retained_refused: u64,
    /// Copies lost to a bound.
    pub lost: u64,
    /// Copies that a full queue refused; their publishers were told where the protocol can tell.
    pub refused: u64,
    /// Times that a consumer's credit ran out while messages waited for it.
    pub credit_stalls: u64,
    /// Copies that ended with their session or queue, or were refused by their consumer, by the client's own
    /// wish.
    pub discarded: u64,
    /// Copies that their consumer refused; they are in `discarded` or `dead_lettered` too.
    pub rejected: u64,
    /// Copies that went to a dead-letter exchange.
    pub dead_lettered: u64,
    /// Copies that no named queue could take because their address is too long.
    pub address_too_long: u64,
    /// Queues, bindings and retained values that were gone through.
    pub searched: u64,
}

impl Counters {
    /// The work done since the start, in which handing over one copy counts 1.
    pub(crate) const fn work(&self) -> u64 {
        self.delivered.wrapping_add(self.searched).wrapping_add(self.queued << 1).wrapping_add(self.lost << 3)
    }

    /// Counts the work of making or ending a queue, a binding or a retained value.
    pub(crate) const fn count_change(&mut self) {
        self.searched += 32;
    }
}

/// Why messages were dropped.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum LossReason {
    /// The queue reached its bound in messages or bytes.
    QueueBound,
    /// The file reached its quota and this queue had the highest charge.
    FlashQuota,
    /// Memory reached `memory_max` and this queue had the highest charge.
    MemoryBound,
    /// The session was away longer than sessions are kept.
    SessionExpired,
    /// The flash lost it.
    Damage,
    /// Its time to live was over.
    Expired,
    /// It was handed out and came back too often.
    DeliveryLimit,
    /// It was larger than its client takes.
    PacketTooLarge,
    /// It was delayed or dead, and no queue wanted it where it went then. Or its topic is too long for a named queue.
    Unrouted,
}

impl LossReason {
    pub const ALL: [Self; 9] = [
        Self::QueueBound,
        Self::FlashQuota,
        Self::MemoryBound,
        Self::SessionExpired,
        Self::Damage,
        Self::Expired,
        Self::DeliveryLimit,
        Self::PacketTooLarge,
        Self::Unrouted,
    ];

    /// The name in `status`, metrics and receipts.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::QueueBound => "queue_bound",
            Self::FlashQuota => "flash_quota",
            Self::MemoryBound => "memory_bound",
            Self::SessionExpired => "session_expired",
            Self::Damage => "damage",
            Self::Expired => "expired",
            Self::DeliveryLimit => "delivery_limit",
            Self::PacketTooLarge => "packet_too_large",
            Self::Unrouted => "unrouted",
        }
    }

    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::QueueBound => 0,
            Self::FlashQuota => 1,
            Self::MemoryBound => 2,
            Self::SessionExpired => 3,
            Self::Damage => 4,
            Self::Expired => 5,
            Self::DeliveryLimit => 6,
            Self::PacketTooLarge => 7,
            Self::Unrouted => 8,
        }
    }
}
