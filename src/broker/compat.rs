//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

use crate::Broker;

impl Broker {
    #[doc(hidden)]
    pub fn look_on(&mut self, filter: &str) -> u32 {
        self.open_tap(filter)
    }

    #[doc(hidden)]
    pub fn look_away(&mut self, tap: u32) {
        self.close_tap(tap);
    }
}
