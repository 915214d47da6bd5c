//! Tells from the first bytes of a connection which protocol its client speaks, so that the log can say what a
//! client on the wrong port needs.

const PROXY_VERSION_2: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
const HTTP_METHODS: [&str; 9] =
    ["GET ", "POST ", "PUT ", "HEAD ", "DELETE ", "OPTIONS ", "PATCH ", "CONNECT ", "PRI * "];
/// So much of a request is searched for the upgrade to WebSocket.
const HEAD_BYTES_MAX: usize = 2048;

/// A protocol that is known by its first bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Greeting {
    Mqtt,
    Amqp,
    Http,
    WebSocket,
    Redis,
    Tls,
    /// The header that a load balancer puts before a client's bytes, in version 1 or 2.
    Proxy,
    Ssh,
}

impl Greeting {
    /// `None` for bytes of no protocol that is known, and for too few.
    #[must_use]
    pub fn of(first_bytes: &[u8]) -> Option<Self> {
        let holds = |word: &[u8], within: usize| {
            first_bytes.windows(word.len()).take(within).any(|found| found.eq_ignore_ascii_case(word))
        };
        Some(match first_bytes {
            [0x16, 3, 0..=4, ..] => Self::Tls,
            [0x10..=0x1f, ..] if holds(b"\0\x04MQTT", 6) || holds(b"\0\x06MQIsdp", 6) => Self::Mqtt,
            [b'A', b'M', b'Q', b'P', ..] => Self::Amqp,
            [b'*', b'1'..=b'9', ..] => Self::Redis,
            [b'S', b'S', b'H', b'-', ..] => Self::Ssh,
            _ if first_bytes.starts_with(b"PROXY ") || first_bytes.starts_with(PROXY_VERSION_2) => {
                Self::Proxy
            }
            _ if !HTTP_METHODS.iter().any(|method| first_bytes.starts_with(method.as_bytes())) => {
                return None;
            }
            _ if holds(b"sec-websocket-key:", HEAD_BYTES_MAX) => Self::WebSocket,
            _ => Self::Http,
        })
    }

    /// What the client speaks and what it needs, for the log of a listener that does not serve it.
    #[must_use]
    pub const fn advice(self) -> &'static str {
        match self {
            Self::Mqtt => "the client speaks MQTT, which needs a listener of kind \"mqtt\"",
            Self::Amqp => "the client speaks AMQP, which needs a listener of kind \"amqp\"",
            Self::Http => "the client speaks HTTP, which needs a listener of kind \"http\"",
            Self::WebSocket => {
                "the client speaks HTTP and asks for a WebSocket, which needs a listener of kind \"ws\""
            }
            Self::Redis => "the client speaks RESP, which needs a listener of kind \"redis\"",
            Self::Tls => "the client speaks TLS, which needs a listener with the key tls",
            Self::Proxy => {
                "a load balancer sent a header of the PROXY protocol, which is not supported: turn it off there"
            }
            Self::Ssh => "the client speaks SSH",
        }
    }
}
