//! `transfer pack`: writes the file, of a running or a stopped gateway.

use std::io::{self, Write};
use std::path::Path;

use super::files::Location;
use super::systemd::Units;
use super::{Manifest, Packed, check};
use crate::backup::{Destination, Online, print_damage, write_archive};
use gatewayd_base::time::calendar;
use gatewayd_config::{Config, SiteConfig};
use gatewayd_host::admin::user;
use gatewayd_host::backup::sealed::{Key, SALT_BYTES, Sealer};
use gatewayd_host::gateway_name::known_name;
use gatewayd_host::named_files::named_by;
use gatewayd_host::terminal::{Exit, Io};

/// Whoever has the file can try passwords without a limit.
const PASSWORD_CHARS_MIN: usize = 12;

/// The arguments of `transfer pack`.
#[derive(Clone, Copy)]
pub(crate) struct Pack<'a> {
    pub config: Option<&'a Path>,
    pub file: &'a str,
    pub password_stdin: bool,
    pub stop: bool,
}

/// Carries out a [`Command::Pack`] for the gateway of this machine.
///
/// # Errors
/// Writing to the terminal failed.
pub(crate) fn pack(arguments: Pack<'_>, online: &mut Online<'_>, io: &mut Io<'_>) -> io::Result<Exit> {
    let Pack { config: named, file, password_stdin, stop } = arguments;
    let Some(config) = &io.loaded(SiteConfig::load(named, io.files))? else {
        return Ok(Exit::BadConfiguration);
    };
    let prepared = prepare(named, config, file, password_stdin, io)
        .and_then(|(manifest, key)| Ok((manifest, key, stop.then(|| stop_service(named)).transpose()?)));
    let (manifest, key, units) = match prepared {
        Ok(prepared) => prepared,
        Err(why) => return writeln!(io.err, "{why}").map(|()| Exit::Failed),
    };
    let written = write(file, &manifest, &key, config, online, io);
    let packed = match written {
        Ok(Ok(packed)) => packed,
        failure => {
            if let Err(error) = &failure {
                writeln!(io.err, "{file}: {error}")?;
            }
            if let Some(Err(why)) = units.map(|units| units.resume()) {
                writeln!(io.err, "{why}")?;
            }
            return Ok(failure.ok().and_then(Result::err).unwrap_or(Exit::Failed));
        }
    };
    if let Some(Packed { name, contents, .. }) = packed {
        let at = calendar::show(contents.ending.taken_at_ms);
        let count = manifest.entries.iter().filter(|entry| entry.content.is_some()).count();
        let name = name.as_deref().unwrap_or("without a name");
        writeln!(io.err, "{file}: the gateway {name} as of {at}, checked after it was written")?;
        writeln!(
            io.err,
            "it holds the state, and {count} files with settings, users, certificates and private keys"
        )?;
        print_damage(&contents, io.err)?;
    }
    for secret in named_by(config).1 {
        writeln!(io.err, "warning: the {secret} is not in the file; give it to the new machine yourself")?;
    }
    let then = if stop {
        "the gateway is stopped; switch this machine off, since two gateways must not share a name"
    } else {
        "what this gateway takes from now on is not in the file; switch it off before its successor starts"
    };
    writeln!(io.err, "{then}").map(|()| Exit::Ok)
}

/// Reads the files, and asks for the password.
fn prepare(
    named: Option<&Path>,
    config: &SiteConfig,
    file: &str,
    password_stdin: bool,
    io: &mut Io<'_>,
) -> Result<(Manifest, Key), String> {
    let location = Location::new(named, io.files);
    let mut entries = location.collect(&named_by(config).0, &config.storage.path, file)?;
    for entry in &mut entries {
        location.keep_private(entry);
    }
    let password = user::new_password("the file", password_stdin, io)?;
    if password.chars().count() < PASSWORD_CHARS_MIN {
        return Err(format!(
            "the password guards the site's private keys: use at least {PASSWORD_CHARS_MIN} characters"
        ));
    }
    let mut salt = [0; SALT_BYTES];
    getrandom::fill(&mut salt).map_err(|error| format!("the system has no random numbers: {error}"))?;
    let key = Key::derive(&password, salt).map_err(|error| error.to_string())?;
    Ok((Manifest { entries, name: known_name(config) }, key))
}

fn stop_service(named: Option<&Path>) -> Result<Units, String> {
    let mut units = Units::of(named)
        .ok_or("--stop is for the gateway that systemd runs: stop this one yourself, and leave it out")?;
    units.stop().map(|()| units)
}

/// Writes the file and reads it back, unless it is standard output. An exit status comes with its message printed.
fn write(
    file: &str,
    manifest: &Manifest,
    key: &Key,
    config: &Config,
    online: &mut Online<'_>,
    io: &mut Io<'_>,
) -> io::Result<Result<Option<Packed>, Exit>> {
    let mut destination = Destination::open(file, io.out)?;
    let written = (|| {
        let mut sealer = Sealer::new(&mut destination, key)?;
        serde_json::to_writer(&mut sealer, manifest)?;
        sealer.write_all(b"\n")?;
        match write_archive(Some(config), file, online, &mut sealer, io.err)? {
            Exit::Ok => sealer.finish().map(Ok),
            exit => Ok(Err(exit)),
        }
    })();
    if !matches!(written, Ok(Ok(()))) {
        destination.discard();
        return written.map(|outcome| outcome.map(|()| None));
    }
    let checked = destination.finish(|written| check(written, key).map_err(|error| error.to_string()));
    checked.map(Ok).map_err(io::Error::other)
}
