//! Passes batches, the backlog's requests and maintenance to the store worker, and takes its answers.

use gatewayd_base::ids::BatchNumber;
use gatewayd_base::time::{Mono, Now, earliest};
use gatewayd_broker::{BacklogRequest, Broker};
use gatewayd_store::Salvaged;
use gatewayd_store::batch::{Batch, Persisted};
use gatewayd_store::chunk::{BacklogChanged, ChunkRows};
use gatewayd_store::faults::RepairStep;
use gatewayd_store::scrub::Scrubbed;

use crate::machine::Gateway;
use crate::maintenance::{MaintenanceRequest, ScrubFigures, ScrubTarget};
use crate::stores::store_worker::StoreAnswer;
use crate::terms::StoreCondition;

const BACKLOG_BLOCKS: &str = "the store of recent messages is full, and backlog.redb cannot be changed because the disk is full or fails";

impl Gateway {
    /// The next request to the backlog. The driver calls this in every round.
    pub fn backlog_request(&mut self, now: Now) -> Option<BacklogRequest> {
        let request = self.broker.next_backlog_request(now);
        self.report_peeks();
        let is_shown =
            matches!(&self.insight.store.condition, StoreCondition::Failing(why) if why == BACKLOG_BLOCKS);
        if self.broker.is_blocked_by_backlog() && self.is_healthy() {
            self.show_condition(StoreCondition::Failing(BACKLOG_BLOCKS.into()));
            self.resume_congested(now);
        } else if is_shown && !self.broker.is_blocked_by_backlog() {
            self.show_condition(StoreCondition::Working);
            self.resume_congested(now);
        }
        request
    }

    /// Takes the result of a change to the backlog; `None` when nothing was changed.
    pub fn backlog_changed(&mut self, now: Now, changed: Option<BacklogChanged>) {
        self.insight.store.wrote(now, changed.as_ref().map_or(0, |changed| changed.bytes_written));
        self.broker.backlog_changed(now, changed);
        self.drain(now);
        self.resume_congested(now);
    }

    /// Counts bytes against the flash budget that were written outside batches and backlog, such as to
    /// `series.redb`.
    pub fn flash_written(&mut self, now: Now, bytes: u64) {
        self.insight.store.wrote(now, bytes);
        self.broker.spend_flash(now, bytes);
    }

    /// Takes rows that were read from the backlog; `None` when they cannot be read now.
    pub fn backlog_read(&mut self, now: Now, rows: Option<ChunkRows>) {
        self.broker.backlog_read(now, rows);
        self.report_peeks();
        self.drain(now);
        self.resume_congested(now);
    }

    /// A batch is on flash.
    pub fn persisted(&mut self, now: Now, persisted: Persisted) {
        self.refresh_rates(now);
        self.insight.store.persisted(now, persisted);
        self.end_withheld_connections(now);
        self.broker.persisted(now, persisted);
        self.drain(now);
        self.resume_replied(now);
        self.resume_congested(now);
    }

    /// The store fails, or works again: acknowledgements wait meanwhile, everything else goes on.
    pub fn store_condition(&mut self, condition: StoreCondition) {
        self.broker.set_writes_failing(condition != StoreCondition::Working);
        self.show_condition(condition);
    }

    fn show_condition(&mut self, condition: StoreCondition) {
        let is_failing = condition != StoreCondition::Working;
        self.insight.flash_failures += u64::from(is_failing && self.is_healthy());
        self.insight.store.condition = condition;
        self.insight.maintenance.wake();
        self.has_store_changed |= is_failing;
        self.tell_blocked();
    }

    /// Writes the whole state again after the store's files were damaged, together with what was salvaged
    /// from them.
    pub fn write_anew(&mut self, now: Now, salvaged: Salvaged) {
        self.broker.write_anew(now, salvaged);
        self.services.readings.before_rekeying(&mut self.broker);
    }

    /// The next batch for the store, when it is idle and something is due.
    pub fn close_batch(&mut self, now: Now) -> Option<Batch> {
        self.services.uplinks.note_alarms(now, &mut self.broker);
        self.services.readings.join_batch(now, &mut self.broker);
        self.broker.close_batch(now)
    }

    /// The next batch for the store, whatever is in it: for a clean stop.
    pub fn close_batch_now(&mut self) -> Option<Batch> {
        self.broker.close_batch_now()
    }

    /// The newest batch on flash.
    #[must_use]
    pub const fn persisted_batch(&self) -> BatchNumber {
        self.broker.persisted_batch()
    }

    /// The essentials: the rows from which sessions can be restored after the store's file is lost.
    #[must_use]
    pub fn essentials(&self) -> Vec<Vec<u8>> {
        self.broker.essentials()
    }

    /// True when no batch is under way.
    #[must_use]
    pub const fn is_store_idle(&self) -> bool {
        self.broker.is_store_idle()
    }

    /// The content of the file `gateway.essentials`: the [essential rows](Self::essentials) and one about the
    /// flash, each with its length before it.
    #[must_use]
    pub fn essentials_file(&self) -> Vec<u8> {
        self.insight.maintenance.essentials_file(&self.broker)
    }

    /// Gives `work` direct access to the broker. The gateway must not be serving clients yet.
    pub fn import<T>(&mut self, now: Now, work: impl FnOnce(&mut Broker) -> T) -> T {
        let result = work(&mut self.broker);
        self.drain(now);
        result
    }

    /// Takes the outcome of a step of the backlog's repair.
    pub(crate) fn repaired(&mut self, now: Now, step: RepairStep) {
        self.flash_written(now, step.bytes_written);
        for number in step.lost_chunks {
            self.broker.lose_chunk(now, number);
        }
        self.report_finding(now, step.finding);
        self.insight.maintenance.is_repair_awaited = false;
        self.insight.maintenance.plan_repair(now.mono);
        self.drain(now);
        self.resume_congested(now);
    }

    /// Writes a receipt for damage to a file. That also has the essentials written, which may be the file.
    pub(crate) fn report_finding(&mut self, now: Now, finding: Option<String>) {
        if let Some(what) = finding {
            self.broker.report_damage(now, &what);
            self.insight.maintenance.note_damage_count(now, self.broker.damage_count());
        }
    }

    /// The next request that is due. The driver calls this in every round.
    #[inline]
    pub fn maintenance_request(&mut self, now: Now) -> Option<MaintenanceRequest> {
        let schedule = &self.insight.maintenance;
        let is_idle =
            now.mono < schedule.idle_until && schedule.definitions_batch == self.broker.definitions_batch();
        if is_idle {
            return None;
        }
        let (can_write, budget) = (self.is_healthy(), self.insight.facts.flash_bytes_per_day);
        self.insight.maintenance.find_request(now, &self.broker, can_write, budget)
    }

    /// When a round is needed. The scrub and the hourly essentials wait for one that runs anyway.
    #[inline]
    pub fn maintenance_deadline(&self) -> Option<Mono> {
        let schedule = &self.insight.maintenance;
        earliest(&[schedule.repair_at, schedule.essentials.deadline().filter(|_| self.is_healthy())])
    }

    /// Takes the answer to a slice.
    pub fn scrubbed(&mut self, now: Now, target: ScrubTarget, scrubbed: Scrubbed) {
        if target == ScrubTarget::Store {
            self.insight.maintenance.is_disk_unreadable = scrubbed.bytes_read == 0 && self.is_healthy();
        }
        let schedule = &mut self.insight.maintenance;
        schedule.scrubs[target as usize].take(now, schedule.scrub_interval, scrubbed);
        schedule.wake();
    }

    pub fn scrub_figures(&self, target: ScrubTarget) -> ScrubFigures {
        self.insight.maintenance.scrubs[target as usize].figures
    }
}

impl StoreAnswer {
    /// Gives the answer to the gateway.
    pub fn deliver(self, gateway: &mut Gateway, now: Now) {
        match self {
            Self::Persisted(persisted) => gateway.persisted(now, persisted),
            Self::Failing(why) => gateway.store_condition(StoreCondition::Failing(why)),
            Self::Recovered => gateway.store_condition(StoreCondition::Working),
            Self::Damaged(salvaged) => {
                gateway.store_condition(StoreCondition::Working);
                gateway.write_anew(now, salvaged);
            }
            Self::BacklogChanged(changed) => gateway.backlog_changed(now, changed),
            Self::BacklogRead(rows) => gateway.backlog_read(now, rows),
            Self::BacklogTrouble(trouble) => gateway.insight.maintenance.set_trouble(now.mono, trouble),
            Self::Repaired(step) => gateway.repaired(now, step),
            Self::Scrubbed(scrubbed, finding) => {
                gateway.scrubbed(now, ScrubTarget::Store, scrubbed);
                gateway.report_finding(now, finding);
            }
        }
    }
}
