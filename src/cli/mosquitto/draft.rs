//! The gateway.toml that an import is writing, and what the import has to say about it.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use crate::config::form::quoted;

#[derive(Default)]
pub(super) struct Draft {
    pub text: String,
    /// Lines for standard error.
    pub remarks: Vec<String>,
    /// Files that the text names and that the import writes: passwords.
    pub secrets: Vec<(PathBuf, String)>,
    /// A header that is written with its first key.
    header: Option<String>,
    names: Vec<String>,
}

impl Draft {
    pub fn table(&mut self, path: &str) {
        self.header = Some(format!("\n[{path}]\n"));
    }

    /// A number, a flag, or TOML. Like the others, this writes nothing for `None`.
    pub fn plain(&mut self, key: &str, value: Option<impl Display>) {
        if let Some(value) = value {
            self.text.extend(self.header.take());
            self.text += &format!("{key} = {value}\n");
        }
    }

    pub fn text(&mut self, key: &str, value: Option<impl Display>) {
        self.plain(key, value.map(|value| quoted(&value.to_string())));
    }

    pub fn path(&mut self, key: &str, path: Option<&Path>) {
        self.text(key, path.map(Path::display));
    }

    pub fn list(&mut self, key: &str, items: &[String]) {
        self.plain(
            key,
            Some(format!("[{}]", items.iter().map(|item| quoted(item)).collect::<Vec<_>>().join(", "))),
        );
    }

    /// Switches the present table off, with the reason in the file and on the terminal.
    pub fn switch_off(&mut self, what: &str, why: &str) {
        self.plain("enabled", Some(format!("false # {}", why.replace(char::is_control, " "))));
        self.remarks.push(format!("decide: {what} is switched off: {why}"));
    }

    /// Something works otherwise than with Mosquitto, and no door is wider for it.
    pub fn note(&mut self, text: impl Display) {
        self.remarks.push(format!("note: {text}"));
    }

    /// `base`, else with `suffix`, else with a number too.
    pub fn unused_name(&mut self, base: &str, suffix: impl Display) -> String {
        let longer = format!("{base}-{suffix}");
        let mut candidates = [base.to_owned(), longer.clone()]
            .into_iter()
            .chain((2_u32..).map(|number| format!("{longer}-{number}")));
        let name = candidates.find(|name| !self.has_name(name)).unwrap_or_default();
        self.names.push(name.clone());
        name
    }

    pub fn has_name(&self, name: &str) -> bool {
        self.names.iter().any(|known| known == name)
    }
}
