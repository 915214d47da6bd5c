//! `user add --role`: a login for a person, with a role in the console.

use super::files::Secrecy;
use super::login::{self, FULL_RIGHTS, PasswordSource};
use super::{Change, Failure, marks};
use crate::argument::{Argument, Kind, option};
use crate::target::Target;
use crate::verb::Given;
use gatewayd_config::form::quoted;
use gatewayd_config::{Auth, SiteConfig};
use gatewayd_host::terminal::{Exit, Io};

pub(crate) const ROLE: Argument = option(
    "role",
    Kind::Choice(&["viewer", "operator", "admin"]),
    "Also give the user this role and the right to read all topics, and reload",
);

/// A list replaces those of earlier files, so this drop-in comes last.
const DROP_IN: &str = "gateway.d/zz-roles.toml";
const AUTHOR: &str = "gatewayd user add --role";

fn lists(auth: &Auth) -> [(&'static str, &Vec<String>); 3] {
    [("admins", &auth.admins), ("operators", &auth.operators), ("viewers", &auth.viewers)]
}

pub(crate) fn add(given: Given<'_>, target: &Target, io: &mut Io<'_>) -> Result<(), Failure> {
    if given.text("password-file").or_else(|| given.text("iterations")).is_some() || given.flag("json") {
        return Err(Failure(
            Exit::Usage,
            "--role does not go with --password-file, --iterations or --json".to_owned(),
        ));
    }
    let name = login::checked_name(given, &[], "")?;
    let key = given.word("role") + "s";
    let mut change = Change::open("user", &name, given, target, io.files)?;
    let rules = if key == "admins" { &FULL_RIGHTS[..] } else { &["topic read #"] };
    let rules: Vec<String> = rules.iter().map(ToString::to_string).collect();
    let is_listed =
        |auth: &Auth| lists(auth).iter().any(|(list, names)| *list == key && names.contains(&name));
    let is_new =
        login::add(&mut change, &name, &rules, PasswordSource::of(given, PasswordSource::Prompt), io)?.is_new;

    if !is_listed(&change.config.auth) {
        let path = change.folder().join(DROP_IN);
        let old = change.files.text(&path)?.unwrap_or_default();
        let is_untouched = old.is_empty()
            || marks::find(&old, AUTHOR).is_some_and(|found| !found.is_edited && found.span.start == 0);
        let mut body =
            "# Each list here replaces that of all earlier files, so change these roles here.\n[auth]\n"
                .to_owned();
        for (list, names) in lists(&change.config.auth) {
            if list == key || old.contains(&format!("\n{list} = ")) {
                let names: Vec<String> =
                    names.iter().chain((list == key).then_some(&name)).map(|name| quoted(name)).collect();
                body += &format!("{list} = [{}]\n", names.join(", "));
            }
        }
        if is_new && is_untouched {
            change.files.set(&path, Some(marks::file(AUTHOR, &body).into()), Secrecy::Public)?;
        }
        if !SiteConfig::load(given.config().as_deref(), &change.files)
            .is_ok_and(|config| is_listed(&config.auth))
        {
            let why = if is_new {
                "a person has written the last list of this role".to_owned()
            } else {
                format!("user {name} exists already")
            };
            let place = change.place_of(&format!("auth.{key}")).unwrap_or_else(|| format!("auth.{key}"));
            return Err(
                format!("{why}; add {} to {place} yourself\nnothing has changed", quoted(&name)).into()
            );
        }
    }
    change.apply(io)
}
