//! The uplink over AMQP 1.0: to RabbitMQ 4, to a second gatewayd, and to a model of Azure's rules.

use std::net::SocketAddr;

use super::far_ends::RabbitMq;
use super::schedules::{FarEnd, run_schedules};
use super::{QUICK, bodies, cloud, drain, sense, verb, wait_until};
use crate::authority::Secured;
use crate::daemon::{Daemon, free_address};
use crate::mosquitto::{messages, publish, subscribe};
use crate::tool::Tool;

const AMQP10: &str = "protocol = 'amqp10'\n";

/// `tests/interop/programs/azure_model.py`.
struct Azure {
    address: SocketAddr,
    model: Tool,
    /// Lends its folder.
    _host: Daemon,
}

impl Azure {
    fn started() -> Self {
        let (host, address) = (Daemon::new("uplink-azure", ""), free_address());
        let model = crate::python::start(
            &host,
            "azure_model.py",
            &[&address.ip().to_string(), &address.port().to_string()],
        );
        model.wait_for("listening");
        Self { address, model, _host: host }
    }
}

fn table_for_azure(address: SocketAddr, entity: &str) -> String {
    format!("[uplink.cloud]\nurl = 'amqp://rule:c2VjcmV0@{address}/{entity}'\n{AMQP10}auth = 'sas'\n")
}

impl FarEnd for Azure {
    fn address(&self) -> SocketAddr {
        self.address
    }

    fn prepare(&mut self, _: &Daemon, name: &str, proxy: SocketAddr) -> String {
        table_for_azure(proxy, name)
    }

    fn collect(&mut self, _: &Daemon, name: &str) -> Vec<String> {
        let output = self.model.output();
        assert!(!output.contains("Traceback"), "{output}");
        output.lines().filter_map(|line| Some(line.strip_prefix(name)?.trim().to_owned())).collect()
    }
}

/// Headers, a released message, a full queue and a down-link.
fn a_broker_answers_as_expected(far: SocketAddr) {
    let mut edge = Daemon::new(
        "uplink-amqp10",
        &format!("[uplink.cloud]\nurl = 'amqp://{far}'\n{AMQP10}{QUICK}downlink.queue = 'down'"),
    );
    cloud(
        &edge,
        far,
        &["bind", "small", "sensors.small", r#"{"x-max-length": 1, "x-overflow": "reject-publish"}"#],
    );
    cloud(&edge, far, &["bind", "down", "valve", "{}"]);
    cloud(&edge, far, &["publish", "down", "valve", "stale", "604800"]);
    edge.start_listening();
    let actuator = subscribe(&edge, &["-t", "cmd/#", "-v", "-C", "1"]);
    cloud(&edge, far, &["publish", "down", "valve", "open", "0"]);
    assert_eq!(messages(&actuator.succeed()), ["cmd/valve open"]);
    verb(&edge, "uplink test cloud").unwrap();
    sense(&edge, "sensors/unbound", 0..1);
    wait_until(&edge, |uplink| uplink["returned"] == 1);
    sense(&edge, "sensors/small", 0..2);
    wait_until(&edge, |uplink| uplink["state"] == "throttled");
    assert_eq!(drain(&edge, far, "small")[0]["headers"]["x-topic"], "sensors/small");
    wait_until(&edge, |uplink| uplink["confirmed"] == 2);
}

#[test]
fn rabbitmq_4_gets_every_reading() {
    let mut rabbit = RabbitMq::started(true);
    rabbit.keys = AMQP10;
    // RabbitMQ can lose a binding that was made just before kill -9, so that of the schedule with the kill is
    // made early.
    rabbit.prepare(&Daemon::new("uplink-early", ""), "s2001", rabbit.address);
    a_broker_answers_as_expected(rabbit.address);
    run_schedules(&mut rabbit, 2000);
}

#[test]
fn a_second_gatewayd_answers_as_rabbitmq_does() {
    // Its default collection would take the reading that no queue is to want.
    let far = Daemon::started("uplink-far", "[ingest.readings]\ntopics = ['other']");
    a_broker_answers_as_expected(far.amqp());
}

#[test]
fn the_model_of_azure_gets_every_reading() {
    run_schedules(&mut Azure::started(), 6000);
}

#[test]
fn batches_throttling_and_idleness_at_azure_lose_nothing() {
    let mut azure = Azure::started();
    let edge = Daemon::started(
        "uplink-hub",
        &format!(
            "{}{QUICK}batch = {{ messages = 5, wait = '300ms' }}",
            table_for_azure(azure.address, "hub")
        ),
    );
    sense(&edge, "sensors/a", 0..5);
    azure.model.wait_for("a batch of 5");
    azure.model.wait_for("closed as idle");
    for body in [&"x".repeat(9000), "busy"] {
        publish(&edge, &["-t", "sensors/a", "-q", "1", "-m", body]);
    }
    wait_until(&edge, |uplink| uplink["confirmed"] == 6 && uplink["parked_by"]["refused"] == 1);
    assert_eq!(azure.collect(&edge, "hub"), ["0", "1", "2", "3", "4", "busy"]);
}

#[test]
fn a_device_signs_with_its_decoded_key_and_a_wrong_key_is_named() {
    let azure = Azure::started();
    let table =
        table_for_azure(azure.address, "") + "user = 'pump'\naddress = '/devices/pump/messages/events'\n";
    let edge = Daemon::started("uplink-device", &table);
    sense(&edge, "sensors/a", 7..8);
    azure.model.wait_for("/devices/pump/messages/events 7");
    assert!(verb(&edge, "uplink test cloud").unwrap().contains("not tried, since IoT Hub would end"));
    assert!(verb(&edge, "uplink test cloud --send").unwrap_err().contains("pause the uplink first"));
    let wrong = Daemon::started("uplink-device", &table.replace("c2VjcmV0", "d3Jvbmch"));
    assert!(verb(&wrong, "uplink test cloud").unwrap_err().contains("the token was refused with 401"));
}

#[test]
fn a_certificate_logs_in_over_tls_and_a_bare_address_is_a_queue() {
    let far = Secured::started("uplink-amqp10-tls", "client_cert = 'required'", "");
    far.authority.issue("edge", "/CN=edge", "DNS:edge", "30");
    cloud(&far.daemon, far.daemon.amqp(), &["bind", "inbox", "unused", "{}"]);
    let [ca, cert, key] = ["ca.pem", "edge.pem", "edge.key"].map(|file| far.authority.text(file));
    let tls = format!("[tls.own]\nca = '{ca}'\ncert = '{cert}'\nkey = '{key}'");
    let uplink = format!("[uplink.cloud]\nurl = 'amqps://{}'\ntls = 'own'\naddress = 'inbox'", far.amqps);
    let edge = Daemon::started("uplink-amqp10-edge", &format!("{tls}\n{uplink}\n{AMQP10}{QUICK}"));
    sense(&edge, "sensors/a", 0..3);
    wait_until(&edge, |uplink| uplink["confirmed"] == 3);
    assert_eq!(bodies(&drain(&edge, far.daemon.amqp(), "inbox")), ["0", "1", "2"]);
}
