//! Decides which certificates of a far end are accepted. WebPKI decides, except for three kinds that OpenSSL
//! accepts and that people make for a private broker:
//!
//! * a self-signed certificate that stands in `ca` itself;
//! * a certificate of version 1, signed directly by an authority in `ca`;
//! * a certificate of such an authority that has the host in its common name, and no alternative names.
//!
//! All must be within their validity period and name the host, and the server must prove that it has the key.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};
use x509_cert::Certificate;
use x509_cert::der::Decode;

use super::certificate::{client_name, server_names};
use super::trust::{Trust, is_version_1, within_time};
use gatewayd_config::UsernameFromCert;

/// The verifier for an uplink with a `ca` of its own.
#[derive(Debug)]
pub(super) struct Verifier {
    pub web_pki: Arc<dyn ServerCertVerifier>,
    pub trust: Trust,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Err(refusal) = self.web_pki.verify_server_cert(der, intermediates, host, ocsp_response, now)
        else {
            return Ok(ServerCertVerified::assertion());
        };
        let Ok(certificate) = Certificate::from_der(der) else { return Err(refusal) };
        let is_self_signed = certificate.tbs_certificate.issuer == certificate.tbs_certificate.subject;
        let lacks_name = matches!(
            refusal,
            Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
            )
        );
        if self.trust.lists(&certificate) {
            within_time(&certificate, now)?;
        } else if !is_self_signed && (is_version_1(&certificate) || lacks_name) {
            let issued = self.trust.verify_issued(&certificate, der, now);
            issued.map_err(|error| if lacks_name { refusal } else { error })?;
        } else {
            return Err(if is_self_signed && !lacks_name {
                CertificateError::UnknownIssuer.into()
            } else {
                refusal
            });
        }
        check_name(der, host)?;
        Ok(ServerCertVerified::assertion())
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

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.web_pki.supported_verify_schemes()
    }
}

/// The common name counts only in a certificate without alternative names.
fn check_name(der: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), Error> {
    if !server_names(der).is_empty() {
        return verify_server_name(&ParsedCertificate::try_from(der)?, host);
    }
    match client_name(der, UsernameFromCert::Cn) {
        Some(name) if name.eq_ignore_ascii_case(&host.to_str()) => Ok(()),
        Some(name) => {
            Err(CertificateError::NotValidForNameContext { expected: host.to_owned(), presented: vec![name] }
                .into())
        }
        None => Err(CertificateError::NotValidForName.into()),
    }
}
