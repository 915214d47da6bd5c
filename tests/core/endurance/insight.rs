//! The operator's lists with many clients, and the hour of traffic of a gateway that is mostly idle.

use gatewayd_config::Config;
use gatewayd_gateway::{Inspector, Listing};

use super::{Machine, bind, declare};

/// Takes all steps of a listing. Returns its result and the number of steps.
fn complete<T>(machine: &mut Machine, mut listing: Listing<T>) -> (T, usize) {
    (1..).find_map(|steps| Some((listing.step(&mut machine.gateway, machine.now)?, steps))).expect("it ends")
}

#[test]
fn four_thousand_devices_are_listed_in_steps_and_their_disconnects_outlast_other_clients() {
    let mut machine = Machine::new(&Config::default());
    for number in 0..4000 {
        let connect = format!("CONNECT client=device-{number:04} clean=0");
        let subscribe = format!("SUBSCRIBE id=1 filter=commands/{number}/# qos=1");
        let publish = format!("PUBLISH topic=plant/{number} payload=1");
        machine.mqtt(&[&connect, &subscribe, &publish, "DISCONNECT"]);
    }
    for number in 0..2000 {
        machine.mqtt(&[&format!("CONNECT client=tool-{number}"), "DISCONNECT"]);
    }
    let Machine { gateway, now } = &mut machine;
    let sessions = gateway.view().sessions(*now, Some(false), None, &Default::default());
    assert_eq!(sessions.rows.iter().filter(|session| session.last_disconnect.is_some()).count(), 4000);
    let disconnects = gateway.view().disconnects(None, &Default::default());
    assert_eq!(disconnects.rows[0].client_identifier, "tool-1999");
    assert!((4500..5500).contains(&disconnects.total), "{}", disconnects.total);

    let listing = Listing::subscriptions(gateway, *now, None, None, Default::default()).expect("no topic");
    let (subscriptions, steps) = complete(&mut machine, listing);
    assert_eq!((subscriptions.total, steps), (4000, 8));
    let listing = Listing::topic_tree(None, Default::default(), Inspector::default());
    let (tree, steps) = complete(&mut machine, listing);
    assert_eq!((tree.rows[0].topics_below, steps), (4000, 8));
}

#[test]
fn a_list_of_bindings_goes_on_when_a_queue_is_deleted_between_its_steps() {
    let mut machine = Machine::new(&Config::default());
    let client = machine.amqp();
    for queue in ["first", "second"] {
        machine.send(client, &declare(queue, false));
        for key in 0..700 {
            machine.send(client, &bind(queue, "amq.direct", &format!("k.{key}")));
            machine.pass(0);
        }
    }
    let mut listing = Listing::bindings(&machine.gateway, None, None, Default::default());
    assert!(listing.step(&mut machine.gateway, machine.now).is_none());
    machine.send(client, &super::delete("first"));
    let (bindings, _) = complete(&mut machine, listing);
    let of_second = bindings.rows.iter().filter(|binding| binding.destination == "second");
    assert_eq!((of_second.count(), bindings.total), (700, 512 + 700));
}

#[test]
fn the_hour_of_traffic_has_each_message_in_its_minute_and_needs_no_timer() {
    let mut machine = Machine::new(&Config::default());
    let client = machine.mqtt(&["CONNECT client=a keep_alive=0"]);
    let publish = gatewayd_test_support::packet::encode_for("PUBLISH topic=a payload=1", false);
    for (wait_minutes, count) in [(0, 9), (30, 2), (1, 3), (44, 4)] {
        machine.pass(wait_minutes * 60_000);
        if wait_minutes > 0 {
            assert_eq!(machine.gateway.poll_timeout(), None);
        }
        (0..count).for_each(|_| machine.send(client, &publish));
    }
    machine.pass(20_000);
    machine.gateway.refresh_rates(machine.now);
    let overview = machine.gateway.view().overview(machine.now);
    let busy = overview.minutes.iter().enumerate().filter(|(_, minute)| minute.received > 0);
    let busy: Vec<_> = busy.map(|(at, minute)| (at, minute.received)).collect();
    assert_eq!(busy, [(14, 2), (15, 3), (59, 4)]);
    assert!(overview.minutes.iter().all(|minute| minute.connections == 1));
    assert_eq!((overview.recent.received, overview.recent.length_ms), (4, 20_000));
    assert_eq!(overview.minutes[59].start_at_ms, machine.now.wall.0 - 20_000);
}
