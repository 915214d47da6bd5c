//! How the steps of an uplink's test are shown, for `uplink test` and `uplink add`.

use serde_json::Value;

use gatewayd_host::display::printable;

/// The line of one step. The first step of each URL also has that URL above it.
pub(super) fn step_text(step: &Value) -> String {
    let [url, name, detail] =
        ["url", "step", "detail"].map(|member| printable(step[member].as_str().unwrap_or_default()));
    if name == "settings" {
        return format!("note: {detail}\n");
    }
    let head = if name == "name" { format!("{url}\n") } else { String::new() };
    let result = if step["ok"] == true { "ok" } else { "FAILED" };
    format!("{head}  {result:6}  {name:8}  {:>5} ms  {detail}\n", step["took_ms"].to_string())
}
