//! Opens `series.redb` before the first message comes, and reconciles it with the row log. A file that does not
//! open is left to `series_standby`, so that the gateway starts without its collections.

use std::sync::Arc;

use crate::net::clock::{self, Clock};
use gatewayd_broker::Broker;
use gatewayd_config::Config;
use gatewayd_gateway::{LogState, default_limits, reconcile_series, reconcile_series_age, series_options};
use gatewayd_ingest::Collector;
use gatewayd_series::{DefaultLimits, OpenReport, SeriesOptions, SeriesStore, Start};
use gatewayd_store::{Disk, Recovery, StoreError};

const FILE: &str = "series.redb";

/// The series store as a start has left it.
pub(in crate::net) struct OpenedSeries {
    pub store: Result<SeriesStore, Box<ClosedSeries>>,
    /// Turns messages into readings for the store.
    pub collector: Collector,
    /// The offset of a correction of estimated times that the start could not make.
    pub pending_correction_ms: Option<i64>,
    /// What was found damaged, one text each.
    pub damage: Vec<String>,
}

/// A series store that did not open.
pub(in crate::net) struct ClosedSeries {
    pub opener: Opener,
    /// Why the last attempt failed.
    pub error: StoreError,
}

/// What an attempt to open the series store needs.
pub(in crate::net) struct Opener {
    disk: Arc<dyn Disk>,
    pub options: SeriesOptions,
    pub defaults: DefaultLimits,
    /// The row log as the start found it.
    log: LogState,
}

/// Opens the series store if it can, and reconciles it with the row log that was recovered.
///
/// # Errors
/// The file is damaged and `on_corrupt` says to stop, or going on without it could lose readings.
pub(in crate::net) fn open(
    config: &Config,
    disk: Arc<dyn Disk>,
    broker: &mut Broker,
    recovery: &Recovery,
    quota_bytes: u64,
    clock: Clock,
    seed: u64,
) -> Result<OpenedSeries, StoreError> {
    let now = clock.now();
    let start = Start {
        number: recovery.boot,
        system_boot: clock::system_boot(),
        began_ms: clock.began_system_ms(),
        estimate_ms: (!now.wall_trusted).then(|| now.wall_ahead_ms()),
    };
    let log = LogState { created: recovery.created, last_batch: recovery.last_batch, quota_bytes };
    let opener =
        Opener { disk, options: series_options(config, start, seed), defaults: default_limits(config), log };
    let older = match SeriesStore::peek_last_transaction(&opener.disk) {
        Ok(transaction) => reconcile_series_age(now, broker, Some(transaction)),
        Err(StoreError::Corrupted(_)) => reconcile_series_age(now, broker, None),
        Err(_) => None,
    };
    let (mut store, mut found) = opener.attempt();
    // An earlier start during this boot may have stored estimated times.
    let mut pending_correction_ms = now.wall_trusted.then(|| now.wall_ahead_ms());
    if let Ok(store) = &mut store {
        pending_correction_ms.take_if(|ahead_ms| store.correct_times(*ahead_ms).is_ok());
        if store.is_migrating() {
            tracing::warn!(
                "{FILE} is still being migrated from format 1; streams and deletions wait for that"
            );
        }
    }
    let store = match store {
        Ok(store) => Ok(store),
        Err(error) if !opener.may_wait_for(&error) => return Err(error),
        Err(error) => {
            let watermarks = SeriesStore::peek_watermarks(&opener.disk);
            // Foreign watermarks must go before the row log reaches their keys. A later start would take new
            // readings for stored ones.
            if watermarks.as_ref().map_or(log.created, |watermarks| log.are_foreign(watermarks)) {
                return Err(error);
            }
            found.watermarks = watermarks.unwrap_or_default();
            tracing::error!(%error, "the collections do not open; readings wait in the row log");
            Err(Box::new(ClosedSeries { opener, error }))
        }
    };
    // The attempt has removed foreign watermarks from the file already.
    let _are_watermarks_valid = reconcile_series(config, now, broker, &found, log);
    let mut damage = found.damage;
    damage.extend(log.check_series_age(&found.watermarks));
    damage.extend(older);
    for damage in &damage {
        tracing::error!(%damage, "collections were damaged");
    }
    let collector = Collector::new(config.routes.clone());
    Ok(OpenedSeries { store, collector, pending_correction_ms, damage })
}

impl Opener {
    /// Opens the store and removes foreign watermarks. The report names the damage also if that fails.
    pub fn attempt(&self) -> (Result<SeriesStore, StoreError>, OpenReport) {
        let known = self.damaged_files();
        let was_empty = self.is_empty();
        let mut found = OpenReport::default();
        let opened = SeriesStore::open(Arc::clone(&self.disk), self.options.clone());
        if opened.is_err() {
            let is_new = |name: &String| known.as_ref().is_some_and(|known| !known.contains(name));
            let set_aside = self.damaged_files().into_iter().flatten().filter(is_new);
            found
                .damage
                .extend(set_aside.map(|name| format!("{FILE} is damaged; it was set aside as {name}")));
            if was_empty || !found.damage.is_empty() {
                // The file is this attempt's and holds no reading. Half made, it would be taken for damage.
                drop(self.disk.remove(FILE));
            }
        }
        let store = opened.and_then(|(mut store, report)| {
            found = report;
            store.set_default_limits(self.defaults.clone());
            if self.log.are_foreign(&found.watermarks) {
                store.forget_watermarks()?;
            }
            Ok(store)
        });
        (store, found)
    }

    /// Whether the gateway may run until this error has passed.
    const fn may_wait_for(&self, error: &StoreError) -> bool {
        match error {
            StoreError::TooNew { .. } => false,
            StoreError::Corrupted(_) => self.options.quarantine,
            _ => true,
        }
    }

    /// True when it is certain that the file is missing or has no content.
    fn is_empty(&self) -> bool {
        let file = self.disk.open(FILE, false);
        file.is_ok_and(|file| file.is_none_or(|file| file.len().is_ok_and(|len| len == 0)))
    }

    /// The names of the files that were set aside. `None` when the folder cannot be listed.
    fn damaged_files(&self) -> Option<Vec<String>> {
        let mut names = self.disk.list().ok()?;
        names.retain(|name| name.strip_prefix(FILE).is_some_and(|rest| rest.starts_with(".damaged-")));
        Some(names)
    }
}
