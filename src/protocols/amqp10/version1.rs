//! The addresses that RabbitMQ 3 introduced ("version 1"), and bare names, which most examples of clients use.

use gatewayd_base::limits::SHARED_ADDRESS_BYTES_MAX;
use gatewayd_base::message::SHARED_EXCHANGE;

use super::address::Address;

/// What an address of a link means.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Terminus {
    /// A queue that must exist, or an exchange with a key: `/amq/queue/Q`, `/exchange/X/KEY`, `/topic/KEY`.
    Node(Address),
    /// A queue that is declared if it is missing: `/queue/Q`, or `Q`.
    Declared(String),
    /// An exchange, where each message's subject is the routing key: `/exchange/X`. For `/queue` the name is
    /// empty, so the subject names a queue.
    BySubject(String),
}

impl Terminus {
    /// Parses an address. Of percent signs, version 1 knows only `%2F` for a slash.
    pub fn parse(text: &str) -> Option<Self> {
        let unescaped = |part: &str| {
            let part = part.replace("%2F", "/").replace("%2f", "/");
            (part.len() <= SHARED_ADDRESS_BYTES_MAX).then_some(part)
        };
        let name = |part: &str| unescaped(part).filter(|name| !name.is_empty());
        let exchange = |part: &str| name(part).filter(|name| name != "amq.default");
        let Some(path) = text.strip_prefix('/') else { return name(text).map(Self::Declared) };
        Some(match path.splitn(4, '/').collect::<Vec<_>>()[..] {
            ["queue"] => Self::BySubject(String::new()),
            ["queue", queue] => Self::Declared(name(queue)?),
            ["amq", "queue", queue] => Self::Node(Address::Queue(name(queue)?)),
            ["topic", key] => {
                Self::Node(Address::Exchange { name: SHARED_EXCHANGE.into(), key: unescaped(key)? })
            }
            ["exchange", name] => Self::BySubject(exchange(name)?),
            ["exchange", name, key] => {
                Self::Node(Address::Exchange { name: exchange(name)?, key: unescaped(key)? })
            }
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_has_its_meaning() {
        let exchange =
            |name: &str, key: &str| Terminus::Node(Address::Exchange { name: name.into(), key: key.into() });
        for (text, meaning) in [
            ("jobs/a", Terminus::Declared("jobs/a".into())),
            ("/queue/a%2Fb%20", Terminus::Declared("a/b%20".into())),
            ("/amq/queue/q", Terminus::Node(Address::Queue("q".into()))),
            ("/topic/a.#", exchange("amq.topic", "a.#")),
            ("/exchange/x/", exchange("x", "")),
            ("/exchange/x", Terminus::BySubject("x".into())),
            ("/queue", Terminus::BySubject(String::new())),
        ] {
            assert_eq!(Terminus::parse(text), Some(meaning), "{text}");
        }
        for text in [
            "",
            "/",
            "/queue/",
            "/queue/a/b",
            "/topic",
            "/exchange//k",
            "/exchange/amq.default/q",
            &"q".repeat(256),
        ] {
            assert_eq!(Terminus::parse(text), None, "{text}");
        }
    }
}
