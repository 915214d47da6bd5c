//! An uplink that stops reading, because the gateway has no room for what arrives, does not blame the remote broker.

use gatewayd_codec::amqp10::{Value, descriptor, put_descriptor};
use gatewayd_test_support::driver::Setup;

use super::amqp10;
use super::site::{AMQP, AMQP10, Site};

const READINGS: &str = "source = []\ndownlink = { queue = 'q', topic_prefix = '', expire = '' }\n";
const QUEUE: &str = "[queue.local]\noverflow = 'reject'\nbind = [{ exchange = 'amq.topic', key = '#' }]\n";

impl Site {
    fn is_reading(&self) -> bool {
        let gateway = &self.world.gateway;
        gateway.uplinks().wants_read(gateway.broker(), self.line.as_ref().unwrap().0)
    }

    /// The connection must outlast the wait, at whatever moment between two heartbeats `make_room` ends it. After that,
    /// a silent remote broker must be noticed again.
    fn check_wait(&mut self, wait_s: u64, make_room: impl Fn(&mut Self)) {
        let connections = self.attempts.len();
        self.settle();
        assert!(!self.is_reading());
        self.pass(wait_s);
        make_room(self);
        self.pass(300);
        assert_eq!(self.attempts.len(), connections, "after {wait_s} s: {:?}", self.log);
        assert!(self.is_reading());

        self.world.pass(std::time::Duration::from_secs(61));
        self.round();
        self.world.pass(std::time::Duration::from_secs(61));
        self.round();
        assert!(self.status().connect_failures.contains_key("transfer"), "{:?}", self.log);
    }
}

#[test]
fn a_centre_with_a_full_queue_stays_connected() {
    let body = "x".repeat(60_000);
    for (table, wait_s) in [(AMQP, 599), (AMQP, 630), (AMQP10, 599), (AMQP10, 630)] {
        let config = |messages_max| format!("{table}{READINGS}{QUEUE}messages_max = {messages_max}\n");
        let mut site = Site::with(&config(1), Setup::default());
        site.go_online();
        for number in 0..20 {
            if table == AMQP {
                site.session().deliver("north.t", &body, None, None);
            } else {
                let mut message = Vec::new();
                put_descriptor(&mut message, descriptor::DATA);
                Value::Binary(body.as_bytes()).put(&mut message);
                site.session().output.extend(amqp10::command(number, &message));
            }
        }
        site.check_wait(wait_s, |site| site.reload(&config(100)));
        assert_eq!(site.status().commands, [("published".into(), 20)].into());
    }
}

#[test]
fn a_bridge_that_waits_for_the_flash_stays_connected() {
    for (scheme, wait_s) in [("mqtt", 599), ("mqtt", 630), ("ws", 599)] {
        let bridge = format!("[bridge.cloud]\nurl = '{scheme}://cloud.test'\ntopics = 't in 1'\n");
        let mut site = Site::online(&bridge, QUEUE);
        site.world.hold();
        for [high, low] in (1..=1100).map(u16::to_be_bytes) {
            // A PUBLISH of MQTT 5 with QoS 1, the topic `t`, and the payload `1`.
            site.session().send_packet(&[0x32, 7, 0, 1, b't', high, low, 0, b'1']);
        }
        site.check_wait(wait_s, |site| site.world.release());
    }
}
