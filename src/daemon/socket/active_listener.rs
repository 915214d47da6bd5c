//! A listener under the settings that are in force, and which client certificates it accepts for which users.

use rustls::pki_types::CertificateDer;

use super::handshake::ActiveTls;
use super::socket_path::SocketAccess;
use gatewayd_config::{ClientCert, Listener, UsernameFromCert};
use gatewayd_host::tls::client_name;

/// One listener's configuration, with its number and its TLS settings. A reload makes a new one.
pub(crate) struct ActiveListener {
    pub config: Listener,
    /// The listener's number in the gateway.
    pub index: u16,
    pub tls: Option<ActiveTls>,
    /// Who may connect, if it is a Unix socket.
    pub(super) access: SocketAccess,
}

impl ActiveListener {
    /// Whether a client's certificate gives it a user name on this listener.
    pub fn names_users_by_certificate(&self) -> bool {
        self.config.client_cert != ClientCert::None
            && self.config.username_from_cert != UsernameFromCert::None
    }

    /// The user name that a client's certificate gives it on this listener.
    pub fn user_of(&self, chain: &[CertificateDer<'_>]) -> Result<Option<String>, &'static str> {
        if !self.names_users_by_certificate() {
            return Ok(None);
        }
        let Some(certificate) = chain.first() else { return Ok(None) };
        let missing =
            "the client's certificate has no name that username_from_cert asks for: connection closed";
        client_name(certificate, self.config.username_from_cert).map(Some).ok_or(missing)
    }

    /// Whether a client that was admitted under these settings with `chain` may stay under `current`, as the
    /// same user. When the listener is gone, only clients without a certificate stay.
    pub fn would_keep_client(&self, current: Option<&Self>, chain: &[CertificateDer<'_>]) -> bool {
        let Some(current) = current else { return chain.is_empty() };
        if self.trusts_like(current) {
            return true;
        }
        if chain.is_empty() {
            return current.config.client_cert != ClientCert::Required;
        }
        let user = self.user_of(chain);
        let verifier =
            if current.config.client_cert == ClientCert::None { None } else { current.tls.as_ref() };
        (user == Ok(None) || user == current.user_of(chain))
            && verifier.is_none_or(|tls| tls.certificates.takes_client(chain))
    }

    /// Whether both listeners accept the same certificates for the same users.
    pub fn trusts_like(&self, other: &Self) -> bool {
        let trust = |active: &Self| {
            let fingerprint = active.tls.as_ref().map(|tls| tls.certificates.fingerprint);
            (fingerprint, active.config.client_cert, active.config.username_from_cert)
        };
        trust(self) == trust(other)
    }
}
