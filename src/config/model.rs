//! The sections of the configuration, and the keys of those that are one plain table. A comment on a row is the text
//! of the manuals.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::findings::Findings;
use super::form::{Count, FilePath, Flag, Labels, List, OrEmpty, Size, TEXT, Text, Time, Words, check_name};
use super::ingest::Collection;
use super::listeners::{Listener, TlsFiles};
use super::queues::QueueClasses;
use super::reader::{Document, Reader};
use super::table::{Section, Shape, entries, sections, table};
use super::uplink::{Bridge, Crossing, Uplink};
use crate::ingest::route::Route;
use crate::limits::UNPERSISTED_BYTES_MAX;
use crate::units::{DAY, GIB, KIB, MIB, MINUTE, SECOND, TIB, show_bytes};

/// State folder of a daemon that runs as root or under its own user.
pub const STATE_PATH: &str = "/var/lib/gatewayd";

/// Up to the largest payload that fits an MQTT packet with its topic: Remaining Length ends at 268 435 455.
pub const MESSAGE_BYTES: Size = Size(KIB, 256_000_000);

/// MQTT 5's Session Expiry Interval has 32 bits of seconds; 49 710 days is the most in whole days.
pub const EXPIRIES: Time = Time(Duration::ZERO, DAY.saturating_mul(49_710));

sections! {
    /// Everything that an operator may set, checked as a whole.
    pub struct Config {
        /// The identity of this gateway.
        gateway as "gateway": Identity;
        /// A table for each address that is served. The listeners `mqtt` (127.0.0.1:1883), `amqp` (127.0.0.1:5672) and
        /// `http` (127.0.0.1:8380) exist unless they say `enabled = false`. Any other needs `kind` and `bind`.
        listeners as "listener": Vec<Listener>;
        /// Certificates, in PEM files that are read again when they change. `tls = "NAME"` refers to a table.
        tls as "tls": BTreeMap<String, TlsFiles>;
        /// Users and their rights.
        auth as "auth": Auth;
        /// Bounds of the whole gateway.
        limits as "limits": Limits;
        /// Bounds of queues, in memory and on flash alike. `[queue.default]` is for all queues, `[queue.session]` for
        /// MQTT sessions (4096 messages, 16MiB), `[queue.alarms]` for one queue or client, `[queue."big*"]` for a
        /// pattern. A table takes the keys that it leaves out from `[queue.default]`.
        queues as "queue": QueueClasses;
        /// Where state lives and what it may cost.
        storage as "storage": Storage;
        /// Routes turn messages into readings of a collection. A JSON object becomes the reading's fields, any other
        /// body its field `payload`. The route `readings` takes `sensors/#`; it exists while no route is written, or
        /// while its header is. `gatewayd ingest test` tries a route.
        routes as "ingest": Vec<Route>;
        /// How long and how much of a collection is kept. The oldest readings go first.
        collections as "collection": BTreeMap<String, Collection>;
        /// An uplink forwards messages to an AMQP broker through a durable spool, and deletes each when the far end has
        /// confirmed it. `gatewayd uplink test NAME` tries the connection.
        uplinks as "uplink": BTreeMap<String, Uplink>;
        /// Between this gateway's own protocols.
        crossing as "bridge": Crossing;
        /// A bridge is an uplink to an MQTT broker, with topics in both directions.
        bridges as "bridge": BTreeMap<String, Bridge>;
        /// The log, on standard error.
        log as "log": Log;
    }
}

/// Run after all sections are read: each fills in the defaults that depend on other keys, and reports contradictions.
pub(super) const CHECKS: &[fn(&mut Config, &mut Findings)] = &[
    // In the order of the sections.
    super::listeners::check,
    super::queues::check,
    check_storage,
    super::ingest::check,
    super::uplink::check,
];

table! {
    /// `[gateway]`.
    pub struct Identity {
        /// The name in `gatewayd status`, `$SYS/gateway/id` and metrics. `"auto"` is derived from the machine
        /// identifier, so a new host name changes nothing.
        id: GatewayId = GatewayId::Auto, Text("\"auto\" or a name", GatewayId::parse, GatewayId::show);
        /// Your own words about the site.
        labels: BTreeMap<String, String> = BTreeMap::from([("site".to_owned(), String::new())]), Labels;
    }
}

table! {
    /// `[auth]`.
    pub struct Auth {
        /// A password file in Mosquitto's format. `gatewayd user add NAME` writes it.
        password_file: Option<PathBuf> = None, OrEmpty(FilePath, "no users");
        /// An ACL file in Mosquitto's format, with `queue` and `exchange` lines for AMQP. An empty file allows nothing.
        acl_file: Option<PathBuf> = None, OrEmpty(FilePath, "everything is allowed");
        /// A wrong password is answered after this time.
        failed_delay: Duration = SECOND, Time(Duration::ZERO, 5 * SECOND);
        /// After so many wrong passwords a user name is locked out for the address that they came from; after ten
        /// times as many where the user has logged in before. 0: never.
        lockout_failures: u32 = 10, Count(0, 1_000_000);
        /// How long a lockout lasts.
        lockout_for: Duration = 5 * MINUTE, Time(SECOND, DAY);
        /// Users with the role of an administrator over HTTP.
        admins: Vec<String> = Vec::new(), List(TEXT);
        /// Users with the role of an operator over HTTP.
        operators: Vec<String> = Vec::new(), List(TEXT);
        /// Users with the role of a viewer over HTTP.
        viewers: Vec<String> = Vec::new(), List(TEXT);
        /// The role of users who are in none of these lists.
        default_role: DefaultRole = DefaultRole::Viewer,
            Words(&[("viewer", DefaultRole::Viewer), ("none", DefaultRole::None)]);
        /// Whether HTTP callers on this machine may administer while there are no users.
        loopback_admin: LoopbackAdmin = LoopbackAdmin::Warn,
            Words(&[("warn", LoopbackAdmin::Warn), ("allow", LoopbackAdmin::Allow), ("deny", LoopbackAdmin::Deny)]);
        /// A retained message is delivered only while its publisher may still write its topic.
        check_retain_source: bool = true, Flag;
    }
}

table! {
    /// `[limits]`.
    pub struct Limits {
        /// Largest body of one message. A larger one closes the MQTT connection or the AMQP channel; HTTP answers 413.
        message_bytes_max: u64 = 2 * MIB, MESSAGE_BYTES;
        /// Connections of MQTT and AMQP clients.
        connections_max: u32 = 4096, Count(1, 1_000_000);
        /// MQTT sessions, connected or not. One more is refused and none is dropped, but offline sessions keep out no
        /// client with a clean session.
        sessions_max: u32 = 4096, Count(1, 1_000_000);
        /// Queues beside the sessions.
        queues_max: u32 = 10_000, Count(1, 1_000_000);
        /// A session whose client stays away for longer is removed with its messages. `"0s"`: no bound.
        session_expiry_max: Duration = 7 * DAY, EXPIRIES;
        /// Messages of QoS 1 and 2 sent to one MQTT client and not yet acknowledged.
        inflight_max: u16 = 20, Count(1, 65_535);
        /// An MQTT 5 client that asks for a longer keep-alive, or for none, gets this one. `"0s"`: no bound.
        keep_alive_max: Duration = Duration::ZERO, Time(Duration::ZERO, 65_535 * SECOND);
        /// Retained messages.
        retained_max: u32 = 10_000, Count(0, 10_000_000);
        /// Bytes of all retained messages.
        retained_bytes_max: u64 = 8 * MIB, Size(0, GIB);
        /// Memory for messages, their places in queues, and buffers, by the gateway's own account.
        memory_max: u64 = 128 * MIB, Size(MIB, 64 * GIB);
    }
}

table! {
    /// `[storage]`.
    pub struct Storage {
        /// The only folder that holds state. If not written, it is systemd's `StateDirectory`, else this folder for
        /// root, else `$XDG_STATE_HOME/gatewayd`.
        path: PathBuf = PathBuf::from(STATE_PATH), FilePath;
        // From the smallest size at which redb's file can grow, to where 32 bits no longer address its pages.
        /// Cap of gateway.journal and gateway.redb, which hold acknowledged messages. The space is reserved at once, so
        /// a full disk cannot stop them.
        gateway_bytes_max: u64 = 72 * MIB, Size(17 * MIB, 2 * GIB);
        /// Cap of backlog.redb, which holds messages that wait long.
        backlog_bytes_max: u64 = 512 * MIB, Size(MIB, TIB);
        /// Cap of series.redb, which holds readings.
        series_bytes_max: u64 = GIB, Size(16 * MIB, TIB);
        /// Free space of the file system that is left to others.
        reserve_free: u64 = 64 * MIB, Size(0, TIB);
        /// Spares the flash: when more is written, commits widen to at most a second.
        bytes_per_day_budget: Option<u64> = Some(8 * GIB), OrEmpty(Size(MIB, TIB), "no budget");
        /// A message that all durable subscribers acknowledge within this time is never written. `"0s"`: write at once.
        elision_window: Duration = Duration::from_millis(10), Time(Duration::ZERO, SECOND);
        /// `quarantine` sets a damaged file aside, keeps its whole rows and starts. `stop` refuses to start.
        on_corrupt: OnCorrupt = OnCorrupt::Quarantine,
            Words(&[("quarantine", OnCorrupt::Quarantine), ("stop", OnCorrupt::Stop)]);
    }
}

table! {
    /// `[log]`.
    #[derive(Copy)]
    pub struct Log {
        /// The least severe lines that are written.
        level: LogLevel = LogLevel::Info, Words(&LOG_LEVELS);
        /// `auto` is `journal` under systemd, else `text`.
        format: LogFormat = LogFormat::Auto, Words(&LOG_FORMATS);
        /// Whether clients that connect and disconnect are logged.
        connections: bool = true, Flag;
    }
}

/// Name of the gateway, as `status` and the metrics show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GatewayId {
    /// Derived from the machine identifier, never from the host name.
    Auto,
    /// 1 to 64 letters, digits, `-`, `_`, `.`.
    Fixed(String),
}

impl GatewayId {
    fn parse(text: &str) -> Result<Self, String> {
        check_name(text).map_err(|_| "is not \"auto\" or 1 to 64 of the characters a-z A-Z 0-9 - _ .")?;
        Ok(if text == "auto" { Self::Auto } else { Self::Fixed(text.to_owned()) })
    }

    fn show(&self) -> String {
        match self {
            Self::Auto => "auto".to_owned(),
            Self::Fixed(id) => id.clone(),
        }
    }
}

/// The role of a user who is in no list of `[auth]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefaultRole {
    Viewer,
    None,
}

/// Whether HTTP callers on this machine may administer a gateway without users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoopbackAdmin {
    /// They may, with a warning.
    Warn,
    Allow,
    Deny,
}

/// What a damaged store file does to the start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnCorrupt {
    /// The file is set aside, what is whole in it is kept, and the gateway starts.
    Quarantine,
    /// The gateway does not start.
    Stop,
}

/// Least severe line that is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLevel {
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

const LOG_LEVELS: [(&str, LogLevel); 5] = [
    ("error", LogLevel::Error),
    ("warn", LogLevel::Warn),
    ("info", LogLevel::Info),
    ("debug", LogLevel::Debug),
    ("trace", LogLevel::Trace),
];

/// Form of a log line on stderr.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// `journal` under systemd, else `text`.
    Auto,
    /// Text with a `<N>` priority for journald.
    Journal,
    Json,
    Text,
}

const LOG_FORMATS: [(&str, LogFormat); 4] = [
    ("auto", LogFormat::Auto),
    ("journal", LogFormat::Journal),
    ("json", LogFormat::Json),
    ("text", LogFormat::Text),
];

impl Config {
    /// The listeners that are served.
    pub fn enabled_listeners(&self) -> impl Iterator<Item = &Listener> {
        self.listeners.iter().filter(|listener| listener.enabled)
    }

    /// Where the control socket stands: under `/run` with the usual state folder, else in the state folder, so
    /// that a second gateway on the machine does not meet the first.
    #[must_use]
    pub fn control_socket(&self) -> PathBuf {
        if self.storage.path == Path::new(STATE_PATH) {
            return PathBuf::from("/run/gatewayd/control.sock");
        }
        self.storage.path.join("control.sock")
    }
}

fn check_storage(Config { limits, storage, .. }: &mut Config, found: &mut Findings) {
    if storage.path.as_os_str().is_empty() {
        found.refuse("storage.path", "\"\" is empty: leave the key out for the default");
    }
    let waiting = UNPERSISTED_BYTES_MAX as u64;
    let [message, file] = [limits.message_bytes_max, storage.gateway_bytes_max].map(show_bytes);
    if limits.memory_max < limits.message_bytes_max + waiting {
        let [memory, least, waiting] =
            [limits.memory_max, limits.message_bytes_max + waiting, waiting].map(show_bytes);
        let text = format!(
            "{memory} is less than {least}: one message of limits.message_bytes_max, {message}, and {waiting} of \
             messages that wait for the flash"
        );
        found.contradict(["limits.memory_max", "limits.message_bytes_max"], text);
    }
    if storage.gateway_bytes_max / 8 < limits.message_bytes_max {
        let text = format!("{file} is less than eight messages of limits.message_bytes_max, {message}");
        found.contradict(["storage.gateway_bytes_max", "limits.message_bytes_max"], text);
    }
    if limits.retained_bytes_max > storage.gateway_bytes_max / 4 {
        let retained = show_bytes(limits.retained_bytes_max);
        let text = format!("{retained} is more than a quarter of storage.gateway_bytes_max, {file}");
        found.contradict(["limits.retained_bytes_max", "storage.gateway_bytes_max"], text);
    }
}
