//! The demo's private temporary folder, which holds the configuration, state and log of both gateways.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

const PREFIX: &str = "gatewayd-demo-";
/// The file that a demo keeps locked while it runs.
const LOCK: &str = "demo.lock";
/// The path of a Unix socket has at most 107 bytes, and the gateways' control sockets lie inside the folder.
const PARENT_BYTES_MAX: usize = 60;

/// A folder that is removed when this is dropped.
pub(super) struct Folder {
    path: PathBuf,
    lock: Option<File>,
}

impl Folder {
    /// Creates a folder for this user alone, in `TMPDIR` or `/tmp`.
    pub fn create() -> io::Result<Self> {
        let parent = match std::path::absolute(std::env::temp_dir()) {
            Ok(parent) if parent.as_os_str().len() <= PARENT_BYTES_MAX => parent,
            _ => PathBuf::from("/tmp"),
        };
        remove_abandoned(&parent);
        let random = getrandom::u32().map_err(|error| io::Error::other(error.to_string()))?;
        let path = parent.join(format!("{PREFIX}{random:08x}"));
        DirBuilder::new().mode(0o700).create(&path).map_err(|error| {
            let parent = parent.display();
            io::Error::other(format!("cannot create a folder in {parent}: {error}; set TMPDIR to another"))
        })?;
        let mut folder = Self { path, lock: None };
        // The file gets its name only when it is locked, so that no other demo takes this folder for
        // abandoned.
        let unnamed = folder.path.join("new.lock");
        let lock = File::create(&unnamed)?;
        lock.lock()?;
        fs::rename(unnamed, folder.path.join(LOCK))?;
        folder.lock = Some(lock);
        Ok(folder)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.path));
    }
}

/// Removes the folders that this user's demos left in `parent` when they were killed.
fn remove_abandoned(parent: &Path) {
    let Ok(entries) = fs::read_dir(parent) else { return };
    let user = rustix::process::geteuid().as_raw();
    for entry in entries.flatten() {
        let is_own_demo = entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes())
            && entry.metadata().is_ok_and(|metadata| metadata.is_dir() && metadata.uid() == user);
        if is_own_demo && File::open(entry.path().join(LOCK)).is_ok_and(|lock| lock.try_lock().is_ok()) {
            drop(fs::remove_dir_all(entry.path()));
        }
    }
}
