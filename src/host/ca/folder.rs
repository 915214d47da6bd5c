//! The folder of a site's CA, and the gateway's certificate in it.
//!
//! The folder has `ca.pem` and `ca.key`, the gateway's `server.pem` and `server.key`, the revocation list
//! `crl.pem`, and in `devices/` every certificate that was issued to each device. It has no device's key. While the
//! CA is being replaced, each of the five files has an entry for the old CA and then one for the new.

use std::fs::File;
use std::path::{Path, PathBuf};

use super::machine;
use crate::files::{PRIVATE, PUBLIC, create_folder, read, rewrite, write};
use crate::service::Service;
use crate::tls::Validity;
use crate::tls::authority::{Authority, Issued, Key, revocation_lists};
use crate::tls::listed::{Device, Listed};
use gatewayd_base::text::shell_word;
use gatewayd_base::time::{Wall, calendar};
use gatewayd_config::{ConfigSource, DEFAULT_PATH};

pub const DAY_MS: u64 = 86_400_000;
const AUTHORITY_DAYS: u32 = 30 * 365;
/// Apple's systems refuse a server's certificate that holds for more than 825 days.
pub const GATEWAY_DAYS: u32 = 820;
/// A clock that shows an earlier time than this, 2026-12-01, has not been set.
pub const EARLIEST: Wall = Wall(1_796_083_200_000);
/// The names that the gateway's certificate always has.
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// The folder of a CA.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Folder(pub PathBuf);

impl Folder {
    pub fn beside(config: Option<&Path>) -> Self {
        Self(base_folder(config).join("gateway/certs"))
    }

    /// Issues the gateway's certificate, and makes the CA first if there is none. Without `names`, the certificate
    /// keeps those that it had and gains this machine's. Returns the names, and reports those that it has lost.
    pub fn issue_to_gateway(
        &self,
        mut names: Vec<String>,
        days: Option<u32>,
        now: Wall,
        files: &dyn ConfigSource,
        report: &mut Vec<String>,
    ) -> Result<Vec<String>, String> {
        let _lock = self.lock();
        let authorities = self.open_or_create(now, files, report)?;
        let mut old_names = self.gateway_names()?;
        if names.is_empty() {
            names.clone_from(&old_names);
            names.retain(|name| !LOOPBACK.contains(&name.as_str()));
            names.extend(machine::names(files));
        }
        names.extend(LOOPBACK.map(str::to_owned));
        let mut seen = std::collections::BTreeSet::new();
        names.retain(|name| seen.insert(name.clone()));

        let validity = gateway_validity(now, days.unwrap_or(GATEWAY_DAYS));
        let (certificate, until) = (self.0.join("server.pem"), date(validity.not_after));
        let mut text = String::new();
        for (authority, key) in authorities.iter().zip(self.gateway_keys(&authorities, files)?) {
            text.push_str(&authority.issue_to_gateway(&names, &key, validity)?);
        }
        write(&certificate, &text, PUBLIC, None)?;
        report.push(format!("wrote {}, valid until {until} for {}", certificate.display(), names.join(", ")));
        old_names.retain(|name| !names.contains(name));
        if !old_names.is_empty() {
            let all: Vec<_> = names
                .iter()
                .chain(&old_names)
                .map(String::as_str)
                .filter(|name| !LOOPBACK.contains(name))
                .collect();
            report.push(format!(
                "warning: the certificate is no longer for {}, so clients that dial one of these will refuse it; to keep them, run this again with --name {}",
                old_names.join(", "),
                shell_word(&all.join(","))
            ));
        }
        if now < EARLIEST {
            report.push(
                "warning: the clock is not set; run `gatewayd cert gateway` again once it is".to_owned(),
            );
        }
        Ok(names)
    }

    /// The names and addresses in the gateway's certificate, if there is one.
    pub fn gateway_names(&self) -> Result<Vec<String>, String> {
        Ok(self.certificates("server.pem")?.first().map(Listed::server_names).unwrap_or_default())
    }

    /// The gateway's key for each CA. A key is kept if there is one, because some devices pin it. New keys are
    /// added to `server.key`.
    pub fn gateway_keys(
        &self,
        authorities: &[Authority],
        files: &dyn ConfigSource,
    ) -> Result<Vec<Key>, String> {
        let file = self.0.join("server.key");
        let mut spare = read(&file)?.map(|bytes| Key::all_in(&file, &bytes)).transpose()?.unwrap_or_default();
        let is_first_key = spare.is_empty();
        let certificates = self.certificates("server.pem")?;
        let mut keys = Vec::new();
        let mut has_new_key = false;
        for authority in authorities {
            let mut issued = certificates.iter().filter(|one| one.is_issued_by(&authority.certificate));
            let certified = issued.find_map(|one| spare.iter().position(|key| key.fits(one)));
            match certified.or_else(|| (keys.is_empty() && !is_first_key).then_some(0)) {
                Some(at) => keys.push(spare.remove(at)),
                None => {
                    keys.push(authority.gateway_key()?);
                    has_new_key = true;
                }
            }
        }
        let text: String = keys.iter().map(Key::pem).collect();
        if is_first_key {
            write(&file, &text, PRIVATE, Service::owner(files))?;
        } else if has_new_key {
            rewrite(&file, &text)?;
        }
        Ok(keys)
    }

    fn open_or_create(
        &self,
        now: Wall,
        files: &dyn ConfigSource,
        report: &mut Vec<String>,
    ) -> Result<Vec<Authority>, String> {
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
            let made = new_authority(now, files)?;
            write(&self.0.join("ca.key"), &made.key, PRIVATE, None)?;
            write(&certificate, &made.certificate, PUBLIC, None)?;
            report.push(format!("made the site's CA: devices and browsers trust {}", certificate.display()));
        }
        let authorities = self.open()?;
        if read(&list)?.is_none() {
            self.write_revocations(&authorities, &[], now)?;
        }
        Ok(authorities)
    }

    /// The CAs whose keys are here: one, or the old and the new one.
    pub fn open(&self) -> Result<Vec<Authority>, String> {
        let [certificate, key] = ["ca.pem", "ca.key"].map(|name| self.0.join(name));
        let no_key = || format!("{} is missing: nothing can be issued without the CA's key", key.display());
        let certificate_bytes = read(&certificate)?.ok_or_else(|| self.no_authority())?;
        Authority::open_all((&certificate, &certificate_bytes), (&key, &read(&key)?.ok_or_else(no_key)?))
    }

    pub fn no_authority(&self) -> String {
        format!("{} has no CA: `gatewayd setup` or `gatewayd cert gateway` makes one", self.0.display())
    }

    /// Keeps other verbs and renewals from changing the folder. A folder that cannot be opened needs no lock,
    /// since the next step fails or makes it.
    pub fn lock(&self) -> Option<File> {
        File::open(&self.0).ok().filter(|folder| folder.lock().is_ok())
    }

    /// The certificates in one of the folder's files; none if it is missing or not understood.
    pub fn certificates(&self, name: &str) -> Result<Vec<Listed>, String> {
        let file = self.0.join(name);
        Ok(read(&file)?.and_then(|bytes| Listed::all_in(&file, &bytes).ok()).unwrap_or_default())
    }

    pub fn devices(&self, files: &dyn ConfigSource) -> Result<Vec<Device>, String> {
        let unreadable = |error| format!("{} cannot be read: {error}", self.0.join("devices").display());
        Device::all_in(&self.0, files).map_err(unreadable)
    }

    /// Writes `crl.pem` as [`revocation_lists`] makes it.
    pub fn write_revocations(
        &self,
        authorities: &[Authority],
        revoked: &[Listed],
        now: Wall,
    ) -> Result<(), String> {
        let list = self.0.join("crl.pem");
        let text = revocation_lists(authorities, &read(&list)?.unwrap_or_default(), revoked, now);
        write(&list, &text.map_err(|why| format!("{} {why}", list.display()))?, PUBLIC, None)
    }
}

pub fn new_authority(now: Wall, files: &dyn ConfigSource) -> Result<Issued, String> {
    let site = machine::host_name(files).unwrap_or_else(|| "site".to_owned());
    Authority::create(&site, end(now, AUTHORITY_DAYS))
}

/// The gateway's certificate begins a day ago, because a client's clock may be somewhat behind.
pub fn gateway_validity(now: Wall, days: u32) -> Validity {
    Validity { not_before: Wall(now.0.saturating_sub(DAY_MS)), not_after: end(now, days) }
}

/// The end of a certificate that holds for `days` from now on, or from the earliest time that it can be.
pub fn end(now: Wall, days: u32) -> Wall {
    Wall(now.max(EARLIEST).0 + u64::from(days) * DAY_MS)
}

pub fn date(at: Wall) -> String {
    format!("{:.10}", calendar::show(at.0.cast_signed()))
}

/// The folder of the configuration file.
pub fn base_folder(config: Option<&Path>) -> PathBuf {
    config.unwrap_or_else(|| Path::new(DEFAULT_PATH)).parent().map(Path::to_owned).unwrap_or_default()
}
