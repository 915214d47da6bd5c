//! What the gateway records about itself: refusals, disconnects, losses and samples. `view` reads these records.
//!
//! [`Insight`] also holds the state of `health` and `maintenance`, and what `view` needs of the settings.

pub(crate) mod activity;
pub(crate) mod client_errors;
pub(crate) mod denied_inbound;
pub(crate) mod device_settings;
pub(crate) mod device_topics;
pub(crate) mod disconnects;
pub(crate) mod lasting_refusals;
pub(crate) mod load;
pub(crate) mod losses;
pub(crate) mod receivers;
pub(crate) mod refusals;
pub(crate) mod spool_history;
pub(crate) mod unstored;

use std::collections::BTreeMap;

use gatewayd_auth::{Denials, WriteFault};
use gatewayd_base::time::{Mono, Now};
use gatewayd_broker::{Broker, RecoverySummary};
use gatewayd_documents::Problem;

use crate::conversions::topology::{DeclaredTopology, Undeclared};
use crate::health::{CollectionHealth, Health};
use crate::maintenance::Schedule;
use crate::terms::{Facts, GatewayCounters, StoreFigures};
use activity::Activity;
use client_errors::ErrorList;
use denied_inbound::DeniedInbound;
use device_settings::DeviceSettings;
use disconnects::Disconnects;
use lasting_refusals::LastingRefusals;
use load::Load;
use losses::LossWatch;

/// The records that the gateway keeps for its operator.
#[derive(Debug)]
pub(crate) struct Insight {
    pub started: Now,
    pub recovery: RecoverySummary,
    pub facts: Facts,
    pub counters: GatewayCounters,
    pub store: StoreFigures,
    /// Times that the flash began to fail.
    pub flash_failures: u64,
    /// Connections that ended, by protocol and reason.
    pub closed: BTreeMap<(&'static str, &'static str), u64>,
    pub denials: Denials,
    pub client_errors: ErrorList,
    pub lasting_refusals: LastingRefusals,
    /// The writes that were refused since the start.
    pub refused_writes: BTreeMap<WriteFault, u64>,
    pub denied_inbound: Vec<DeniedInbound>,
    pub device_settings: DeviceSettings,
    pub suggestion_settings: device_settings::SuggestionSettings,
    pub receivers: receivers::Receivers,
    /// Why a listener does not listen, one text each.
    pub unbound_listeners: Vec<String>,
    /// The exchanges, queues and bindings of the configuration that were refused.
    pub undeclared: Vec<Undeclared>,
    pub topology: DeclaredTopology,
    /// The configuration's bindings that no message is likely to match, each as its key and a sentence.
    pub futile_bindings: Vec<(String, String)>,
    /// What the driver has found wrong with the disk and the files of the settings.
    pub host_problems: Vec<Problem>,
    pub collections: CollectionHealth,
    pub health: Health,
    pub maintenance: Schedule,
    pub losses: LossWatch,
    pub samples: Samples,
    pub(crate) disconnects: Disconnects,
}

impl Insight {
    pub fn new(now: Now, broker: &Broker, recovery: RecoverySummary) -> Self {
        Self {
            started: now,
            recovery,
            facts: Facts::default(),
            counters: GatewayCounters::default(),
            store: StoreFigures::default(),
            flash_failures: 0,
            closed: BTreeMap::new(),
            denials: Denials::default(),
            client_errors: ErrorList::default(),
            lasting_refusals: LastingRefusals::default(),
            refused_writes: BTreeMap::new(),
            denied_inbound: Vec::new(),
            device_settings: DeviceSettings::default(),
            suggestion_settings: device_settings::SuggestionSettings::default(),
            receivers: receivers::Receivers::default(),
            unbound_listeners: Vec::new(),
            undeclared: Vec::new(),
            topology: DeclaredTopology::default(),
            futile_bindings: Vec::new(),
            host_problems: Vec::new(),
            collections: CollectionHealth::default(),
            health: Health::new(now, broker),
            maintenance: Schedule::new(now.mono),
            losses: LossWatch::new(broker),
            samples: Samples { load: Load::new(now.mono), activity: Activity::default() },
            disconnects: Disconnects::default(),
        }
    }
}

/// The averages, rates and histories that come from looking at the counters now and then.
#[derive(Debug, Default)]
pub(crate) struct Samples {
    pub(crate) load: Load,
    pub(crate) activity: Activity,
}

impl Samples {
    #[inline]
    pub fn are_due(&self, now: Mono) -> bool {
        now >= self.load.due
    }
}
