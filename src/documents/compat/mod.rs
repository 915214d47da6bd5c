//! Documents in the shapes that the library of 0.4.0 offers, where the daemon's have gained members.

mod alarms;
mod losses;
mod messaging;
mod reload;
mod rules;
mod status;
mod uplinks;

use serde::de::DeserializeOwned;

use crate::Document;
pub use alarms::{Alarm, Alarms};
pub use losses::{Loss, Trace};
pub use messaging::{Published, Queue, QueuedMessage};
pub use reload::Reloaded;
pub use rules::{RuleRun, RuleStatus};
pub use status::{Problem, Status};
pub use uplinks::UplinkStatus;

/// A document in another shape. Members that the shape lacks are left out, and those that the document lacks have
/// their defaults.
pub fn reshaped<Shaped: DeserializeOwned + Default>(document: &impl Document) -> Shaped {
    // Only a number that is not finite does not read back.
    serde_json::from_value(document.to_value()).unwrap_or_default()
}
