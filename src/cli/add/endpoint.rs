//! Where a new client connects: the listener, and the CA that its certificate needs.

use std::net::SocketAddr;
use std::path::PathBuf;

use super::Change;
use crate::target::runs_under_sudo;
use gatewayd_base::text::shell_word;
use gatewayd_config::{Bind, ClientCert, Listener, ListenerProtocol, TlsFiles};
use gatewayd_host::ca::machine;
use gatewayd_host::named_files::normal;
use gatewayd_host::tls::listed::Listed;

/// The bundle of public CAs on Debian.
const SYSTEM_ROOTS: &str = "/etc/ssl/certs/ca-certificates.crt";

pub(super) struct Endpoint {
    /// The host name or address to which clients on other machines connect.
    pub host: String,
    /// The host name or address to which a test command on this machine connects.
    pub local_host: String,
    pub port: u16,
    /// The file with which a client verifies the gateway; `None` without TLS.
    pub ca: Option<PathBuf>,
    is_local: bool,
}

impl Endpoint {
    /// Finds the best listener of `protocol` that accepts a password. A listener on the network is preferred
    /// to a local listener, and then a listener with TLS.
    pub fn find(change: &Change<'_>, protocol: ListenerProtocol) -> Option<Self> {
        Self::find_among(change, protocol, change.config.enabled_listeners())
    }

    /// As [`Endpoint::find`], among the listeners without TLS.
    pub fn find_plain(change: &Change<'_>, protocol: ListenerProtocol) -> Option<Self> {
        Self::find_among(change, protocol, change.config.enabled_listeners().filter(|one| one.tls.is_none()))
    }

    fn find_among<'c>(
        change: &Change<'_>,
        protocol: ListenerProtocol,
        listeners: impl Iterator<Item = &'c Listener>,
    ) -> Option<Self> {
        let usable =
            listeners.filter(|one| one.protocol == protocol && one.client_cert != ClientCert::Required);
        let on_tcp = usable
            .filter_map(|one| if let Bind::Tcp(address) = one.bind { Some((one, address)) } else { None });
        let (listener, address) = on_tcp.min_by_key(|(one, _)| (one.bind.is_local(), one.tls.is_none()))?;
        // The system chooses the port of a listener with port 0.
        let open =
            change.status.iter().flat_map(|status| &status.listeners).find(|open| open.name == listener.name);
        let port = open.and_then(|open| open.address.parse::<SocketAddr>().ok()).unwrap_or(address).port();

        let tls = listener.tls.as_ref().and_then(|name| change.config.tls.get(name));
        let chain = tls.map(|files| Listed::read(&files.cert, &change.files)).unwrap_or_default();
        let mut names: Vec<String> = chain.iter().flat_map(Listed::server_names).collect();
        names.retain(|name| !name.starts_with('*'));
        let has = |name: &str| tls.is_none() || names.iter().any(|one| one == name);
        let bound = Some(address.ip()).filter(|ip| !ip.is_unspecified()).map(|ip| ip.to_string());
        let host = bound.clone().filter(|ip| has(ip)).or_else(|| names.first().cloned());
        let host = host
            .or_else(|| machine::names(&change.files).into_iter().next())
            .unwrap_or_else(|| "localhost".to_owned());
        let takes_loopback = bound.is_none() || address.ip().is_loopback();
        let local_host = if takes_loopback && host != address.ip().to_string() && has("localhost") {
            "localhost".to_owned()
        } else {
            host.clone()
        };
        let ca = tls.map(|files| authority(change, files, &chain));
        Some(Self { host, local_host, port, ca, is_local: listener.bind.is_local() })
    }

    /// Returns the output lines that name the CA file, and that warn if the listener has no TLS or is only
    /// local.
    pub fn security_lines(&self) -> Vec<String> {
        let tls = self.ca.as_ref().map_or_else(
            || "TLS       none: the password is sent in clear text".to_owned(),
            |file| format!("CA        {}", file.display()),
        );
        let reach = self.is_local.then(|| {
            "reach     only from this machine; no listener on the network accepts a password".to_owned()
        });
        [tls].into_iter().chain(reach).collect()
    }

    /// Returns the two pieces that a printed test command needs for TLS: a prefix that copies the CA file if
    /// that is necessary, and the option that names the CA file. Both are empty without TLS.
    pub fn tls_arguments(&self) -> (String, String) {
        let Some(file) = self.ca.as_ref().map(|file| shell_word(&file.to_string_lossy())) else {
            return Default::default();
        };
        // The caller of sudo cannot read the CA's folder. The test itself must not run under sudo, which logs its arguments.
        if runs_under_sudo() {
            return (format!("sudo cat {file} >gateway-ca.pem && "), " --cafile gateway-ca.pem".to_owned());
        }
        (String::new(), format!(" --cafile {file}"))
    }
}

/// The line that stands in place of an address if [`Endpoint::find`] has found no listener.
pub(super) fn no_listener(label: &str, protocol: ListenerProtocol) -> String {
    let (kind, name) = (protocol.name(), protocol.name().to_uppercase());
    format!(
        "{label:10}none: no {name} listener accepts a password; add or enable a [listener.NAME] with kind = \"{kind}\""
    )
}

/// Formats `host:port` for a URL, with an IPv6 address in brackets.
pub(super) fn authority_of_url(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Returns the file that holds the root certificate of the listener's chain. If no file of the `[tls]` table
/// and no `ca.pem` beside the certificate holds that root, returns the system's bundle of public CAs.
fn authority(change: &Change<'_>, files: &TlsFiles, chain: &[Listed]) -> PathBuf {
    let has_root = |file: &PathBuf| {
        let roots = Listed::read(file, &change.files);
        roots
            .iter()
            .any(|root| root.names_as_issuer(root) && chain.iter().any(|one| one.names_as_issuer(root)))
    };
    let beside = files.cert.with_file_name("ca.pem");
    let mut candidates =
        [Some(&beside), files.ca.as_ref(), files.client_ca.as_ref(), Some(&files.cert)].into_iter().flatten();
    candidates.find(|file| has_root(file)).map_or_else(|| SYSTEM_ROOTS.into(), |file| normal(file))
}
