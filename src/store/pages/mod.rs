//! redb's files as Merkle trees, read and repaired without redb (decision 66).
//!
//! Each branch holds the checksums of its children, and the header those of the roots. So a page is verified against its
//! parent, which also knows the keys that a bad page held.
//!
//! | module | owns |
//! |---|---|
//! | `node`, `header`, `allocator` | the bytes of redb's format 3 |
//! | `free` | the pages whose blocks may go back to the file system |
//! | `walk` | a verified walk through a range of keys |
//! | `scrub` | such a walk through a whole file, in steps |
//! | `reader` | the checks of an open file, for our reads and for redb's |
//! | `survey`, `orphans`, `builder`, `note`, `salvage` | the repair in place |

mod allocator;
mod builder;
mod free;
mod header;
mod node;
mod note;
mod orphans;
mod reader;
mod salvage;
mod scrub;
mod survey;
mod walk;

pub(crate) use allocator::PageSet;
pub(crate) use free::free_ranges;
pub(crate) use header::hide_damaged_system_tree;
pub use note::{DamagedRange, SalvageNote};
pub use reader::{CheckedFile, TableView};
pub use salvage::{Salvage, SalvageOutcome, SalvagePlan, TableRules};
pub use scrub::{Scrub, ScrubStep, is_sound};
pub use walk::{BadPage, Direction, KeyRange, Visit};
