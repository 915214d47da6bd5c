//! The ends of all certificates but the listeners' own: CAs, chains, those of uplinks, and those that the site's CA
//! has issued to devices. A file has one problem for those that end soon, and one for those that have ended.

use std::collections::BTreeSet;
use std::path::Path;

use super::{Findings, Level};
use crate::ca::folder::Folder;
use crate::display::some_of;
use crate::tls::Validity;
use crate::tls::listed::{Device, Listed};
use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::{Now, Wall};
use gatewayd_base::units::DAY;
use gatewayd_config::{Config, ConfigSource};
use gatewayd_gateway::{ProblemKind, is_certificate_ending};

/// A file with more CAs than this is a collection of public roots, of which some have always ended.
const OWN_ROOTS_MAX: usize = 20;

const RENEW: &str = "renew it, or take it out of the file; a new file is loaded automatically";
const REPLACE: &str = "gatewayd cert replace-ca makes the next CA; retire the old one with --finish";
const REISSUE: &str =
    "give each new files with gatewayd cert device, or revoke it; gatewayd cert ls lists them";

/// Checks the `[tls.*]` tables that enabled listeners and uplinks name.
pub(super) fn check(config: &Config, now: Now, files: &dyn ConfigSource, found: &mut Findings) {
    let mut review = Review { now, found };
    // Tables may share a file.
    let mut seen = BTreeSet::new();
    for (name, table) in &config.tls {
        let is_served = config.enabled_listeners().any(|listener| listener.tls.as_ref() == Some(name));
        let is_dialed =
            config.all_uplinks().any(|uplink| uplink.enabled && uplink.tls.as_ref() == Some(name));
        let key = |key: &str| format!("tls.{name}.{key}");
        if table.has_identity() && (is_served || is_dialed) && seen.insert(&table.cert) {
            let mut chain = Listed::read(&table.cert, files);
            if is_served {
                review.check_renewal(&key("cert"), &table.cert);
                // A listener's own certificates are those that issue no other, and the gateway watches them.
                let all = chain.clone();
                chain.retain(|one| all.iter().any(|other| other != one && other.names_as_issuer(one)));
            }
            review.check_file(&key("cert"), &chain);
        }
        if let Some(file) = table.client_ca.as_ref().filter(|file| is_served && seen.insert(*file)) {
            let listed = without_public_roots(Listed::read(file, files));
            review.check_file(&key("client_ca"), &listed);
            if listed.iter().any(Listed::is_made_by_gatewayd) {
                review.check_site(&key("devices"), file, &listed, files);
            }
        }
        if let Some(file) = table.ca.as_ref().filter(|file| is_dialed && seen.insert(*file)) {
            review.check_file(&key("ca"), &without_public_roots(Listed::read(file, files)));
        }
    }
}

/// Of a collection, only the CAs that gatewayd has made and the certificates of devices are watched.
fn without_public_roots(mut listed: Vec<Listed>) -> Vec<Listed> {
    if listed.iter().filter(|one| one.is_authority()).count() > OWN_ROOTS_MAX {
        listed.retain(|one| one.is_made_by_gatewayd() || !one.is_authority());
    }
    listed
}

struct Review<'a> {
    now: Now,
    found: &'a mut Findings,
}

impl Review<'_> {
    /// A certificate does not count if the file also has a later one of the same subject.
    fn check_file(&mut self, key: &str, listed: &[Listed]) {
        let is_current = |one: &&Listed| !listed.iter().any(|other| one.is_superseded_by(other));
        let ending: Vec<_> =
            listed.iter().filter(|one| self.is_near(one.validity())).filter(is_current).collect();
        let advice = if ending.iter().all(|one| one.is_made_by_gatewayd()) { REPLACE } else { RENEW };
        self.report(key, ending.iter().map(|one| (one.validity().not_after, one.name())).collect(), advice);
    }

    /// Checks the folder of a site's CA, whose certificates `authorities` are in `file`.
    fn check_site(&mut self, key: &str, file: &Path, authorities: &[Listed], files: &dyn ConfigSource) {
        if authorities.iter().all(Listed::has_p384_key) {
            let note = "the site's CA has a P-384 key, which the smallest devices cannot check: gatewayd cert \
                        replace-ca adds one with P-256";
            self.found.push((Level::Note, note.to_owned()));
        }
        match Device::all_in(&file.with_file_name(""), files) {
            Ok(devices) => {
                let end = |device: Device| {
                    let validity = device.certificate?.validity();
                    self.is_near(validity).then_some((validity.not_after, device.name))
                };
                let ending = devices.into_iter().filter_map(end).collect();
                self.report(key, ending, REISSUE);
            }
            Err(error) => self.found.push_problem(ProblemKind::CertificateUnfit.about(
                key,
                format!("{key}: the expiry dates of the devices' certificates are not watched: {error}"),
                "let the gateway read the folder devices beside client_ca",
            )),
        }
    }

    /// Checks that the certificate in `file` can be renewed, if it is the one that the site's CA renews.
    fn check_renewal(&mut self, key: &str, file: &Path) {
        let folder = Folder::beside(None);
        if file == folder.0.join("server.pem")
            && let Some(wrong) = folder.wrong_owner()
        {
            let what = format!("{key}: {}", wrong.what);
            self.found.push_problem(ProblemKind::CertificateUnfit.about(key, what, &wrong.advice));
        }
    }

    fn days_until(&self, end: Wall) -> u64 {
        end.0.saturating_sub(self.now.wall.0) / 1000 / DAY.as_secs()
    }

    fn is_near(&self, validity: Validity) -> bool {
        is_certificate_ending(validity.not_before, validity.not_after, self.now.wall)
    }

    /// Reports certificates by their ends and names.
    fn report(&mut self, key: &str, mut near: Vec<(Wall, String)>, advice: &str) {
        near.compact_sort();
        let (ended, ending): (Vec<_>, Vec<_>) = near.into_iter().partition(|(end, _)| *end <= self.now.wall);
        for (kind, group) in
            [(ProblemKind::CertificateEnded, ended), (ProblemKind::CertificateEnding, ending)]
        {
            let Some((first_end, _)) = group.first() else { continue };
            let days = self.days_until(*first_end);
            let names: Vec<_> = group.into_iter().map(|(_, name)| name).collect();
            let shown = some_of(&names);
            let what = match (kind, names.len()) {
                (ProblemKind::CertificateEnded, 1) => format!("{key}: the certificate of {shown} has ended"),
                (ProblemKind::CertificateEnded, _) => {
                    format!("{key}: the certificates of {shown} have ended")
                }
                (_, 1) => format!("{key}: the certificate of {shown} ends in {days} days"),
                _ => format!("{key}: the certificates of {shown} end soon, the first in {days} days"),
            };
            if self.now.wall_trusted {
                self.found.push_problem(kind.about(key, what, advice));
            } else {
                self.found.push((Level::Note, format!("{what}, by a clock that is not trusted")));
            }
        }
    }
}
