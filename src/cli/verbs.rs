//! The table of verbs. The parser, the help, the completions and the manual pages are made from it. A verb
//! that names a route takes its summary and its options from that route. The rows of each subject are in a
//! file of their own.

mod access;
mod gateway;
mod import;
mod inventory;
mod messaging;
mod readings;
mod setup;
mod state;

use crate::verb::Verb;

/// All verbs, in the order of the help.
pub(super) static VERBS: &[Verb] = &[
    gateway::RUN,
    gateway::DEMO,
    setup::SETUP,
    setup::CERT,
    gateway::CHECK_CONFIG,
    gateway::STATUS,
    gateway::DOCTOR,
    gateway::SUPPORT,
    messaging::QUEUES,
    crate::rule::ALARM,
    crate::rule::RULE,
    crate::poll::POLL,
    crate::profile::PROFILE,
    crate::uplink::UPLINK,
    crate::uplink::REPLAY,
    crate::site::SITE,
    messaging::LOSSES,
    messaging::TRACE,
    messaging::CLIENT,
    inventory::SESSION,
    inventory::SUBSCRIPTION,
    inventory::TOPIC,
    inventory::RETAINED,
    inventory::EXCHANGE,
    inventory::BINDING,
    gateway::RELOAD,
    crate::trial::TRIAL,
    crate::plant::TILE,
    crate::plant::CAPTION,
    crate::plant::DISPLAY,
    readings::COLLECTIONS,
    readings::QUERY,
    readings::TAIL,
    readings::EXPORT,
    readings::DELETE,
    state::STORAGE,
    state::BACKUP,
    state::RESTORE,
    state::TRANSFER,
    readings::INGEST,
    access::ACL,
    access::DENIAL,
    import::IMPORT,
    access::BAN,
    access::USER,
    gateway::MANUAL,
    gateway::OPENAPI,
    gateway::COMPLETIONS,
];
