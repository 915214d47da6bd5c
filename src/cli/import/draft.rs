//! The gateway.toml that an import is writing, and the import's remarks about it.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use gatewayd_base::text::replace_controls;
use gatewayd_config::form::quoted;

/// The result of an import so far.
#[derive(Default)]
pub(super) struct Draft {
    pub text: String,
    /// Lines for standard error.
    pub remarks: Vec<String>,
    /// The files that the text names and that the import writes too.
    pub secrets: Vec<SecretFile>,
    /// The header of the present table. It is written with the table's first key, so an empty table is left
    /// out.
    header: Option<String>,
    names: Vec<String>,
}

/// A file that only its owner may read.
pub(super) struct SecretFile {
    pub path: PathBuf,
    pub content: String,
    /// What it holds, for a remark.
    pub what: &'static str,
}

impl Draft {
    pub fn table(&mut self, path: &str) {
        self.header = Some(format!("\n[{path}]\n"));
    }

    /// Writes a key whose value is a number, a flag, or TOML text. Like the other writers, it writes nothing
    /// for `None`.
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
        self.plain("enabled", Some(format!("false # {}", replace_controls(why, ' '))));
        self.remarks.push(format!("decide: {what} is switched off: {why}"));
    }

    /// Notes a difference from the other server that admits nobody whom that refused.
    pub fn note(&mut self, text: impl Display) {
        self.remarks.push(format!("note: {text}"));
    }

    /// Notes something that has no counterpart here.
    pub fn not_mapped(&mut self, what: impl Display) {
        self.remarks.push(format!("not mapped: {what}"));
    }

    /// Takes an unused name that is as near to `written` as the name of a table can be.
    pub fn name_like(&mut self, written: &str, suffix: &str) -> String {
        let fit = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
        self.unused_name(&written.chars().take(40).map(fit).collect::<String>(), suffix)
    }

    /// Takes a name that no table has yet: `base`, else `base-suffix`, else that with a number.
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
