//! Why an exchange with a server failed, in words that name the fix.

use std::fmt;

use opcua_types::StatusCode;

#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub status: StatusCode,
    text: String,
}

impl Failure {
    pub fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self { status, text: text.into() }
    }

    /// The server's answer does not fit the request.
    pub fn unexpected_answer() -> Self {
        StatusCode::BadUnknownResponse.into()
    }

    pub fn is_too_large(&self) -> bool {
        matches!(
            self.status,
            StatusCode::BadEncodingLimitsExceeded
                | StatusCode::BadRequestTooLarge
                | StatusCode::BadResponseTooLarge
                | StatusCode::BadTcpMessageTooLarge
        )
    }

    /// A value in the response is malformed, such as a text that is not UTF-8.
    pub fn is_malformed(&self) -> bool {
        matches!(self.status, StatusCode::BadDecodingError | StatusCode::BadEncodingError)
    }

    pub fn is_refused_login(&self) -> bool {
        REFUSED_LOGIN.contains(&self.status)
    }
}

impl From<StatusCode> for Failure {
    fn from(status: StatusCode) -> Self {
        let advice = match status {
            _ if REFUSED_LOGIN.contains(&status) => {
                "the server denies access: check `user` and `password`, and that the server trusts the gateway's certificate"
            }
            StatusCode::BadSecurityChecksFailed
            | StatusCode::BadCertificateUntrusted
            | StatusCode::BadCertificateInvalid => {
                "the server refuses the gateway's certificate: add it to the server's trusted certificates"
            }
            StatusCode::BadCertificateTimeInvalid => {
                "the gateway's certificate is not valid at the server's time: set the server's clock, or make a new identity"
            }
            StatusCode::BadTooManySessions => {
                "the server has no free session: close another client, or wait 30 s"
            }
            StatusCode::BadTimeout => {
                "the server does not answer in time: check it and the network, or raise `timeout`"
            }
            StatusCode::BadCommunicationError | StatusCode::BadConnectionClosed => {
                "the connection was closed: the server's log may say why"
            }
            _ => status.sub_code().description().trim_end_matches('.'),
        };
        Self::new(status, format!("{advice} ({})", status_name(status)))
    }
}

// The library's own texts may quote whole messages, so only the status is kept.
impl From<opcua_types::Error> for Failure {
    fn from(error: opcua_types::Error) -> Self {
        error.status().into()
    }
}

impl From<Failure> for String {
    fn from(failure: Failure) -> Self {
        failure.text
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// The standard's name, such as `BadNodeIdUnknown`, or the number of a vendor's own status.
pub fn status_name(status: StatusCode) -> String {
    match status.sub_code().name() {
        "Invalid" => format!("{:#010x}", status.bits()),
        name => name.to_owned(),
    }
}

/// Foreign text, made short and safe for a terminal or a log.
pub fn excerpt(text: &str) -> String {
    let mut characters = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let mut excerpt: String = characters.by_ref().take(80).collect();
    excerpt.extend(characters.next().map(|_| '…'));
    excerpt
}

const REFUSED_LOGIN: [StatusCode; 3] = [
    StatusCode::BadUserAccessDenied,
    StatusCode::BadIdentityTokenRejected,
    StatusCode::BadIdentityTokenInvalid,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vendors_status_keeps_its_number() {
        assert_eq!(status_name(StatusCode::BadNodeIdUnknown), "BadNodeIdUnknown");
        assert_eq!(status_name(StatusCode::from(0x8ffe_0000)), "0x8ffe0000");
    }

    #[test]
    fn an_excerpt_is_one_short_line() {
        assert_eq!(excerpt("a\n\x1bb"), "a  b");
        assert_eq!(excerpt(&"é".repeat(500)).chars().count(), 81);
    }
}
