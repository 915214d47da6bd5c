//! A model of `/etc` that remembers its state after every system call. A power cut keeps any subset of the changes to
//! folders that were not synced, and may empty a file that was not.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use gatewayd_config::ConfigSource;
use gatewayd_gateway::trial::FileSystem;
use gatewayd_test_support::disk::Random;

#[derive(Clone)]
enum Node {
    Folder,
    Link(PathBuf),
    File(usize),
}

/// Entries of one folder that change together.
type Edit = Vec<(PathBuf, Option<Node>)>;

#[derive(Clone, Default)]
struct State {
    visible: BTreeMap<PathBuf, Node>,
    durable: BTreeMap<PathBuf, Node>,
    unsynced: Vec<Edit>,
    /// The content of each file, and whether it is synced.
    contents: Vec<(Vec<u8>, bool)>,
}

#[derive(Clone, Default)]
pub struct Etc {
    state: RefCell<State>,
    history: RefCell<Vec<State>>,
}

impl Etc {
    pub fn with(files: &BTreeMap<String, String>) -> Self {
        let mut state = State::default();
        for (name, text) in files {
            let path = Path::new("/etc").join(name);
            state.visible.extend(path.ancestors().map(|folder| (folder.to_owned(), Node::Folder)));
            state.visible.insert(path, Node::File(state.contents.len()));
            state.contents.push((text.clone().into(), true));
        }
        state.durable = state.visible.clone();
        Self::of(state)
    }

    fn of(state: State) -> Self {
        Self { state: RefCell::new(state), history: RefCell::default() }
    }

    /// The present state, and each one since this was last called.
    pub fn moments(&self) -> Vec<Self> {
        self.history.take().into_iter().chain([self.state.borrow().clone()]).map(Self::of).collect()
    }

    pub fn after_power_cut(&self, random: &mut Random) -> Self {
        let State { mut durable, unsynced, mut contents, .. } = self.state.borrow().clone();
        unsynced.iter().filter(|_| random.one_in(2)).for_each(|edit| apply(&mut durable, edit));
        for (content, is_synced) in &mut contents {
            if !std::mem::replace(is_synced, true) && random.one_in(2) {
                content.clear();
            }
        }
        let all = durable.clone();
        durable.retain(|path, _| {
            path.parent().is_none_or(|folder| folder.ancestors().all(|one| all.contains_key(one)))
        });
        Self::of(State { visible: durable.clone(), durable, unsynced: Vec::new(), contents })
    }

    /// Everything but folders, by its name below `/etc`.
    pub fn listing(&self) -> BTreeMap<String, String> {
        let state = self.state.borrow();
        let entry = |(path, node): (&PathBuf, &Node)| {
            let text = match node {
                Node::Folder => return None,
                Node::Link(target) => format!("-> {}", target.display()),
                Node::File(index) => String::from_utf8(state.contents[*index].0.clone()).unwrap(),
            };
            Some((path.strip_prefix("/etc").unwrap().display().to_string(), text))
        };
        state.visible.iter().filter_map(entry).collect()
    }

    fn node(&self, path: &Path) -> Option<Node> {
        self.state.borrow().visible.get(path).cloned()
    }

    fn resolve(&self, path: &Path) -> PathBuf {
        path.components().fold(PathBuf::new(), |folder, name| match self.node(&folder.join(name)) {
            Some(Node::Link(target)) => self.resolve(&folder.join(target)),
            _ => folder.join(name),
        })
    }

    fn edit(&self, edit: Edit) {
        let mut state = self.state.borrow_mut();
        self.history.borrow_mut().push(state.clone());
        apply(&mut state.visible, &edit);
        state.unsynced.push(edit);
    }

    fn add(&self, path: &Path, node: Node) -> io::Result<()> {
        self.node(path.parent().unwrap()).ok_or(ErrorKind::NotFound)?;
        if self.node(path).is_some() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        self.edit(vec![(path.to_owned(), Some(node))]);
        Ok(())
    }
}

fn apply(entries: &mut BTreeMap<PathBuf, Node>, edit: &Edit) {
    for (path, node) in edit {
        match node {
            Some(node) => drop(entries.insert(path.clone(), node.clone())),
            None => entries.retain(|entry, _| !entry.starts_with(path)),
        }
    }
}

impl FileSystem for Etc {
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        let Some(Node::File(index)) = self.node(&self.resolve(path)) else { return Ok(None) };
        Ok(Some(self.state.borrow().contents[index].0.clone()))
    }

    fn read_link(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        Ok(if let Some(Node::Link(target)) = self.node(path) { Some(target) } else { None })
    }

    fn create(&self, path: &Path, content: &[u8], _like: &Path) -> io::Result<()> {
        let index = self.state.borrow().contents.len();
        self.state.borrow_mut().contents.push((content.to_vec(), false));
        self.add(path, Node::File(index))
    }

    fn create_folder(&self, path: &Path, _is_private: bool) -> io::Result<()> {
        if self.node(path).is_some() { Ok(()) } else { self.add(path, Node::Folder) }
    }

    fn symlink(&self, target: &Path, path: &Path) -> io::Result<()> {
        self.add(path, Node::Link(target.to_owned()))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        assert_eq!(from.parent(), to.parent(), "two folders may be on two file systems");
        let node = self.node(from).ok_or(ErrorKind::NotFound)?;
        self.edit(vec![(from.to_owned(), None), (to.to_owned(), Some(node))]);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        if self.node(path).is_some() {
            self.list(path)?.iter().try_for_each(|entry| self.remove(entry))?;
            self.edit(vec![(path.to_owned(), None)]);
        }
        Ok(())
    }

    fn sync(&self, path: &Path) -> io::Result<()> {
        let node = self.node(path).ok_or(ErrorKind::NotFound)?;
        let state = &mut *self.state.borrow_mut();
        self.history.borrow_mut().push(state.clone());
        if let Node::File(index) = node {
            state.contents[index].1 = true;
        }
        for edit in state.unsynced.extract_if(.., |edit| edit[0].0.parent() == Some(path)) {
            apply(&mut state.durable, &edit);
        }
        Ok(())
    }
}

impl ConfigSource for Etc {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        Ok(FileSystem::read(self, path)?.ok_or(ErrorKind::NotFound)?)
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        Ok(self.state.borrow().visible.keys().filter(|path| path.parent() == Some(folder)).cloned().collect())
    }
}
