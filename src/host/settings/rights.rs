//! Lines of an ACL file that can match nothing, whatever clients do, and lines that an uplink lacks.

use gatewayd_auth::{Acl, Users, Whose};
use gatewayd_base::text::{Charset, excerpt};
use gatewayd_base::topic::doubt;
use gatewayd_config::{ClientCert, Config, ConfigSource, KeyLocations};
use gatewayd_gateway::DeniedInbound;

/// The most lines that get a warning of their own. The others are counted.
const SHOWN_MAX: usize = 10;

/// A warning for each line of `acl` that can match nothing.
pub(super) fn warnings(
    config: &Config,
    acl: &Acl,
    users: Option<&Users>,
    source: &dyn ConfigSource,
) -> Vec<String> {
    let Some(path) = &config.auth.acl_file else { return Vec::new() };
    let text = Charset::UTF_8.decode(&source.read(path).unwrap_or_default()).text.into_owned();
    let texts: Vec<&str> = text.lines().map(str::trim).collect();
    let mut warnings = Vec::new();
    for line in acl.lines() {
        let text = texts.get(line.number - 1).copied().unwrap_or_default();
        if let Some(why) = about_filter(text).or_else(|| about_owner(line.whose, config, users)) {
            warnings.push(format!("{}:{}: `{}` {why}", path.display(), line.number, excerpt(text)));
        }
    }
    if warnings.len() > SHOWN_MAX {
        let more = warnings.split_off(SHOWN_MAX).len();
        warnings.push(format!("{}: {more} more lines match nothing", path.display()));
    }
    warnings
}

fn about_filter(line: &str) -> Option<String> {
    let (word, rest) = line.split_once([' ', '\t'])?;
    let filter = rest.trim().split_once([' ', '\t']).map_or(rest, |(_access, filter)| filter).trim();
    match word {
        "topic" if filter.contains("%u") || filter.contains("%c") => {
            Some("takes %u and %c literally: begin the line with pattern".to_owned())
        }
        "topic" | "pattern" => doubt(filter),
        _ => None,
    }
}

/// The error or warning about an inbound filter of which the ACL lets its uplink or bridge publish no topic.
pub(super) fn denied_inbound(denied: &DeniedInbound, locations: &KeyLocations) -> String {
    let place = locations.show(&denied.user);
    format!("{place}: the ACL denies all that it receives on {}: {}", denied.filter, denied.advice())
}

/// Whether `name` is that of an uplink or a bridge, which publishes under it without a login.
pub(crate) fn is_uplink(name: &str) -> bool {
    name.starts_with("uplink.") || name.starts_with("bridge.")
}

/// Why no client can have the rights of a line.
pub(crate) fn about_owner(whose: Whose<'_>, config: &Config, users: Option<&Users>) -> Option<String> {
    let mut listeners = config.enabled_listeners();
    match whose {
        Whose::User(name) if is_uplink(name) => None,
        // A certificate may have any name.
        Whose::User(_) if listeners.any(|listener| listener.client_cert != ClientCert::None) => None,
        Whose::User(name) => match users {
            Some(users) if users.entry(name).is_some() => None,
            Some(_) => Some(format!("is for {}, who is not in auth.password_file", excerpt(name))),
            None => Some(format!("is for {}, but there is no auth.password_file", excerpt(name))),
        },
        Whose::Nameless if !listeners.any(|listener| listener.allow_anonymous) => {
            Some("is for clients without a name, and no listener has allow_anonymous".to_owned())
        }
        Whose::Nameless | Whose::Everybody => None,
    }
}
