//! What is printed from the table of keys: the effective configuration, `config/gateway.toml` and
//! `docs/configuration.md`. A test holds the two files against this.

use super::Config;
use super::findings::join;
use super::model::SECTIONS;
use super::table::{Entry, Section};
use crate::limits;
use crate::units::show_bytes;

/// Characters of a comment line in the shipped file.
const WIDTH: usize = 118;

/// The rules of the file, a paragraph each.
pub const INTRODUCTION: [&str; 3] = [
    "gatewayd reads `/etc/gateway.toml`, then `gateway.d/*.toml` beside it in lexical order. A later file overrides \
     single keys. Without any file the defaults hold, and everything listens on loopback. A relative path starts at \
     the folder of the file that names it.",
    "A size is text such as `\"64MiB\"` or `\"1.5GB\"`: KB, MB, GB count in 1000s; KiB, MiB, GiB and K, M, G in 1024s. A \
     duration is text such as `\"30s\"`, `\"1h30m\"` or `\"2 weeks\"`: ms, s, m (minutes), h, d, w.",
    "`gatewayd check-config` lists errors and warnings with file, line and column; with `--show-effective` it prints \
     every value that holds. With an error the gateway does not start, and a reload changes nothing.",
];

impl Config {
    /// Every setting as TOML that reads back as the same configuration.
    #[must_use]
    pub fn show_effective(&self) -> String {
        let mut tables = Vec::new();
        for section in SECTIONS {
            for (name, entries) in (section.tables)(self) {
                tables
                    .push(header(section, name) + &entries.iter().filter_map(assignment).collect::<String>());
            }
        }
        tables.join("\n")
    }
}

impl Section {
    /// Its keys for a manual, those of nested tables as `batch.wait`. A key without a default has no value.
    #[must_use]
    pub fn manual(&self) -> Vec<(String, Entry)> {
        flattened("", (self.keys)())
    }
}

fn flattened(path: &str, entries: Vec<Entry>) -> Vec<(String, Entry)> {
    let mut rows = Vec::new();
    for mut entry in entries {
        let name = join(path, entry.name);
        let nested = flattened(&name, std::mem::take(&mut entry.form.keys));
        entry.value.take_if(|_| entry.form.required.is_some() || !nested.is_empty());
        rows.push((name, entry));
        rows.extend(nested);
    }
    rows
}

/// `config/gateway.toml`: every key with its default, commented out.
#[must_use]
pub fn shipped_file() -> String {
    let first =
        "Configuration of gatewayd. Every key stands here with its default: remove the \"#\" to change it.";
    let paragraphs: Vec<String> =
        [first].iter().chain(&INTRODUCTION).map(|text| comment("#", text)).collect();
    let mut out = paragraphs.join("#\n");
    let defaults = Config::default();
    for section in SECTIONS {
        out += &format!("\n{}", comment("#", section.about));
        let mut tables = (section.tables)(&defaults);
        if tables.is_empty() {
            out += &template(section);
        }
        // The first table of a section explains the keys, and most people come for MQTT.
        tables.sort_by_key(|(name, _)| *name != "mqtt");
        for (at, (name, entries)) in tables.iter().enumerate() {
            out += &format!("{}{}", if at == 0 { "" } else { "\n" }, header(section, name));
            for entry in entries {
                out.extend((at == 0).then(|| comment("#", &explanation(entry))));
                out.extend(assignment(entry).map(|line| format!("#{line}")));
            }
        }
    }
    out
}

/// A table to copy, for a section that has none by default.
fn template(section: &Section) -> String {
    let mut out = format!("#\n#   {}\n", section.header());
    for (name, entry) in section.manual() {
        out += &comment("#   #", &explanation(&entry));
        let value = entry.value.as_deref().or_else(|| entry.form.required.map(|_| "\"...\""));
        out.extend(value.map(|value| format!("#   {name} = {value}\n")));
    }
    out
}

/// `docs/configuration.md`.
#[must_use]
pub fn markdown() -> String {
    let mut out = format!(
        "# Configuration\n\n<!-- Made from src/config by: UPDATE_GOLDEN=1 cargo test --test program generated -->\n\n{}\n",
        INTRODUCTION.join("\n\n")
    );
    for section in SECTIONS {
        out += &format!("\n## `{}`\n\n{}\n\n", section.header(), section.about);
        out += "| key | default | takes | meaning |\n|---|---|---|---|\n";
        for (name, Entry { summary, value, form, .. }) in section.manual() {
            let absent = if form.required.is_some() { "required" } else { "" };
            let default = value.map_or_else(|| absent.to_owned(), |value| format!("`{value}`"));
            let cells = [format!("`{name}`"), default, form.takes, summary.to_owned()];
            out += &format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "));
        }
    }
    out += "\n## Limits without a key\n\n| what | limit |\n|---|---|\n";
    out.extend(fixed_limits().iter().map(|(what, limit)| format!("| {what} | {limit} |\n")));
    out + "\nWhat a bound drops is counted and gets a loss receipt: `gatewayd status`, `/api/v1/losses`, `$SYS/gateway/loss`.\n"
}

fn fixed_limits() -> Vec<(&'static str, String)> {
    let size = |bytes: usize| show_bytes(bytes as u64);
    let window = format!("{}; up to 65535 while there is room", limits::PUBLISHER_WINDOW_SURE);
    vec![
        (
            "topic name or filter",
            format!("{} bytes, {} levels", limits::TOPIC_BYTES_MAX, limits::TOPIC_LEVELS_MAX),
        ),
        ("topic that reaches AMQP queues", format!("{} bytes", limits::SHARED_ADDRESS_BYTES_MAX)),
        ("client identifier", size(limits::CLIENT_IDENTIFIER_BYTES_MAX)),
        ("subscriptions of one session", limits::SUBSCRIPTIONS_PER_SESSION_MAX.to_string()),
        ("topic filters of one session together", size(limits::FILTER_BYTES_PER_SESSION_MAX)),
        ("unacknowledged publishes of one MQTT 5 client", limits::RECEIVE_MAXIMUM.to_string()),
        ("QoS 2 publishes of one client without PUBREL", window),
        ("topic aliases of one connection, each way", limits::TOPIC_ALIASES_MAX.to_string()),
        ("exchanges", "10000".to_owned()),
        ("bindings", "200000, and one for each 1.5KiB of `memory_max`".to_owned()),
        ("arguments of one exchange, queue or binding", size(limits::ARGUMENTS_BYTES_MAX)),
        ("declarations, filters and wills together", "a quarter of the store and of `memory_max`".to_owned()),
        ("the store", "three quarters of what the journal (4MiB) leaves of `gateway_bytes_max`".to_owned()),
        ("a configuration, password or ACL file", show_bytes(super::FILE_BYTES_MAX)),
    ]
}

fn header(section: &Section, name: &str) -> String {
    format!("[{}]\n", if section.is_named { join(section.name, name) } else { section.name.to_owned() })
}

fn assignment(entry: &Entry) -> Option<String> {
    Some(format!("{} = {}\n", entry.name, entry.value.as_ref()?))
}

/// The summary, with what the key takes where its default does not show that.
fn explanation(Entry { summary, form, .. }: &Entry) -> String {
    if form.takes.contains('"') { format!("{summary} Takes {}.", form.takes) } else { (*summary).to_owned() }
}

/// `text` in lines that begin with `lead`.
fn comment(lead: &str, text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.replace('`', "").split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < WIDTH => *line += &format!(" {word}"),
            _ => lines.push(format!("{lead} {word}")),
        }
    }
    lines.join("\n") + "\n"
}
