//! Broken invariants: states that cannot be, as opposed to things that may be gone.
//!
//! A debug build and the simulator panic at the place. A release build counts the case and goes on, because a
//! gateway in the field must keep its other messages moving.

use std::fmt;
use std::panic::Location;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

static BROKEN: AtomicUsize = AtomicUsize::new(0);
static FIRST: OnceLock<BrokenInvariant> = OnceLock::new();

/// An invariant that did not hold, and the place in the source that noticed it.
#[derive(Clone, Copy, Debug)]
pub struct BrokenInvariant {
    text: &'static str,
    location: &'static Location<'static>,
}

impl fmt::Display for BrokenInvariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}:{})", self.text, self.location.file(), self.location.line())
    }
}

/// Reports that `invariant` does not hold.
#[cold]
#[track_caller]
pub fn broken(invariant: &'static str) {
    let location = Location::caller();
    FIRST.get_or_init(|| BrokenInvariant { text: invariant, location });
    BROKEN.fetch_add(1, Ordering::Relaxed);
    debug_assert!(false, "broken invariant: {invariant}");
}

/// Broken invariants since the process started. Anything above 0 is a bug in gatewayd.
#[must_use]
pub fn broken_count() -> u64 {
    BROKEN.load(Ordering::Relaxed) as u64
}

/// The first broken invariant since the process started. Later ones are often only its consequences.
#[must_use]
pub fn first_broken() -> Option<BrokenInvariant> {
    FIRST.get().copied()
}

/// Marks a value that cannot be missing.
pub trait Sure {
    /// Passes the value on, and reports `invariant` as broken when it is missing.
    #[must_use]
    fn sure(self, invariant: &'static str) -> Self;
}

impl<T> Sure for Option<T> {
    #[inline]
    #[track_caller]
    fn sure(self, invariant: &'static str) -> Self {
        if self.is_none() {
            broken(invariant);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_value_is_counted_and_panics_in_a_debug_build() {
        let before = broken_count();
        assert_eq!((Some(1).sure("it is there"), broken_count()), (Some(1), before));
        let outcome = std::panic::catch_unwind(|| None::<u8>.sure("it is there"));
        assert_eq!((outcome.is_err(), broken_count()), (cfg!(debug_assertions), before + 1));

        let line = line!() - 3;
        drop(std::panic::catch_unwind(|| broken("a consequence")));
        assert_eq!(first_broken().unwrap().to_string(), format!("it is there ({}:{line})", file!()));
    }
}
