//! Decides which client certificates are accepted. WebPKI decides, except for two kinds that OpenSSL accepts
//! and that devices have:
//!
//! * a certificate of version 1 (`openssl x509 -req` without extensions), signed directly by an authority in
//!   `client_ca`;
//! * a self-signed certificate that stands in `client_ca` itself.
//!
//! Both kinds must be within their validity period, and the client must prove that it has the key. A listed
//! certificate that is not an authority cannot sign for others.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_cert::Certificate;
use x509_cert::der::Decode;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::ext::pkix::ExtendedKeyUsage;

use super::trust::{Trust, is_version_1, within_time};

const CLIENT_AUTHENTICATION: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.2");

/// The verifier of one listener.
#[derive(Debug)]
pub(super) struct Verifier {
    pub trust: Arc<Trust>,
    pub is_mandatory: bool,
}

impl ClientCertVerifier for Verifier {
    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match (Certificate::from_der(own), &self.trust.web_pki) {
            (Ok(certificate), _) if self.trust.lists(&certificate) && may_be_a_client(&certificate) => {
                within_time(&certificate, now).map(|()| ClientCertVerified::assertion())
            }
            (Ok(certificate), _) if is_version_1(&certificate) => {
                self.trust.verify_issued(&certificate, own, now).map(|()| ClientCertVerified::assertion())
            }
            (_, Some(web_pki)) => web_pki.verify_client_cert(own, intermediates, now),
            (_, None) => Err(CertificateError::UnknownIssuer.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.verify_tls12_signature(message, der, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.verify_tls13_signature(message, der, signed)
    }

    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trust.hints
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

fn may_be_a_client(certificate: &Certificate) -> bool {
    let usage = certificate.tbs_certificate.get::<ExtendedKeyUsage>();
    usage.is_ok_and(|usage| usage.is_none_or(|(_, usage)| usage.0.contains(&CLIENT_AUTHENTICATION)))
}
