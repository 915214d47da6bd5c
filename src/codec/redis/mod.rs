//! RESP, the protocol of Redis, in its versions 2 and 3: commands from clients, and replies to them.
//!
//! A command is decoded in place. The form that people type, *inline*, is first rewritten as an array.

mod command;
mod inline;
mod reply;
#[cfg(test)]
mod tests;

pub use command::{Arguments, Bounds, Command, Decoded, ProtocolError, decode};
pub use inline::inline_as_array;
pub use reply::{
    Version, put_array_head, put_bulk, put_bulk_head, put_command, put_error, put_integer, put_map_head,
    put_message_head, put_optional_bulk, put_push_head, put_simple,
};

/// Ends each line and each bulk string.
pub const LINE_END: &[u8; 2] = b"\r\n";
