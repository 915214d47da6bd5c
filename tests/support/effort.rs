//! How hard the tests try. `TEST_EFFORT=quick` is the default; `scripts/test --release` sets `TEST_EFFORT=full`.

/// Chooses the size of a loop, or anything else, by `TEST_EFFORT`.
#[expect(clippy::disallowed_methods, reason = "the environment chooses the effort")]
pub fn effort<T>(quick: T, full: T) -> T {
    match std::env::var("TEST_EFFORT").as_deref() {
        Err(_) | Ok("" | "quick") => quick,
        Ok("full") => full,
        Ok(other) => panic!("TEST_EFFORT is {other:?}: write quick or full"),
    }
}
