//! What the broker keeps about sessions beside their queues.

use std::collections::BTreeMap;

use super::shares::Shares;
use crate::broker::terms::access::AccessRules;
use crate::ids::BatchNumber;
use crate::time::Mono;

#[derive(Debug, Default)]
pub(crate) struct Sessions {
    pub rules: Option<Box<dyn AccessRules>>,
    /// Durable sessions that ended, by name, until the batch that says so is on flash.
    pub ended: BTreeMap<Box<str>, BatchNumber>,
    /// When the next session may expire.
    pub expiry_at: Option<Mono>,
    /// The number of this start and its time: absences are measured across starts.
    pub boot: u32,
    pub boot_began: Mono,
    pub shares: Shares,
}
