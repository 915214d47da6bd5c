//! The ways by which messages enter and leave the gateway, and tables with a value for each.

use std::ops::{Index, IndexMut};

/// A protocol with all its versions, or a part of the gateway that publishes by itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Interface {
    Mqtt,
    Amqp,
    Http,
    Redis,
    Rule,
    Presence,
    /// The far ends of uplinks and bridges.
    Uplink,
    /// The alarms about the gateway's own problems.
    Health,
    /// The polls of Modbus devices.
    Poll,
    /// The results of commands to set-points, and their messages to devices.
    Setpoint,
    /// The readings of drivers.
    Driver,
}

impl Interface {
    /// In the order of their numbers.
    pub const ALL: [Self; 11] = [
        Self::Mqtt,
        Self::Amqp,
        Self::Http,
        Self::Redis,
        Self::Rule,
        Self::Presence,
        Self::Uplink,
        Self::Health,
        Self::Poll,
        Self::Setpoint,
        Self::Driver,
    ];

    /// The name in metrics, lists and traces.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Mqtt => "mqtt",
            Self::Amqp => "amqp",
            Self::Http => "http",
            Self::Redis => "redis",
            Self::Rule => "rule",
            Self::Presence => "presence",
            Self::Uplink => "uplink",
            Self::Health => "health",
            Self::Poll => "poll",
            Self::Setpoint => "setpoint",
            Self::Driver => "driver",
        }
    }

    /// Whether its clients are connections of the gateway.
    #[must_use]
    pub const fn has_connections(self) -> bool {
        matches!(self, Self::Mqtt | Self::Amqp | Self::Redis)
    }

    /// Whether it is a part of the gateway that publishes by itself.
    #[must_use]
    pub const fn is_own(self) -> bool {
        matches!(
            self,
            Self::Rule | Self::Presence | Self::Health | Self::Poll | Self::Setpoint | Self::Driver
        )
    }

    /// Whether messages leave by it too.
    #[must_use]
    pub const fn takes_messages(self) -> bool {
        match self {
            Self::Mqtt | Self::Amqp | Self::Http | Self::Redis | Self::Uplink => true,
            Self::Rule | Self::Presence | Self::Health | Self::Poll | Self::Setpoint | Self::Driver => false,
        }
    }

    /// Whether a publisher can be held back, and confirmed, even for a message that it sends at most once.
    #[must_use]
    pub const fn confirms_transient_messages(self) -> bool {
        match self {
            Self::Amqp | Self::Redis => true,
            Self::Mqtt
            | Self::Http
            | Self::Rule
            | Self::Presence
            | Self::Uplink
            | Self::Health
            | Self::Poll
            | Self::Setpoint
            | Self::Driver => false,
        }
    }
}

/// A count for each interface.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ByInterface([u64; Interface::ALL.len()]);

impl ByInterface {
    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.iter().sum()
    }
}

impl Index<Interface> for ByInterface {
    type Output = u64;

    fn index(&self, interface: Interface) -> &u64 {
        &self.0[interface as usize]
    }
}

impl IndexMut<Interface> for ByInterface {
    fn index_mut(&mut self, interface: Interface) -> &mut u64 {
        &mut self.0[interface as usize]
    }
}
