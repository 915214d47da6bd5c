//! The commands that give RabbitMQ what an uplink needs there: a virtual host, a user, its rights, and a queue.

use serde_json::json;

use super::settings::NewUplink;
use gatewayd_base::message::swap_separators;
use gatewayd_base::text::shell_word;
use gatewayd_documents::UplinkTestStep;

/// What RabbitMQ lacks for the uplink. A new server that lacks one of these also lacks the later variants.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Missing {
    VirtualHost,
    User,
    Permission,
    TopicPermission,
    Queue,
}

impl Missing {
    /// Reads the reply code and text with which RabbitMQ has refused a step of the test.
    pub fn of(failed: &UplinkTestStep) -> Option<Self> {
        let says = |text| failed.detail.contains(text);
        if says("NO_ROUTE") {
            Some(Self::Queue)
        } else if says("NOT_ALLOWED") {
            Some(if says("not found") { Self::VirtualHost } else { Self::Permission })
        } else if !says("ACCESS_REFUSED") {
            None
        } else if failed.step == "login" {
            Some(Self::User)
        } else {
            Some(if says("access to topic") { Self::TopicPermission } else { Self::Permission })
        }
    }
}

/// Returns shell commands for the RabbitMQ server. They add what is `missing`, and everything else that a new
/// server needs after that.
pub(super) fn commands(uplink: &NewUplink, missing: Missing) -> String {
    let virtual_host = if uplink.url.path.is_empty() { "/" } else { &uplink.url.path };
    let user = shell_word(uplink.url.user.as_deref().unwrap_or("guest"));
    // After `--`, a name that begins with a hyphen is not read as an option.
    let of_user = format!("--vhost={} -- {user}", shell_word(virtual_host));
    let mut lines = Vec::new();

    if missing == Missing::User {
        lines.push("# This asks for the password. If the user exists, the password was wrong, and you need no command.".to_owned());
        lines.push(format!("sudo rabbitmqctl add_user -- {user}"));
    }
    // RabbitMQ checks the login first, so nothing is known of the virtual host when the login fails.
    if missing <= Missing::User && virtual_host != "/" {
        lines.push(format!("sudo rabbitmqctl add_vhost -- {}", shell_word(virtual_host)));
    }
    if missing <= Missing::Permission {
        lines.push("# This replaces the user's present rights in the virtual host.".to_owned());
        lines.push(format!(r"sudo rabbitmqctl set_permissions {of_user} '^$' '^amq\.topic$' '^$'"));
    }
    if missing == Missing::TopicPermission {
        lines.push("# This replaces the user's present topic permissions for amq.topic.".to_owned());
        let pattern = shell_word(&key_pattern(uplink));
        lines.push(format!("sudo rabbitmqctl set_topic_permissions {of_user} amq.topic {pattern} '^$'"));
    }
    lines.push("# A queue for the gateway's messages. If your consumer has a queue, give that queue these bindings instead.".to_owned());
    lines.push(format!("cat >/tmp/readings.json <<'JSON'\n{}\nJSON", definitions(uplink, virtual_host)));
    lines.push("sudo rabbitmqctl import_definitions /tmp/readings.json".to_owned());
    lines.join("\n")
}

/// The keys with which a queue must be bound to `amq.topic` to get all that the uplink sends.
pub(super) fn binding_keys(uplink: &NewUplink) -> Vec<String> {
    let key = |filter: &String| swap_separators(filter).replace('+', "*");
    uplink.remote_filters("+").iter().map(key).collect()
}

/// A regular expression for the routing keys that the bindings match.
fn key_pattern(uplink: &NewUplink) -> String {
    let of_key = |key: &String| {
        let words = key.split('.').map(|word| match word {
            "*" => "[^.]*".to_owned(),
            "#" => ".*".to_owned(),
            word => regex::escape(word),
        });
        // `a.#` also matches `a`.
        words.collect::<Vec<_>>().join(r"\.").replace(r"\..*", r"(\..*)?")
    };
    format!("^({})$", binding_keys(uplink).iter().map(of_key).collect::<Vec<_>>().join("|"))
}

/// Returns RabbitMQ definitions for the queue `readings` and its bindings. The queue is a quorum queue, so a
/// message is on disk before RabbitMQ confirms it. The delivery limit is raised, because RabbitMQ 4 would
/// otherwise drop a message after 20 attempts to deliver it.
fn definitions(uplink: &NewUplink, virtual_host: &str) -> String {
    let arguments = json!({"x-queue-type": "quorum", "x-delivery-limit": 1_000_000_000});
    let queue = json!({
        "vhost": virtual_host, "name": "readings", "durable": true, "auto_delete": false, "arguments": arguments,
    });
    let binding = |key: String| {
        json!({
            "vhost": virtual_host, "source": "amq.topic", "routing_key": key,
            "destination": "readings", "destination_type": "queue", "arguments": {},
        })
    };
    let bindings: Vec<_> = binding_keys(uplink).into_iter().map(|key| binding(key).to_string()).collect();
    format!("{{\"queues\": [\n  {queue}],\n \"bindings\": [\n  {}]}}", bindings.join(",\n  "))
}
