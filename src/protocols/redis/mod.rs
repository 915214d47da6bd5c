//! The server's side of Redis' publish and subscribe. There are no keys.
//!
//! A channel is a topic. A publish is at least once, and its reply waits for the gate. A subscriber has a clean
//! session whose filters bring it at least the messages that it wants; `delivery` picks these out.

mod commands;
mod connection;
mod delivery;
mod end;
mod introspection;
mod lag;
mod login;
mod pattern;
mod publish;
mod replies;
mod shared;
mod subscriptions;
mod transaction;

pub use connection::{Connection, Context, Next};
pub use delivery::Delivered;
pub use end::End;
use gatewayd_codec::redis as codec;
pub use publish::Publication;
pub use shared::Shared;
