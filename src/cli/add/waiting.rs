//! `device add --wait`: waits until the new device has sent a reading or has a fault.

use std::time::Duration;

use super::{Change, Failure, print_lines};
use gatewayd_base::units::show_duration;
use gatewayd_documents::Status;
use gatewayd_documents::{DeviceDetails, Document};
use gatewayd_host::client::pause;
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_host::zones;
use gatewayd_http::devices::DeviceOperation::Show;
use gatewayd_http::routes::Operation;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long to wait after a message has arrived before asking for the verdict, so that the gateway can decode
/// the message.
const DECODING_TIME: Duration = Duration::from_millis(500);

/// Waits for a reading or a fault, and prints the device's verdict. A fault makes the command fail.
pub(super) fn wait(
    change: &Change<'_>,
    name: &str,
    timeout: Duration,
    io: &mut Io<'_>,
) -> Result<(), Failure> {
    writeln!(io.out, "\nwaiting up to {} for a message", show_duration(timeout))?;
    io.out.flush()?;
    // What the device did before it had its login is no verdict on that login.
    let since_ms = change.status.as_ref().map_or(0, |status| status.clock.now_ms);
    let is_new = |at_ms: Option<i64>| at_ms.is_some_and(|at_ms| at_ms >= since_ms.cast_signed());
    let was_refused =
        |details: &DeviceDetails| details.refusals.iter().any(|refusal| refusal.last_at_ms >= since_ms);
    let has_result = |details: &DeviceDetails| {
        details.others.iter().chain([&details.device]).any(|device| is_new(device.last_at_ms))
            || details.device.fault && (is_new(details.device.since_ms) || was_refused(details))
    };
    let show = || change.get::<DeviceDetails>(Operation::Device(Show), &[name], &[]);

    let mut told = Vec::new();
    for _ in 0..=timeout.as_millis() / POLL_INTERVAL.as_millis() {
        change.check_signals()?;
        match show() {
            Ok(details) if has_result(&details) => {
                pause(DECODING_TIME);
                let details = show()?;
                let status = change.get::<Status>(Operation::Status, &[], &[]);
                let zone = status.ok().and_then(|status| zones::of_gateway(&status.clock.time_zone));
                let text = crate::device::details_text(details.to_json().as_bytes(), zone.as_ref());
                write!(io.out, "\n{}", text.map_err(|error| error.to_string())?)?;
                return if details.device.fault { Err(format!("{name} has a fault").into()) } else { Ok(()) };
            }
            // A failed handshake has no name, and a denied announcement does no harm, so neither ends the wait.
            Ok(details) => {
                for refusal in details.refusals.into_iter().filter(|refusal| refusal.last_at_ms >= since_ms) {
                    let note =
                        format!("note: a client at {} was refused: {}", refusal.address, refusal.reason);
                    if !told.contains(&note) {
                        print_lines(std::slice::from_ref(&note), io)?;
                        io.out.flush()?;
                        told.push(note);
                    }
                }
            }
            Err(failure @ Failure(Exit::Unreachable, _)) => return Err(failure),
            Err(_) => {}
        }
        pause(POLL_INTERVAL);
    }
    let [show, errors] =
        [&["device", "show", name][..], &["client", "errors"]].map(|words| change.command_line(words));
    Err(format!(
        "no reading from {name} within {}; its login stays. See `{show}` and `{errors}`",
        show_duration(timeout)
    )
    .into())
}
