//! `cert renew`: issues the gateway's certificate again before it ends.
//!
//! A renewal keeps names and key, and changes only `server.pem`. It needs the CA's key, and no other private key.
//! A timer runs the verb as root. A gateway that may read the CA's key renews by itself.

use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{Access, access};

use super::folder::{DAY_MS, EARLIEST, Folder, GATEWAY_DAYS, date, gateway_validity};
use crate::files::{PUBLIC, SUDO_ADVICE, is_root, write};
use crate::service::user_name;
use crate::tls::Validity;
use crate::tls::listed::Listed;
use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::{Now, Wall};

/// A certificate is renewed so many days before its end, which is a month before that would be a problem.
const AHEAD_DAYS: u64 = 60;
/// A renewal allows for a clock that is not trusted to be so many days ahead.
const CLOCK_ERROR_DAYS: u64 = 365;
/// Apple's systems refuse a server's certificate that holds for longer.
const ACCEPTED_DAYS_MAX: u64 = 825;

/// What a renewal came to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Renewal {
    /// The folder has no certificate of the gateway from its own CA.
    NotOurs,
    NotDue {
        until: Wall,
    },
    Renewed {
        until: Wall,
    },
}

impl fmt::Display for Renewal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::NotOurs => f.write_str("nothing to renew: the site's CA has issued no server.pem here"),
            Self::NotDue { until } => {
                write!(f, "nothing to renew: server.pem is valid until {}", date(until))
            }
            Self::Renewed { until } => write!(f, "renewed server.pem, valid until {}", date(until)),
        }
    }
}

/// Whether a certificate of the gateway should be renewed now. Only a trusted clock can mend one that a wrong
/// clock has issued.
pub fn is_renewal_due(validity: Validity, now: Now) -> bool {
    let ahead_ms = (AHEAD_DAYS * DAY_MS).min(u64::from(lifetime_days(validity)) * DAY_MS / 2);
    let is_ending = now.wall.0.saturating_add(ahead_ms) >= validity.not_after.0;
    let is_misdated = now.wall < validity.not_before || now.wall >= EARLIEST && is_stretched(validity);
    is_ending || now.wall_trusted && is_misdated
}

/// Whether a certificate holds for too long, although nobody asked for that. `--days` gives whole days.
fn is_stretched(Validity { not_before, not_after }: Validity) -> bool {
    let issued = Wall(not_before.0.saturating_add(DAY_MS)).max(EARLIEST);
    let asked_ms = not_after.0.saturating_sub(issued.0);
    let is_deliberate = asked_ms.is_multiple_of(DAY_MS) && asked_ms > u64::from(GATEWAY_DAYS) * DAY_MS;
    not_after.0.saturating_sub(not_before.0) > ACCEPTED_DAYS_MAX * DAY_MS && !is_deliberate
}

/// Renews the certificate in `file`, if that is the `server.pem` of a CA whose key this process may read.
///
/// # Errors
/// A file cannot be read, understood or written.
pub fn renew_if_permitted(file: &Path, now: Now) -> Result<Renewal, String> {
    let folder = Folder(file.with_file_name(""));
    if !file.ends_with("server.pem") || access(folder.0.join("ca.key"), Access::READ_OK).is_err() {
        return Ok(Renewal::NotOurs);
    }
    folder.renew(now)
}

/// Why nobody can renew the certificate, and the cure.
#[derive(Debug)]
pub struct WrongOwner {
    pub what: String,
    pub advice: String,
}

impl Folder {
    pub fn renew(&self, now: Now) -> Result<Renewal, String> {
        self.renew_if_due(now).map_err(|why| match self.wrong_owner() {
            Some(WrongOwner { what, advice }) => {
                format!("{}; {what}: {advice}", why.trim_end_matches(SUDO_ADVICE))
            }
            None => why,
        })
    }

    /// Whether the owner of the files keeps both the timer and the gateway from renewing. The timer's unit is root
    /// without capabilities, so it needs to own them, and the service's unit may not write to `/etc`.
    pub fn wrong_owner(&self) -> Option<WrongOwner> {
        let key = self.0.join("ca.key");
        let has_timer = *self == Self::beside(None) && Path::new("/run/systemd/system").is_dir();
        let renews_itself =
            !is_root() && access(&key, Access::READ_OK).is_ok() && access(&self.0, Access::WRITE_OK).is_ok();
        if !has_timer || renews_itself || matches!(key.try_exists(), Ok(false)) {
            return None;
        }

        let mut owners =
            [&key, &self.0].into_iter().filter_map(|path| Some((path, path.metadata().ok()?.uid())));
        let (path, owner) = owners.find(|(_, owner)| *owner != 0)?;
        Some(WrongOwner {
            what: format!(
                "the owner of {} is {} and not root, so gatewayd-renew.service cannot renew the certificate",
                path.display(),
                user_name(owner)
            ),
            advice: format!("run chown root {} {}", self.0.display(), key.display()),
        })
    }

    fn renew_if_due(&self, now: Now) -> Result<Renewal, String> {
        let _lock = self.lock();
        let listed = self.certificates("server.pem")?;
        let mut issuers = self.certificates("ca.pem")?;
        issuers.retain(Listed::is_made_by_gatewayd);
        let own = listed.iter().filter(|one| issuers.iter().any(|issuer| one.is_issued_by(issuer)));
        let mut validities: Vec<_> = own.map(Listed::validity).collect();
        validities.compact_sort_by_key(|validity| validity.not_after);
        let Some(first) = validities.first() else { return Ok(Renewal::NotOurs) };
        let Some(old) = validities.iter().find(|validity| is_renewal_due(**validity, now)) else {
            return Ok(Renewal::NotDue { until: first.not_after });
        };
        let authorities = self.open()?;
        let validity = next_validity(*old, now).ok_or_else(|| {
            format!(
                "the clock is not trusted, and its date {} is long after the end of server.pem: if the date is \
                 right, run `gatewayd cert gateway`",
                date(now.wall)
            )
        })?;
        let mut text = String::new();
        let mut renewal = Renewal::NotOurs;
        for one in &listed {
            match authorities.iter().find(|authority| one.is_issued_by(&authority.certificate)) {
                Some(authority) => {
                    text.push_str(&authority.renew(one, validity)?);
                    renewal = Renewal::Renewed { until: validity.not_after };
                }
                None => text.push_str(&one.pem()),
            }
        }
        if renewal != Renewal::NotOurs {
            write(&self.0.join("server.pem"), &text, PUBLIC, None)?;
        }
        Ok(renewal)
    }
}

/// The days for which a certificate was issued, but no more than the usual number.
fn lifetime_days(validity: Validity) -> u32 {
    let days = (validity.not_after.0.saturating_sub(validity.not_before.0) / DAY_MS).saturating_sub(1);
    u32::try_from(days).unwrap_or(u32::MAX).clamp(1, GATEWAY_DAYS)
}

/// A clock that is not trusted may be ahead, so the certificate begins and ends up to a year earlier. A clock that
/// is more than a year past the old one's end is more likely wrong than right, and gets none.
fn next_validity(old: Validity, now: Now) -> Option<Validity> {
    let days = lifetime_days(old);
    let next = gateway_validity(now.wall, days);
    if now.wall_trusted {
        return Some(next);
    }
    let earlier_ms = u64::from(days).saturating_sub(2 * AHEAD_DAYS).min(CLOCK_ERROR_DAYS) * DAY_MS;
    let [not_before, not_after] =
        [next.not_before, next.not_after].map(|at| Wall(at.0.saturating_sub(earlier_ms)));
    let is_plausible = now.wall.0 <= old.not_after.0.saturating_add(CLOCK_ERROR_DAYS * DAY_MS);
    is_plausible.then_some(Validity { not_before, not_after })
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatewayd_base::time::Mono;

    const ISSUED_DAY: u64 = 21_000;

    fn on(day: u64, wall_trusted: bool) -> Now {
        Now { mono: Mono::ZERO, wall: Wall(day * DAY_MS), wall_trusted }
    }

    #[test]
    fn a_renewal_is_due_two_months_ahead_or_at_half_of_a_short_life() {
        for (days, first_due_day) in [(820, 760), (3650, 3590), (90, 45), (2, 1)] {
            let validity = gateway_validity(Wall(ISSUED_DAY * DAY_MS), days);
            let due = (0..4000).find(|day| is_renewal_due(validity, on(ISSUED_DAY + day, true)));
            assert_eq!(due, Some(first_due_day), "{days}");
            let next = next_validity(validity, on(ISSUED_DAY + first_due_day, true)).unwrap();
            assert_eq!(lifetime_days(next), days.min(GATEWAY_DAYS));
        }
    }

    #[test]
    fn an_untrusted_clock_begins_earlier_and_keeps_the_length() {
        for (days, day, first_day) in [(820, 770, 404), (820, 821, 455), (200, 150, 69), (90, 50, 49)] {
            let now = on(ISSUED_DAY + day, false);
            let next = next_validity(gateway_validity(Wall(ISSUED_DAY * DAY_MS), days), now).unwrap();
            assert_eq!(next.not_before, Wall((ISSUED_DAY + first_day) * DAY_MS));
            assert_eq!(next.not_after.0 - next.not_before.0, u64::from(days + 1) * DAY_MS);
            assert!(!is_renewal_due(next, now));
        }
    }

    #[test]
    fn a_trusted_clock_shortens_a_certificate_unless_its_length_was_asked_for() {
        let issued = Wall(ISSUED_DAY * DAY_MS);
        let stretched = Validity { not_before: issued, not_after: Wall(issued.0 + 1641 * DAY_MS + 7000) };
        for (validity, is_due) in [
            (stretched, true),
            (gateway_validity(Wall(0), GATEWAY_DAYS), true),
            (gateway_validity(Wall(0), 3650), false),
            (gateway_validity(Wall(issued.0 + 7000), 3650), false),
        ] {
            assert_eq!(is_renewal_due(validity, on(ISSUED_DAY + 1, true)), is_due, "{validity:?}");
            assert!(!is_renewal_due(validity, on(ISSUED_DAY + 1, false)));
        }
    }

    #[test]
    fn a_wrong_clock_locks_nobody_out() {
        let validity = gateway_validity(Wall(ISSUED_DAY * DAY_MS), GATEWAY_DAYS);
        assert!(!is_renewal_due(validity, on(0, false)), "a board that starts in 1970");
        assert_eq!(next_validity(validity, on(40_000, false)), None);
        let too_late = next_validity(validity, on(40_000, true)).unwrap();
        assert!(is_renewal_due(too_late, on(ISSUED_DAY, true)), "the clock was corrected");
    }
}
