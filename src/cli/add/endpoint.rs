//! Where a new client connects: the listener, and the CA that its certificate needs.

use std::net::SocketAddr;
use std::path::PathBuf;

use super::Change;
use crate::target::runs_under_sudo;
use gatewayd_base::text::shell_word;
use gatewayd_config::{Bind, ClientCert, ListenerProtocol, TlsFiles};
use gatewayd_host::ca::machine;
use gatewayd_host::named_files::normal;
use gatewayd_host::tls::listed::Listed;

/// The bundle of public CAs on Debian.
const SYSTEM_ROOTS: &str = "/etc/ssl/certs/ca-certificates.crt";

pub(super) struct Endpoint {
    /// The name that other machines dial.
    pub host: String,
    /// The name that a test on this machine dials.
    pub local_host: String,
    pub port: u16,
    /// The file with which a client verifies the gateway; `None` without TLS.
    pub ca: Option<PathBuf>,
    is_local: bool,
}

impl Endpoint {
    /// The best listener of `protocol` that accepts a password: one on the network, and with TLS if possible.
    pub fn find(change: &Change<'_>, protocol: ListenerProtocol) -> Option<Self> {
        let listeners = change.config.listener_settings();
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

    /// The lines that show the CA, and say what limits the connection.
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

    /// What a test command needs for TLS: a command that runs before it, and the CA after `option`.
    pub fn tls_arguments(&self, option: &str) -> (String, String) {
        let Some(file) = self.ca.as_ref().map(|file| shell_word(&file.to_string_lossy())) else {
            return Default::default();
        };
        // The caller of sudo cannot read the CA's folder. The test itself must not run under sudo, which logs its arguments.
        if runs_under_sudo() {
            return (format!("sudo cat {file} >gateway-ca.pem && "), format!(" {option} gateway-ca.pem"));
        }
        (String::new(), format!(" {option} {file}"))
    }
}

/// The line that stands in place of an address if [`Endpoint::find`] has found no listener.
pub(super) fn no_listener(label: &str, protocol: ListenerProtocol) -> String {
    let (kind, name) = (protocol.name(), protocol.name().to_uppercase());
    format!(
        "{label:10}none: no {name} listener accepts a password; add or enable a [listener.NAME] with kind = \"{kind}\""
    )
}

/// `host:port` as a URL has it.
pub(super) fn authority_of_url(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// The file that has the root of the listener's certificate chain.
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
