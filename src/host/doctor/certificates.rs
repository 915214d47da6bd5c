//! The doctor's check of certificates: whether they load, when they expire, and whether they name this
//! machine.

use std::net::IpAddr;

use super::{Findings, Level};
use crate::ca::machine;
use crate::tls::Certificates;
use gatewayd_base::time::Now;
use gatewayd_base::units::DAY;
use gatewayd_config::{Bind, Config, ConfigSource};
use gatewayd_gateway::{ProblemKind, is_certificate_ending};

/// Checks the certificates that enabled listeners name.
pub(super) fn check(config: &Config, now: Now, files: &dyn ConfigSource, found: &mut Findings) {
    for (name, table) in &config.tls {
        let of_table = |listener: &&gatewayd_config::Listener| listener.tls.as_ref() == Some(name);
        let binds: Vec<&Bind> = config.enabled_listeners().filter(of_table).map(|l| &l.bind).collect();
        if binds.is_empty() {
            continue;
        }
        match Certificates::load(table, files) {
            Ok(certificates) => {
                check_validity(name, &certificates, now, found);
                check_names(name, &certificates.names, &binds, files, found);
                let key = format!("tls.{name}.crl");
                for doubt in certificates.revocation_doubts(now.wall).filter(|_| now.wall_trusted) {
                    let what = format!("{key}: {doubt}");
                    found.push_problem(ProblemKind::CertificateUnfit.about(
                        &key,
                        what,
                        "have the authority issue a new list",
                    ));
                }
            }
            Err(errors) => found.extend(
                errors.iter().map(|error| (Level::Problem, format!("tls.{name}.{}: {error}", error.key))),
            ),
        }
    }
}

fn check_validity(name: &str, certificates: &Certificates, now: Now, found: &mut Findings) {
    let validity = certificates.validity;
    let days = validity.not_after.0.saturating_sub(now.wall.0) / 1000 / DAY.as_secs();
    let renew = "renew it; a new file is loaded automatically";
    let (kind, state, advice) = if now.wall < validity.not_before {
        (ProblemKind::CertificateUnfit, "is not valid yet".to_owned(), "is the clock right?")
    } else if now.wall >= validity.not_after {
        (ProblemKind::CertificateEnded, "has ended, clients refuse it".to_owned(), renew)
    } else if is_certificate_ending(validity.not_before, validity.not_after, now.wall) {
        (ProblemKind::CertificateEnding, format!("ends in {days} days"), renew)
    } else {
        return found.push((Level::Ok, format!("certificate {name}: fits its key, ends in {days} days")));
    };
    let what = format!("certificate {name}: {state}");
    if now.wall_trusted {
        found.push_problem(kind.about(name, what, advice));
    } else {
        found.push((Level::Note, format!("{what}, by a clock that is not trusted")));
    }
}

/// Checks that a certificate names a listening address or this machine's host name. Clients may know the
/// gateway by another name, so a mismatch is only a note.
fn check_names(
    name: &str,
    names: &[String],
    binds: &[&Bind],
    files: &dyn ConfigSource,
    found: &mut Findings,
) {
    if names.is_empty() {
        let what = format!(
            "certificate {name}: names no host in subjectAltName: clients that check it refuse it, whatever the common \
             name says"
        );
        found.push_problem(ProblemKind::CertificateUnfit.about(
            name,
            what,
            "make one that names this machine",
        ));
        return;
    }
    let hostname = files.read("/proc/sys/kernel/hostname".as_ref()).unwrap_or_default();
    let hostname = String::from_utf8_lossy(&hostname).trim().to_lowercase();
    let addresses = listening_addresses(binds, files);
    let is_local = binds.iter().all(|bind| bind.is_local());
    let is_ours = |known: &String| {
        let known = known.to_lowercase();
        let is_bind = |bind: &&Bind| matches!(bind, Bind::Tcp(at) if at.ip().to_string() == known);
        let first = |name: &str| name.split('.').next().unwrap_or_default().to_owned();
        is_local && known == "localhost"
            || known.parse().is_ok_and(|address| addresses.contains(&address))
            || first(&known) == first(&hostname)
            || binds.iter().any(is_bind)
    };
    let shown = names.join(", ");
    found.push(if let Some(address) = changed_address(names, &addresses) {
        let what = format!("is for {shown}, but not for this machine's address {address}: if clients dial that, add it with gatewayd cert gateway");
        (Level::Note, format!("certificate {name}: {what}"))
    } else if names.iter().any(is_ours) {
        (Level::Ok, format!("certificate {name}: is for {shown}"))
    } else {
        let what = format!("is for {shown}; this machine is called {hostname}: clients must use the former");
        (Level::Note, format!("certificate {name}: {what}"))
    });
}

/// The addresses beyond loopback at which the listeners are reached.
fn listening_addresses(binds: &[&Bind], files: &dyn ConfigSource) -> Vec<IpAddr> {
    let mut addresses = Vec::new();
    for bind in binds {
        match bind {
            Bind::Tcp(at) if at.ip().is_unspecified() => {
                addresses.extend(machine::names(files).iter().filter_map(|name| name.parse::<IpAddr>().ok()));
            }
            Bind::Tcp(at) if !at.ip().is_loopback() => addresses.push(at.ip()),
            _ => {}
        }
    }
    addresses
}

/// An address that the certificate lacks, while it has one of that family which the listeners do not. Other
/// certificates are meant to be dialled by name, or only at some of the addresses.
fn changed_address(names: &[String], addresses: &[IpAddr]) -> Option<IpAddr> {
    let certified: Vec<IpAddr> = names.iter().filter_map(|name| name.parse().ok()).collect();
    let mut gone = certified.iter().filter(|old| !old.is_loopback() && !addresses.contains(old));
    gone.find_map(|old| {
        addresses.iter().find(|new| new.is_ipv4() == old.is_ipv4() && !certified.contains(new))
    })
    .copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn localhost_does_not_excuse_a_certificate_for_another_address() {
        let bind = Bind::Tcp("192.0.2.9:8883".parse().unwrap());
        let files = gatewayd_config::Files { state_path: "unused".into() };
        for (name, level, text) in [
            ("192.0.2.9", Level::Ok, "is for 192.0.2.9"),
            ("192.0.2.5", Level::Note, "not for this machine's address 192.0.2.9"),
            ("elsewhere.example", Level::Note, "clients must use the former"),
        ] {
            let mut found = Findings::default();
            check_names(
                "server",
                &[name, "localhost", "127.0.0.1"].map(str::to_owned),
                &[&bind],
                &files,
                &mut found,
            );
            assert!(found.lines[0].0 == level && found.lines[0].1.contains(text), "{:?}", found.lines);
        }
    }
}
