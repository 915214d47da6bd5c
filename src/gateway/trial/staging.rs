//! The folder that holds a candidate's files during its trial, and their atomic installation.
//!
//! ```text
//! gateway.toml.trial/manifest   the trial's id, then a line for each changed file
//!                    old/N      the N-th file as it was; empty if there was none
//!                    new/N      the same in the candidate
//!                    current    a symbolic link to old or new
//! ```
//!
//! Several files cannot be renamed at once. So each is first replaced by a link to `current/N`, which changes no
//! content. One rename of `current` then switches them all, and the links become plain files again. Whoever reads the
//! settings after a power cut, an earlier version included, finds all old or all new without knowing of this.

use std::io::{self, ErrorKind};
use std::path::{Component, Path, PathBuf};

use gatewayd_config::ConfigSource;

const OLD: &str = "old";
const NEW: &str = "new";
const CURRENT: &str = "current";
const MANIFEST: &str = "manifest";

/// The system calls of an installation. No change is durable before [`FileSystem::sync`].
pub trait FileSystem {
    /// `None` if there is no such file.
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>>;
    /// `None` if `path` is missing or no symbolic link.
    fn read_link(&self, path: &Path) -> io::Result<Option<PathBuf>>;
    /// Creates a file with the owner and mode of `like`. If that is missing, the gateway may read it and others not.
    fn create(&self, path: &Path, content: &[u8], like: &Path) -> io::Result<()>;
    /// Creates a folder unless it exists. Only its owner and the gateway may enter a private one.
    fn create_folder(&self, path: &Path, is_private: bool) -> io::Result<()>;
    fn symlink(&self, target: &Path, path: &Path) -> io::Result<()>;
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file, a link or a whole folder, if it exists.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Makes the content of a file, or the entries of a folder, durable.
    fn sync(&self, path: &Path) -> io::Result<()>;
}

/// A file of a candidate.
#[derive(Clone, PartialEq, Eq)]
pub struct Change {
    /// Relative to the configuration's folder.
    pub name: String,
    /// `None` removes the file.
    pub content: Option<Vec<u8>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChangeKind {
    Add,
    Replace,
    Remove,
}

const KINDS: [(ChangeKind, &str); 3] =
    [(ChangeKind::Add, "add"), (ChangeKind::Replace, "replace"), (ChangeKind::Remove, "remove")];

/// The list of what is staged.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Manifest {
    pub id: String,
    pub files: Vec<(ChangeKind, String)>,
}

impl Manifest {
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.files.iter().map(|(_, name)| name.clone()).collect()
    }

    fn text(&self) -> String {
        let lines = self.files.iter().map(|(kind, name)| format!("{} {name}\n", KINDS[*kind as usize].1));
        [format!("{}\n", self.id)].into_iter().chain(lines).collect()
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let mut lines = str::from_utf8(bytes).ok()?.lines();
        let file = |line: &str| {
            let (word, name) = line.split_once(' ').filter(|(_, name)| is_plain(name))?;
            Some((KINDS.iter().find(|(_, known)| *known == word)?.0, name.to_owned()))
        };
        Some(Self { id: lines.next()?.to_owned(), files: lines.map(file).collect::<Option<_>>()? })
    }
}

/// The staging folder of one configuration file.
#[derive(Clone, Debug)]
pub struct Staging {
    folder: PathBuf,
}

impl Staging {
    /// `main` is the absolute path of the main configuration file.
    #[must_use]
    pub fn beside(main: &Path) -> Self {
        Self { folder: main.with_added_extension("trial") }
    }

    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Where the file of this name is installed.
    #[must_use]
    pub fn target(&self, name: &str) -> PathBuf {
        self.folder.with_file_name(name)
    }

    /// `None` if nothing is staged, or the staging was cut off.
    pub fn manifest(&self, files: &dyn FileSystem) -> io::Result<Option<Manifest>> {
        Ok(files.read(&self.folder.join(MANIFEST))?.and_then(|bytes| Manifest::parse(&bytes)))
    }

    /// The id of the staged trial, once its files are the ones that a start reads.
    #[must_use]
    pub fn committed_id(&self, files: &dyn FileSystem) -> Option<String> {
        self.is_committed(files).ok().filter(|is_committed| *is_committed)?;
        // The installer may have died before its own sync, and the caller is about to delete data by the new limits.
        files.sync(&self.folder).ok()?;
        Some(self.manifest(files).ok()??.id)
    }

    /// Those of `candidate` that differ from the installed files.
    pub fn differing(&self, files: &dyn FileSystem, candidate: &[Change]) -> io::Result<Vec<Change>> {
        let mut changes = Vec::new();
        for change in candidate {
            if !is_plain(&change.name) {
                let name = change.name.escape_debug();
                return Err(io::Error::other(format!(
                    "`{name}` is not a relative path such as gateway.d/site.toml"
                )));
            }
            if files.read(&self.target(&change.name))? != change.content {
                changes.push(change.clone());
            }
        }
        Ok(changes)
    }

    /// The changes that are staged.
    pub fn staged(&self, files: &dyn FileSystem, manifest: &Manifest) -> io::Result<Vec<Change>> {
        let change = |(index, (kind, name)): (usize, &(ChangeKind, String))| {
            let content = files.read(&self.copy(NEW, index))?.filter(|_| *kind != ChangeKind::Remove);
            Ok(Change { name: name.clone(), content })
        };
        manifest.files.iter().enumerate().map(change).collect()
    }

    /// Stages what differs in `candidate`, in place of whatever was staged. The installed settings stay as they are.
    pub fn stage(&self, files: &dyn FileSystem, id: &str, candidate: &[Change]) -> io::Result<Manifest> {
        self.clear(files)?;
        let changes = self.differing(files, candidate)?;
        let folders = [self.folder.clone(), self.folder.join(OLD), self.folder.join(NEW)];
        folders.iter().try_for_each(|folder| files.create_folder(folder, true))?;

        let mut manifest = Manifest { id: id.to_owned(), files: Vec::new() };
        for (index, Change { name, content }) in changes.into_iter().enumerate() {
            let target = self.target(&name);
            if files.read_link(&target)?.is_some() {
                let why = "is a symbolic link, which a trial does not replace; make it a plain file, or use another name";
                return Err(io::Error::other(format!("{} {why}", target.display())));
            }
            let old = files.read(&target)?;
            let kind = match (&old, &content) {
                (None, _) => ChangeKind::Add,
                (_, None) => ChangeKind::Remove,
                _ => ChangeKind::Replace,
            };
            // An empty file stands for a missing one: it adds nothing as a drop-in, and a dangling link would not load.
            for (side, content) in [(OLD, old), (NEW, content)] {
                create_synced(files, &self.copy(side, index), &content.unwrap_or_default(), &target)?;
            }
            manifest.files.push((kind, name));
        }

        files.symlink(Path::new(OLD), &self.folder.join(CURRENT))?;
        let path = self.folder.join(MANIFEST);
        create_synced(files, &path, manifest.text().as_bytes(), &path)?;
        folders.iter().try_for_each(|folder| files.sync(folder))?;
        files.sync(parent(&self.folder))?;
        Ok(manifest)
    }

    /// Makes the staged files the installed ones, all or none. [`Self::clear`] follows once the gateway knows.
    pub fn commit(&self, files: &dyn FileSystem, manifest: &Manifest) -> io::Result<()> {
        if self.is_committed(files)? {
            return files.sync(&self.folder);
        }
        for (index, (_, name)) in manifest.files.iter().enumerate() {
            let target = self.target(name);
            if Some(files.read(&target)?.unwrap_or_default()) != files.read(&self.copy(OLD, index))? {
                let why =
                    "was edited during the trial, and that edit would be lost; apply the candidate again";
                return Err(io::Error::other(format!("{} {why}", target.display())));
            }
        }

        for (index, (_, name)) in manifest.files.iter().enumerate() {
            for (end, _) in name.match_indices('/') {
                let folder = self.target(name.split_at(end).0);
                files.create_folder(&folder, false)?;
                files.sync(parent(&folder))?;
            }
            replace(files, &self.target(name), &|path| files.symlink(&self.copy(CURRENT, index), path))?;
        }
        replace(files, &self.folder.join(CURRENT), &|path| files.symlink(Path::new(NEW), path))
    }

    /// Turns links into plain files again, and removes the staging folder. The settings stay the same, wherever an
    /// earlier call was cut off.
    pub fn clear(&self, files: &dyn FileSystem) -> io::Result<()> {
        let manifest = self.manifest(files)?.unwrap_or_default();
        let is_committed = self.is_committed(files)?;
        if is_committed {
            files.sync(&self.folder)?;
        }
        let absent = if is_committed { ChangeKind::Remove } else { ChangeKind::Add };

        for (index, (kind, name)) in manifest.files.iter().enumerate() {
            let (target, source) = (self.target(name), self.copy(CURRENT, index));
            // The link may spell the configuration's folder in another way.
            let tail = source.strip_prefix(parent(&self.folder)).unwrap_or(&source);
            if files.read_link(&target)?.is_some_and(|link| link.ends_with(tail)) {
                let content = files.read(&source)?.ok_or(ErrorKind::NotFound)?;
                if *kind == absent && content.is_empty() {
                    files.remove(&target)?;
                } else {
                    replace(files, &target, &|path| create_synced(files, path, &content, &source))?;
                }
            }
            files.remove(&temporary(&target))?;
            // Also where no link is left: a process that was killed may have replaced it without a sync.
            match files.sync(parent(&target)) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                synced => synced?,
            }
        }
        files.remove(&self.folder)?;
        files.sync(parent(&self.folder))
    }

    /// For each installed path that the manifest changes, its staged copy; `None` if the file is removed.
    #[must_use]
    pub fn redirections(&self, manifest: &Manifest) -> Vec<(PathBuf, Option<PathBuf>)> {
        let redirection = |(index, (kind, name)): (usize, &(ChangeKind, String))| {
            (self.target(name), (*kind != ChangeKind::Remove).then(|| self.copy(NEW, index)))
        };
        manifest.files.iter().enumerate().map(redirection).collect()
    }

    fn is_committed(&self, files: &dyn FileSystem) -> io::Result<bool> {
        Ok(files.read_link(&self.folder.join(CURRENT))?.is_some_and(|side| side == Path::new(NEW)))
    }

    fn copy(&self, side: &str, index: usize) -> PathBuf {
        self.folder.join(side).join(index.to_string())
    }
}

/// The files as they will be once the staged ones are installed.
pub struct StagedSource<'a> {
    pub installed: &'a dyn ConfigSource,
    /// From [`Staging::redirections`].
    pub redirections: &'a [(PathBuf, Option<PathBuf>)],
    /// Makes a path absolute, without `.` and `..`.
    pub normalize: fn(&Path) -> PathBuf,
}

impl StagedSource<'_> {
    fn locate(&self, path: &Path) -> io::Result<PathBuf> {
        let normal = (self.normalize)(path);
        match self.redirections.iter().find(|(target, _)| *target == normal) {
            Some((_, Some(copy))) => Ok(copy.clone()),
            Some((_, None)) => Err(io::Error::new(ErrorKind::NotFound, "the candidate removes it")),
            // `gateway.d/../FILE` leads nowhere while that folder is only in the candidate.
            None if self.installed.mode(path).is_err() && self.passes_staged_folder(path) => Ok(normal),
            None => Ok(path.to_owned()),
        }
    }

    fn passes_staged_folder(&self, path: &Path) -> bool {
        let before_step_up = path.ancestors().filter(|part| part.ends_with("..")).last().map(parent);
        let folder = before_step_up.map(self.normalize);
        folder.is_some_and(|folder| self.redirections.iter().any(|(target, _)| target.starts_with(&folder)))
    }
}

impl ConfigSource for StagedSource<'_> {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.installed.read(&self.locate(path)?)
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let mut entries = match self.installed.list(folder) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            listed => listed?,
        };
        let normal = (self.normalize)(folder);
        for (target, copy) in self.redirections.iter().filter(|(target, _)| parent(target) == normal) {
            entries.retain(|entry| entry.file_name() != target.file_name());
            entries.extend(copy.as_ref().and_then(|_| target.file_name()).map(|name| folder.join(name)));
        }
        Ok(entries)
    }

    fn mode(&self, path: &Path) -> io::Result<u32> {
        self.installed.mode(&self.locate(path)?)
    }

    fn state_path(&self) -> PathBuf {
        self.installed.state_path()
    }
}

/// True for a name that stays inside its folder, and fits a line of the manifest.
fn is_plain(name: &str) -> bool {
    let stays_inside = Path::new(name).components().all(|part| matches!(part, Component::Normal(_)));
    stays_inside && !name.is_empty() && !name.contains(char::is_control)
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

/// A name beside `path` that is no drop-in.
fn temporary(path: &Path) -> PathBuf {
    path.with_added_extension("trial-tmp")
}

fn create_synced(files: &dyn FileSystem, path: &Path, content: &[u8], like: &Path) -> io::Result<()> {
    files.create(path, content, like)?;
    files.sync(path)
}

/// Puts what `create` makes in the place of `path`, atomically and durably.
fn replace(files: &dyn FileSystem, path: &Path, create: &dyn Fn(&Path) -> io::Result<()>) -> io::Result<()> {
    let temporary = temporary(path);
    files.remove(&temporary)?;
    create(&temporary)?;
    files.rename(&temporary, path)?;
    files.sync(parent(path))
}
