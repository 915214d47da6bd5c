//! The batches of other gateways are unpacked in turns, and other clients are served between those.

use gatewayd_codec::amqp091::encode_content;
use gatewayd_codec::amqp091::method::basic;
use gatewayd_codec::batch::gzip;
use gatewayd_config::Config;
use gatewayd_test_support::packet;

use super::{Machine, method};

const TOPIC: &str = "$batch/g/u";

fn line(text: &str) -> Vec<u8> {
    format!("{{\"id\":\"1\",\"topic\":\"t\",\"time\":1,\"text\":\"{text}\"}}\n").into()
}

/// A PUBLISH of MQTT 3.1.1 with QoS 1 and the identifier 1.
fn by_mqtt(body: &[u8]) -> Vec<u8> {
    let rest = [&[0, 10], TOPIC.as_bytes(), &[0, 1], body].concat();
    let mut packet = vec![0x32];
    gatewayd_base::message::record::put_integer(&mut packet, rest.len() as u64);
    [packet, rest].concat()
}

fn by_amqp(body: &[u8]) -> Vec<u8> {
    let [exchange, routing_key] =
        ["amq.topic", "$batch.g.u"].map(|name| name.try_into().expect("it is short"));
    let mut bytes = method(1, &basic::Publish { exchange, routing_key, mandatory: false, immediate: false });
    encode_content(&mut bytes, 1, &[0, 0], body, 4096).expect("the content is valid");
    bytes
}

/// Bodies with one message that take much work: by the bytes that come out, by blank lines, and by empty blocks.
fn costly_bodies() -> [Vec<u8>; 3] {
    let one = gzip(&line("x"));
    let spaces = gzip(&[vec![b' '; 16_000], vec![b'\n']].concat()).repeat(100);
    let blocks = [&one[..10], &[2, 8, 32, 128, 0].repeat(500), &one[10..]].concat();
    [[spaces, one].concat(), [vec![b'\n'; 120_000], line("x")].concat(), blocks]
}

#[test]
fn a_costly_batch_takes_many_turns_and_keeps_its_place_among_the_messages_of_its_connection() {
    for (body, is_amqp) in costly_bodies().iter().flat_map(|body| [(body, false), (body, true)]) {
        let mut machine = Machine::new(&Config::default());
        let bystander = machine.mqtt(&["CONNECT client=b", "SUBSCRIBE id=1 filter=t qos=0"]);
        machine.received(bystander);
        let sender = if is_amqp { machine.amqp() } else { machine.mqtt(&["CONNECT client=a"]) };
        let packed = if is_amqp { by_amqp } else { by_mqtt };
        machine.send(sender, &[packed(body), packed(&line("y"))].concat());
        for _ in 0..3 {
            assert!(machine.step() && !machine.gateway.wants_read(sender));
            machine.send(bystander, &packet::encode("PINGREQ"));
            assert_eq!(machine.received(bystander), ["PINGRESP"]);
        }
        machine.pass(0);
        assert_eq!(
            machine.received(bystander),
            ["x", "y"].map(|text| format!("PUBLISH topic=t qos=0 payload=\"{text}\""))
        );
        assert!(machine.gateway.wants_read(sender));
    }
}

#[test]
fn waiting_batches_count_against_memory_max_and_end_with_their_connections() {
    let mut config = Config::default();
    config.limits.memory_max = 1 << 20;
    let mut machine = Machine::new(&config);
    let subscriber = machine.mqtt(&["CONNECT client=b", "SUBSCRIBE id=1 filter=t qos=0"]);
    for _ in 0..2 {
        machine.received(subscriber);
        let senders = ["0", "1", "2", "3"].map(|text| {
            let sender = machine.mqtt(&[&format!("CONNECT client=g{text}")]);
            machine.send(
                sender,
                &by_mqtt(&[[vec![b' '; 999], vec![b'\n']].concat().repeat(300), line(text)].concat()),
            );
            sender
        });
        assert_eq!(senders.map(|sender| machine.gateway.awaits_turn(sender)), [true, true, true, false]);
        machine.gateway.set_turn_work(1000);
        machine.step();
        machine.gateway.peer_closed(machine.now, senders[0]);
        machine.pass(0);
        assert_eq!(
            machine.received(subscriber),
            ["1", "2"].map(|text| format!("PUBLISH topic=t qos=0 payload=\"{text}\""))
        );
    }
}
