//! Ten thousand rounds of coming and going, each under new names, after which every account is where it
//! began.

use bytes::Bytes;
use gatewayd_base::message::Message;
use gatewayd_codec::amqp091::FieldTable;
use gatewayd_codec::amqp091::method::basic;
use gatewayd_config::Config;
use gatewayd_test_support::accounts;

use super::{Machine, bind, declare, delete, method, publish};

/// What is left of the allowance for filters, wills and declarations: the largest will that would be taken.
pub(super) fn allowance_bytes(machine: &Machine) -> usize {
    let zeros = Bytes::from(vec![0; 1 << 24]);
    let fits = |bytes| {
        machine
            .gateway
            .broker()
            .may_register_will(&Message { body: zeros.slice(..bytes), ..Message::default() })
    };
    (0..24).rev().fold(0, |found, bit| if fits(found | 1 << bit) { found | 1 << bit } else { found })
}

/// Wills, subscriptions and shares, left in each way that there is.
fn subscribe_and_leave(machine: &mut Machine, name: &str) {
    let connect =
        format!("CONNECT client={name} keep_alive=5 will_topic=w/{name} will_qos=1 will_payload=gone");
    let subscribe = format!("SUBSCRIBE id=1 filter={name}/+/# qos=1 filter=$share/{name}/s/{name} qos=1");
    let unsubscribe = format!("UNSUBSCRIBE id=2 filter=$share/{name}/s/{name}");
    let publish = format!("PUBLISH topic=s/{name} qos=2 id=3 payload=x");
    machine.mqtt(&[&connect, &subscribe, &publish, "DISCONNECT"]);
    machine.mqtt(&[&format!("{connect} clean=0"), &subscribe, &publish, &unsubscribe]);
    // Takes the session over, ends it, and falls silent.
    machine.mqtt(&[&connect, &subscribe]);
}

fn be_refused(machine: &mut Machine, name: &str) {
    machine.mqtt(&["CONNECT client=\"\" clean=0"]);
    machine.mqtt(&[&format!("CONNECT version=5 client={name}"), "PUBLISH topic=a/# payload=x"]);
    let torn = machine.mqtt(&["HEX 10 40 00"]);
    machine.gateway.peer_closed(machine.now, torn);
}

fn follow_a_retained_value(machine: &mut Machine, name: &str) {
    let follower = machine.gateway.follow(&format!("{name}/#")).expect("the filter is valid");
    let clear = format!("PUBLISH topic={name}/v qos=1 id=1 retain=1");
    machine.mqtt(&[&format!("CONNECT client={name}"), &format!("{clear} payload=x"), &clear, "DISCONNECT"]);
    assert_eq!(std::iter::from_fn(|| machine.gateway.poll_followed()).count(), 2);
    machine.gateway.unfollow(follower);
}

fn declare_and_consume(machine: &mut Machine, name: &str) {
    let (client, delivered) = (machine.amqp(), machine.gateway.broker().counters().delivered);
    for (queue, exclusive) in [(name, false), (&format!("{name}-own"), true)] {
        let consume = basic::Consume {
            queue,
            consumer_tag: queue,
            no_local: false,
            no_ack: false,
            exclusive: false,
            no_wait: false,
            arguments: FieldTable::EMPTY,
        };
        machine.send(
            client,
            &[declare(queue, exclusive), bind(queue, "amq.topic", name), method(1, &consume)].concat(),
        );
    }
    machine.send(
        client,
        &[publish("amq.topic", name), delete(name), bind("missing", "amq.topic", name)].concat(),
    );
    assert_eq!(machine.gateway.broker().counters().delivered, delivered + 2);
    machine.gateway.peer_closed(machine.now, client);
}

/// Plays rounds and comes to rest. Returns the accounts, and the number of fields and elements in the whole
/// machine, which also shows a leak in a table that no figure names.
fn play(machine: &mut Machine, rounds: std::ops::Range<usize>) -> (String, usize) {
    let kinds = [subscribe_and_leave, be_refused, follow_a_retained_value, declare_and_consume];
    for (round, kind) in rounds.zip(kinds.iter().cycle()) {
        kind(machine, &format!("r{round:05}"));
        machine.round();
        machine.pass(1000);
    }
    machine.pass(3_600_000);
    let status = machine.gateway.broker().status();
    assert_eq!([status.sessions, status.named_queues, status.subscriptions, status.retained], [0; 4]);
    assert_eq!(
        [accounts::queued(machine.gateway.broker()), status.memory_bytes, status.retained_bytes],
        [0; 3]
    );
    assert!(status.flash_bytes_live < 8192, "only settlements since the last checkpoint: {status:?}");
    let accounts = format!(
        "allowance {}, input {}",
        allowance_bytes(machine),
        machine.gateway.view().figures(machine.now).input_bytes
    );
    (accounts, format!("{:?}", machine.gateway).matches(',').count())
}

#[test]
fn after_ten_thousand_rounds_every_account_is_where_it_began() {
    let mut machine = Machine::new(&Config::default());
    let (at_first, _) = play(&mut machine, 0..0);
    // Bounded lists, such as that of the last refusals, fill up.
    let (_, warm) = play(&mut machine, 0..2_000);
    let (at_last, elements) = play(&mut machine, 2_000..10_000);
    // A leak in one kind of round adds 2 000; the rows that wait for a checkpoint vary by a few hundred.
    assert!(
        at_last == at_first && elements < warm + 1_000,
        "{at_first} became {at_last}; {warm} elements became {elements}"
    );
}
