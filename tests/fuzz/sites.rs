//! What a site sends to a central gateway: status reports and loss receipts.

use gatewayd_documents::Document;
use gatewayd_gateway::{REPORT_BYTES_MAX, parse_loss_receipt, parse_report};

/// What is kept of a report is within the bound, and reads as itself.
pub fn report(input: &[u8]) -> bool {
    let Ok(report) = parse_report(input) else { return parse_loss_receipt(input).is_some() };
    let json = report.to_json();
    assert!(json.len() <= REPORT_BYTES_MAX);
    assert_eq!(parse_report(json.as_bytes()), Ok(report));
    true
}

pub fn examples() -> Vec<Vec<u8>> {
    let head = r#""id":"north","run":"9f3c","sequence":12,"interval_s":300"#;
    let text = r#"é\"\u001b"#.repeat(80);
    let alarms =
        vec![format!(r#"{{"rule":"warm","severity":"info","since_ms":-1,"text":"{text}"}}"#); 17].join(",");
    let examples = [
        format!(
            r#"{{{head},"spool_fill":0.25,"labels":{{"site":"Leeds"}},"later":[1],"uplinks":[{{"name":"a"}}]}}"#
        ),
        format!(
            r#"{{{head},"trial":{{"reason":"{text}"}},"problems":[{{"critical":true}}],"alarms":[{alarms}]}}"#
        ),
        format!(
            r#"{{{head},"system_date":"2026-12-29","confirmed":{{"total":9,"starts":2,"first_write":1,"last_write":7,
            "serials":[{{"first":1,"last":5,"messages":5}}],"first_serial":1,"next_serial":6,"backfill_from_ms":3,
            "backfills":[{{"first":2,"last":5,"messages":4,"from_ms":1,"to_ms":2}}]}}}}"#
        ),
        r#"{"gateway":"north","uplink":"cloud","reason":"queue_bound","messages":20}"#.to_owned(),
    ];
    examples.map(String::into_bytes).to_vec()
}
