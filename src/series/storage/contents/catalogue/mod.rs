//! The catalogue: which paths the chunks of each series have and when, and how far those chunks overlap.
//!
//! With it a query skips the series that lack a field, and begins at the first chunk that it needs. An entry may say
//! too much, and never too little. So only a chunk that is added changes an entry, in the chunk's own transaction.
//! A series without a complete entry may have any field, until a rebuild has read its chunks.

pub(crate) mod check;
pub(crate) mod reach;
pub(crate) mod records;
