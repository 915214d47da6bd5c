//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

use crate::{Condition, FieldRef};

impl Condition {
    #[doc(hidden)]
    #[must_use]
    pub fn places(&self) -> &[FieldRef] {
        self.field_refs()
    }
}
