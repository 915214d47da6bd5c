//! Writes the notices of the core to the log.

use gatewayd_gateway::{Notice, Severity};

/// Logs each notice with its field.
#[inline]
pub(super) fn log(notices: Vec<Notice>) {
    for notice in notices {
        log_one(&notice);
    }
}

#[cold]
fn log_one(Notice { severity, message, field }: &Notice) {
    // The log knows the names of a line's fields in advance, and leaves out those without a value.
    let values = ["note", "days", "error", "why", "damage"].map(|known| match field {
        Some((name, value)) if *name == known => Some(value.as_str()),
        _ => None,
    });
    debug_assert_eq!(values.iter().any(Option::is_some), field.is_some(), "{field:?} is not known here");
    let [note, days, error, why, damage] = values;
    match severity {
        Severity::Info => tracing::info!(note, days, error, why, damage, "{message}"),
        Severity::Warning => tracing::warn!(note, days, error, why, damage, "{message}"),
        Severity::Error => tracing::error!(note, days, error, why, damage, "{message}"),
    }
}
