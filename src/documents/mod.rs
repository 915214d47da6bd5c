//! The documents of the HTTP API and the command line. Each is defined once, with [`documents!`]: serde makes its JSON,
//! and its [`Shape`] makes the OpenAPI schema. The comment of a member is its description there, and its hover text on the
//! page.

mod collections;
mod messaging;
mod shape;
mod status;
mod trace;
mod uplinks;

pub use collections::*;
pub use messaging::*;
pub(crate) use shape::documents;
pub use shape::{Document, Member, Shape};
pub use status::*;
pub use trace::*;
pub use uplinks::*;

documents! {
    /// Why a request failed.
    pub struct Error {
        /// The cause, for people.
        pub error: String,
    }

    /// Why a reload changed nothing.
    pub struct ReloadRefused {
        /// The first mistake.
        pub error: String,
        /// Every mistake, with file and line.
        pub errors: Vec<String>,
    }

    /// What a reload did.
    pub struct Reloaded {
        /// Sections that differ from before.
        pub changed: Vec<String>,
        /// Changes that apply at the next start.
        pub needs_restart: Vec<String>,
        /// Connections that the new settings no longer allow.
        pub connections_ended: usize,
    }
}
