//! The real file system behind the staging folder of a trial, and the reading of a candidate's files.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{
    DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown, lchown, symlink,
};
use std::path::{Path, PathBuf};

use crate::files::{PRIVATE, folder_of, refusal};
use crate::named_files::normal;
use gatewayd_base::sort::CompactSort;
use gatewayd_config::{ConfigSource, DEFAULT_PATH, Files};
use gatewayd_gateway::trial::{Change, FileSystem, Staging};

/// A folder with more than this is no candidate, but a wrong argument.
const ENTRIES_MAX: usize = 1000;
const BYTES_MAX: usize = 32 << 20;

/// The staging folder of the configuration file `named`, or of the usual one.
pub fn staging_of(named: Option<&Path>) -> Staging {
    Staging::beside(&main_file(named))
}

fn main_file(named: Option<&Path>) -> PathBuf {
    normal(named.unwrap_or_else(|| Path::new(DEFAULT_PATH)))
}

/// Keeps other commands from the staging folder until the result is dropped.
pub fn lock(staging: &Staging) -> io::Result<File> {
    let folder = folder_of(staging.folder());
    let locked = File::open(folder).and_then(|file| file.lock().map(|()| file));
    let locked = locked.map_err(explained(folder, "locked"))?;

    // Root must not install what another user has put there.
    let user = rustix::process::geteuid().as_raw();
    if staging.folder().symlink_metadata().is_ok_and(|found| !found.is_dir() || found.uid() != user) {
        let why = "belongs to another user; run this command as that user";
        return Err(io::Error::other(format!("{} {why}", staging.folder().display())));
    }
    Ok(locked)
}

/// Reads a candidate with the caller's rights: a file that replaces the configuration file `named`, or a folder that
/// is laid over that file's folder. Hidden entries, such as `.git`, are left out.
pub fn read_candidate(path: &Path, named: Option<&Path>) -> io::Result<Vec<Change>> {
    let main = main_file(named);
    let first = if path.is_dir() { Path::new("") } else { Path::new(main.file_name().unwrap_or_default()) };
    let mut pending = vec![(path.to_owned(), first.to_owned())];
    let (mut changes, mut entries, mut bytes) = (Vec::new(), 0, 0);

    while let Some((source, name)) = pending.pop() {
        if source.is_dir() {
            for entry in fs::read_dir(&source).map_err(explained(&source, "read"))? {
                let entry = entry?.file_name();
                if !entry.as_encoded_bytes().starts_with(b".") {
                    pending.push((source.join(&entry), name.join(&entry)));
                    entries += 1;
                }
            }
        } else {
            let content = read_bounded(&source)?;
            bytes += content.len();
            changes.push(Change { name: name.to_string_lossy().into_owned(), content: Some(content) });
        }
        if entries > ENTRIES_MAX || bytes > BYTES_MAX {
            return Err(io::Error::other(format!(
                "{} has more than {ENTRIES_MAX} files or {} MiB; name a folder with only the files to change",
                path.display(),
                BYTES_MAX >> 20
            )));
        }
    }
    changes.compact_sort_by(|a, b| a.name.cmp(&b.name));
    Ok(changes)
}

/// The file system, with errors that name their file.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemFiles {
    /// The gateway's group, which new files get.
    pub group: Option<u32>,
}

impl FileSystem for SystemFiles {
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        tolerating(&[ErrorKind::NotFound], read_bounded(path))
    }

    fn read_link(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        tolerating(&[ErrorKind::NotFound, ErrorKind::InvalidInput], fs::read_link(path))
            .map_err(explained(path, "read"))
    }

    fn create(&self, path: &Path, content: &[u8], like: &Path) -> io::Result<()> {
        let create = || {
            let (user, group, mode) = match tolerating(&[ErrorKind::NotFound], fs::metadata(like))? {
                Some(found) => (Some(found.uid()), Some(found.gid()), found.mode() & 0o777),
                None => (None, self.group, 0o640),
            };
            let mut file = OpenOptions::new().write(true).create_new(true).mode(PRIVATE).open(path)?;
            fchown(&file, user, group)?;
            file.set_permissions(Permissions::from_mode(mode))?;
            file.write_all(content)
        };
        create().map_err(explained(path, "written"))
    }

    fn create_folder(&self, path: &Path, is_private: bool) -> io::Result<()> {
        if path.is_dir() {
            return Ok(());
        }
        // The mode must be right from the first moment: a `gateway.d` that the gateway cannot list prevents its start.
        let umask = rustix::process::umask(rustix::fs::Mode::empty());
        let created = DirBuilder::new().mode(if is_private { 0o750 } else { 0o755 }).create(path);
        rustix::process::umask(umask);
        created.and_then(|()| lchown(path, None, self.group)).map_err(explained(path, "made"))
    }

    fn symlink(&self, target: &Path, path: &Path) -> io::Result<()> {
        symlink(target, path).map_err(explained(path, "made"))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to).map_err(explained(to, "replaced"))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let removed = path
            .symlink_metadata()
            .and_then(|found| if found.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) });
        tolerating(&[ErrorKind::NotFound], removed).map(drop).map_err(explained(path, "removed"))
    }

    fn sync(&self, path: &Path) -> io::Result<()> {
        File::open(path).and_then(|file| file.sync_all()).map_err(explained(path, "synced"))
    }
}

fn read_bounded(path: &Path) -> io::Result<Vec<u8>> {
    Files { state_path: PathBuf::new() }.read(path).map_err(explained(path, "read"))
}

fn tolerating<T>(kinds: &[ErrorKind], result: io::Result<T>) -> io::Result<Option<T>> {
    result.map(Some).or_else(|error| if kinds.contains(&error.kind()) { Ok(None) } else { Err(error) })
}

fn explained(path: &Path, action: &str) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), refusal(path, action, &error))
}
