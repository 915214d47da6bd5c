//! Shovels that take from this server and send to another, as `[uplink.NAME]`. A password goes into a file of
//! its own and is never shown.

use std::path::Path;

use serde_json::Value;

use super::definitions::{Definitions, Parameter};
use super::permissions::filter_of_binding;
use crate::import::draft::{Draft, SecretFile};
use gatewayd_base::authority::Authority;
use gatewayd_base::message::SHARED_EXCHANGE;
use gatewayd_base::percent;
use gatewayd_codec::websocket::is_loopback_host;

/// The keys that an uplink takes over, and those that only tune what it does anyway.
const MAPPED_KEYS: &str = "src-uri src-protocol src-queue src-exchange src-exchange-key src-prefetch-count \
    dest-uri dest-protocol dest-address dest-queue dest-exchange dest-exchange-key ack-mode prefetch-count reconnect-delay";

pub(super) fn convert(definitions: &Definitions, folder: &Path, draft: &mut Draft) {
    for parameter in &definitions.parameters {
        let Parameter { component, name, .. } = parameter;
        match Shovel::read(parameter) {
            Ok(shovel) => {
                shovel.write(folder, draft);
                for key in unmapped_keys(&parameter.value) {
                    draft.not_mapped(format!("{key} of shovel {name}"));
                }
            }
            Err(why) => draft.not_mapped(format!("{component} {name}: {why}")),
        }
    }
}

/// The keys that ask for something which the uplink does not do.
fn unmapped_keys(shovel: &Value) -> impl Iterator<Item = &String> {
    let is_off = |value: &Value| value.as_bool() == Some(false) || value.as_str() == Some("never");
    let asking = shovel.as_object().into_iter().flatten().filter(move |(_, value)| !is_off(value));
    asking.map(|(key, _)| key).filter(|key| !MAPPED_KEYS.split(' ').any(|mapped| mapped == key.as_str()))
}

/// A shovel in the terms of an uplink.
struct Shovel<'a> {
    name: &'a str,
    far_ends: Vec<Uri<'a>>,
    source: String,
    /// The keys that say where at the far end the messages go.
    destination: Vec<(&'static str, &'a str)>,
}

/// `SCHEME://USER:PASSWORD@HOST/VHOST?OPTIONS`.
struct Uri<'a> {
    scheme: &'a str,
    user: &'a str,
    password: &'a str,
    host: &'a str,
    path: &'a str,
    options: &'a str,
}

impl<'a> Shovel<'a> {
    fn read(parameter: &'a Parameter) -> Result<Self, &'static str> {
        if parameter.component != "shovel" {
            return Err("gatewayd has nothing like it");
        }
        let text = |key: &str| parameter.value[key].as_str();
        let is_here =
            |uri: &Uri<'_>| uri.host.is_empty() || is_loopback_host(uri.host) && !uri.has_other_port();
        let far_ends = uris(&parameter.value["dest-uri"]);
        if !uris(&parameter.value["src-uri"]).iter().any(is_here) || far_ends.iter().all(is_here) {
            return Err(
                "an uplink sends from this gateway to another server, and this shovel goes another way",
            );
        }
        let source = match (text("src-queue"), text("src-exchange"), text("src-exchange-key")) {
            (Some(queue), ..) => format!("queue:{queue}"),
            (None, Some(SHARED_EXCHANGE), Some(key)) if !key.contains("#.") => {
                filter_of_binding(key).ok_or("its source key is no topic filter")?
            }
            _ => return Err("an uplink takes from a queue, or from amq.topic by a topic filter"),
        };
        let destination = match (text("dest-address"), text("dest-queue"), text("dest-exchange")) {
            (Some(address), ..) => vec![("protocol", "amqp10"), ("address", address)],
            (None, Some(queue), _) => vec![("exchange", ""), ("routing_key", queue)],
            (None, None, Some(exchange)) => {
                vec![("exchange", exchange), ("routing_key", text("dest-exchange-key").unwrap_or("{topic}"))]
            }
            (None, None, None) if text("src-queue").is_none() => Vec::new(),
            (None, None, None) => return Err("it keeps each message's exchange, and an uplink sends to one"),
        };
        Ok(Self { name: &parameter.name, far_ends, source, destination })
    }

    fn write(&self, folder: &Path, draft: &mut Draft) {
        let Some(first) = self.far_ends.first() else { return };
        let name = draft.name_like(self.name, "shovel");
        draft.table(&format!("uplink.{name}"));
        // An uplink has one login, which must not reach a host that had another.
        let (far_ends, others): (Vec<_>, Vec<_>) =
            self.far_ends.iter().partition(|uri| (uri.user, uri.password) == (first.user, first.password));
        for Uri { host, .. } in others {
            draft.remarks.push(format!(
                "decide: uplink {name} leaves out {host}, which has another login than {}; add it to url once both take the same",
                first.host
            ));
        }
        if far_ends.iter().any(|uri| !uri.options.is_empty()) {
            draft.switch_off(
                &format!("uplink {name}"),
                "its URI has options, such as certificates; set tls and heartbeat",
            );
        }
        let urls: Vec<_> =
            far_ends.iter().map(|uri| format!("{}://{}{}", uri.scheme, uri.host, uri.path)).collect();
        draft.list("url", &urls);
        draft.text("user", Some(decoded(first.user)).filter(|user| !user.is_empty()));
        if !first.password.is_empty() {
            let path = folder.join(format!("uplink-{name}.password"));
            draft.path("password.file", Some(&path));
            let is_plain = far_ends.iter().any(|uri| uri.scheme == "amqp");
            draft.plain("insecure", is_plain.then_some("true # the password travels without TLS, as it did"));
            draft.secrets.push(SecretFile {
                path,
                content: decoded(first.password),
                what: "a shovel's password",
            });
        }
        draft.list("source", std::slice::from_ref(&self.source));
        for (key, value) in &self.destination {
            draft.text(key, Some(value));
        }
        draft.plain("loss_topic", Some("\"\" # the remote broker expects no loss receipts"));
    }
}

/// One URI, or a list of them to try in turn.
fn uris(value: &Value) -> Vec<Uri<'_>> {
    let all = value.as_array().map_or_else(|| std::slice::from_ref(value), Vec::as_slice);
    all.iter().filter_map(|uri| Uri::parse(uri.as_str()?)).collect()
}

impl<'a> Uri<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (scheme, rest) = text.split_once("://")?;
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (rest, options) = rest.split_once('?').unwrap_or((rest, ""));
        let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        Some(Self { scheme, user, password, host, path, options })
    }

    /// Whether it names a port that is not one of AMQP's own, as a tunnel on loopback does.
    fn has_other_port(&self) -> bool {
        let port = Authority::split(self.host).port().unwrap_or_default();
        port.is_some_and(|port| !matches!(port, 5671 | 5672))
    }
}

fn decoded(text: &str) -> String {
    String::from_utf8_lossy(&percent::decoded_leniently(text)).into_owned()
}
