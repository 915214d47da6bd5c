//! The ways in which a conversation fails. It ends at its first failure.

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// The store refuses a batch, which ends the daemon.
    Exit,
    /// A deadline stays due, or the store is asked without end.
    Spin,
    EndlessCongestion,
    LostDeadLetter,
    WrongDeadLetter,
    FalseGetEmpty,
    StalledShare,
    StalledQueue,
    WrongDelivery,
    WrongFlags,
    WrongBody,
    WrongCount,
    WrongReceipt,
    WrongRefusal,
    /// A loss for a shared limit that was not reached.
    NeedlessLoss,
    NeedlessRefusal,
    BystanderLoss,
    RejectingOverHalf,
    /// A message is neither delivered, dead nor on a receipt, or is counted twice.
    Conservation,
}

#[derive(Debug)]
pub struct Failure {
    pub kind: Kind,
    pub text: String,
}

impl Failure {
    /// Says where it happened.
    pub fn at(self, place: &str) -> Self {
        Self { kind: self.kind, text: format!("{place}: {}", self.text) }
    }
}

pub type Outcome<T = ()> = Result<T, Failure>;

/// Returns a failure of a kind.
macro_rules! fail {
    ($kind:ident, $($text:tt)+) => {
        return Err(super::failure::Failure { kind: super::failure::Kind::$kind, text: format!($($text)+) })
    };
}

/// Returns a failure unless a condition holds.
macro_rules! ensure {
    ($holds:expr, $($failure:tt)+) => {
        if !$holds {
            super::failure::fail!($($failure)+);
        }
    };
}

pub(super) use {ensure, fail};
