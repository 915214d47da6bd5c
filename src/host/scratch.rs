//! A temporary folder for the tests of subcommands.

use std::path::PathBuf;
use std::{fs, io};

use crate::terminal::{Ask, Exit, Io};
use gatewayd_config::Files;

/// A folder of files for one test.
pub(crate) struct Scratch(PathBuf);

impl Scratch {
    pub fn new(name: &str) -> Self {
        let folder = std::env::temp_dir().join(format!("gatewayd-{name}-{}", std::process::id()));
        fs::create_dir_all(folder.join("gateway.d")).unwrap();
        Self(folder)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Runs a verb; its exit, output and errors.
    pub fn run(&self, verb: impl FnOnce(&mut Io<'_>) -> io::Result<Exit>) -> (Exit, String, String) {
        self.run_with("", None, verb)
    }

    pub fn run_with(
        &self,
        input: &str,
        ask: Option<&mut Ask<'_>>,
        verb: impl FnOnce(&mut Io<'_>) -> io::Result<Exit>,
    ) -> (Exit, String, String) {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let files = Files { state_path: self.path("state") };
        let ask = ask.map(|ask| -> &mut Ask<'_> { ask });
        let mut io = Io { out: &mut out, err: &mut err, input: &mut input.as_bytes(), ask, files: &files };
        let exit = verb(&mut io).unwrap();
        (exit, String::from_utf8(out).unwrap(), String::from_utf8(err).unwrap())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}
