//! The machine's time zones: its files, and which zone is the system's.

use std::path::PathBuf;
use std::{env, fs};

use gatewayd_base::time::zone::{self, Machine, Zone};
use jiff::tz::TimeZone;

const SYSTEM_FILE: &str = "/etc/localtime";

/// What the program lends to the core.
pub const MACHINE: Machine = Machine { zone_file, system_zone };

/// The value of the variable `TZ`, if it names no zone.
#[must_use]
pub fn unknown_variable() -> Option<String> {
    variable().filter(|value| of_variable(value).is_none())
}

/// The zone that a gateway calls `name` in its status or in a record. `None` if this machine does not know it.
#[must_use]
pub fn of_gateway(name: &str) -> Option<TimeZone> {
    // A system's zone without a name has only today's rule in the status, and its history in its file.
    let system = Zone::system();
    if system.actual_name == name {
        return Some(system.rules);
    }
    // The gateway's variable `TZ` may have a rule that an option must not, such as `GMT-8`.
    zone::named(name).ok().or_else(|| TimeZone::posix(name).ok())
}

/// Whether the variable `TZ` gives this process another zone than the machine has.
#[must_use]
pub fn differs_from_machine() -> bool {
    system_zone().actual_name != of_path(SYSTEM_FILE).unwrap_or_default().actual_name
}

fn variable() -> Option<String> {
    env::var_os("TZ").map(|value| value.to_string_lossy().into_owned())
}

/// As the C library has it: the zone of the variable `TZ`, or else of `/etc/localtime`, or else UTC.
fn system_zone() -> Zone {
    variable().and_then(|value| of_variable(&value)).or_else(|| of_path(SYSTEM_FILE)).unwrap_or_default()
}

fn zone_file(name: &str) -> Option<TimeZone> {
    let is_in_name = |byte: u8| byte.is_ascii_alphanumeric() || b"/_+-".contains(&byte);
    if name.starts_with('/') || !name.bytes().all(is_in_name) {
        return None;
    }
    let folder = env::var_os("TZDIR").filter(|folder| !folder.is_empty());
    let folder = folder.map_or_else(|| PathBuf::from("/usr/share/zoneinfo"), PathBuf::from);
    TimeZone::tzif(name, &fs::read(folder.join(name)).ok()?).ok()
}

fn of_variable(value: &str) -> Option<Zone> {
    match value.strip_prefix(':').unwrap_or(value) {
        "" => Some(Zone::default()),
        // A container that lacks this file is in UTC.
        SYSTEM_FILE => Some(of_path(SYSTEM_FILE).unwrap_or_default()),
        path if path.starts_with('/') => of_path(path),
        name => Some(Zone::local(name, zone::named(name).ok().or_else(|| TimeZone::posix(name).ok())?)),
    }
}

/// The zone of a file. It is named after the file that it links to, and a copy after the rule in its last line.
fn of_path(path: &str) -> Option<Zone> {
    let bytes = fs::read(path).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let rule = text.lines().next_back()?;
    if rule == "UTC0" {
        return Some(Zone::default());
    }

    let target = fs::read_link(path).unwrap_or_else(|_| path.into());
    let linked = target.to_str().and_then(|target| Some(target.rsplit_once("zoneinfo/")?.1));
    // A file that is mounted into a container hides that of UTC, to which the link still points.
    let name = linked.filter(|name| !name.ends_with("UTC")).unwrap_or(rule);
    Some(Zone::local(name, TimeZone::tzif(name, &bytes).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variable_is_read_as_the_c_library_reads_it() {
        let july = "2026-07-01T00:00Z".parse().unwrap();
        for (value, hours) in
            [("Asia/Tokyo", 9), (":Europe/Berlin", 2), ("", 0), ("UTC+1", -1), ("<-03>3", -3)]
        {
            assert_eq!(of_variable(value).unwrap().rules.to_offset(july).seconds(), hours * 3600, "{value}");
        }
        assert!(["America/NewYork", "/nowhere", "local"].iter().all(|value| of_variable(value).is_none()));
    }
}
