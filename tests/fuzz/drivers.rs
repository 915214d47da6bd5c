//! The gateway's side of a driver that prints anything, while a write waits for its reply.

use gatewayd_base::polling::{Context, LinkEvent};
use gatewayd_base::time::Mono;
use gatewayd_base::units::MINUTE;
use gatewayd_base::write::{WriteId, WriteTerms};
use gatewayd_drivers::{DriverOutput, DriverWrite, Drivers};
use gatewayd_ingest::binary::Scalar;
use gatewayd_series::document::check;
use gatewayd_test_support::setup::parse_config;

/// The first byte chooses the size of the pieces in which the others arrive.
pub fn lines(input: &[u8]) -> bool {
    let Some((size, output)) = input.split_first() else { return false };
    let context = Context { now: Mono(1), is_held_back: false };
    let mut drivers = Drivers::default();
    drivers.configure(&parse_config("[driver.d]\nsocket = '/d'").expect("it is sound"), "gw");
    drivers.advance(context);
    let Some(DriverOutput::Open { link, .. }) = drivers.poll_output() else { panic!("it connects at once") };
    drivers.handle(context, link, LinkEvent::Opened);

    let terms = WriteTerms {
        expires_at: context.now + MINUTE,
        verify: MINUTE,
        always: false,
        waiting_since: context.now,
        polls_after: true,
    };
    let write =
        DriverWrite { driver: "d", topic: "sensors/d", field: "t", value: &Scalar::parse("0.1"), terms };
    drivers.begin_write(WriteId(1), write).expect("it is connected");
    drivers.release_write(context, WriteId(1));

    for piece in output.chunks(usize::from(*size) + 1) {
        drivers.handle(context, link, LinkEvent::Received(piece));
    }
    drivers.handle(context, link, LinkEvent::Ended("reset"));

    while let Some(reading) = drivers.poll_reading() {
        assert!(
            format!("{}/", reading.topic).starts_with("sensors/d/") && !reading.topic.contains(['+', '#'])
        );
        assert_eq!(str::from_utf8(&reading.body).map(check), Ok(Ok(())));
    }
    assert!(drivers.troubles(context.now).iter().all(|trouble| !trouble.what.contains(char::is_control)));
    drivers.status(context.now)[0].published > 0
}

pub fn examples() -> Vec<Vec<u8>> {
    let first_lines = [
        r#"{"_topic": "a/b", "x": [1, {}], "_units": {"x": "\u00b0C"}, "_errors": {"y": "timeout"}}"#,
        r#"{"_problem": "no device"}"#,
        r#"{"_reply": 1, "value": 2e3, "previous": "off"}"#,
        r#"{"_reply": 1, "refused": "locked", "unknown": null}"#,
        r#"{"_reply": 1, "unknown": "no answer", "written": true}"#,
        r#"{"x": 1, "accepts": [], "_test_warning": "not protected"}"#,
    ];
    first_lines.map(|line| format!("\x07{line}\n{{\"t\":0.1}}\r\n").into_bytes()).into()
}
