//! The table `settings` of a driver, checked. Any value may be a secret, so messages quote only keys.

use std::collections::BTreeMap;
use std::time::Duration;

use opcua_core::comms::url::hostname_port_from_url;
use opcua_crypto::SecurityPolicy;
use opcua_types::MessageSecurityMode;
use serde_json::{Map, Value};

use crate::address::Address;
use crate::failure::excerpt;
use crate::fingerprint::Fingerprint;
use crate::identity::Identity;

pub struct Settings {
    pub access: Access,
    pub nodes: BTreeMap<String, Address>,
}

/// All that is needed to open a session.
pub struct Access {
    pub target: Target,
    /// Absent only with `security = "none"`.
    pub trust: Option<Trust>,
}

/// Which endpoint of which server to use.
pub struct Target {
    pub url: String,
    pub host_and_port: String,
    pub mode: MessageSecurityMode,
    pub policy: Option<SecurityPolicy>,
    pub timeout: Duration,
}

/// Who both ends are. The login is part of this, so that no password can go to an unverified server.
pub struct Trust {
    pub server: Fingerprint,
    pub identity: Identity,
    pub login: Option<Login>,
}

pub struct Login {
    pub user: String,
    pub password: String,
}

impl Settings {
    pub fn parse(settings: &Value) -> Result<Self, String> {
        let table = settings.as_object().ok_or("`settings` must be a table")?;
        for (key, value) in table.iter().filter(|(key, _)| *key != "nodes") {
            if !TEXT_KEYS.contains(&key.as_str()) {
                return Err(format!(
                    "unknown setting `{}`: there are {} and nodes",
                    excerpt(key),
                    TEXT_KEYS.join(", ")
                ));
            }
            if !value.is_string() {
                return Err(format!("`{key}` must be text: put it in quotes"));
            }
        }

        let text = |key: &str| table.get(key).and_then(Value::as_str);
        let target = Target::parse(text)?;
        let trust = target.is_secure().then(|| Trust::parse(text)).transpose()?;

        let nodes = table.get("nodes").and_then(Value::as_object).filter(|nodes| !nodes.is_empty());
        let nodes = nodes
            .ok_or("there is nothing to read: add the `nodes` lines that `gatewayd-opcua browse` prints")?;
        Ok(Self { access: Access { target, trust }, nodes: parse_nodes(nodes)? })
    }
}

impl Target {
    /// `text` looks up a setting, or the option of the same name.
    pub fn parse<'a>(text: impl Fn(&str) -> Option<&'a str>) -> Result<Self, String> {
        const FORM: &str = "`url` must have the form \"opc.tcp://192.0.2.20:4840\"";

        let url = text("url").filter(|url| url.len() < URL_BYTES_MAX).ok_or(FORM)?;
        let (host, port) = hostname_port_from_url(url, 4840).map_err(|_| FORM)?;
        if url.split('/').nth(2).is_some_and(|authority| authority.contains('@')) {
            return Err(
                "`url` is sent unencrypted, so it must not hold a login: use `user` and `password`".into()
            );
        }

        let security = text("security").unwrap_or("encrypt");
        let mode = named(&MODES, "security", security)?;
        let needs_security =
            ["password", "user", "server", "policy"].into_iter().find(|key| text(key).is_some());
        if let (MessageSecurityMode::None, Some(key)) = (mode, needs_security) {
            return Err(format!(
                "`{key}` cannot be used with `security = \"none\"`, which does not verify the server: remove one of them"
            ));
        }

        Ok(Self {
            url: url.to_owned(),
            host_and_port: format!("{host}:{port}"),
            mode,
            policy: text("policy").map(|name| named(&POLICIES, "policy", name)).transpose()?,
            timeout: parse_timeout(text("timeout").unwrap_or("5s"))
                .ok_or("`timeout` must be from \"100ms\" to \"20s\"")?,
        })
    }

    pub fn is_secure(&self) -> bool {
        self.mode != MessageSecurityMode::None
    }
}

impl Trust {
    fn parse<'a>(text: impl Fn(&str) -> Option<&'a str>) -> Result<Self, String> {
        let login = match (text("user"), text("password")) {
            (None, None) => None,
            (Some(user), Some(password)) => Some(Login { user: user.into(), password: password.into() }),
            _ => return Err("set both `user` and `password`, or neither".into()),
        };

        let server = text("server")
            .ok_or("`server` is missing: set it to the fingerprint that `gatewayd-opcua browse` prints")?
            .parse()?;
        let pem = text("identity").filter(|pem| pem.contains("-----BEGIN")).ok_or(
            "the gateway needs a key: run `gatewayd-opcua identity`, and set `identity = { file = \"/etc/gateway/opcua.pem\" }`",
        )?;
        Ok(Self { server, identity: Identity::from_pem(pem)?, login })
    }
}

fn parse_nodes(nodes: &Map<String, Value>) -> Result<BTreeMap<String, Address>, String> {
    if nodes.len() > NODES_MAX {
        return Err(format!(
            "there are {} nodes, and a driver reads {NODES_MAX} at most: divide them among several drivers",
            nodes.len()
        ));
    }

    let parse = |name: &String, node: &Value| {
        // The gateway would take `_topic` or `_reply` for part of the protocol.
        if name.is_empty() || name.starts_with('_') {
            return Err("a field's name must not be empty or begin with `_`");
        }
        let text = node.as_str().ok_or("a node must be text, and its name must have no dot")?;
        Ok((name.clone(), text.parse()?))
    };
    nodes
        .iter()
        .map(|(name, node)| parse(name, node).map_err(|why| format!("`nodes.{}`: {why}", excerpt(name))))
        .collect()
}

fn parse_timeout(text: &str) -> Option<Duration> {
    let timeout = match text.strip_suffix("ms") {
        Some(number) => Duration::from_millis(number.parse().ok()?),
        None => Duration::from_secs(text.strip_suffix('s')?.parse().ok()?),
    };
    (100..=20_000).contains(&timeout.as_millis()).then_some(timeout)
}

fn named<T: Copy>(choices: &[(&str, T); 3], key: &str, wanted: &str) -> Result<T, String> {
    let found = choices.iter().find(|(name, _)| *name == wanted).map(|(_, choice)| *choice);
    found.ok_or_else(|| format!("`{key}` must be one of {}", choices.map(|(name, _)| name).join(", ")))
}

pub const NODES_MAX: usize = 5000;

pub const MODES: [(&str, MessageSecurityMode); 3] = [
    ("encrypt", MessageSecurityMode::SignAndEncrypt),
    ("sign", MessageSecurityMode::Sign),
    ("none", MessageSecurityMode::None),
];

/// In the order of preference. The standard has deprecated the two others, which use SHA-1.
pub const POLICIES: [(&str, SecurityPolicy); 3] = [
    ("Aes256Sha256RsaPss", SecurityPolicy::Aes256Sha256RsaPss),
    ("Basic256Sha256", SecurityPolicy::Basic256Sha256),
    ("Aes128Sha256RsaOaep", SecurityPolicy::Aes128Sha256RsaOaep),
];

const TEXT_KEYS: [&str; 8] =
    ["url", "server", "identity", "user", "password", "security", "policy", "timeout"];
/// The limit of the Hello message.
const URL_BYTES_MAX: usize = 4096;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_mistake_is_named_without_its_value() {
        let many: Map<_, _> = (0..=NODES_MAX).map(|index| (format!("n{index}"), json!("i=1"))).collect();
        for (key, value, expected) in [
            ("pasword", json!("s3cret"), "unknown setting `pasword`"),
            ("password", json!("s3cret"), "does not verify the server"),
            ("password", json!(["s3cret"]), "must be text"),
            ("url", json!("opc.tcp://ann:s3cret@plc"), "must not hold a login"),
            ("url", json!("s3cret"), "must have the form"),
            ("security", json!("encrypt"), "`server` is missing"),
            ("security", json!("s3cret"), "encrypt, sign, none"),
            ("timeout", json!("18446744073709551615s"), "from \"100ms\""),
            ("nodes", json!({}), "nothing to read"),
            ("nodes", json!({"_reply": "i=1"}), "begin with `_`"),
            ("nodes", json!({"a": "ns=2;i=1"}), "`nodes.a`: a namespace's number"),
            ("nodes", many.into(), "5000 at most"),
        ] {
            let mut settings = json!({"url": "opc.tcp://plc", "security": "none", "nodes": {"a": "i=1"}});
            assert!(Settings::parse(&settings).is_ok());

            settings[key] = value;
            let message = Settings::parse(&settings).err().unwrap();
            assert!(message.contains(expected) && !message.contains("s3cret"), "{message}");
        }
    }
}
