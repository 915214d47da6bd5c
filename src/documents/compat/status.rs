//! The document of `status` as it was in 0.4.0.

use std::collections::BTreeMap;

use super::{Alarms, RuleStatus, UplinkStatus};
use crate::{
    Certificate, Clock, Collection, Connections, Flash, Listener, Lost, QueueFill, Readings, Recovery,
    Remedy, Retained, Sessions, Topology, Traffic, documents,
};

documents! {
    /// The state of a gateway.
    pub struct Status {
        /// Name of the gateway.
        pub id: String,
        /// Version of gatewayd.
        pub version: String,
        /// The flash takes writes and collections are stored.
        pub healthy: bool,
        /// Conditions that need attention, a sentence each.
        pub warnings: Vec<String>,
        /// Time since the start.
        pub uptime_s: u64,
        /// The gateway's wall clock.
        pub clock: Clock,
        /// What the start found on flash.
        pub recovery: Recovery,
        /// Open listeners.
        pub listeners: Vec<Listener>,
        /// Server certificates in use.
        pub certificates: Vec<Certificate>,
        /// MQTT and AMQP connections.
        pub connections: Connections,
        /// Messages and bytes since the start.
        pub traffic: Traffic,
        /// Logins and operations that the password file or the ACL denied since the start.
        pub denied: BTreeMap<String, u64>,
        /// MQTT sessions.
        pub sessions: Sessions,
        /// AMQP queues and exchanges.
        pub queues: Topology,
        /// The five fullest queues and sessions.
        pub fullest: Vec<QueueFill>,
        /// Uplinks and bridges.
        pub uplinks: Vec<UplinkStatus>,
        /// Rules.
        pub rules: Vec<RuleStatus>,
        /// Their open alarms. These do not make the gateway unhealthy.
        pub alarms: Alarms,
        /// The time series store.
        pub readings: Readings,
        /// Retained messages.
        pub retained: Retained,
        /// Memory that messages take; limits.memory_max bounds it.
        pub memory_bytes: u64,
        /// The message store.
        pub flash: Flash,
        /// Dropped messages.
        pub lost: Lost,
        /// Collections, without their series.
        pub collections: Vec<Collection>,
        /// The warnings with what to do, the critical ones first.
        pub problems: Vec<Problem>,
    }

    /// A condition that needs attention.
    pub struct Problem {
        /// What it is about, such as `flash`, `loss`, `queue`, `clock` or `certificate`.
        pub subject: String,
        /// Messages are being lost or held up; otherwise it is a warning.
        pub critical: bool,
        /// The condition.
        pub what: String,
        /// What to do.
        pub advice: String,
        /// The actions of the API that mend it or tell more, the mildest first.
        pub remedies: Vec<Remedy>,
    }
}
