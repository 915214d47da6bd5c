//! Gates: the conditions that acknowledgements wait for.

use std::rc::Rc;

use gatewayd_base::ids::BatchNumber;

use super::held::Held;

/// The condition under which a reply may leave. Replies of one connection leave in order, so each waits for
/// its own gate and for all before it.
#[derive(Clone, Debug)]
pub enum Gate {
    /// Due at once.
    Open,
    /// Due when the batch is on flash.
    Batch(BatchNumber),
    /// Due when the batch is on flash, or as soon as every durable taker has acknowledged the message.
    Message(BatchNumber, Rc<Held>),
}

impl Gate {
    /// True when the reply may leave, `persisted` being the newest batch on flash.
    #[must_use]
    pub fn is_due(&self, persisted: BatchNumber) -> bool {
        match self {
            Self::Open => true,
            Self::Batch(number) => *number <= persisted,
            Self::Message(number, held) => *number <= persisted || held.is_acknowledged(),
        }
    }

    /// The batch that opens it at the latest.
    #[must_use]
    pub const fn batch(&self) -> Option<BatchNumber> {
        match self {
            Self::Open => None,
            Self::Batch(number) | Self::Message(number, _) => Some(*number),
        }
    }
}

/// Holds gates, which hold messages. While writes fail, a gate may outlast its message by days.
pub trait HoldsGates {
    /// Lets go of the messages that no queue has any more. No gate opens earlier or later for that.
    fn free_settled_messages(&mut self);
}

impl HoldsGates for Gate {
    fn free_settled_messages(&mut self) {
        match self {
            Self::Message(_, held) if held.is_acknowledged() => *self = Self::Open,
            Self::Message(batch, held) if held.is_settled() => *self = Self::Batch(*batch),
            _ => {}
        }
    }
}
