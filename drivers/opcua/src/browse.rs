//! The command `browse`: prints a server's variables as configuration for the gateway.

use std::collections::HashSet;
use std::path::{self, Path};

use clap::ArgMatches;
use opcua_types::{AttributeId, Identifier, ReadValueId, Variant};
use serde_json::Value;

use crate::address::Address;
use crate::failure::excerpt;
use crate::fingerprint::Fingerprint;
use crate::identity::Identity;
use crate::poll::{self, Field};
use crate::session::Session;
use crate::settings::{Access, Login, Target, Trust};
use crate::tree::{self, Entry};
use crate::{endpoint, stdio, value};

pub async fn run(options: &ArgMatches) -> Result<(), String> {
    let target = Target::parse(|key| text(options, key))?;
    let start: Address = text(options, "node").unwrap_or(OBJECTS).parse()?;
    let depth_max = options.get_one::<u8>("depth").map_or(1, |depth| usize::from(*depth));

    let endpoint = endpoint::discover(&target).await?;
    let shown = Fingerprint::of(endpoint.server_certificate.as_ref());
    let trust = target.is_secure().then(|| trust(options, shown)).transpose()?;
    let access = Access { target, trust };

    let mut session = Session::open(&access, &endpoint).await?;
    let nodes = tokio::select! {
        nodes = node_lines(&mut session, &start, depth_max) => nodes,
        _ = tokio::signal::ctrl_c() => Err("interrupted".into()),
    };
    session.close().await;

    // Nothing is printed before all is known, so that a failure leaves no half of a configuration.
    let server = excerpt(endpoint.server.application_name.text.as_ref());
    let title = format!("# {server}, security: {}", endpoint::describe(&endpoint));
    stdio::print(&[vec![title], table_lines(options, &access), nodes?].concat().join("\n"))
}

fn text<'a>(options: &'a ArgMatches, key: &str) -> Option<&'a str> {
    options.try_get_one::<String>(key).ok().flatten().map(String::as_str)
}

fn trust(options: &ArgMatches, shown: Fingerprint) -> Result<Trust, String> {
    let server = match text(options, "server") {
        Some(server) => server.parse()?,
        None if text(options, "user").is_some() => {
            return Err(format!(
                "a password goes only to a verified server: if this is its certificate's fingerprint, add --server {shown}"
            ));
        }
        None => {
            stdio::log(&format!("compare this fingerprint with the server's certificate: {shown}"));
            shown
        }
    };

    let path = Path::new(text(options, "identity").unwrap_or_default());
    if matches!(path.try_exists(), Ok(false)) {
        return Err(format!(
            "{0} does not exist: make it with `gatewayd-opcua identity {0}`",
            path.display()
        ));
    }
    let identity = Identity::from_file(path)?;

    let Some(user) = text(options, "user") else { return Ok(Trust { server, identity, login: None }) };
    let password = match text(options, "password-file") {
        Some(path) => stdio::read_small_file(Path::new(path))?.trim_end_matches(['\r', '\n']).to_owned(),
        None => rpassword::prompt_password(format!("Password of {user}: "))
            .map_err(|error| format!("cannot ask for the password: {error}; use --password-file"))?,
    };
    Ok(Trust { server, identity, login: Some(Login { user: user.into(), password }) })
}

fn table_lines(options: &ArgMatches, access: &Access) -> Vec<String> {
    let name = text(options, "name").unwrap_or_default();
    let mut lines = vec![
        format!("[driver.{name}]\nsocket = \"/run/gatewayd-opcua.sock\"\nevery = \"5s\"\n"),
        format!("[driver.{name}.settings]"),
    ];
    for key in ["url", "security", "policy", "timeout", "user"] {
        lines.extend(text(options, key).map(|value| format!("{key} = {}", quoted(value))));
    }

    let Some(trust) = &access.trust else { return lines };
    let secret = |key: &str, file: &str| {
        let file = path::absolute(file).unwrap_or_else(|_| file.into());
        format!("{key} = {{ file = {} }}", quoted(&file.to_string_lossy()))
    };
    if let Some(file) = text(options, "password-file") {
        lines.push(secret("password", file));
    } else if trust.login.is_some() {
        lines.push(secret("password", &format!("/etc/gateway/{name}.password")) + "  # create this file");
    }
    lines.push(format!("server = \"{}\"", trust.server));
    lines.extend(text(options, "identity").map(|file| secret("identity", file)));
    lines
}

async fn node_lines(session: &mut Session, start: &Address, depth_max: usize) -> Result<Vec<String>, String> {
    let start = start
        .resolve(&session.namespaces)
        .ok_or("the server does not have that namespace: browse without a node")?;
    let mut tree = tree::walk(session, start.clone(), depth_max).await?;
    if session.refresh_namespaces().await? {
        return Err("the server's namespaces have changed meanwhile: browse again".into());
    }

    // The start may be a variable itself.
    if value::good(session.read_one(ReadValueId::new(start.clone(), AttributeId::DataType)).await?).is_ok()
        && let Ok(Variant::QualifiedName(name)) =
            value::good(session.read_one(ReadValueId::new(start.clone(), AttributeId::BrowseName)).await?)
        && !tree.is_cut
    {
        tree.variables.push(Entry { node: start, path: vec![excerpt(name.name.as_ref())] });
    }

    tree.variables.sort_by(|a, b| a.path.cmp(&b.path));
    let mut names = HashSet::new();
    let field = |entry: &Entry| {
        let address = Address::of(&entry.node, &session.namespaces)?;
        Some((Field::new(field_name(&entry.path, &mut names), address), path_note(entry)))
    };
    let (mut fields, notes): (Vec<_>, Vec<_>) = tree.variables.iter().filter_map(field).unzip();
    let outcomes = poll::read(session, &mut fields).await?;

    let mut lines = Vec::new();
    for ((field, note), outcome) in fields.iter().zip(notes).zip(outcomes) {
        let line = format!("nodes.{} = {}", field.name, quoted(&field.address.to_string()));
        lines.push(match outcome {
            Ok(value) => format!("{line}  # {note}{}", excerpt(&value)),
            Err(why) if why == value::STRUCTURE => format!("# {line}  # {note}a structure: list its members"),
            Err(why) => format!("# {line}  # {note}{why}"),
        });
    }
    for (entry, why) in &tree.unopened {
        let Some(address) = Address::of(&entry.node, &session.namespaces) else { continue };
        lines.push(format!(
            "# {} ({}) was not opened: {why}",
            entry.path.join("/"),
            quoted(&address.to_string())
        ));
    }

    if tree.is_cut {
        stdio::log(
            "the server has more nodes than are listed: find a folder with --depth 1, and name it after the URL",
        );
    } else if lines.is_empty() {
        stdio::log("no variables were found: check that the server exposes them to this user");
    }
    Ok(lines)
}

/// The variable's path, unless its ID has its name. Nothing else says which variable `speed_2 = "…;i=7"` is.
fn path_note(entry: &Entry) -> String {
    let is_named = matches!(&entry.node.identifier, Identifier::String(id)
        if entry.path.last().is_some_and(|name| id.as_ref().contains(name.as_str())));
    if is_named { String::new() } else { format!("{}: ", entry.path.join("/")) }
}

/// A name that needs no quotes in TOML or in a query, and is not in `taken` yet.
fn field_name(path: &[String], taken: &mut HashSet<String>) -> String {
    // The parent tells the speeds of two motors apart. The whole path would make readings long.
    let nearest = &path[path.len().saturating_sub(2)..];
    let words = nearest.iter().flat_map(|name| name.split(|c: char| !c.is_ascii_alphanumeric()));
    let mut stem = Vec::from_iter(words.filter(|word| !word.is_empty())).join("_").to_ascii_lowercase();
    if !stem.starts_with(|c: char| c.is_ascii_alphabetic()) {
        stem.insert_str(0, "node");
    }

    let (mut name, mut number) = (stem.clone(), 1);
    while !taken.insert(name.clone()) {
        number += 1;
        name = format!("{stem}_{number}");
    }
    name
}

/// A TOML string. Siemens has quotes in its node IDs, which read better without escapes.
fn quoted(text: &str) -> String {
    if text.contains('"') && !text.contains(|c: char| c == '\'' || c.is_control()) {
        return format!("'{text}'");
    }
    // JSON's escapes are also TOML's, but leave the control characters from U+007F on.
    let escape = |c: char| if c.is_control() { format!("\\u{:04x}", u32::from(c)) } else { c.into() };
    Value::from(text).to_string().chars().map(escape).collect()
}

const OBJECTS: &str = "i=85";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_plain_and_unique() {
        let mut taken = HashSet::new();
        let names = ["A/Motor 1/Speed", "B/Motor 1/Speed", "_topic", "温度", "7"]
            .map(|path| field_name(&Vec::from_iter(path.split('/').map(String::from)), &mut taken));
        assert_eq!(names, ["motor_1_speed", "motor_1_speed_2", "topic", "node", "node7"]);
    }

    #[test]
    fn a_servers_text_stays_inside_its_string() {
        assert_eq!(quoted("s=\"DB\".x"), "'s=\"DB\".x'");
        assert_eq!(quoted("\"'\n\x7f"), r#""\"'\n\u007f""#);
    }
}
