//! A backup: everything that the gateway keeps, as one file.
//!
//! `archive` has the file's format, and `restore` checks a backup and makes a state folder of it.
//! `store::copy` and `series::copy` read the live data, and the caller reads and writes the file. `sealed` encrypts
//! the file of `transfer`, and `omissions` records what a backup of a damaged state lacks.

pub mod archive;
pub mod omissions;
pub mod restore;
pub mod sealed;
