//! Opens `series.redb` before the first message comes, and reconciles it with the row log. A file that does not
//! open leaves the worker in standby, so that the gateway starts without its collections.

use std::collections::BTreeMap;
use std::sync::Arc;

use gatewayd_base::time::Now;
use gatewayd_broker::Broker;
use gatewayd_config::{Config, SiteConfig};
use gatewayd_series::{DefaultLimits, OpenReport, SeriesOptions, SeriesStore, Start};
use gatewayd_store::{Disk, StoreError};

use super::series_worker::{SeriesState, SeriesWorker, Standby};
use crate::{LogState, Notice, default_limits, reconcile_series, reconcile_series_age, series_options};

const FILE: &str = "series.redb";

/// The series store as a start has left it.
pub(crate) struct OpenedSeries {
    pub worker: SeriesWorker,
    /// Why the store did not open, if it did not.
    pub standby_reason: Option<String>,
    /// What was damaged in the file, or that it is older than the row log.
    pub damage: Vec<String>,
    /// Says so if the file is newer than the row log.
    pub ahead: Option<String>,
}

/// What an attempt to open the series store needs.
#[derive(Debug)]
pub(crate) struct SeriesOpener {
    disk: Arc<dyn Disk>,
    pub options: SeriesOptions,
    pub defaults: DefaultLimits,
    /// The row log as the start found it.
    log: LogState,
}

pub(super) fn damage_notice(what: &str) -> Notice {
    Notice::error("collections were damaged").with("damage", &what)
}

impl SeriesOpener {
    pub fn new(disk: Arc<dyn Disk>, config: &Config, start: Start, log: LogState, seed: u64) -> Self {
        Self { disk, options: series_options(config, start, seed), defaults: default_limits(config), log }
    }

    /// Opens the series store if it can, and reconciles it with the row log that was recovered.
    ///
    /// # Errors
    /// The file is damaged and `on_corrupt` says to stop, or going on without it could lose readings.
    pub fn open(
        self,
        config: &SiteConfig,
        now: Now,
        broker: &mut Broker,
        notices: &mut Vec<Notice>,
    ) -> Result<OpenedSeries, StoreError> {
        let log = self.log;
        let older = match SeriesStore::peek_last_transaction(&self.disk) {
            Ok(transaction) => reconcile_series_age(now, broker, Some(transaction)),
            Err(StoreError::Corrupted(_)) => reconcile_series_age(now, broker, None),
            Err(_) => None,
        };
        let (store, mut found) = self.attempt();
        let standby_reason = store.as_ref().err().map(ToString::to_string);
        let state = match store {
            Ok(store) => SeriesState::Serving(Box::new(store)),
            Err(error) if !self.may_wait_for(&error) => return Err(error),
            Err(error) => {
                let watermarks = SeriesStore::peek_watermarks(&self.disk);
                // Foreign watermarks must go before the row log reaches their keys. A later start would take new
                // readings for stored ones.
                if watermarks.as_ref().map_or(log.created, |watermarks| log.are_foreign(watermarks)) {
                    return Err(error);
                }
                found.watermarks = watermarks.unwrap_or_default();
                let notice = Notice::error("the collections do not open; readings wait in the row log");
                notices.push(notice.with("error", &error));
                SeriesState::Standby(Box::new(Standby { opener: self, error, readings: BTreeMap::new() }))
            }
        };
        // An earlier start during this boot may have stored estimated times.
        let correction_ms = now.wall_trusted.then(|| now.wall_ahead_ms());
        let mut worker = SeriesWorker::new(state, config, correction_ms);
        notices.extend(worker.take_notices());
        if worker.store().is_some_and(SeriesStore::is_migrating) {
            let message =
                format!("{FILE} is still being migrated from format 1; streams and deletions wait for that");
            notices.push(Notice::warning(message));
        }
        // The attempt has removed foreign watermarks from the file already.
        let _are_watermarks_valid = reconcile_series(config, now, broker, &found, log);
        let ahead = log.check_series_age(&found.watermarks);
        let mut damage = found.damage;
        damage.extend(older);
        notices.extend(damage.iter().chain(&ahead).map(|what| damage_notice(what)));
        Ok(OpenedSeries { worker, standby_reason, damage, ahead })
    }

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
