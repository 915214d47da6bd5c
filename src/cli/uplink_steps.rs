//! How the steps of an uplink's test are shown, for `uplink test` and `uplink add`.

use serde_json::Value;

use gatewayd_host::display::printable;

/// Renders one step of the test as a line. The first step for each URL is preceded by a line with that URL.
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
