//! The later key of `[uplink.NAME]` and `[bridge.NAME]` that names the remote server's certificate.

use std::net::IpAddr;

use super::Uplink;
use crate::SiteConfig;
use crate::findings::Findings;
use crate::form::{OrEmpty, Text};
use crate::futile_keys::table_of;
use crate::table::table;

/// The limits of DNS.
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

table! {
    /// The name under which an uplink knows its remote server.
    pub struct TlsName {
        /// Name that the remote server's certificate must have. It is also sent as the server name (SNI).
        tls_name: Option<String> = None, OrEmpty(Text("a host name", parse_name, String::clone), "the URL's host");
    }
}

/// True for a DNS name or an IP address.
#[must_use]
pub fn is_host_name(text: &str) -> bool {
    let is_label = |label: &str| {
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && label.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    let ends_in_number = text.rsplit('.').next().is_some_and(|last| last.chars().all(|c| c.is_ascii_digit()));
    text.parse::<IpAddr>().is_ok()
        || text.len() <= NAME_BYTES_MAX && text.split('.').all(is_label) && !ends_in_number
}

fn parse_name(text: &str) -> Result<String, String> {
    if is_host_name(text) {
        Ok(text.to_owned())
    } else {
        Err("must be a host name without a scheme, port or wildcard, such as \"venus.local\"".to_owned())
    }
}

impl SiteConfig {
    /// The key `tls_name` of an uplink or a bridge.
    #[must_use]
    pub fn tls_name(&self, uplink: &Uplink) -> Option<&str> {
        let section = if uplink.protocol.is_mqtt() { &self.bridge_tls_names } else { &self.uplink_tls_names };
        section.of(&uplink.name).tls_name.as_deref()
    }
}

pub(crate) fn check(config: &mut SiteConfig, findings: &mut Findings) {
    for uplink in config.all_uplinks().filter(|uplink| config.tls_name(uplink).is_some()) {
        // A URL in a file is not known yet.
        if !uplink.urls.iter().any(|url| url.tls || url.place().is_some()) {
            let text = "has no effect on a URL without TLS; write amqps://, mqtts://, wss:// or https://";
            findings.refuse(&format!("{}.tls_name", table_of(uplink)), text);
        }
    }
}
