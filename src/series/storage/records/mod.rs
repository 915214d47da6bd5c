//! What the store holds in memory, with the stored form of each record. Nothing here touches the file.

pub(crate) mod arrivals;
pub(crate) mod clock;
pub(crate) mod copies;
pub(crate) mod entry;
pub(crate) mod gaps;
mod id_map;
pub(crate) mod keys;
pub(crate) mod number_set;
pub(crate) mod offsets;
pub(crate) mod options;
pub(crate) mod outline;
pub(crate) mod path_table;
pub(crate) mod recent;
pub(crate) mod registry;
pub(crate) mod retention;
pub(crate) mod schemas;
pub(crate) mod tail;
