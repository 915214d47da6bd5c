//! Real far ends, started by the test: RabbitMQ 3 and 4, and Mosquitto.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use gateway_bench::process::Server;
use rustix::process::{Pid, Signal, kill_process};

use super::schedules::{FarEnd, run_schedules};
use super::{QUICK, bodies, cloud, drain, sense, verb, wait_until};
use crate::daemon::{Daemon, PATIENCE, free_address};
use crate::mosquitto::{messages, publish, subscribe};
use crate::tool::Tool;

pub struct RabbitMq {
    pub address: SocketAddr,
    /// Further keys of the uplink.
    pub keys: &'static str,
    is_four: bool,
    /// Further lines of its configuration.
    conf: String,
    mqtt_port: Option<u16>,
    /// For a node of a cluster, the port on which the nodes find each other.
    cluster_port: Option<u16>,
    folder: PathBuf,
    server: Option<Server>,
}

impl RabbitMq {
    pub fn started(is_four: bool) -> Self {
        Self::started_with(is_four, "", false)
    }

    /// The address of its MQTT listener, if it was started with one.
    pub fn mqtt(&self) -> SocketAddr {
        SocketAddr::new(self.address.ip(), self.mqtt_port.unwrap())
    }

    pub fn started_with(is_four: bool, conf: &str, has_mqtt: bool) -> Self {
        let mut rabbit = Self::new(is_four, conf, has_mqtt);
        rabbit.start(None);
        rabbit
    }

    /// Three nodes of RabbitMQ 4 that have formed a cluster.
    pub fn cluster() -> [Self; 3] {
        let mut nodes = [(); 3].map(|()| Self::new(true, "", false));
        let ports = nodes.each_ref().map(|node| node.address.port());
        let peers = ports.map(|port| {
            format!("cluster_formation.classic_config.nodes.{port} = gateway-compare-{port}@localhost\n")
        });
        std::thread::scope(|scope| {
            for node in &mut nodes {
                node.conf +=
                    &format!("cluster_formation.peer_discovery_backend = classic_config\n{}", peers.concat());
                node.cluster_port = Some(ports[0] + 1);
                scope.spawn(|| node.start(None));
            }
        });
        nodes
    }

    fn new(is_four: bool, conf: &str, has_mqtt: bool) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        // It takes four ports of 127.0.0.1, below those of outgoing connections.
        let candidates =
            std::iter::repeat_with(|| (std::process::id() * 8 + NEXT.fetch_add(1, Ordering::Relaxed)) % 3000);
        let mut ports = candidates.map(|slot| u16::try_from(10_000 + 4 * slot).unwrap());
        let port =
            ports.find(|port| (0..4).all(|n| TcpListener::bind(("127.0.0.1", port + n)).is_ok())).unwrap();
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("rabbitmq-{port}"));
        let conf = format!("max_message_size = 50000\n{conf}");
        let mqtt_port = has_mqtt.then_some(port + 3);
        Self {
            address: ([127, 0, 0, 1], port).into(),
            keys: "",
            is_four,
            conf,
            mqtt_port,
            cluster_port: None,
            folder,
            server: None,
        }
    }

    fn start(&mut self, keep: Option<&str>) {
        let mut command =
            Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/suites/private-rabbitmq"));
        command
            .args(self.is_four.then_some("--4"))
            .args(keep)
            .arg(&self.folder)
            .arg(self.address.port().to_string())
            .args(self.mqtt_port.map(|port| port.to_string()))
            .envs(self.cluster_port.map(|port| ("CLUSTER_PORT", port.to_string())));
        let server =
            self.server.insert(Server::adopt(command.env("RABBITMQ_CONF", &self.conf).spawn().unwrap()));
        server
            .wait_listening(self.address, 6 * PATIENCE)
            .expect("RabbitMQ starts; scripts/setup installs it");
    }

    pub fn kill(&mut self) {
        let Some(mut script) = self.server.take() else { return };
        let file = self.folder.join("pid");
        if let Some(pid) =
            fs::read_to_string(&file).ok().and_then(|pid| Pid::from_raw(pid.trim().parse().ok()?))
        {
            fs::remove_file(file).ok();
            kill_process(pid, Signal::KILL).ok();
        }
        script.terminate(PATIENCE).ok();
    }
}

impl Drop for RabbitMq {
    fn drop(&mut self) {
        self.kill();
        fs::remove_dir_all(&self.folder).ok();
    }
}

impl FarEnd for RabbitMq {
    fn address(&self) -> SocketAddr {
        self.address
    }

    fn prepare(&mut self, edge: &Daemon, name: &str, proxy: SocketAddr) -> String {
        cloud(
            edge,
            self.address,
            &["bind", name, &format!("sensors.{name}"), r#"{"x-queue-type": "quorum"}"#],
        );
        format!("[uplink.cloud]\nurl = 'amqp://{proxy}'\n{}", self.keys)
    }

    fn collect(&mut self, edge: &Daemon, name: &str) -> Vec<String> {
        bodies(&drain(edge, self.address, name))
    }

    /// RabbitMQ may come back without a binding, or with a quorum queue that never confirms, if they were
    /// new.
    fn wait_until_prepared(&self) {
        std::thread::sleep(std::time::Duration::from_secs(4));
    }

    fn crash(&mut self) {
        self.kill();
        self.start(Some("--keep"));
    }

    /// A binding made seconds before kill -9 may be gone.
    fn repair(&mut self, edge: &Daemon, name: &str) {
        self.prepare(edge, name, self.address);
    }
}

/// Mosquitto acknowledges from memory, so it is not killed.
pub struct Mosquitto {
    pub address: SocketAddr,
    subscriber: Option<Tool>,
    _server: Tool,
    /// Lends its folder.
    host: Daemon,
}

impl Mosquitto {
    fn started() -> Self {
        Self::started_with("")
    }

    /// Starts it with further lines of configuration.
    pub fn started_with(lines: &str) -> Self {
        let (host, address) = (Daemon::new("uplink-mosquitto", ""), free_address());
        let conf = host.folder().join("mosquitto.conf");
        let text = format!(
            "listener {} {}\nallow_anonymous true\nmax_queued_messages 0\nlog_dest stdout\n{lines}\n",
            address.port(),
            address.ip()
        );
        fs::write(&conf, text).unwrap();
        let server = Tool::start(&host, "mosquitto", &["-c", conf.to_str().unwrap()]);
        server.wait_for("running");
        Self { address, subscriber: None, _server: server, host }
    }

    pub fn client(&self, program: &str, arguments: &str) -> Tool {
        let all = format!("-h {} -p {} -q 1 {arguments}", self.address.ip(), self.address.port());
        Tool::start(&self.host, program, &all.split(' ').collect::<Vec<_>>())
    }

    pub fn subscribe(&self, arguments: &str) -> Tool {
        let subscriber = self.client("mosquitto_sub", &format!("-d {arguments}"));
        subscriber.wait_for("Subscribed (mid");
        subscriber
    }
}

impl FarEnd for Mosquitto {
    fn address(&self) -> SocketAddr {
        self.address
    }

    fn prepare(&mut self, _: &Daemon, name: &str, proxy: SocketAddr) -> String {
        self.subscriber = Some(self.subscribe(&format!("-t sensors/{name}")));
        let protocol = if name.ends_with(['0', '2', '4', '6', '8']) { "mqtt5" } else { "mqtt311" };
        format!("[bridge.cloud]\nurl = 'mqtt://{proxy}'\ntopics = 'sensors/#'\nprotocol = '{protocol}'")
    }

    fn collect(&mut self, _: &Daemon, name: &str) -> Vec<String> {
        let subscriber = self.subscriber.take().unwrap();
        self.client("mosquitto_pub", &format!("-t sensors/{name} -m END")).succeed();
        subscriber.wait_for("END");
        messages(&subscriber.output()).into_iter().take_while(|body| *body != "END").map(Into::into).collect()
    }
}

/// A return, a nack, a message above the limit and a down-link, as the real server does them.
fn rabbitmq_answers_as_the_model_does(far: SocketAddr) {
    let mut edge = Daemon::new(
        "uplink-answers",
        &format!("[uplink.cloud]\nurl = 'amqp://{far}'\n{QUICK}downlink.queue = 'down'"),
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
    publish(&edge, &["-t", "sensors/small", "-q", "1", "-m", &"x".repeat(60_000)]);
    sense(&edge, "sensors/unbound", 0..1);
    let uplink = wait_until(&edge, |uplink| uplink["returned"] == 2);
    assert_eq!(uplink["reason"], "312 NO_ROUTE: sensors.unbound");
    sense(&edge, "sensors/small", 0..2);
    wait_until(&edge, |uplink| uplink["state"] == "throttled");
    assert_eq!(bodies(&drain(&edge, far, "small")), ["0"]);
    wait_until(&edge, |uplink| uplink["confirmed"] == 2 && uplink["parked_by"]["refused"] == 1);
}

#[test]
#[ignore = "release tier: the older of two versions of RabbitMQ"]
fn rabbitmq_3_gets_every_reading() {
    let mut rabbit = RabbitMq::started(false);
    rabbitmq_answers_as_the_model_does(rabbit.address);
    run_schedules(&mut rabbit, 1000);
}

#[test]
fn rabbitmq_4_gets_every_reading() {
    let mut rabbit = RabbitMq::started(true);
    rabbitmq_answers_as_the_model_does(rabbit.address);
    run_schedules(&mut rabbit, 2000);
}

#[test]
fn mosquitto_gets_every_reading() {
    run_schedules(&mut Mosquitto::started(), 5000);
}

#[test]
fn a_bridge_to_mosquitto_carries_both_ways_with_prefixes_and_without_echo() {
    for protocol in ["mqtt5", "mqtt311"] {
        let far = Mosquitto::started();
        let keys = format!(
            "url = 'mqtt://{}'\nprotocol = '{protocol}'\ntopics = '# both 1 here/ there/'",
            far.address
        );
        let edge = Daemon::started("bridge", &format!("[bridge.cloud]\n{keys}"));
        let (here, there) = (subscribe(&edge, &["-t", "#", "-v", "-C", "3"]), far.subscribe("-t # -v -C 3"));
        publish(&edge, &["-t", "here/up", "-q", "1", "-r", "-m", "1"]);
        wait_until(&edge, |uplink| uplink["confirmed"] == 1);
        verb(&edge, "uplink test cloud").unwrap();
        verb(&edge, "uplink pause cloud").unwrap();
        far.client("mosquitto_pub", "-t there/down -m 2").succeed();
        verb(&edge, "uplink resume cloud").unwrap();
        here.wait_for("here/down 2");
        publish(&edge, &["-t", "here/up", "-q", "1", "-m", "3"]);
        assert_eq!(messages(&here.succeed()), ["here/up 1", "here/down 2", "here/up 3"], "{protocol}");
        assert_eq!(messages(&there.succeed()), ["there/up 1", "there/down 2", "there/up 3"], "{protocol}");
        assert_eq!(far.client("mosquitto_sub", "-t there/up -C 1").succeed(), "1\n");
    }
}

#[test]
fn a_removed_inbound_topic_is_unsubscribed_and_a_rename_is_warned_of() {
    for protocol in ["mqtt5", "mqtt311"] {
        let far = Mosquitto::started();
        let table = |name: &str, topics: &str| {
            format!(
                "[bridge.{name}]\nurl = 'mqtt://{}'\nprotocol = '{protocol}'\ntopics = {topics}",
                far.address
            )
        };
        let mut edge = Daemon::started("bridge-edits", &table("cloud", "['old in', 'kept in', 'up']"));
        wait_until(&edge, |uplink| uplink["state"] == "running");
        verb(&edge, "uplink pause cloud").unwrap();
        edge.configure(&table("cloud", "['kept in', 'up']"));
        edge.kill_and_restart();
        verb(&edge, "uplink resume cloud").unwrap();
        wait_until(&edge, |uplink| uplink["state"] == "running");
        far.client("mosquitto_pub", "-t old -m 1").succeed();
        far.client("mosquitto_pub", "-t kept -m 2").succeed();
        let uplink = wait_until(&edge, |uplink| uplink["commands"]["published"] == 1);
        assert!(uplink["commands"]["unwanted"].is_null(), "{uplink}");

        verb(&edge, "uplink pause cloud").unwrap();
        sense(&edge, "up", 0..2);
        edge.configure(&table("renamed", "'up'"));
        assert!(verb(&edge, "reload").unwrap().contains("cloud is no longer configured, and its 2 waiting"));
    }
}

#[test]
fn readings_keep_their_site_through_rabbitmq_and_a_replay_adds_none() {
    let rabbit = RabbitMq::started(true);
    let uplink = format!("[uplink.cloud]\nurl = 'amqp://{}'\n{QUICK}", rabbit.address);
    let keys = "source = []\ndownlink = { queue = 'sites', topic_prefix = '', expire = '' }\n\
                [ingest.readings]\ntags.site = '{_gateway}'";
    let mut centre = Daemon::new("uplink-centre", &format!("{uplink}{keys}"));
    cloud(&centre, rabbit.address, &["bind", "sites", "sensors.#", "{}"]);
    centre.start_listening();

    for (id, protocol, messages) in [("north", "amqp091", 20), ("south", "amqp10", 40)] {
        let site = Daemon::started(
            "uplink-edge",
            &format!("{uplink}protocol = '{protocol}'\n[gateway]\nid = '{id}'"),
        );
        sense(&site, "sensors/t", 0..10);
        verb(&site, "replay readings --uplink cloud").unwrap();
        wait_until(&centre, |uplink| uplink["commands"]["published"] == messages);
        let rows = verb(&centre, "query readings --format jsonl").unwrap();
        assert_eq!(rows.matches(id).count(), 10, "{rows}");
    }
}
