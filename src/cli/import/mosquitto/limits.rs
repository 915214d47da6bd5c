//! Mosquitto's bounds, log and persistence as `[limits]`, `[queue.session]` and `[log]`.

use std::path::Path;
use std::time::Duration;

use super::conf::{Conf, Options, is_among, words};
use crate::import::draft::Draft;
use gatewayd_base::units::{MIB, TIB, show_bytes, show_duration};
use gatewayd_config::{EXPIRIES, Limits, MESSAGE_BYTES};

/// The largest message that fits the default bounds of queues, memory and store.
const MESSAGE_BYTES_MAX: u64 = 8 * MIB;

/// Options that need no counterpart, because the gateway or systemd does their job anyway.
const NEEDLESS: &str = "persistence_location persistence_file autosave_interval autosave_on_changes pid_file user \
    log_timestamp log_timestamp_format log_dest log_facility log_type set_tcp_nodelay memory_limit dhparamfile tls_keyform";

pub(super) fn convert(conf: &Conf, draft: &mut Draft) {
    let global = &conf.global;
    // To Mosquitto 0 means unbounded. Everything is bounded here, so 0 becomes the widest bound.
    let bound = |key, widest: u64| {
        global.number(key).map(|number| if number == 0 { widest } else { number.min(widest) })
    };
    let message_bytes = message_bytes(global, draft);
    draft.table("limits");
    draft.text("message_bytes_max", message_bytes.map(show_bytes));
    draft.plain("connections_max", connections(conf));
    draft.plain("inflight_max", bound("max_inflight_messages", 65_535));
    draft.text(
        "keep_alive_max",
        global.number("max_keepalive").map(|seconds| show_duration(Duration::from_secs(seconds.min(65_535)))),
    );
    // Without the option Mosquitto keeps a session for ever.
    draft.text(
        "session_expiry_max",
        Some(show_duration(global.get("persistent_client_expiration", expiry).unwrap_or_default())),
    );
    draft.plain("retained_max", (global.flag("retain_available") == Some(false)).then_some(0));

    // Mosquitto sends a copy for each subscription, and Node-RED relies on that.
    draft.table("mqtt");
    draft.text("overlap", Some("copy_each".to_owned()));

    draft.table("queue.session");
    draft.plain("messages_max", bound("max_queued_messages", 1_000_000_000));
    if let Some(bytes) = bound("max_queued_bytes", TIB) {
        let least = message_bytes.unwrap_or_else(|| Limits::default().message_bytes_max);
        if bytes < least {
            draft.note(format!(
                "max_queued_bytes {bytes}: {} is used, the size of the largest message",
                show_bytes(least)
            ));
        }
        draft.text("bytes_max", Some(show_bytes(bytes.max(least))));
    }

    draft.table("log");
    let is_verbose =
        global.all("log_type").any(|line| words(&line.value).any(|word| is_among(word, "all debug")));
    draft.text("level", is_verbose.then_some("debug"));
    draft.plain("connections", global.flag("connection_messages"));
    persistence(conf, draft);
    for options in conf.listeners.iter().chain([global]) {
        options.get(NEEDLESS, Some);
    }
}

fn message_bytes(global: &Options, draft: &mut Draft) -> Option<u64> {
    let written = ["message_size_limit", "max_packet_size"].into_iter().filter_map(|key| global.number(key));
    let Some(bytes) = written.map(|bytes| if bytes == 0 { MESSAGE_BYTES.1 } else { bytes }).min() else {
        draft.note(format!(
            "Mosquitto took messages of any size, and the gateway disconnects a client that sends more than {}: for \
             pictures or firmware, raise limits.message_bytes_max",
            show_bytes(Limits::default().message_bytes_max)
        ));
        return None;
    };
    let used = bytes.clamp(MESSAGE_BYTES.0, MESSAGE_BYTES_MAX);
    if used != bytes {
        draft.note(format!("a largest message of {bytes} bytes: {} is used", show_bytes(used)));
    }
    Some(used)
}

/// The limit of connections. Mosquitto limits each listener and the gateway all together, so it is the sum,
/// provided that each listener has a limit.
fn connections(conf: &Conf) -> Option<u64> {
    let mut bounded = Vec::new();
    let written = conf
        .listeners
        .iter()
        .filter(|options| options.all("listener port bind_address max_connections").next().is_some());
    for options in written {
        let is_unbounded =
            options.get("max_connections", |value| value.starts_with('-').then_some(())).is_some();
        let is_bounded = !is_unbounded && options.all("max_connections").next().is_some();
        bounded.push(is_bounded.then_some(options));
    }
    let bounded: Vec<&Options> = bounded.into_iter().collect::<Option<_>>()?;
    let sum =
        bounded.iter().filter_map(|options| options.number("max_connections")).fold(0, u64::saturating_add);
    (sum > 0).then(|| sum.min(1_000_000))
}

/// Reads a duration of Mosquitto: a number with h, d, w, m (months) or y.
fn expiry(value: &str) -> Option<Duration> {
    let word = words(value).next()?;
    let units = [('h', 1), ('d', 24), ('w', 24 * 7), ('m', 24 * 30), ('y', 24 * 365)];
    let (count, hours) =
        units.into_iter().find_map(|(unit, hours)| Some((word.strip_suffix(unit)?, hours)))?;
    Some(Duration::from_secs(count.parse::<u64>().ok()?.saturating_mul(hours * 3600)).min(EXPIRIES.1))
}

fn persistence(conf: &Conf, draft: &mut Draft) {
    if conf.global.flag("persistence retained_persistence") == Some(true) {
        let folder = conf.path(&conf.global, "persistence_location").unwrap_or_default();
        let file =
            folder.join(Path::new(conf.global.get("persistence_file", Some).unwrap_or("mosquitto.db")));
        draft.note(format!(
            "to bring retained messages and sessions along, stop Mosquitto, and before the gateway starts run: \
             gatewayd import mosquitto-db {}",
            conf.locate(&file.to_string_lossy()).display()
        ));
    }
}
