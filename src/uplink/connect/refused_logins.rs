//! The URLs of an uplink that have refused its password, and when each may be tried again.
//!
//! Servers lock the account or ban the address after a few failures: fail2ban does so by default at five in ten
//! minutes, and a whole site may share that address. So these pauses do not depend on `backoff`.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_base::time::Mono;

/// The first retry comes soon, since a provider sometimes refuses a right password.
const FIRST_PAUSE: Duration = Duration::from_mins(2);
const LATER_PAUSE: Duration = Duration::from_mins(20);

/// The end of each pause, by the index of the URL. An entry stays until a login succeeds.
#[derive(Debug, Default)]
pub(crate) struct RefusedLogins(BTreeMap<usize, Mono>);

impl RefusedLogins {
    pub fn refused(&mut self, now: Mono, url_index: usize) {
        let pause = if self.0.contains_key(&url_index) { LATER_PAUSE } else { FIRST_PAUSE };
        self.0.insert(url_index, now + pause);
    }

    pub fn accepted(&mut self, url_index: usize) {
        self.0.remove(&url_index);
    }

    /// Allows one more attempt at each URL. True if any had refused.
    pub fn end_pauses(&mut self) -> bool {
        for until in self.0.values_mut() {
            *until = Mono::ZERO;
        }
        !self.0.is_empty()
    }

    /// The first of `urls` URLs, from the index `from` on, that may be tried now.
    pub fn next_allowed(&self, now: Mono, from: usize, urls: usize) -> Option<usize> {
        (from..urls).find(|index| self.0.get(index).is_none_or(|until| *until <= now))
    }

    /// When any of `urls` URLs may be tried.
    pub fn allowed_at(&self, urls: usize) -> Mono {
        let each = (0..urls).map(|index| self.0.get(&index).copied().unwrap_or(Mono::ZERO));
        each.min().unwrap_or(Mono::ZERO)
    }
}
