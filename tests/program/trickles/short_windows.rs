//! The summaries of a counter in windows that are shorter than the time by which a step counts before its reading.

use std::time::Duration;

use serde_json::{Value, json};

use super::ahead::Ahead;
use super::records::{ROUTE, real_now_ms, total, verb};
use crate::daemon::{program, wait_until};
use crate::support::http::get;
use crate::support::mqtt::Client;

#[test]
fn no_summary_precedes_the_first_reading_and_a_lone_step_keeps_its_own() {
    let rule = "[rule.short]\nevery = '10s'\nkeep = '9d'\nfields = { used = 'increase(value)' }";
    let mut gateway = Ahead::new("short-windows", &format!("{ROUTE}{rule}"));
    gateway.start(program());
    let first_ms = real_now_ms() / 10_000 * 10_000;
    let mut meter = Client::new(&gateway.daemon);
    let mut send = |seconds: i64, value: i64| {
        meter.publish("sensors/m", json!({"ts": first_ms + seconds * 1000, "value": value}).to_string());
    };
    [(0, 100), (1, 101), (2, 103)].into_iter().for_each(|(seconds, value)| send(seconds, value));
    gateway.pass(Duration::from_secs(61));
    send(61, 110);
    for _ in 0..3 {
        gateway.pass(Duration::from_secs(70));
        verb(&gateway.daemon, "delete short --topic none");
    }
    wait_until("the steps are summarised", || total(&gateway.daemon, "short", "sum(used)") == 10);

    let rows = get(&gateway.daemon, "/api/v1/collections/short/query?format=json").json();
    let pair = |row: &Value| json!([(row["time"].as_i64().unwrap() - first_ms) / 1000, row["used"]]);
    let summaries: Vec<Value> = rows.as_array().unwrap().iter().map(pair).collect();
    assert_eq!(summaries[..2], [json!([0, 3]), json!([40, 7])], "{rows}");
}
