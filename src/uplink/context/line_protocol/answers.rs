//! What InfluxDB means when it answers a write with an error, and has stored the rest of it.

use std::time::Duration;

use gatewayd_broker::LossReason;
use gatewayd_config::uplink::Body;
use gatewayd_series::LineType;

use super::{FarEnd, serial_of};
use crate::context::UplinkContext;
use crate::context::parcel::Parcel;
use crate::link::Outcome;
use crate::terms::UplinkOutput;

/// The outcome of a parcel, once the reason of a refusal is understood.
///
/// Points beyond the far end's retention would be refused for ever, so they are a loss. A field that has another
/// type there gets another name, and the parcel is sent again, unless the far end contradicts itself.
pub(crate) fn review(context: &mut UplinkContext<'_>, parcel: &Parcel, outcome: Outcome) -> Outcome {
    let UplinkContext { now, config, .. } = *context;
    if config.body != Body::LineProtocol {
        return outcome;
    }
    let name = &config.name;
    let far_end = FarEnd::of(&mut context.shared.lines.far_ends, config, context.broker);
    if outcome == Outcome::Confirmed {
        far_end.types.note_confirmed(parcel.items.iter().map(serial_of));
        far_end.times.note_confirmed(parcel.items.iter().map(serial_of));
        far_end.keep(now, context.broker, name);
    }
    let Outcome::Refused(reason) = &outcome else { return outcome };
    if let Some((measurement, field, of)) = conflict(reason) {
        let serial = parcel.items.last().map_or(0, serial_of);
        if far_end.types.correct(&mut far_end.writer, (measurement, field, of), serial) {
            let line = crate::terms::reason::printable(&format!(
                "{name}  its remote server has {field} of {measurement} as {}, so other values get a suffix",
                of.name()
            ));
            context.shared.outputs.push_back(UplinkOutput::Notice { troubled: false, line });
            return Outcome::Throttled(reason.clone(), Some(Duration::ZERO));
        }
    } else if let Some(points) = beyond_retention(reason) {
        for item in parcel.items.iter().take(points) {
            context.broker.report_service_loss(
                now,
                &format!("far end of {name}"),
                LossReason::Expired,
                item.bytes(),
            );
        }
        let line = format!(
            "{name}  its remote server has dropped {points} points that are older than its retention"
        );
        context.shared.outputs.push_back(UplinkOutput::Notice { troubled: true, line });
        return Outcome::Confirmed;
    }
    outcome
}

/// Reads `input field "F" on measurement "M" is type A, already exists as type B`.
fn conflict(reason: &str) -> Option<(&str, &str, LineType)> {
    let (_, rest) = reason.split_once("field type conflict: input field \"")?;
    let (field, rest) = rest.split_once("\" on measurement \"")?;
    let (measurement, rest) = rest.split_once("\" is type ")?;
    let (_, rest) = rest.split_once("already exists as type ")?;
    Some((measurement, field, LineType::named(rest.split(|sign: char| !sign.is_alphabetic()).next()?)?))
}

/// Reads `(partial write: points beyond retention policy dropped=N)`. An error that quotes a line has more around it.
fn beyond_retention(reason: &str) -> Option<usize> {
    let (_, error) = reason.split_once('(')?;
    error
        .strip_prefix("partial write: points beyond retention policy dropped=")?
        .strip_suffix(')')?
        .parse()
        .ok()
}
