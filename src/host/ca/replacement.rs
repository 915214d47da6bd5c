//! `cert replace-ca`: moves a site to a new CA in two steps, between which both count.
//!
//! Meanwhile the gateway has a certificate from each. It shows the old one to every client that can check it, which
//! includes all that connect today. Files are written in such an order that a gateway can load them at any moment,
//! and a step that was cut off can be run again or undone. A certificate of the gateway from another CA is left alone.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;

use super::folder::{Folder, GATEWAY_DAYS, gateway_validity, new_authority};
use crate::display::some_of;
use crate::files::{PRIVATE, PUBLIC, read, rewrite, write};
use crate::tls::authority::{Authority, Key};
use crate::tls::listed::{Device, Listed};
use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::Wall;
use gatewayd_config::ConfigSource;

const AUTHORITY_FILES: [&str; 2] = ["ca.key", "ca.pem"];
const GATEWAY_FILES: [&str; 2] = ["server.key", "server.pem"];

impl Folder {
    /// Adds a new CA, unless there are two already.
    pub fn begin_replacement(
        &self,
        now: Wall,
        files: &dyn ConfigSource,
        report: &mut Vec<String>,
    ) -> Result<(), String> {
        let _lock = self.lock();
        let trusted = self.0.join("ca.pem");
        let authorities = self.open()?;
        if let [old] = &authorities[..] {
            let made = new_authority(now, files)?;
            rewrite(&self.0.join("ca.key"), &(old.key_pem() + &made.key))?;
            let earlier: String = self.certificates("ca.pem")?.iter().map(Listed::pem).collect();
            write(&trusted, &(earlier + &made.certificate), PUBLIC, None)?;
            report.push(format!("made a new CA; {} now has the old one and the new one", trusted.display()));
        }
        let authorities = self.open()?;
        self.write_revocations(&authorities, &[], now)?;
        let own = self.own_certificates(&authorities)?;
        if own.is_empty() {
            report.push(
                "server.pem and server.key stay as they are: they are not from the site's CA".to_owned(),
            );
        } else {
            self.add_gateway_certificate(&authorities, &own, now, files)?;
        }
        report.push(
            "devices and browsers go on working as they are; new devices get files of the new CA".to_owned(),
        );
        report.push(
            "to retire the old CA, give the new ca.pem to every client, and new files to every device that has a \
             certificate; then run `gatewayd cert replace-ca --finish`"
                .to_owned(),
        );
        Ok(())
    }

    /// Gives the gateway a certificate from each CA. Those of `own` stay as they are, because some devices pin them.
    fn add_gateway_certificate(
        &self,
        authorities: &[Authority],
        own: &[Listed],
        now: Wall,
        files: &dyn ConfigSource,
    ) -> Result<(), String> {
        let names = self.gateway_names()?;
        let mut text = String::new();
        for (authority, key) in authorities.iter().zip(self.gateway_keys(authorities, files)?) {
            let kept = own.iter().find(|one| one.is_issued_by(&authority.certificate) && key.fits(one));
            text.push_str(&match kept {
                Some(kept) => kept.pem(),
                None => authority.issue_to_gateway(&names, &key, gateway_validity(now, GATEWAY_DAYS))?,
            });
        }
        write(&self.0.join("server.pem"), &text, PUBLIC, None)
    }

    /// Removes the old CA, unless a device's certificate depends on it.
    pub fn finish_replacement(
        &self,
        now: Wall,
        files: &dyn ConfigSource,
        report: &mut Vec<String>,
    ) -> Result<(), String> {
        let _lock = self.lock();
        let authorities = self.open()?;
        let [retired @ .., _] = &authorities[..] else { return Err(self.no_authority()) };
        let kept = authorities.get(retired.len()..).unwrap_or_default();
        if retired.is_empty() && !self.has_retired_key(kept)? {
            return Err("there is only one CA: `gatewayd cert replace-ca` adds the new one".to_owned());
        }
        let is_retired = |one: &Listed| retired.iter().any(|old| one.names_as_issuer(&old.certificate));
        let depends = |device: &Device| {
            device.certificate.as_ref().is_some_and(|one| is_retired(one) && now < one.validity().not_after)
        };
        let dependent: Vec<_> =
            self.devices(files)?.into_iter().filter(depends).map(|one| one.name).collect();
        if !dependent.is_empty() {
            return Err(format!(
                "the old CA stays, because it has issued the newest certificate of {}: give each new files with \
                 `gatewayd cert device`, or revoke it; `gatewayd cert ls` lists them",
                some_of(&dependent)
            ));
        }
        let own = self.own_certificates(kept)?;
        let has_old_certificate = !self.own_certificates(retired)?.is_empty();
        if has_old_certificate && own.is_empty() {
            return Err(
                "the gateway has no certificate from the new CA: run `gatewayd cert replace-ca` again"
                    .to_owned(),
            );
        }
        // A run that was cut off has made its copy while the files were still whole.
        let was_cut_off = retired.is_empty() || !own.is_empty() && !has_old_certificate;
        let copy = match self.copies().last().filter(|_| was_cut_off) {
            Some(copy) => copy,
            None => self.copy_files(!own.is_empty())?,
        };
        if !own.is_empty() {
            let keys = self.gateway_keys(kept, files)?;
            write(
                &self.0.join("server.pem"),
                &own.iter().map(Listed::pem).collect::<String>(),
                PUBLIC,
                None,
            )?;
            rewrite(&self.0.join("server.key"), &keys.iter().map(Key::pem).collect::<String>())?;
        }
        let mut trusted = self.certificates("ca.pem")?;
        trusted.retain(|one| !is_retired(one));
        write(&self.0.join("ca.pem"), &trusted.iter().map(Listed::pem).collect::<String>(), PUBLIC, None)?;
        rewrite(&self.0.join("ca.key"), &kept.iter().map(Authority::key_pem).collect::<String>())?;
        let effect = if own.is_empty() {
            "the gateway now refuses its certificates"
        } else {
            "a client that trusts only that one now refuses the gateway"
        };
        report.push(format!("retired the old CA: {effect}"));
        report.push(format!(
            "to go back, copy the files in {} over those in {}",
            copy.0.display(),
            self.0.display()
        ));
        Ok(())
    }

    /// Whether `ca.key` still begins with the key of a CA that has left `ca.pem`.
    fn has_retired_key(&self, kept: &[Authority]) -> Result<bool, String> {
        let file = self.0.join("ca.key");
        let keys = Key::all_in(&file, &read(&file)?.unwrap_or_default())?;
        Ok(keys.first().is_some_and(|key| kept.iter().all(|one| !key.fits(&one.certificate))))
    }

    /// The gateway's certificates that `authorities` have issued.
    fn own_certificates(&self, authorities: &[Authority]) -> Result<Vec<Listed>, String> {
        let mut own = self.certificates("server.pem")?;
        own.retain(|one| authorities.iter().any(|authority| one.is_issued_by(&authority.certificate)));
        Ok(own)
    }

    /// The folders `retired-N`, the oldest first.
    pub fn copies(&self) -> impl Iterator<Item = Self> {
        self.copy_numbers().into_iter().map(|number| self.copy(number))
    }

    fn copy_numbers(&self) -> BTreeSet<u32> {
        let entries = fs::read_dir(&self.0).into_iter().flatten().flatten();
        entries
            .filter_map(|entry| entry.file_name().to_str()?.strip_prefix("retired-")?.parse().ok())
            .collect_tree()
    }

    fn copy(&self, number: u32) -> Self {
        Self(self.0.join(format!("retired-{number}")))
    }

    /// Copies the files that will change into a new folder `retired-N`. `crl.pem` keeps the old CA's list and is not
    /// among them, or the way back would undo later revocations.
    fn copy_files(&self, changes_gateway_files: bool) -> Result<Self, String> {
        let Self(copy) = self.copy(self.copy_numbers().last().map_or(1, |last| last.saturating_add(1)));
        let made = DirBuilder::new().mode(0o700).create(&copy);
        made.map_err(|error| format!("{} cannot be made: {error}", copy.display()))?;
        for name in AUTHORITY_FILES.iter().chain(GATEWAY_FILES.iter().filter(|_| changes_gateway_files)) {
            if let Some(bytes) = read(&self.0.join(name))? {
                write(&copy.join(name), &bytes, PRIVATE, None)?;
            }
        }
        Ok(Self(copy))
    }
}
