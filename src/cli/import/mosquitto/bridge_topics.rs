//! What becomes of a bridge's messages in an outage: the keys that keep Mosquitto's behaviour, and remarks on the rest.

use gatewayd_config::uplink::BridgeTopic;

use super::conf::{Conf, Options, words};
use crate::import::draft::Draft;

/// An entry of `topics`, as Mosquitto reads it.
struct Line<'a> {
    text: &'a str,
    topic: BridgeTopic,
    /// `None` if the line has none, which means 0 in Mosquitto and 1 here.
    qos: Option<u8>,
}

impl<'a> Line<'a> {
    /// The check of the whole draft reports an entry that is malformed.
    fn parse(text: &'a str) -> Option<Self> {
        let topic = BridgeTopic::parse(text).ok()?;
        let qos = text.split(' ').nth(2).map(|_| topic.qos);
        Some(Self { text, topic, qos })
    }

    fn has_qos_0(&self) -> bool {
        self.qos.unwrap_or(0) == 0
    }
}

/// Writes the keys into the table of the bridge `name`, whose entries are `topics`.
pub(super) fn convert(conf: &Conf, options: &Options, name: &str, topics: &[String], draft: &mut Draft) {
    let lines: Vec<Line<'_>> = topics.iter().filter_map(|text| Line::parse(text)).collect();
    let outbound: Vec<&Line<'_>> = lines.iter().filter(|line| line.topic.outbound).collect();
    // Mosquitto sends the retained values of its outbound topics whenever it connects.
    let resends = !outbound.is_empty() && options.flag("bridge_outgoing_retain") != Some(false);
    draft.plain("resend_retained", resends.then_some(true));
    explain_outbound(conf, options, name, &outbound, draft);

    let has_remote_session = options.flag("cleansession") != Some(true);
    let is_mqtt5 = has_value(options, "bridge_protocol_version", "mqttv50");
    for line in &lines {
        if line.qos == Some(2) {
            draft.note(format!(
                "bridge {name}: topic {}: QoS 2 becomes QoS 1, so duplicates are possible after a disconnect",
                line.text
            ));
        }
        if !line.topic.inbound || !has_remote_session {
            continue;
        }
        if is_mqtt5 && line.topic.qos > 0 {
            // Mosquitto 2.0 asks for no session expiry interval, so its session ends with the connection.
            draft.remarks.push(format!(
                "decide: bridge {name}: topic {}: over MQTT 5, Mosquitto may keep no session at the remote broker, but this \
                 bridge does, so messages from an outage arrive late; to drop them, set clean_session = true",
                line.text
            ));
        } else if line.qos.is_none() {
            draft.remarks.push(format!(
                "decide: bridge {name}: topic {}: Mosquitto subscribes with QoS 0 and this bridge with QoS 1, so messages \
                 from an outage arrive late; to drop them, end the entry with 0",
                line.text
            ));
        }
    }
    if has_remote_session && lines.iter().any(|line| line.topic.inbound) {
        draft.note(format!(
            "bridge {name} does not subscribe again after an outage, so it misses inbound retained values that changed \
             meanwhile with QoS 0; clean_session = true fetches them at each connection"
        ));
    }
}

/// The gateway spools what Mosquitto would drop. Only the operator knows whether that is a reading or a command.
fn explain_outbound(conf: &Conf, options: &Options, name: &str, outbound: &[&Line<'_>], draft: &mut Draft) {
    // Without a local session, Mosquitto keeps nothing for the bridge.
    let is_clean = options.flag("local_cleansession").or_else(|| options.flag("cleansession")) == Some(true);
    let is_lazy = has_value(options, "start_type", "lazy");
    let keeps_qos_0 = has_value(&conf.global, "queue_qos0_messages", "true") || is_lazy;
    let also = if is_lazy { " and remove idle_close" } else { "" };

    let mut dropped = Vec::new();
    let mut drops_some = false;
    for line in outbound {
        if !is_clean && (keeps_qos_0 || !line.has_qos_0()) {
            drops_some |= !keeps_qos_0;
            continue;
        }
        let cause = if is_clean { "clean session" } else { "QoS 0" };
        draft.remarks.push(format!(
            "decide: bridge {name}: topic {}: Mosquitto drops these messages in an outage ({cause}), but this bridge spools \
             them and delivers them up to 30 days late; for commands, uncomment connected_only{also}",
            line.text
        ));
        if !dropped.contains(&line.topic.local.filter) {
            dropped.push(line.topic.local.filter.clone());
        }
    }

    if !dropped.is_empty() {
        draft.list("# connected_only", &dropped);
    }
    if drops_some {
        draft.note(format!(
            "bridge {name} also spools messages that are published with QoS 0, which Mosquitto drops in an outage; \
             list the topics of such commands in connected_only"
        ));
    }
}

/// Reads an option without counting it as mapped.
fn has_value(options: &Options, key: &'static str, value: &str) -> bool {
    options.all(key).next_back().is_some_and(|line| words(&line.value).next() == Some(value))
}
