//! Writes files so that a power cut leaves the old one or the new one, and gives them the right owner.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, chown, fchown};
use std::path::Path;

use gatewayd_config::Config;

pub const PUBLIC: u32 = 0o644;
pub const PRIVATE: u32 = 0o600;

pub(crate) const SUDO_ADVICE: &str = "; use sudo, or name a configuration of your own with --config";

/// A user and a group.
pub type Owner = (u32, u32);

/// Writes a file with this mode, whatever the umask. If root writes it, it goes to `owner`.
pub fn write(
    path: &Path,
    content: &(impl AsRef<[u8]> + ?Sized),
    mode: u32,
    owner: Option<Owner>,
) -> Result<(), String> {
    let temporary = path.with_added_extension("new");
    let written = (|| {
        // A leftover is removed, not reused: it may be a link, or open in another process.
        drop(fs::remove_file(&temporary));
        let mut file = OpenOptions::new().write(true).create_new(true).mode(PRIVATE).open(&temporary)?;
        if let Some((user, group)) = owner
            && is_root()
        {
            fchown(&file, Some(user), Some(group))?;
        }
        file.set_permissions(Permissions::from_mode(mode))?;
        file.write_all(content.as_ref())?;
        File::sync_all(&file)?;
        fs::rename(&temporary, path)?;
        sync_parent(path)
    })();
    written.map_err(|error| {
        drop(fs::remove_file(&temporary));
        refusal(path, "written", &error)
    })
}

/// Gives a file a new content. It keeps its mode and owner.
pub fn rewrite(path: &Path, text: &str) -> Result<(), String> {
    let found = fs::metadata(path).map_err(|error| refusal(path, "read", &error))?;
    write(path, text, found.mode() & 0o777, Some((found.uid(), found.gid())))
}

/// The content of a file; `None` when there is none.
pub fn read(path: &Path) -> Result<Option<Vec<u8>>, String> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(refusal(path, "read", &error)),
    }
}

/// Makes a folder, and those above it, unless they are there. A new folder has the owner of its parent, and
/// everybody may enter it. Returns the folder's owner.
pub fn create_folder(path: &Path) -> Result<Owner, String> {
    let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
    if let Ok(found) = fs::metadata(path) {
        return Ok((found.uid(), found.gid()));
    }
    let (user, group) = match path.parent() {
        Some(parent) if path != Path::new(".") => create_folder(parent)?,
        _ => (0, 0),
    };
    let created = (|| {
        fs::create_dir(path)?;
        if is_root() {
            chown(path, Some(user), Some(group))?;
        }
        fs::set_permissions(path, Permissions::from_mode(0o755))?;
        sync_parent(path)
    })();
    created.map(|()| (user, group)).map_err(|error| refusal(path, "made", &error))
}

pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

pub fn refusal(path: &Path, action: &str, error: &io::Error) -> String {
    let is_denied = error.kind() == io::ErrorKind::PermissionDenied;
    let advice = if is_denied && !is_root() { SUDO_ADVICE } else { "" };
    format!("{} cannot be {action}: {error}{advice}", path.display())
}

/// Syncs the folder that holds `path`, which makes the file's name durable.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(folder_of(path))?.sync_all()
}

/// The folder that holds `path`. For a bare name, [`Path::parent`] is empty and cannot be opened.
pub fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."))
}

/// Gives a folder and its files the owner of `like`. That is needed when root runs a verb, because the
/// gateway runs as another user.
pub fn own_like(folder: &Path, like: &Path) -> io::Result<()> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let owner = fs::metadata(like)?;
    let user = Some(owner.uid());
    let group = Some(owner.gid());
    for entry in fs::read_dir(folder)? {
        std::os::unix::fs::lchown(entry?.path(), user, group)?;
    }
    chown(folder, user, group)
}

/// Gives the files of the state folder the folder's owner, after root has changed them.
///
/// # Errors
/// The file system refuses.
pub fn own_state(config: &Config) -> io::Result<()> {
    own_like(&config.storage.path, &config.storage.path)
}
