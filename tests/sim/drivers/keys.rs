//! The checks of `[driver.NAME]`.

use gatewayd_config::KeyLocations;
use gatewayd_test_support::setup::parse_config;

use super::site::{DRIVER, SETPOINT, config};

#[test]
fn mistakes_are_named() {
    let twin = "[driver.e]\nsocket = '/e'\npublish = 'sensors'\n";
    let many: String = (0..32).map(|n| format!("[driver.n{n}]\nsocket = '/n'\n")).collect();
    for (keys, told) in [
        ("every = '1m'\nsilent = '1m'", "must be longer than every"),
        ("publish = 'a/{unit}'", "{unit}"),
        ("settings = 'a'", "a table"),
        ("[driver.e]", "the path of the driver's socket"),
        ("[driver.e]\nsocket = '/s/control.sock'\n[storage]\npath = '/s'", "is the gateway's own"),
        ("[listener.mqtt]\nbind = 'unix:/run/d.sock'", "is the gateway's own"),
        (&many, "32 drivers"),
        (&format!("{twin}{SETPOINT}"), "one of d, e"),
        (&format!("{SETPOINT}driver = 'e'"), "names no driver"),
        (&format!("{SETPOINT}function = 6"), "only for Modbus"),
    ] {
        let mistakes = parse_config(&format!("{DRIVER}{keys}")).unwrap_err();
        assert!(mistakes.contains(told), "{mistakes}");
    }
}

#[test]
fn the_effective_configuration_reads_back_without_the_secrets() {
    let shown = config(&format!("settings = {{ key.file = '/k', nodes.'a b' = '{{x' }}\n{SETPOINT}"))
        .show_effective();
    assert!(!shown.contains("s3cret"));
    assert_eq!(parse_config(&shown).unwrap().show_effective(), shown);
}

#[test]
fn readings_that_nothing_keeps_get_a_warning() {
    let warnings = |keys| gatewayd_modbus::warnings(&config(keys), &KeyLocations::default()).concat();
    assert!(warnings("publish = 'plant'").starts_with("driver.d: no collection stores plant"));
    assert_eq!(warnings("publish = 'plant'\n[ingest.readings]\ntopics = 'plant/+'"), "");
}
