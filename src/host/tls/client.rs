//! The client's side of TLS, for uplinks: whom to trust, and which certificate to show.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::WebPkiServerVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::sign::SingleCertAndKey;
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, RootCertStore};

use super::certificate::{server_names, validity};
use super::trust::Trust;
use super::{Certificates, TlsError, certificates, far_ends, provider, unreadable};
use gatewayd_base::time::Wall;
use gatewayd_config::{ConfigSource, TlsFiles};

/// Where Debian and Yocto, Fedora, SUSE, and Alpine and OpenWrt keep the system's roots.
pub const SYSTEM_ROOTS: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The trusted roots and the own certificate of a TLS client, from the files of a `[tls.*]` table.
#[derive(Debug, Default)]
pub struct ClientCertificates {
    /// `None` trusts the system's roots.
    roots: Option<Vec<CertificateDer<'static>>>,
    own: Option<Certificates>,
}

/// The time by which the far end's certificate is judged.
#[derive(Debug)]
struct FixedTime(Wall);

impl ClientCertificates {
    /// Reads `ca`, `cert` and `key`, as far as the table has them.
    ///
    /// # Errors
    /// One error for each file that cannot be used.
    pub fn load(files: &TlsFiles, source: &dyn ConfigSource) -> Result<Self, Vec<TlsError>> {
        let read_roots = |file: &Path| {
            let failed = |error| TlsError { key: "ca", file: file.to_owned(), reason: unreadable(&error) };
            certificates("ca", file, &source.read(file).map_err(failed)?)
        };
        let roots = files.ca.as_deref().map(read_roots).transpose();
        let own = files.has_identity().then(|| Certificates::load(files, source)).transpose();
        match (roots, own) {
            (Ok(roots), Ok(own)) => Ok(Self { roots, own }),
            (roots, own) => Err(roots.err().into_iter().chain(own.err().into_iter().flatten()).collect()),
        }
    }

    /// True if the system has root certificates, which a table without `ca` relies on.
    pub(crate) fn has_system_roots(source: &dyn ConfigSource) -> bool {
        !system_roots(source).is_empty()
    }

    /// Makes the settings for one handshake, which judges the server's certificate at the time `now`.
    ///
    /// # Errors
    /// There is no root to trust.
    pub fn into_config(self, now: Wall, source: &dyn ConfigSource) -> Result<ClientConfig, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(self.roots.clone().unwrap_or_else(|| system_roots(source)));
        if roots.is_empty() {
            return Err(
                "no root certificates; install ca-certificates, or set ca in a [tls.*] table".to_owned()
            );
        }
        let builder = ClientConfig::builder_with_details(provider(), Arc::new(FixedTime(now)))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?;
        let trust = self.roots.and_then(|listed| Trust::new(listed).ok());
        let builder = match trust {
            Some(trust) => {
                let web_pki = WebPkiServerVerifier::builder_with_provider(roots.into(), provider()).build();
                let web_pki = web_pki.map_err(|error| error.to_string())?;
                let verifier = far_ends::Verifier { web_pki, trust };
                builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier))
            }
            None => builder.with_root_certificates(roots),
        };
        Ok(match self.own {
            Some(own) => {
                let key = Arc::clone(&own.identities.first);
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key)))
            }
            None => builder.with_no_client_auth(),
        })
    }
}

/// The host names of a `ca` file that holds only a server's own certificate. An authority has none.
#[must_use]
pub fn pinned_names(pem: &[u8]) -> Vec<String> {
    let all: Vec<_> = CertificateDer::pem_slice_iter(pem).flatten().collect();
    match &all[..] {
        [only] if validity(only).is_some() => server_names(only),
        _ => Vec::new(),
    }
}

fn system_roots(source: &dyn ConfigSource) -> Vec<CertificateDer<'static>> {
    let pem = SYSTEM_ROOTS.iter().find_map(|path| source.read(Path::new(path)).ok()).unwrap_or_default();
    CertificateDer::pem_slice_iter(&pem).flatten().collect()
}

impl TimeProvider for FixedTime {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_millis(self.0.0)))
    }
}
