//! Old methods that forward to what the daemon calls.

use std::time::Duration;

use gatewayd::broker::Envelope;
use gatewayd::config::ListenerKind;
use gatewayd::documents::Selection;
use gatewayd::ingest::{Collector, Taken};
use gatewayd::message::Message;
use gatewayd::uplink::Order;
use gatewayd_config::ListenerProtocol;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::setup::parse_config;

/// A gateway with these tables, to which a connected sensor has sent one reading.
fn world_with_reading(tables: &str) -> World {
    let mut world = World::new(Setup { series: true, ..Setup::of(parse_config(tables).unwrap()) });
    world.send("sensor", "CONNECT client=sensor");
    world.send("sensor", "PUBLISH topic=sensors/a qos=1 id=1 payload=9");
    world.pass(Duration::from_secs(5));
    world
}

#[test]
fn the_gateway_reports_what_its_view_does() {
    let World { gateway, now, .. } = &mut world_with_reading("");
    let all = &Selection::default();
    let figures = gateway.figures(*now);
    assert_eq!((figures.connections, figures.tally.received), ([1, 0, 0], [1, 0, 0]));
    assert_eq!(gateway.status(*now).warnings, gateway.view().status(*now).warnings);
    assert_eq!(gateway.overview(*now), gateway.view().overview(*now));
    assert_eq!(gateway.clients(*now, None, all).total, 1);
    assert_eq!(
        gateway.sessions(*now, None, None, all).rows,
        gateway.view().sessions(*now, None, None, all).rows
    );
    assert_eq!((gateway.losses().len(), gateway.unacknowledged_losses()), (0, 0));

    gateway.shut_down(*now);
    assert_eq!(gateway.disconnects(None, all).rows[0].reason, "shutdown");
}

#[test]
fn the_broker_routes_a_message_without_a_source() {
    let World { gateway, now, .. } = &mut world_with_reading("");
    let before = gateway.broker().published();
    let message = Message::received(*now, "sensors/b", b"1");
    let routed =
        gateway.with_uplinks(*now, |_, context| context.broker.publish(*now, message, Envelope::default()));
    assert_eq!((routed.queues, gateway.broker().published()), (1, before + 1));

    gateway.want_series_flush();
    assert!(!gateway.series_requests(*now).is_empty());
}

#[test]
fn an_uplink_takes_orders_and_each_form_of_its_configuration() {
    let World { gateway, now, .. } = &mut world_with_reading("[uplink.u]\nurl = 'http://cloud.test'");
    assert_eq!(gateway.order_uplink(*now, "u", Order::Pause).unwrap().0.state, "paused");

    let config = parse_config("[uplink.u]\nurl = 'http://other.test'").unwrap();
    gateway.with_uplinks(*now, |uplinks, context| {
        uplinks.configure_site(context, &config);
        uplinks.configure_lines(context, &config, |_| None);
    });
    assert_eq!(gateway.uplinks().config("u").unwrap().urls[0].host, "other.test");

    gateway.with_uplinks(*now, |uplinks, context| uplinks.configure(context, &parse_config("").unwrap()));
    let status = &gateway.uplink_status(*now)[0];
    assert_eq!((status.state.as_str(), status.waiting_messages), ("removed", 1));
}

#[test]
fn a_rule_is_tested_forgets_and_is_removed() {
    let World { gateway, now, setup, .. } = &mut world_with_reading("[rule.warm]\nraise = 'value > 8'");
    assert!(gateway.test_rule(&setup.config, "warm", 0..1).is_some());
    assert_eq!(gateway.forget_series(*now, "warm", "#").unwrap().0, 1);

    assert_eq!(gateway.reconfigure(*now, &parse_config("").unwrap(), (None, None), &[true]), 0);
    assert!(gateway.forget_series(*now, "warm", "#").is_none());
}

#[test]
fn a_collector_takes_routes_and_layouts_in_either_order() {
    let config = parse_config("[ingest.readings]\nfields.v = { byte = 0, type = 'u8' }").unwrap();
    let mut routes_first = Collector::new(config.routes.clone());
    routes_first.set_layouts(config.layouts());
    let mut layouts_first = Collector::new(Vec::new());
    layouts_first.set_layouts(config.layouts());
    layouts_first.set_routes(config.routes.clone());

    let taken = Taken {
        collection: "readings".into(),
        topic: "sensors/a".into(),
        payload: vec![7].into(),
        ..Taken::default()
    };
    for mut collector in [routes_first, layouts_first] {
        assert_eq!(collector.decode(&taken, None).readings[0].payload, r#"{"v":7}"#);
    }
}

#[test]
fn a_listener_has_a_released_kind_that_a_program_may_change() {
    let mut config = parse_config("[listener.amqp]\nkind = 'ws'\n[listener.http]\nkind = 'redis'").unwrap();
    assert_eq!([config.listeners[0].kind, config.listeners[1].kind], [ListenerKind::Ws, ListenerKind::Mqtt]);

    config.listeners[0].kind = ListenerKind::Http;
    assert_eq!(config.listener_settings().next().unwrap().protocol, ListenerProtocol::Http);
}
