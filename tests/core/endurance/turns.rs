//! No single call into the machine does unbounded work, and what is put off is done in full.

use gatewayd::config::Config;

use super::{Machine, bind, declare, delete, publish};
use crate::support::packet;

fn fanout(config: &Config, queues: usize) -> (Machine, gatewayd::ids::ConnectionId) {
    let mut machine = Machine::new(config);
    let owner = machine.amqp();
    for name in (0..queues).map(|number| format!("q{number}")) {
        machine.send(owner, &[declare(&name, true), bind(&name, "amq.topic", "#")].concat());
    }
    (machine, owner)
}

#[test]
fn publishers_to_a_wide_fanout_take_turns_and_a_ping_passes_between() {
    let (mut machine, by_amqp) = fanout(&Config::default(), 200);
    let [by_mqtt, bystander] = ["CONNECT client=a", "CONNECT client=b"].map(|text| machine.mqtt(&[text]));
    machine.received(bystander);
    machine.send(by_amqp, &publish("amq.topic", "t").repeat(300));
    machine.send(by_mqtt, &packet::encode("PUBLISH topic=t payload=x").repeat(300));
    assert!(!machine.gateway.wants_read(by_amqp) && !machine.gateway.wants_read(by_mqtt));
    let mut before = 0;
    while before < 600 * 200 {
        let copies = machine.gateway.broker().counters().queued;
        assert!((1..15_000).contains(&(copies - before)), "{before} copies, then {copies}");
        before = copies;
        machine.send(bystander, &packet::encode("PINGREQ"));
        assert_eq!(machine.received(bystander), ["PINGRESP"]);
        machine.step();
    }
    assert!(machine.gateway.wants_read(by_amqp) && machine.gateway.wants_read(by_mqtt));
}

#[test]
fn memory_max_holds_however_wide_the_fanout() {
    let mut config = Config::default();
    config.limits.memory_max = 1 << 20;
    let (mut machine, publisher) = fanout(&config, 500);
    machine.send(publisher, &publish("amq.topic", "t").repeat(100));
    machine.pass(0);
    let status = machine.gateway.broker().status();
    assert_eq!(status.queued + status.counters.lost, 50_000);
    assert!(status.memory_bytes <= 1 << 20, "{status:?}");
}

#[test]
fn many_bindings_go_in_slices_and_a_new_queue_inherits_none() {
    let mut machine = Machine::new(&Config::default());
    let client = machine.amqp();
    machine.send(client, &declare("q", false));
    let before = super::rounds::allowance_bytes(&machine);
    for number in 1000..6000 {
        machine.send(client, &bind("q", "amq.direct", &number.to_string()));
    }
    machine.send(client, &[delete("q"), declare("q", false), publish("amq.direct", "5999")].concat());
    assert_eq!(machine.gateway.broker().counters().unrouted, 1);
    assert_eq!(machine.pass(0), 9);
    assert_eq!(super::rounds::allowance_bytes(&machine), before);
}

#[test]
fn many_retained_values_come_in_slices_each_once_and_as_they_are_by_then() {
    let mut config = Config::default();
    config.limits.retained_max = 30_000;
    let mut machine = Machine::new(&config);
    let publisher = machine.mqtt(&["CONNECT client=publisher"]);
    let value = |number| packet::encode(&format!("PUBLISH topic=v/{number:05} retain=1 payload=x"));
    machine.send(publisher, &(0..=25_000).flat_map(value).collect::<Vec<_>>());
    let reader = machine.mqtt(&["CONNECT client=reader", "SUBSCRIBE id=1 filter=# qos=0"]);
    machine.mqtt(&["CONNECT client=leaver", "SUBSCRIBE id=1 filter=# qos=0", "DISCONNECT"]);
    let heir = machine.mqtt(&["CONNECT client=heir"]);
    let mut packets = machine.received(reader).split_off(2);
    assert_eq!(packets.len(), 10_000);
    machine.send(publisher, &packet::encode("PUBLISH topic=v/25000 retain=1"));
    assert_eq!(machine.received(reader).len(), 1);
    machine.pass(0);
    packets.extend(machine.received(reader));
    assert_eq!(packets.len(), 25_000);
    assert!(packets.iter().zip(0..).all(|(text, number)| text.contains(&format!("v/{number:05}"))));
    assert_eq!(
        machine.received(heir).len(),
        1,
        "the next session in the leaver's place gets its CONNACK alone"
    );
}
