//! Lets all Cargo commands share one build. This crate has no code; its manifest does the work.
//!
//! Cargo gives a dependency the features that the selected packages ask for. So `cargo build`, `cargo test` and
//! `cargo test -p CRATE` would each compile their own serde, and everything above it. Every package depends on this
//! one, which asks for the union (a "workspace hack"). `cargo test --test tidy` names a feature that is missing here.
