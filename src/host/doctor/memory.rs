//! Whether the machine and the service have as much memory as the settings may use.

use std::path::Path;

use gatewayd_config::{Config, show_bytes};
use gatewayd_documents::Status;

use super::{Findings, Level};

/// The program with its caches, and each series of a collection or a rule. docs/sizing.md has the measurements.
const BASE_BYTES: u64 = 24 << 20;
const SERIES_BYTES: u64 = 2 << 10;
const SERVICE_CGROUP: &str = "/system.slice/gatewayd.service";

type ReadFile<'a> = dyn Fn(&Path) -> Option<String> + 'a;

pub(super) fn check(config: &Config, status: Option<&Status>, found: &mut Findings) {
    let collections = status.into_iter().flat_map(|status| &status.collections);
    let of_rules = status.into_iter().flat_map(|status| &status.rules).map(|rule| rule.series as u64);
    let series = collections.map(|collection| collection.series_count).chain(of_rules).sum();
    let text = shortage(config.limits.memory_max, series, &|path| std::fs::read_to_string(path).ok());
    found.extend(text.map(|text| (Level::Note, text)));
}

fn shortage(memory_max: u64, series: u64, read: &ReadFile<'_>) -> Option<String> {
    let needed = memory_max.saturating_add(BASE_BYTES).saturating_add(series.saturating_mul(SERIES_BYTES));
    let (available, source) = limits(read).into_iter().min().filter(|(bytes, _)| *bytes < needed)?;
    Some(format!(
        "memory: {source} {} MiB, but with limits.memory_max of {} and {series} series in collections and rules \
         the gateway may use {} MiB or more, and would then be killed: lower limits.memory_max",
        available >> 20,
        show_bytes(memory_max),
        needed >> 20
    ))
}

/// Each limit in bytes, with the words that introduce it.
fn limits(read: &ReadFile<'_>) -> Vec<(u64, String)> {
    let machine = read(Path::new("/proc/meminfo")).and_then(|text| {
        let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
        let kib: u64 = total.split_whitespace().next()?.parse().ok()?;
        Some((kib.saturating_mul(1024), "the machine has".to_owned()))
    });

    // The limits of the groups above the service apply too. In a container, the root is the container's own group.
    let groups = Path::new(SERVICE_CGROUP).ancestors().filter_map(|group| {
        let file = Path::new("/sys/fs/cgroup").join(group.strip_prefix("/").ok()?).join("memory.max");
        Some((read(&file)?.trim().parse().ok()?, format!("{} allows", file.display())))
    });
    groups.chain(machine).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on_256_mib(series: u64, cgroup: &str, limit: &str) -> Option<String> {
        shortage(128 << 20, series, &|path| match path.to_str()? {
            "/proc/meminfo" => Some("MemTotal:         262144 kB\nMemFree:   1024 kB\n".to_owned()),
            other => (other == format!("/sys/fs/cgroup{cgroup}/memory.max")).then(|| format!("{limit}\n")),
        })
    }

    #[test]
    fn the_lowest_limit_is_named_if_the_settings_may_exceed_it() {
        assert_eq!(on_256_mib(2000, SERVICE_CGROUP, "max"), None);
        assert!(on_256_mib(100_000, SERVICE_CGROUP, "max").unwrap().contains("the machine has 256 MiB"));
        for cgroup in [SERVICE_CGROUP, "/system.slice", ""] {
            let text = on_256_mib(0, cgroup, "104857600").unwrap();
            assert!(text.contains(&format!("/sys/fs/cgroup{cgroup}/memory.max allows 100 MiB")), "{text}");
        }
        assert_eq!(shortage(u64::MAX, 1, &|_| None), None);
    }
}
