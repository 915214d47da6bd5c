//! The host and port of a URL: `name`, `name:1883`, `192.0.2.7:502` or `[::1]:8380`.

use std::net::Ipv6Addr;

/// The authority of a URL without a user, split but not yet checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Authority<'a> {
    /// Without the brackets of an IPv6 address.
    pub host: &'a str,
    has_brackets: bool,
    /// All that follows the host, with the colon.
    suffix: &'a str,
}

impl<'a> Authority<'a> {
    #[must_use]
    pub fn split(text: &'a str) -> Self {
        let in_brackets = text.strip_prefix('[').and_then(|rest| rest.split_once(']'));
        let (host, suffix) =
            in_brackets.unwrap_or_else(|| text.split_at(text.find(':').unwrap_or(text.len())));
        Self { host, has_brackets: in_brackets.is_some(), suffix }
    }

    /// The host, for callers that must refuse a wrong one before a resolver sees it.
    ///
    /// # Errors
    /// It is neither a name nor an address.
    pub fn checked_host(self) -> Result<&'a str, &'static str> {
        let is_in_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        let is_valid = if self.has_brackets {
            self.host.parse::<Ipv6Addr>().is_ok()
        } else {
            !self.host.is_empty() && self.host.bytes().all(is_in_name)
        };
        is_valid
            .then_some(self.host)
            .ok_or("the host must be a name, an IPv4 address, or an IPv6 address in brackets")
    }

    /// The port, if one is given.
    ///
    /// # Errors
    /// Something else follows the host.
    pub fn port(self) -> Result<Option<u16>, &'static str> {
        if self.suffix.is_empty() {
            return Ok(None);
        }
        let port = self.suffix.strip_prefix(':').and_then(|digits| digits.parse().ok());
        port.filter(|port| *port != 0).map(Some).ok_or("the port must be a number from 1 to 65535")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_and_ports_are_read_or_refused() {
        for (text, host, port) in [
            ("plc-7.example", Some("plc-7.example"), Some(None)),
            ("192.0.2.7:502", Some("192.0.2.7"), Some(Some(502))),
            ("[::1]", Some("::1"), Some(None)),
            ("[::1]:65535", Some("::1"), Some(Some(65_535))),
            ("[::1]502", Some("::1"), None),
            ("[plc]:502", None, Some(Some(502))),
            ("::1", None, None),
            ("[::1", None, None),
            ("", None, Some(None)),
            ("kühl raum:1", None, Some(Some(1))),
            ("plc:", Some("plc"), None),
            ("plc:0", Some("plc"), None),
            ("plc:65536", Some("plc"), None),
        ] {
            let authority = Authority::split(text);
            assert_eq!((authority.checked_host().ok(), authority.port().ok()), (host, port), "{text}");
        }
    }
}
