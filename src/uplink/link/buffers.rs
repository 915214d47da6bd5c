//! Reuses the allocations of one outgoing message for the next.

use super::{HeaderValue, Outgoing};

/// The empty buffers that one [`Outgoing`] leaves to the next.
#[derive(Debug, Default)]
pub(crate) struct Buffers {
    pub id: String,
    pub headers: Headers<'static>,
}

pub(crate) type Headers<'a> = Vec<(&'a str, HeaderValue<'a>)>;

impl Buffers {
    pub fn left_by(Outgoing { mut id, headers, .. }: Outgoing<'_>) -> Self {
        id.clear();
        // Collecting keeps the allocation and ends the borrows, which clearing would not.
        Self { id, headers: headers.into_iter().map_while(|_| None).collect() }
    }
}
