//! The history of logins: verified passwords, the addresses from which users came, and lockouts.
//!
//! Wrong passwords count for a user name at one address. Behind a NAT many devices share both, so one
//! device's mistakes must not lock out the others, and yet every guess has to count against some limit:
//!
//! | who tries | is locked out after |
//! |---|---|
//! | a user who has not logged in from this address | `lockout_failures` wrong passwords |
//! | a user who has | ten times as many; repeating a recent wrong password does not count |
//! | a client identifier that has logged in as this user from there | that, and then `lockout_failures` of its own |

use std::collections::VecDeque;
use std::time::Duration;

use gatewayd_base::hash_map::{self, Map};
use gatewayd_base::time::Mono;
use sha2::{Digest as _, Sha256};

use super::address_of;

/// The most counters of wrong passwords; the lowest counts make room.
const COUNTERS_MAX: usize = 4096;
/// Addresses and devices that are remembered for all users together; the oldest make room.
const FAMILIAR_MAX: usize = 16_384;
/// How many times more wrong passwords a familiar address may send.
const FAMILIAR_FACTOR: u32 = 10;
/// Wrong passwords that a counter recognises when they come again.
const REPEATS_MAX: usize = 4;

/// A keyed digest. No password is kept, nor a name that an unauthenticated client chose.
type Digest = [u8; 16];

/// An attempt to log in.
#[derive(Clone, Copy, Debug)]
pub struct Login<'a> {
    pub user: &'a str,
    pub peer: &'a str,
    /// The client identifier; empty where the protocol has none.
    pub client: &'a str,
}

/// The settings for locking a user out after wrong passwords.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Lockout {
    /// Wrong passwords that cause a lockout; 0 turns lockouts off.
    pub failures: u32,
    pub duration: Duration,
}

#[derive(Debug)]
struct Counter {
    user: Digest,
    count: u32,
    is_locked: bool,
    /// When the counter and its lock end.
    until: Mono,
    recent: VecDeque<Digest>,
}

/// The verified passwords, familiar addresses and counters of wrong passwords, all as keyed digests.
#[derive(Debug)]
pub struct LoginHistory {
    pub lockout: Lockout,
    key: u64,
    /// Each user's password once it was verified, so that a client that comes back costs no slow hash.
    verified: Map<Digest, Digest>,
    /// When users last logged in from an address, and as a device there.
    familiar: Map<Digest, Mono>,
    counters: Map<Digest, Counter>,
}

impl LoginHistory {
    #[must_use]
    pub fn new(lockout: Lockout, seed: u64) -> Self {
        Self {
            lockout,
            key: seed.rotate_left(17) ^ 0x5bd1_e995,
            verified: hash_map::map(seed),
            familiar: hash_map::map(seed),
            counters: hash_map::map(seed),
        }
    }

    /// Whether this password was verified for the user since it was set.
    #[must_use]
    pub fn knows(&self, user: &str, password: &[u8]) -> bool {
        self.verified.get(&self.user_key(user)) == Some(&self.password_key(user, password))
    }

    /// True while the login is refused whatever its password.
    #[must_use]
    pub fn is_locked(&self, now: Mono, login: Login<'_>) -> bool {
        !self.counters.is_empty() && self.open_counter(now, login).is_none()
    }

    /// Remembers a password that was right. Earlier wrong ones still count: they may be another client's.
    pub fn succeeded(&mut self, user: &str, password: &[u8]) {
        self.verified.insert(self.user_key(user), self.password_key(user, password));
    }

    /// Notes that a client was let in. Answers when it last was.
    pub fn entered(&mut self, now: Mono, login: Login<'_>) -> Option<Mono> {
        if self.familiar.len() >= FAMILIAR_MAX {
            drop_lowest_quarter(&mut self.familiar, |at| *at);
        }
        self.familiar.insert(self.address_key(login), now);
        self.familiar.insert(self.device_key(login), now)
    }

    /// Counts a wrong password. True when that locks the login out.
    pub fn failed(&mut self, now: Mono, login: Login<'_>, password: &[u8]) -> bool {
        let Some(key) = self.open_counter(now, login) else { return false };
        if self.lockout.failures == 0 {
            return false;
        }
        let is_lenient = key == self.address_key(login) && self.familiar.contains_key(&key);
        let limit = self.lockout.failures.saturating_mul(if is_lenient { FAMILIAR_FACTOR } else { 1 });
        let password = self.password_key(login.user, password);
        let until = now + self.lockout.duration;
        let counter = self.counter(now, key, login.user);
        if is_lenient && counter.recent.contains(&password) {
            return false;
        }
        counter.recent.truncate(REPEATS_MAX - 1);
        counter.recent.push_front(password);
        counter.count += 1;
        counter.until = until;
        counter.is_locked = counter.count >= limit;
        counter.is_locked
    }

    /// Forgets a user's wrong passwords at every address. Answers how many locks that lifts.
    pub fn unlock(&mut self, now: Mono, user: &str) -> usize {
        let user = self.user_key(user);
        let forgotten = self.counters.extract_if(|_, counter| counter.user == user);
        forgotten.filter(|(_, counter)| counter.is_locked && counter.until > now).count()
    }

    /// Forgets the verified password and the lockouts of a user whose password was set, changed or removed.
    pub fn password_changed(&mut self, now: Mono, user: &str) {
        self.verified.remove(&self.user_key(user));
        self.unlock(now, user);
    }

    /// The counter that a wrong password of this login adds to; `None` when it is locked out.
    fn open_counter(&self, now: Mono, login: Login<'_>) -> Option<Digest> {
        let is_open = |key: &Digest| {
            self.lockout.failures == 0
                || self.counters.get(key).is_none_or(|counter| !counter.is_locked || counter.until <= now)
        };
        let of_device = || {
            Some(self.device_key(login))
                .filter(|key| !login.client.is_empty() && self.familiar.contains_key(key) && is_open(key))
        };
        Some(self.address_key(login)).filter(is_open).or_else(of_device)
    }

    fn counter(&mut self, now: Mono, key: Digest, user: &str) -> &mut Counter {
        if self.counters.get(&key).is_some_and(|counter| counter.until <= now) {
            self.counters.remove(&key);
        }
        if self.counters.len() >= COUNTERS_MAX {
            drop_lowest_quarter(&mut self.counters, |counter| (counter.until > now, counter.count));
        }
        let user = self.user_key(user);
        let new = || Counter { user, count: 0, is_locked: false, until: now, recent: VecDeque::new() };
        self.counters.entry(key).or_insert_with(new)
    }

    fn user_key(&self, user: &str) -> Digest {
        self.digest(&[user.as_bytes()])
    }

    fn password_key(&self, user: &str, password: &[u8]) -> Digest {
        self.digest(&[user.as_bytes(), password])
    }

    fn address_key(&self, login: Login<'_>) -> Digest {
        self.digest(&[login.user, address_of(login.peer)].map(str::as_bytes))
    }

    fn device_key(&self, login: Login<'_>) -> Digest {
        self.digest(&[login.user, address_of(login.peer), login.client].map(str::as_bytes))
    }

    fn digest(&self, parts: &[&[u8]]) -> Digest {
        let mut digest = Sha256::new_with_prefix(self.key.to_le_bytes());
        for part in parts {
            digest.update((part.len() as u64).to_le_bytes());
            digest.update(part);
        }
        *digest.finalize().first_chunk().expect("SHA-256 has 32 bytes")
    }
}

/// Makes room for many entries at once, so that a full table is not searched for each new one.
fn drop_lowest_quarter<V, R: Ord>(table: &mut Map<Digest, V>, rank: impl Fn(&V) -> R) {
    let mut ranked: Vec<_> = table.iter().map(|(key, value)| (rank(value), *key)).collect();
    let (lowest, ..) = ranked.select_nth_unstable(table.len() / 4);
    for (_, key) in lowest {
        table.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANN: Login<'_> = Login { user: "ann", peer: "192.0.2.1:4000", client: "" };

    const fn at(seconds: u64) -> Mono {
        Mono(seconds * 1_000_000)
    }

    fn history() -> LoginHistory {
        LoginHistory::new(Lockout { failures: 3, duration: Duration::from_mins(1) }, 1)
    }

    /// Different wrong passwords until the login is locked out.
    fn guesses(history: &mut LoginHistory, now: Mono, login: Login<'_>) -> u8 {
        (1..=u8::MAX).find(|guess| history.failed(now, login, &[*guess])).unwrap()
    }

    #[test]
    fn a_lock_is_for_one_user_at_one_address_and_ends_on_time() {
        let mut history = history();
        assert_eq!(guesses(&mut history, at(2), ANN), 3);
        assert!(!history.failed(at(30), ANN, b"again"), "it is told once and not prolonged");
        assert!(history.is_locked(at(61), Login { peer: "192.0.2.1:9", ..ANN }));
        assert!(!history.is_locked(at(4), Login { user: "bob", ..ANN }));
        assert!(!history.is_locked(at(4), Login { peer: "192.0.2.2:4000", ..ANN }));
        assert!(!history.is_locked(at(62), ANN));
        assert_eq!(guesses(&mut history, at(62), ANN), 3);
    }

    #[test]
    fn a_neighbour_locks_no_device_out_and_its_guesses_are_still_limited() {
        let mut history = history();
        let (device, neighbour) = (Login { client: "boiler", ..ANN }, Login { client: "pump", ..ANN });
        history.entered(at(0), device);
        assert!((0..1000).all(|_| !history.failed(at(1), neighbour, b"last year's")));
        assert_eq!(guesses(&mut history, at(2), neighbour), 29);
        assert!(history.is_locked(at(3), neighbour) && !history.is_locked(at(3), device));
        assert_eq!(guesses(&mut history, at(3), device), 3);
        assert_eq!((history.unlock(at(4), "bob"), history.unlock(at(4), "ann")), (0, 2));
        assert!(!history.is_locked(at(4), neighbour));
    }

    #[test]
    fn endless_names_take_bounded_memory_and_lift_no_lock() {
        let mut history = history();
        guesses(&mut history, at(1), ANN);
        for number in 0..20_000 {
            let name = number.to_string();
            history.failed(at(5), Login { user: &name, ..ANN }, b"x");
            history.entered(at(5), Login { user: "bob", client: &name, ..ANN });
        }
        assert!(history.counters.len() <= COUNTERS_MAX && history.familiar.len() <= FAMILIAR_MAX);
        assert!(history.is_locked(at(11), ANN));
    }

    #[test]
    fn a_new_password_forgets_the_old_one_and_lifts_the_lock() {
        let mut history = history();
        history.succeeded("ann", b"a");
        assert!(history.knows("ann", b"a") && !history.knows("ann", b"b") && !history.knows("bob", b"a"));
        guesses(&mut history, at(1), ANN);
        history.password_changed(at(2), "ann");
        assert!(!history.knows("ann", b"a") && !history.is_locked(at(2), ANN));
    }
}
