//! Documents of devices. A device is a view that joins logins, connections, topics, series and alarms.

use std::collections::BTreeMap;

use super::{Client, ClientError, Disconnect, Tile, TileValue, documents};

documents! {
    /// A device with its verdict.
    pub struct Device {
        /// Its login if its topics contain that, or else its topic.
        pub name: String,
        /// `handshake_failed`, `connection_refused`, `login_refused`, `identifier_shared`, `topic_denied`,
        /// `message_too_large`, `protocol_error`, `poll_fails`, `driver_fails`, `unreadable`, `wrong_type`, `silent`,
        /// `not_stored`, `never_seen`, `quiet`, `unknown` or `ok`.
        pub verdict: String,
        /// The verdict is a fault. The last four are not.
        pub fault: bool,
        /// Since when the verdict has held; null if that is not known.
        pub since_ms: Option<i64>,
        /// The evidence for the verdict, in one sentence.
        pub cause: String as private,
        /// What to do; null if there is nothing to do.
        pub fix: Option<String>,
        /// Its first topic; null if it has none yet.
        pub topic: Option<String>,
        /// The name that a caption gives its first point; null if there is none.
        pub point: Option<String>,
        /// The main value of its first point. Null in a tile and in a trace.
        pub value: Option<TileValue>,
        /// When its last message arrived; null if none has.
        pub last_at_ms: Option<i64>,
    }

    /// A page of the list of devices.
    pub struct Devices {
        /// The gateway's time, for ages.
        pub now_ms: i64,
        /// The devices that match the search and the verdict, on all pages.
        pub total: usize,
        /// The devices that match the search, by verdict. Verdicts without any are left out.
        pub counts: BTreeMap<String, usize>,
        /// How many of those have a fault.
        pub faults: usize,
        /// Rows of `client errors` about refused clients that gave no name, or one that no user has.
        pub unidentified: usize,
        /// The verdicts use no refusals and disconnects, since those need the role `operator`.
        pub refusals_hidden: bool,
        /// The devices of this page.
        pub devices: Vec<Device>,
    }

    /// All that the gateway knows about one device.
    pub struct DeviceDetails {
        /// The gateway's time, for ages.
        pub now_ms: i64,
        /// The device. If the name fits several, it is the one with the worst verdict.
        pub device: Device,
        /// How far its messages get.
        pub steps: Vec<DeviceStep>,
        /// The user as which it has last published or was refused.
        pub user_name: Option<String>,
        /// Its last client identifier, or the table of its poll or driver, such as `poll.meter`.
        pub client_identifier: Option<String>,
        /// Its open connection.
        pub connection: Option<Client>,
        /// How its last connection ended.
        pub last_disconnect: Option<Disconnect>,
        /// The newest ten refusals and errors that may be its own.
        pub refusals: Vec<ClientError>,
        /// Refusals and disconnects are left out, since they need the role `operator`.
        pub refusals_hidden: bool,
        /// Its first 20 topics.
        pub topics: Vec<DeviceTopic>,
        /// The number of all its topics.
        pub topic_count: usize,
        /// Its first 20 points, each with its limits and its gravest alarm.
        pub points: Vec<Tile>,
        /// The uplinks that forward one of these topics.
        pub uplinks: Vec<String>,
        /// The first 20 other devices that the name fits, as with a shared login.
        pub others: Vec<Device>,
        /// The number of all those.
        pub other_count: usize,
    }

    /// A step on the way of a device's messages.
    pub struct DeviceStep {
        /// `connect`, `publish`, `read`, `store` or `report`.
        pub step: String,
        /// `passed`, `failed` or `unknown`.
        pub state: String,
    }

    /// A topic of a device, with its last payload.
    pub struct DeviceTopic {
        /// The topic.
        pub topic: String,
        /// The collection that has its readings; null if none has.
        pub collection: Option<String>,
        /// Its messages since the start.
        pub messages: u64,
        /// When the last one arrived, or else the time of its newest reading.
        pub last_at_ms: Option<i64>,
        /// The first 192 bytes of its last message, or else of its newest reading.
        pub payload: Option<String> as private,
        /// `base64` when the payload is not UTF-8.
        pub encoding: Option<String>,
    }
}

impl Device {
    /// All verdicts, the worst first.
    pub const VERDICTS: [&str; 17] = [
        "handshake_failed",
        "connection_refused",
        "login_refused",
        "identifier_shared",
        "topic_denied",
        "message_too_large",
        "protocol_error",
        "poll_fails",
        "driver_fails",
        "unreadable",
        "wrong_type",
        "silent",
        "not_stored",
        "never_seen",
        "quiet",
        "unknown",
        "ok",
    ];

    /// The verdict and its cause as one sentence, with the fix.
    #[must_use]
    pub fn sentence(&self) -> String {
        let fix = self.fix.as_ref().map(|fix| format!("; {fix}")).unwrap_or_default();
        format!("device {}: {}: {}{fix}", self.name, self.verdict.replace('_', " "), self.cause)
    }
}
