//! Whether a reading tells the present state of its series. The series store decides that once, on arrival, and
//! stores it with the reading.

/// The header of a message whose readings are [`Freshness::Delayed`].
pub const DELAYED_HEADER: &str = "x-delayed";
/// The header of a message whose readings are [`Freshness::History`].
pub const REPLAYED_HEADER: &str = "x-replayed";

/// The mark of a reading. The numbers are the stored form.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Freshness {
    /// It was the newest knowledge of its series when it arrived.
    #[default]
    Live = 0,
    /// A newer reading has overtaken it, or its sender says that it was buffered.
    Delayed = 1,
    /// Somebody has imported or replayed it.
    History = 2,
    /// It is live, but may as well be from the buffer of a clock that is ahead. So it raises an alarm and ends none.
    Tentative = 3,
    /// It is the first live one since the clock of its device was set back.
    SetBack = 4,
    /// It is live, but has come in a burst from a wrong clock. Its age is unknown, so it commands no set-point.
    Burst = 5,
}

impl Freshness {
    /// Reads the stored form. A number of a later version pages nobody.
    #[must_use]
    pub const fn from_code(code: i64) -> Self {
        match code {
            0 => Self::Live,
            1 => Self::Delayed,
            3 => Self::Tentative,
            4 => Self::SetBack,
            5 => Self::Burst,
            _ => Self::History,
        }
    }

    /// One of the three marks that a sender can declare.
    #[must_use]
    pub const fn plain(self) -> Self {
        match self {
            Self::Live | Self::Tentative | Self::SetBack | Self::Burst => Self::Live,
            Self::Delayed | Self::History => self,
        }
    }

    /// The header that carries the mark in a message.
    #[must_use]
    pub const fn header(self) -> Option<&'static str> {
        match self {
            Self::Live | Self::Tentative | Self::SetBack | Self::Burst => None,
            Self::Delayed => Some(DELAYED_HEADER),
            Self::History => Some(REPLAYED_HEADER),
        }
    }
}
