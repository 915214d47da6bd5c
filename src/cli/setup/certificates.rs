//! `cert gateway`, `cert device` and `cert revoke`: keep a site's CA in a folder.
//!
//! The folder has `ca.pem` and `ca.key`, the gateway's `server.pem` and `server.key`, the revocation list
//! `crl.pem`, and in `devices/` every certificate that was issued to each device. It has no device's key.

use std::io;
use std::path::{Path, PathBuf};

use super::files::{PRIVATE, PUBLIC, create_folder, read, write};
use super::{Failure, base_folder, machine, print};
use crate::cli::parser::Given;
use crate::cli::service::Service;
use crate::cli::{Command, Exit, Io};
use crate::tls::Validity;
use crate::tls::authority::{Authority, checked_name, names_in};
use gatewayd_auth::check_user_name;
use gatewayd_base::text::excerpt;
use gatewayd_base::time::{Wall, calendar};
use gatewayd_config::ConfigSource;

const DAY_MS: u64 = 86_400_000;
const AUTHORITY_DAYS: u32 = 30 * 365;
const DEVICE_DAYS: u32 = 3650;
/// Apple's systems refuse a server's certificate that holds for more than 825 days.
const GATEWAY_DAYS: u32 = 820;
/// A clock that shows an earlier time than this, 2026-12-01, has not been set.
const EARLIEST: Wall = Wall(1_796_083_200_000);
/// The names that the gateway's certificate always has.
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// The second word of `cert`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum CertificateAction {
    Gateway,
    Device,
    Revoke,
}

/// The arguments of `cert`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CertificateCommand {
    action: CertificateAction,
    folder: Folder,
    /// The gateway's names and addresses, or the devices.
    names: Vec<String>,
    days: Option<u32>,
    output: PathBuf,
}

impl CertificateCommand {
    pub(in crate::cli) fn read(given: Given<'_>) -> Command {
        let (action, names) = match given.verb.name {
            "gateway" => (CertificateAction::Gateway, "name"),
            "device" => (CertificateAction::Device, "DEVICE"),
            _ => (CertificateAction::Revoke, "DEVICE"),
        };
        Command::Certificate(Self {
            action,
            folder: given.value("folder").map_or_else(|| Folder::beside(given.config().as_deref()), Folder),
            names: given.words(names),
            days: given.value("days"),
            output: given.value("output").unwrap_or_default(),
        })
    }
}

/// Carries out `cert`.
///
/// # Errors
/// Writing to the terminal failed.
pub fn certificate(command: &CertificateCommand, now: Wall, io: &mut Io<'_>) -> io::Result<Exit> {
    let CertificateCommand { folder, names, days, .. } = command;
    let mut report = Vec::new();
    let outcome = match command.action {
        CertificateAction::Gateway => checked_names(names).and_then(|names| {
            Ok(folder.issue_to_gateway(names, *days, now, io.files, &mut report).map(drop)?)
        }),
        CertificateAction::Device => folder.issue_to_devices(command, now, &mut report),
        CertificateAction::Revoke => folder.revoke(names, now, &mut report),
    };
    print(&report, outcome, io)
}

pub(super) fn checked_names(names: &[String]) -> Result<Vec<String>, Failure> {
    let checked = names.iter().map(|name| checked_name(name)).collect::<Result<_, _>>();
    checked.map_err(|why| Failure(Exit::Usage, format!("--name: {why}")))
}

/// The folder of a CA.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Folder(PathBuf);

impl Folder {
    pub fn beside(config: Option<&Path>) -> Self {
        Self(base_folder(config).join("gateway/certs"))
    }

    /// Issues the gateway's certificate, and makes the CA first if there is none. Without `names`, the certificate
    /// keeps those that it had and gains this machine's. Returns the names.
    pub fn issue_to_gateway(
        &self,
        mut names: Vec<String>,
        days: Option<u32>,
        now: Wall,
        files: &dyn ConfigSource,
        report: &mut Vec<String>,
    ) -> Result<Vec<String>, String> {
        let [certificate, key] = ["server.pem", "server.key"].map(|name| self.0.join(name));
        let authority = self.open_or_create(now, files, report)?;
        if names.is_empty() {
            names = names_in(&certificate, &read(&certificate)?.unwrap_or_default());
            names.retain(|name| !LOOPBACK.contains(&name.as_str()));
            names.extend(machine::names(files));
        }
        names.extend(LOOPBACK.map(str::to_owned));
        let mut seen = std::collections::BTreeSet::new();
        names.retain(|name| seen.insert(name.clone()));

        // A client's clock may be somewhat behind.
        let not_before = Wall(now.0.saturating_sub(DAY_MS));
        let validity = Validity { not_before, not_after: end(now, days.unwrap_or(GATEWAY_DAYS)) };
        let old_key = read(&key)?;
        let issued =
            authority.issue_to_gateway(&names, old_key.as_deref().map(|bytes| (&*key, bytes)), validity)?;
        if old_key.is_none() {
            write(&key, &issued.key, PRIVATE, Service::owner(files))?;
        }
        write(&certificate, &issued.certificate, PUBLIC, None)?;
        let until = calendar::show(validity.not_after.0.cast_signed());
        report.push(format!(
            "wrote {}, valid until {until:.10} for {}",
            certificate.display(),
            names.join(", ")
        ));
        if now < EARLIEST {
            report.push(
                "warning: the clock is not set; run `gatewayd cert gateway` again once it is".to_owned(),
            );
        }
        Ok(names)
    }

    fn open_or_create(
        &self,
        now: Wall,
        files: &dyn ConfigSource,
        report: &mut Vec<String>,
    ) -> Result<Authority, String> {
        let [certificate, list] = ["ca.pem", "crl.pem"].map(|name| self.0.join(name));
        // The certificate is written last, so a key without it is a leftover that nobody trusts yet.
        if read(&certificate)?.is_none() {
            if let Some(file) =
                ["server.pem", "crl.pem"].map(|name| self.0.join(name)).iter().find(|file| file.exists())
            {
                return Err(format!(
                    "{} is there without ca.pem: move it away, or use --folder",
                    file.display()
                ));
            }
            create_folder(&self.0)?;
            let site = machine::host_name(files).unwrap_or_else(|| "site".to_owned());
            let made = Authority::create(&site, end(now, AUTHORITY_DAYS))?;
            write(&self.0.join("ca.key"), &made.key, PRIVATE, None)?;
            write(&certificate, &made.certificate, PUBLIC, None)?;
            report.push(format!("made the site's CA: devices and browsers trust {}", certificate.display()));
        }
        let authority = self.open()?;
        if read(&list)?.is_none() {
            write(&list, &authority.revocation_list(&[], &[], now)?, PUBLIC, None)?;
        }
        Ok(authority)
    }

    fn open(&self) -> Result<Authority, String> {
        let [certificate, key] = ["ca.pem", "ca.key"].map(|name| self.0.join(name));
        let no_authority = || {
            format!("{} has no CA: `gatewayd setup` or `gatewayd cert gateway` makes one", self.0.display())
        };
        let no_key = || format!("{} is missing: nothing can be issued without the CA's key", key.display());
        let certificate_bytes = read(&certificate)?.ok_or_else(no_authority)?;
        Authority::open((&certificate, &certificate_bytes), (&key, &read(&key)?.ok_or_else(no_key)?))
    }

    fn issue_to_devices(
        &self,
        command: &CertificateCommand,
        now: Wall,
        report: &mut Vec<String>,
    ) -> Result<(), Failure> {
        let CertificateCommand { names, output, .. } = command;
        let authority = self.open()?;
        let files_of =
            |name: &str| ["pem", "key"].map(|extension| output.join(format!("{name}.{extension}")));
        for (at, name) in names.iter().enumerate() {
            self.record_of(name)?;
            if names.iter().take(at).any(|earlier| earlier == name) {
                return Err(Failure(Exit::Usage, format!("{name} is named twice")));
            }
            if let Some(file) = files_of(name).iter().find(|file| file.exists()) {
                return Err(format!("{} is there already: remove it, or use --output", file.display()).into());
            }
        }
        // Under sudo the files go to the folder's owner, who has to copy them to the devices.
        let owner = Some(create_folder(output)?);
        let trusted = output.join("ca.pem");
        match read(&trusted)? {
            None => write(&trusted, &authority.pem, PUBLIC, owner)?,
            Some(bytes) if bytes == authority.pem.as_bytes() => {}
            Some(_) => return Err(format!("{} is another CA: use --output", trusted.display()).into()),
        }
        create_folder(&self.0.join("devices"))?;
        for name in names {
            let issued = authority.issue_to_device(name, end(now, command.days.unwrap_or(DEVICE_DAYS)))?;
            // The record comes first, so that no certificate exists which cannot be revoked.
            let record = self.record_of(name)?;
            let earlier = String::from_utf8_lossy(&read(&record)?.unwrap_or_default()).into_owned();
            write(&record, &(earlier + &issued.certificate), PUBLIC, None)?;
            let [certificate, key] = files_of(name);
            write(&key, &issued.key, PRIVATE, owner)?;
            write(&certificate, &issued.certificate, PUBLIC, owner)?;
            let [certificate, key, trusted] = [&certificate, &key, &trusted].map(|file| file.display());
            report
                .push(format!("copy {certificate}, {key} and {trusted} to the device; it logs in as {name}"));
        }
        Ok(())
    }

    fn revoke(&self, names: &[String], now: Wall, report: &mut Vec<String>) -> Result<(), Failure> {
        let authority = self.open()?;
        let mut certificates = Vec::new();
        for name in names {
            let unknown = || format!("{name} has no certificate in {}", self.0.join("devices").display());
            certificates.extend(read(&self.record_of(name)?)?.ok_or_else(unknown)?);
        }
        let list = self.0.join("crl.pem");
        let text = authority.revocation_list(&read(&list)?.unwrap_or_default(), &certificates, now);
        write(&list, &text.map_err(|why| format!("{} {why}", list.display()))?, PUBLIC, None)?;
        let names = names.join(", ");
        report.push(format!(
            "revoked every certificate of {names}; a gateway whose crl is {} follows within 5 s",
            list.display()
        ));
        Ok(())
    }

    /// The file with a device's certificates. The name must do as a user name, a common name and a file name.
    fn record_of(&self, name: &str) -> Result<PathBuf, Failure> {
        let is_file_name =
            !name.contains('/') && !name.starts_with('.') && !matches!(name, "ca" | "crl" | "server");
        let why = match check_user_name(name) {
            Err(why) => why,
            Ok(()) if name.chars().count() > 64 => "a certificate's name has at most 64 characters",
            Ok(()) if !is_file_name => "it has no / and no leading dot, and is not ca, crl or server",
            Ok(()) => return Ok(self.0.join("devices").join(format!("{name}.pem"))),
        };
        Err(Failure(Exit::Usage, format!("`{}` cannot name a device: {why}", excerpt(name))))
    }
}

/// The end of a certificate that holds for `days` from now on, or from the earliest time that it can be.
fn end(now: Wall, days: u32) -> Wall {
    Wall(now.max(EARLIEST).0 + u64::from(days) * DAY_MS)
}
