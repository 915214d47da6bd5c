//! The command `browse`: prints a server's variables as configuration for the gateway.

use std::collections::HashSet;
use std::path::{self, Path};
use std::rc::Rc;

use clap::ArgMatches;
use opcua_types::{AttributeId, Identifier, ReadValueId};
use serde_json::Value;

use crate::address::Address;
use crate::failure::excerpt;
use crate::fingerprint::Fingerprint;
use crate::identity::Identity;
use crate::listing::{Listed, check_paths};
use crate::poll::{self, Field};
use crate::session::Session;
use crate::settings::{Access, Login, Target, Trust};
use crate::tree::{self, Entry};
use crate::{endpoint, locate, stdio, value};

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
    let node = locate::node(session, start).await?.map_err(|why| match why.as_str() {
        locate::UNKNOWN_NAMESPACE => {
            "the server does not have that namespace: browse without a node".to_owned()
        }
        why => format!("that path gives {why}: browse without a node"),
    })?;
    let start_path = match start {
        Address::Path(path) => {
            path.resolve(&session.namespaces).map(|names| names.into_iter().map(Rc::new).collect())
        }
        Address::Id(_) => tree::path_to(session, &node).await?,
    };
    let tree = tree::walk(session, node.clone(), depth_max).await?;
    if session.refresh_namespaces().await? || locate::node(session, start).await?.as_ref() != Ok(&node) {
        return Err("the server's nodes or namespaces have changed meanwhile: browse again".into());
    }

    let mut variables = Vec::new();
    for entry in tree.variables {
        variables.extend(Listed::new(entry, start_path.as_deref(), &session.namespaces));
    }
    // The start may be a variable itself.
    if value::good(session.read_one(ReadValueId::new(node.clone(), AttributeId::DataType)).await?).is_ok()
        && let Some(name) = tree::name_of(session, &node).await?
        && !tree.is_cut
    {
        let above = start_path.as_deref().and_then(<[_]>::split_last).map(|(_, above)| above);
        variables.extend(Listed::new(Entry { node, path: vec![name] }, above, &session.namespaces));
    }

    variables.sort_by_cached_key(|variable| variable.entry.names());
    check_paths(session, &mut variables).await?;
    let mut lines = variable_lines(session, &variables).await?;
    for (entry, why) in tree.unopened {
        let Some(folder) = Listed::new(entry, start_path.as_deref(), &session.namespaces) else { continue };
        let (path, address) = (folder.entry.names().join("/"), quoted(&folder.address.to_string()));
        lines.push(format!("# {path} ({address}) was not opened: {why}"));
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

async fn variable_lines(session: &mut Session, variables: &[Listed]) -> Result<Vec<String>, String> {
    let mut names = HashSet::new();
    let field = |variable: &Listed| {
        Field::new(field_name(&variable.entry.names(), &mut names), variable.address.clone())
    };
    let mut fields: Vec<_> = variables.iter().map(field).collect();
    let outcomes = poll::read(session, &mut fields).await?;

    let mut lines = Vec::new();
    for ((field, variable), outcome) in fields.iter().zip(variables).zip(outcomes) {
        let line = format!("nodes.{} = {}", field.name, quoted(&field.address.to_string()));
        let note = path_note(variable);
        lines.push(match (&variable.unprotected, outcome) {
            (Some(why), _) => format!("# {line}  # {note}not protected, since {why}"),
            (None, Ok(value)) => format!("{line}  # {note}{}", excerpt(&value)),
            (None, Err(why)) if why == value::STRUCTURE => {
                format!("# {line}  # {note}a structure: list its members")
            }
            (None, Err(why)) => format!("# {line}  # {note}{why}"),
        });
    }
    Ok(lines)
}

/// The variable's path, unless its address has its name. Nothing else says which variable `state = "i=2259"` is.
fn path_note(variable: &Listed) -> String {
    let is_named = matches!(variable.address, Address::Path(_))
        || (variable.unprotected.is_none()
            && matches!(variable.entry.node.identifier, Identifier::String(_)));
    if is_named { String::new() } else { format!("{}: ", variable.entry.names().join("/")) }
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
