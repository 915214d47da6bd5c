//! The library is frozen at 0.4.0. `released.rs` compiles only while it offers all that it did then, and the test
//! here shows that it offers no more of the core's crates. The other files run old calls, which the daemon and its
//! tests do not make.
//!
//! An error in `released.rs` means that a program would break. Do not edit that file: put the old shape into the
//! crate's `compat.rs`, and offer it in `src/library.rs`. The comment that begins the failing line names the item.

#![cfg_attr(clippy, expect(deprecated, reason = "these tests run the old calls"))]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod calls;
mod connections;
mod links;
mod queries;
#[rustfmt::skip]
mod released;

use regex::Regex;

/// Neither a glob nor a module of an inner crate is a released item, so both fail as a new name does.
#[test]
fn only_released_items_are_listed() {
    let released = include_str!("released.rs");
    let list = Regex::new("//.*").unwrap().replace_all(include_str!("../../src/library.rs"), "");
    let statement = Regex::new(r"pub mod (?<module>\w+) \{|pub use (?<names>[^;]+);|\}|pub ").unwrap();
    let last_name = Regex::new(r"([\w*]+)\s*(?:[,}]|$)").unwrap();
    let mut modules = vec!["gatewayd"];
    for found in statement.captures_iter(&list) {
        if let Some(module) = found.name("module") {
            modules.push(module.as_str());
        } else if let Some(names) = found.name("names") {
            for name in last_name.captures_iter(names.as_str()) {
                let path = format!("{}::{}", modules.join("::"), &name[1]);
                assert!(released.contains(&format!("use {path} as _;")), "{path} is no item of 0.4.0");
            }
        } else {
            assert_eq!(&found[0], "}", "{modules:?}: the list holds only modules and `pub use`");
            modules.pop();
        }
    }
    let root = include_str!("../../src/lib.rs");
    assert!(!root.contains("gatewayd_"), "only src/library.rs offers items of the core's crates");
}
