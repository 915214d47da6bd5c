//! Connections begin and end in the released terms, also those of a protocol that is newer.

use std::time::Duration;

use gatewayd::amqp;
use gatewayd::endpoint::Cause;
use gatewayd::gateway::{Accept, End, Output, Protocol, ProtocolFamily};
use gatewayd::mqtt::connection as mqtt;
use gatewayd_config::ListenerProtocol;
use gatewayd_gateway::{CloseReason, GatewayOutput, Outputs};
use gatewayd_test_support::driver::World;
use gatewayd_test_support::packet::encode;

fn anonymous() -> Accept {
    Accept { allow_anonymous: true, ..Accept::default() }
}

fn next_end(world: &mut World) -> Option<End> {
    loop {
        if let Output::Close { end, .. } = world.gateway.poll_output()? {
            return Some(end);
        }
    }
}

fn next_reason(world: &mut World) -> Option<CloseReason> {
    loop {
        if let GatewayOutput::Close { end, .. } = world.gateway.next_output()? {
            return Some(end);
        }
    }
}

/// Moves the clock, and leaves the outputs to the test.
fn wait(world: &mut World, seconds: u64) {
    world.now.mono = world.now.mono + Duration::from_secs(seconds);
    world.gateway.handle_timeout(world.now);
}

#[test]
fn a_client_of_mqtt_joins_and_leaves() {
    let mut world = World::default();
    let id = world.gateway.accept(world.now, Protocol::Mqtt, anonymous()).unwrap();
    world.gateway.receive(world.now, id, &encode("CONNECT client=a"));
    assert!(matches!(world.gateway.poll_output(), Some(Output::Joined { connection }) if connection == id));

    world.gateway.receive(world.now, id, &encode("DISCONNECT"));
    let end = next_end(&mut world).unwrap();
    assert_eq!((end.family(), end.is_by_peer()), (ProtocolFamily::Mqtt, true));
    assert_eq!(end, End::Mqtt(mqtt::End::Disconnect));
}

#[test]
fn a_silent_client_of_amqp_has_the_time_that_it_was_given() {
    let mut world = World::default();
    let timeout = Duration::from_secs(60);
    world.gateway.accept_with_timeout(world.now, Protocol::AmqpAsRabbitMq, anonymous(), timeout).unwrap();
    wait(&mut world, 50);
    assert_eq!(next_end(&mut world), None);
    wait(&mut world, 20);
    assert_eq!(next_end(&mut world), Some(End::Amqp(amqp::End::HandshakeTimeout)));
}

/// Ends a Redis connection that has sent `input`, once for the library and once for the daemon.
fn check_redis_end(input: &str, finish: fn(&mut World), name: &str, expected: &End) {
    let [mut of_library, mut of_daemon] = [(); 2].map(|()| {
        let mut world = World::default();
        let accept = Accept { allow_anonymous: !input.is_empty(), ..Accept::default() };
        let id = world.gateway.accept_on(world.now, ListenerProtocol::Redis.into(), accept).unwrap();
        world.gateway.receive(world.now, id, input.as_bytes());
        finish(&mut world);
        world
    });
    assert_eq!(next_end(&mut of_library).as_ref(), Some(expected));

    let reason = next_reason(&mut of_daemon).unwrap();
    assert!(matches!(reason, CloseReason::Redis(_)), "{reason:?}");
    assert_eq!((reason.name(), reason.to_string()), (name, expected.to_string()));
    assert_eq!(reason.is_by_peer(), expected.is_by_peer());
}

#[test]
fn a_connection_of_redis_ends_for_the_nearest_released_reason_with_the_same_text() {
    check_redis_end("QUIT\r\n", |_| {}, "closed", &End::Amqp(amqp::End::Closed));
    check_redis_end(
        "",
        |world| wait(world, 60),
        "handshake_timeout",
        &End::Amqp(amqp::End::HandshakeTimeout),
    );

    let foreign = amqp::End::Fault("the client does not speak the protocol of Redis".to_owned());
    check_redis_end("POST / HTTP/1.1\r\n", |_| {}, "foreign", &End::Amqp(foreign));

    let shutdown = End::Amqp(amqp::End::Common(Cause::Shutdown));
    check_redis_end("PING\r\n", |world| world.gateway.shut_down(world.now), "shutdown", &shutdown);

    let take_session = |world: &mut World| {
        let session = world.gateway.connection_infos().next().unwrap().1.client.to_owned();
        let id = world.gateway.accept(world.now, Protocol::Mqtt, anonymous()).unwrap();
        world.gateway.receive(world.now, id, &encode(&format!("CONNECT client={session}")));
    };
    check_redis_end("SUBSCRIBE a\r\n", take_session, "taken_over", &End::Mqtt(mqtt::End::TakenOver));
}
