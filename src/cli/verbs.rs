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

/// The subcommands grouped by job, in the order of the help.
pub(super) const JOBS: &[(&str, &[&str])] = &[
    ("Get started", &["run", "demo", "setup", "import"]),
    ("Configure", &["check-config", "reload", "trial"]),
    ("Diagnose", &["status", "doctor", "device", "trace", "losses", "support"]),
    ("Readings", &["query", "tail", "export", "delete", "collection"]),
    ("Devices", &["ingest", "poll", "profile", "driver", "setpoint"]),
    ("Monitor", &["point", "alarm", "rule", "display"]),
    ("Broker", &["client", "session", "subscription", "topic", "retained"]),
    ("Queues", &["queue", "exchange", "binding"]),
    ("Forward", &["uplink", "replay", "site"]),
    ("Access", &["user", "cert", "acl", "denial", "ban"]),
    ("Maintain", &["backup", "restore", "transfer", "storage"]),
    ("About", &["version", "manual", "openapi", "completions"]),
];

/// All verbs. The help lists those that [`JOBS`] names.
pub(super) static VERBS: &[Verb] = &[
    gateway::RUN,
    gateway::DEMO,
    setup::SETUP,
    setup::CERT,
    gateway::CHECK_CONFIG,
    gateway::STATUS,
    gateway::DOCTOR,
    crate::device::DEVICE,
    gateway::SUPPORT,
    messaging::QUEUES,
    crate::rule::ALARM,
    crate::rule::RULE,
    crate::poll::POLL,
    crate::profile::PROFILE,
    crate::driver::DRIVER,
    crate::setpoint::SETPOINT,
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
    crate::point::POINT,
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
    gateway::VERSION,
];
