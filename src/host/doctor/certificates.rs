//! The doctor's check of certificates: whether they load, when they expire, and whether they name this
//! machine.

use super::{Findings, Level};
use crate::tls::Certificates;
use gatewayd_base::time::Now;
use gatewayd_base::units::DAY;
use gatewayd_config::{Bind, Config, ConfigSource};
use gatewayd_gateway::ProblemKind;

/// A certificate that expires within this many days is a problem.
pub(super) const SOON_DAYS: u64 = 30;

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
    } else if days <= SOON_DAYS {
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
    let is_ours = |known: &String| {
        let known = known.to_lowercase();
        let is_bind = |bind: &&Bind| matches!(bind, Bind::Tcp(at) if at.ip().to_string() == known);
        let first = |name: &str| name.split('.').next().unwrap_or_default().to_owned();
        known == "localhost" || first(&known) == first(&hostname) || binds.iter().any(is_bind)
    };
    let shown = names.join(", ");
    found.push(if names.iter().any(is_ours) {
        (Level::Ok, format!("certificate {name}: is for {shown}"))
    } else {
        let what = format!("is for {shown}; this machine is called {hostname}: clients must use the former");
        (Level::Note, format!("certificate {name}: {what}"))
    });
}
