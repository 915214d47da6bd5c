//! The keys of a `[tls.*]` table, each with its chain. There is usually one. With several, each client gets the
//! first whose signatures it can check.

use std::sync::Arc;

use rustls::SignatureScheme;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use super::{TlsError, certificate, provider};
use gatewayd_config::TlsFiles;

const UNSUPPORTED: &str =
    "is a key of a kind that is not supported: RSA (2048 bits or more), ECDSA (P-256, P-384) and Ed25519 are";

#[derive(Debug)]
pub(super) struct Identities {
    pub first: Arc<CertifiedKey>,
    others: Vec<Arc<CertifiedKey>>,
}

impl Identities {
    /// Gives each key its certificate, wherever that stood in the file. A key without one is passed over, so that
    /// the two files can be changed one after the other.
    pub fn new(
        chain: &[CertificateDer<'static>],
        keys: Vec<PrivateKeyDer<'static>>,
        files: &TlsFiles,
    ) -> Result<Self, TlsError> {
        let failed = |reason| TlsError { key: "key", file: files.key.clone(), reason };
        let load = |key| provider().key_provider.load_private_key(key).ok();
        let mut keys: Vec<_> = keys.into_iter().filter_map(load).collect();
        if keys.is_empty() {
            return Err(failed(UNSUPPORTED.to_owned()));
        }
        let chain_of = |key: &dyn rustls::sign::SigningKey, keeps_others| {
            certificate::ordered(chain.to_vec(), &key.public_key()?, keeps_others)
        };
        keys.retain(|key| chain_of(&**key, false).is_some());
        let is_alone = keys.len() == 1;
        let mut certified = keys
            .into_iter()
            .filter_map(|key| Some(Arc::new(CertifiedKey::new(chain_of(&*key, is_alone)?, key))));
        let first = certified.next().ok_or_else(|| {
            let cert = files.cert.display();
            failed(format!("is not the key of the certificate {cert}: name the pair that was made together"))
        })?;
        Ok(Self { first, others: certified.collect() })
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<CertifiedKey>> {
        std::iter::once(&self.first).chain(&self.others)
    }

    /// The first key that can sign in one of these ways.
    pub fn signing_with(&self, schemes: &[SignatureScheme]) -> Option<&Arc<CertifiedKey>> {
        self.iter().find(|one| one.key.choose_scheme(schemes).is_some())
    }
}

impl ResolvesServerCert for Identities {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(self.signing_with(hello.signature_schemes()).unwrap_or(&self.first)))
    }
}
