//! The verb `driver`, and how its answers are shown.

use std::time::Duration;

use crate::argument::word;
use crate::poll::{block, failure_line, listing};
use crate::printer::Layout;
use crate::verb::{Verb, ask, group};
use gatewayd_base::units::show_duration;
use gatewayd_documents::{DriverStatus, DriverTest};
use gatewayd_http::drivers::DriverOperation::{List, Test};
use gatewayd_http::routes::Operation::Driver;

pub(super) const DRIVER: Verb = group(
    "driver",
    "List drivers, such as that for OPC UA, and test them",
    &[
        ask("ls", Driver(List), Layout::Text(list_text)).examples(&["gatewayd driver ls"]),
        ask("test", Driver(Test), Layout::Text(test_text))
            .with(&[word("DRIVER", "Name of the driver")])
            .examples(&["gatewayd driver test press"]),
    ],
);

fn list_text(answer: &[u8]) -> serde_json::Result<String> {
    let drivers: Vec<DriverStatus> = serde_json::from_slice(answer)?;
    if drivers.is_empty() {
        return Ok("no [driver.NAME] is configured\n".to_owned());
    }
    Ok(drivers.iter().map(|driver| block(&driver_lines(driver))).collect())
}

fn driver_lines(driver: &DriverStatus) -> Vec<String> {
    let DriverStatus { name, state, topic, published, skipped, .. } = driver;
    let every = driver.every_ms.map(|ms| format!(" every {}", show_duration(Duration::from_millis(ms))));
    let every = every.unwrap_or_default();

    let mut lines =
        vec![format!("{name}: {state}, on {topic}{every}, {published} published, {skipped} skipped")];
    lines.extend(failure_line(&driver.failures));
    lines.extend(driver.error.iter().chain(&driver.advice).cloned());
    lines
}

fn test_text(answer: &[u8]) -> serde_json::Result<String> {
    let DriverTest { topic, payload, units, warning, .. } = serde_json::from_slice(answer)?;
    let Some(topic) = topic else { return Ok(String::new()) };
    let Some(payload) = payload else {
        return Ok("the driver answers, and has nothing to publish\n".to_owned());
    };

    let mut lines = vec![format!("{topic} would get"), payload];
    lines.extend(listing("units", units.iter().map(|(field, unit)| format!("{field} in {unit}"))));
    lines.extend(warning.map(|warning| format!("warning: {warning}")));
    Ok(block(&lines))
}
