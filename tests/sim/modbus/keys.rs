//! The mistakes and warnings of `[bus.NAME]` and `[poll.NAME]`.

use gatewayd_config::KeyLocations;
use gatewayd_test_support::setup::parse_config;

use super::site::{RTU, RTU_OVER_TCP, TCP, config, poll};

#[test]
fn each_mistake_is_told_once_at_its_key() {
    let on = |bus: &str, keys: &str| format!("{bus}{}", poll(keys, [0]));
    let many: String = (0..5)
        .map(|at| {
            poll(&format!("units = {:?}", Vec::from_iter(1..=250)), [0]).replace(".p]", &format!(".p{at}]"))
        })
        .collect();
    for (text, told) in [
        ("[bus.b]".to_owned(), "bus.b.url: is missing"),
        ("[bus.b]\nurl = '/dev/ttyUSB0'".to_owned(), "is not \"tcp://HOST:502\""),
        ("[bus.b]\nurl = 'tcp://host:0'".to_owned(), "is not \"tcp://HOST:502\""),
        ("[bus.b]\nurl = 'rtu+tcp://host'".to_owned(), "needs the converter's port"),
        ("[bus.b]\nurl = 'rtu:/dev/ttyS0'".to_owned(), "bus.b.line: is missing"),
        (RTU.replace("8E1", "7E1"), "only RTU is supported"),
        (format!("{TCP}rs485 = true"), "bus.b.rs485: is only for a serial port"),
        (format!("{RTU}{}", RTU.replace(".b]", ".c]")), "bus.c.url: is that of [bus.b] too"),
        (on("", "units = 1"), "poll.p.bus: there is no [bus.b]"),
        (on(TCP, "units = []"), "poll.p.units: is missing"),
        (on(TCP, "units = [1, 1]"), "has 1 twice"),
        (on(RTU_OVER_TCP, "units = 0"), "has 0, which on RTU"),
        (on(TCP, "units = [1, 2]\npublish = 'a'"), "needs {unit}"),
        (on(TCP, "units = 1\npublish = '{room}'"), "{room} is unknown here"),
        (format!("{TCP}{}", poll("units = 1", [])), "poll.p.fields: is missing"),
        (on(TCP, "units = 1\nfields.a = { coil = 1, input = 1 }"), "needs exactly one of"),
        (on(TCP, "units = 1\nfields.a = { coil = 1, scale = 2 }"), "is one bit"),
        (on(TCP, "units = 1\nfields.a = { input = 65535, type = 'f32' }"), "ends beyond the last address"),
        (
            on(TCP, "units = 1\nregisters_max = 2\nfields.a = { input = 0, type = 'u64' }"),
            "a value is never split",
        ),
        (
            on(TCP, "units = 1\nregisters_max = 4\nfields.a = { input = 4, scale_factor_at = 0 }"),
            "the 5 registers of a",
        ),
        (on(TCP, "units = 1\nfields.a = { input = 0, scale_factor_at = 125 }"), "spans 126 registers"),
        (on(TCP, "units = 1\nprofile = 'eastron-sdm12'"), "eastron-sdm120"),
        (on(TCP, "units = 1\nprofile_offset = 1"), "the poll has none"),
        (format!("{TCP}{}", poll("units = 1\nfields.a.formula = '1 + 1'", [])), "poll.p.fields"),
        (format!("{RTU}rs485_rts = 'low'"), "needs rs485 = true"),
        ("[bus.b]\nurl = ['tcp://a', 'tcp://a:502']".to_owned(), "has a twice"),
        (on("[bus.b]\nurl = ['tcp://a', 'tcp://b']\n", "units = 1"), "needs {host}"),
        (
            format!("[bus.b]\nurl = {:?}", Vec::from_iter((0..257).map(|at| format!("tcp://h{at}")))),
            "may have 256 URLs",
        ),
        (format!("{TCP}{many}"), "poll.p4.units: are too many"),
    ] {
        let mistakes = parse_config(&text).unwrap_err();
        assert!(mistakes.contains(told) && mistakes.lines().count() == 1, "{text}\n{mistakes}");
    }
}

#[test]
fn what_is_shown_reads_back() {
    for bus in [TCP, RTU, RTU_OVER_TCP, "[bus.b]\nurl = 'tcp://[::1]'\nline = '9600,8n2'\n"] {
        let written = config(&format!("{bus}{}", poll("units = [1, 2]\nfields.on.coil = 3", [0])));
        assert_eq!(config(&written.show_effective()), written);
    }
    let keys = "units = 1\npublish = '{host}'\nprofile = 'sunspec-inverter'\nprofile_offset = 1";
    let written = config(&format!("[bus.b]\nurl = ['tcp://a', 'tcp://b']\n{}", poll(keys, [0])));
    assert_eq!(config(&written.show_effective()), written);
}

#[test]
fn a_line_that_cannot_keep_up_gets_a_warning() {
    let warnings = |polls: &str| {
        gatewayd_modbus::warnings(
            &config(&format!("[ingest.readings]\n{RTU}{polls}")),
            &KeyLocations::default(),
        )
    };
    // Each unit needs 8 + 205 + 7 characters of 11 bits: 126 ms at 19200 baud.
    assert_eq!(warnings(&poll("units = [1, 2, 3, 4, 5, 6]\nevery = '1s'", 0..100)), [""; 0]);
    let slow = warnings(&poll("units = [1, 2, 3, 4, 5, 6, 7, 8]\nevery = '1s'", 0..100));
    assert!(slow[0].starts_with("bus.b: frames and pauses alone need 101 % of its time"), "{slow:?}");
    assert_eq!(warnings(""), ["bus.b: no [poll.NAME] has bus = \"b\", so it is not used"]);
}

#[test]
fn two_devices_in_one_series_get_a_warning() {
    let warnings = |second_host: &str, second_field: u16| {
        let table = |field| poll("units = 1\npublish = 'sensors/meter/{unit}'", [field]);
        let second = table(second_field).replace("p]\nbus = 'b'", "q]\nbus = 'c'");
        let text =
            format!("[ingest.readings]\n{TCP}[bus.c]\nurl = 'tcp://{second_host}'\n{}{second}", table(0));
        gatewayd_modbus::warnings(&config(&text), &KeyLocations::default()).concat()
    };
    assert!(
        warnings("other.test", 0).starts_with("poll.q.publish: [poll.p] publishes h0 on sensors/meter/1 too")
    );
    assert_eq!([warnings("other.test", 1), warnings("meters.test", 0)], ["", ""]);
}

#[test]
fn two_channels_of_one_device_in_one_series_get_a_warning() {
    let first = poll("units = 1\npublish = 'sensors/meter'", [0]);
    let second = first.replace(".p]", ".q]").replace("holding = 0", "holding = 100");
    let config = config(&format!("[ingest.readings]\n{TCP}{first}{second}"));
    let warnings = gatewayd_modbus::warnings(&config, &KeyLocations::default()).concat();
    assert!(warnings.starts_with("poll.q.publish: [poll.p] publishes h0 on sensors/meter too"), "{warnings}");
}

#[test]
fn a_poll_that_nothing_keeps_gets_a_warning() {
    let warnings = |rest: &str| {
        let text = format!("{TCP}{}{rest}", poll("units = [1, 2]\npublish = 'meters/{id}/{unit}'", [0]));
        gatewayd_modbus::warnings(&config(&text), &KeyLocations::default()).concat()
    };
    assert!(
        warnings("[ingest.m]\ntopics = 'meters/+/1'")
            .starts_with("poll.p: no collection stores meters/{id}/2,")
    );
    for rest in [
        "enabled = false",
        "[ingest.m]\ntopics = 'meters/north/+unit'",
        "[bridge.cloud]\nurl = 'mqtt://cloud.test'\ntopics = 'meters/#'",
        "[queue.q]\nbind = [{ key = 'meters.*.#' }]",
    ] {
        assert_eq!(warnings(rest), "", "{rest}");
    }
}
