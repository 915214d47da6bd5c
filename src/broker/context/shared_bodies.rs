//! The large bodies that were read from the backlog and are still in use. Each queue reads its rows for itself, so a
//! fleet that comes back for one firmware image would otherwise hold a copy for each device.

use std::collections::BTreeMap;

use bytes::Bytes;
use gatewayd_base::ids::RowKey;

/// Smaller bodies are not worth a look-up. That also keeps the table short.
const BODY_BYTES_MIN: usize = 64 * 1024;

#[derive(Debug, Default)]
pub(crate) struct SharedBodies(BTreeMap<RowKey, Bytes>);

impl SharedBodies {
    /// Replaces the body of the row `key` by the copy that is in memory already, if there is one.
    #[inline]
    pub fn share(&mut self, key: RowKey, body: &mut Bytes) {
        if body.len() >= BODY_BYTES_MIN {
            self.forget_unused();
            *body = self.0.entry(key).or_insert_with(|| body.clone()).clone();
        }
    }

    /// Frees the bodies that no queue and no connection holds any more.
    pub fn forget_unused(&mut self) {
        self.0.retain(|_, body| !body.is_unique());
    }
}
