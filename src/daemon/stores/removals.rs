//! The readings and messages that the limits of a configuration would remove, for `check-config`. The running gateway
//! is asked; without one, its files are read and left as they are.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use gatewayd_base::sort::CollectTree;
use gatewayd_broker::BoundTables;
use gatewayd_config::Config;
use gatewayd_documents::Removals;
use gatewayd_gateway::{broker_policy, collection_rules, default_limits, overdue_at_start, series_options};
use gatewayd_host::client::Client;
use gatewayd_host::settings::store_options;
use gatewayd_series::{DefaultLimits, Rules, SeriesOptions, SeriesStore, Start};
use gatewayd_store::shadow::Shadow;
use gatewayd_store::{Disk, FileDisk, backlog_quota_bytes};

/// The memory for what opening the file writes.
const SHADOW_BYTES_MAX: usize = 16 << 20;

/// The limits of a configuration, as the body of a request.
#[derive(Serialize, Deserialize, Debug)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProposedLimits {
    series_bytes_max: u64,
    collections: BTreeMap<Box<str>, ProposedCollection>,
    pub queues: Option<BoundTables>,
}

#[derive(Serialize, Deserialize, Debug)]
#[serde(deny_unknown_fields)]
struct ProposedCollection {
    retention_ms: Option<i64>,
    bytes_max: u64,
    #[serde(default)]
    is_default_retention: bool,
    #[serde(default)]
    is_default_bytes_max: bool,
    #[serde(default)]
    is_archive: bool,
}

impl ProposedLimits {
    fn of(config: &Config) -> Self {
        let defaults = default_limits(config);
        let proposed = |(name, rules): (Box<str>, Rules)| {
            let collection = ProposedCollection {
                retention_ms: rules.retention_ms,
                bytes_max: rules.bytes_max,
                is_default_retention: defaults.retention.contains(&name),
                is_default_bytes_max: defaults.bytes_max.contains(&name),
                is_archive: defaults.archives.contains(&name),
            };
            (name, collection)
        };
        let collections = collection_rules(config).into_iter().map(proposed).collect_tree();
        let queues = Some(proposed_bounds(config));
        Self { series_bytes_max: config.storage.series_bytes_max, queues, collections }
    }

    /// A sentence for each limit that would remove readings from this store.
    pub(super) fn preview(self, store: &mut SeriesStore) -> Vec<String> {
        let mut rules = BTreeMap::new();
        let mut defaults = DefaultLimits::default();
        for (name, proposed) in self.collections {
            defaults.retention.extend(proposed.is_default_retention.then(|| name.clone()));
            defaults.bytes_max.extend(proposed.is_default_bytes_max.then(|| name.clone()));
            defaults.archives.extend(proposed.is_archive.then(|| name.clone()));
            let ProposedCollection { retention_ms, bytes_max, .. } = proposed;
            rules.insert(name, Rules { retention_ms, bytes_max, ..Rules::default() });
        }
        store.preview_rules(rules, defaults, self.series_bytes_max)
    }
}

/// The bounds that a start with `config` would have.
pub(crate) fn proposed_bounds(config: &Config) -> BoundTables {
    broker_policy(config, 0, backlog_quota_bytes(config.storage.backlog_bytes_max)).bound_tables()
}

/// A sentence for each limit of `config` that will remove stored readings or messages. There are none if neither the
/// gateway nor its state folder can be reached.
#[must_use]
pub fn foreseen_removals(config: &Config) -> Vec<String> {
    let proposed = ProposedLimits::of(config);
    ask_gateway(config, &proposed).unwrap_or_else(|| {
        [read_state(config, proposed), read_queues(config)].into_iter().flatten().flatten().collect()
    })
}

fn read_queues(config: &Config) -> Option<Vec<String>> {
    let folder = Some(&config.storage.path).filter(|folder| folder.join("gateway.redb").exists())?;
    overdue_at_start(Arc::new(FileDisk::for_maintenance(folder).ok()?), store_options(config), config)
}

fn ask_gateway(config: &Config, proposed: &ProposedLimits) -> Option<Vec<String>> {
    let client = Client::local(config.control_socket());
    // A request with a body waits for its answer without a limit, so the gateway must first show that it works.
    client.get("/readyz").ok()?;
    let (_, body) =
        client.send("POST", "/api/v1/config/removals", &serde_json::to_vec(proposed).ok()?).ok()?;
    serde_json::from_str::<Removals>(&body.text().ok()?).ok().map(|removals| removals.warnings)
}

fn read_state(config: &Config, proposed: ProposedLimits) -> Option<Vec<String>> {
    let folder = Some(&config.storage.path).filter(|folder| folder.join("series.redb").exists())?;
    let disk: Arc<dyn Disk> = Arc::new(FileDisk::for_maintenance(folder).ok()?);
    let shadow = Arc::new(Shadow::new(disk, SHADOW_BYTES_MAX).ok()?);
    let options = SeriesOptions { quarantine: false, ..series_options(config, Start::default(), 0) };
    let (mut store, _) = SeriesStore::open(shadow, options).ok()?;
    Some(proposed.preview(&mut store))
}
