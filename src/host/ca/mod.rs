//! The site's certificate authority on disk. `setup` and `cert` issue from it, and the daemon renews its own
//! certificate there.

pub mod folder;
pub mod machine;
pub mod renewal;
mod replacement;
