//! Settings that a gateway has taken survive a power cut. An editor seldom syncs what it saves, and a cut
//! within the next half minute would leave the old file, or an empty one.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use gatewayd_config::{ConfigSource, Files};

/// The file system, where each file and folder that is read is also synced.
pub(super) struct SyncedFiles<'a>(pub &'a Files);

impl ConfigSource for SyncedFiles<'_> {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let bytes = self.0.read(path)?;
        // A pipe has nothing to sync, and opening it again would wait for a writer.
        if let Some(target) = fs::canonicalize(path).ok().filter(|target| target.is_file()) {
            sync(&target);
            sync_name(&target);
            if path.is_symlink() {
                sync_name(path);
            }
        }
        Ok(bytes)
    }

    /// The sync keeps a file that was removed from coming back.
    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let entries = self.0.list(folder)?;
        sync(folder);
        Ok(entries)
    }

    fn mode(&self, path: &Path) -> io::Result<u32> {
        self.0.mode(path)
    }

    fn state_path(&self) -> PathBuf {
        self.0.state_path()
    }
}

/// Syncs the folder that holds `path`.
fn sync_name(path: &Path) {
    sync(&path.with_file_name("."));
}

/// Settings that cannot be synced are still good. A read-only file system needs no sync, and a folder that the
/// gateway may not list cannot be opened for one.
fn sync(path: &Path) {
    let Err(error) = File::open(path).and_then(|file| file.sync_all()) else { return };
    let expected = [ErrorKind::InvalidInput, ErrorKind::ReadOnlyFilesystem, ErrorKind::PermissionDenied];
    if !expected.contains(&error.kind()) {
        tracing::warn!(%error, "{} could not be synced: a power cut may undo its last change", path.display());
    }
}
