//! The certificates that a `ca` or `client_ca` file lists, and the checks that WebPKI does not make: of a
//! self-signed certificate and of one of version 1. `devices` uses them for clients, and `far_ends` for servers.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore};
use x509_cert::der::asn1::BitStringRef;
use x509_cert::der::{AnyRef, Decode, Encode, EncodeValue};
use x509_cert::ext::pkix::{BasicConstraints, NameConstraints};
use x509_cert::{Certificate, TbsCertificate, Version};

use super::provider;

/// The most names of issuers that a handshake offers. With more it offers none, because the list's length has
/// 16 bits.
const HINTS_MAX: usize = 200;

/// The listed certificates, and WebPKI's verifier of clients for the authorities among them.
#[derive(Debug)]
pub(super) struct Trust {
    listed: Vec<Certificate>,
    pub hints: Vec<DistinguishedName>,
    /// `None` when no listed certificate is an authority.
    pub web_pki: Option<Arc<dyn ClientCertVerifier>>,
    pub algorithms: WebPkiSupportedAlgorithms,
}

impl Trust {
    pub fn new(certificates: Vec<CertificateDer<'static>>) -> Result<Self, Error> {
        let mut listed = Vec::new();
        let mut hints = Vec::new();
        let mut roots = RootCertStore::empty();
        for der in certificates {
            let certificate = Certificate::from_der(&der).map_err(|_| CertificateError::BadEncoding)?;
            if is_authority(&certificate.tbs_certificate) {
                roots.add(der)?;
            }
            hints.extend(certificate.tbs_certificate.subject.to_der().map(DistinguishedName::from));
            listed.push(certificate);
        }
        if hints.len() > HINTS_MAX {
            hints.clear();
        }
        let web_pki = WebPkiClientVerifier::builder_with_provider(roots.into(), provider()).build().ok();
        Ok(Self { listed, hints, web_pki, algorithms: provider().signature_verification_algorithms })
    }

    /// Whether `certificate` is self-signed and is itself listed.
    pub fn lists(&self, certificate: &Certificate) -> bool {
        let body = &certificate.tbs_certificate;
        body.issuer == body.subject && self.listed.contains(certificate)
    }

    /// Checks that a listed authority signed `certificate` directly, and that it is valid now.
    pub fn verify_issued(&self, certificate: &Certificate, der: &[u8], now: UnixTime) -> Result<(), Error> {
        if !self.has_issued(certificate, der) {
            return Err(CertificateError::UnknownIssuer.into());
        }
        within_time(certificate, now)
    }

    /// Whether a listed authority signed `certificate`. One with name constraints does not count: they are
    /// not evaluated here.
    fn has_issued(&self, certificate: &Certificate, der: &[u8]) -> bool {
        let body = &certificate.tbs_certificate;
        self.listed.iter().map(|listed| &listed.tbs_certificate).any(|issuer| {
            issuer.subject == body.issuer
                && is_authority(issuer)
                && matches!(issuer.get::<NameConstraints>(), Ok(None))
                && has_signed(issuer, der)
        })
    }

    /// Checks the peer's proof that it has the key, for a certificate of any version.
    pub fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(old) = Certificate::from_der(der).ok().filter(is_version_1) else {
            return crypto::verify_tls12_signature(message, der, signed, &self.algorithms);
        };
        let is_valid = self.algorithms.mapping.iter().any(|(scheme, algorithms)| {
            *scheme == signed.scheme
                && is_signed_by(&old.tbs_certificate, algorithms, message, signed.signature())
        });
        is_valid.then(HandshakeSignatureValid::assertion).ok_or_else(|| CertificateError::BadSignature.into())
    }

    /// The same for TLS 1.3.
    pub fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(old) = Certificate::from_der(der).ok().filter(is_version_1) else {
            return crypto::verify_tls13_signature(message, der, signed, &self.algorithms);
        };
        let key = old
            .tbs_certificate
            .subject_public_key_info
            .to_der()
            .map_err(|_| CertificateError::BadEncoding)?;
        crypto::verify_tls13_signature_with_raw_key(message, &key.into(), signed, &self.algorithms)
    }
}

pub(super) fn is_version_1(certificate: &Certificate) -> bool {
    certificate.tbs_certificate.version == Version::V1 && certificate.tbs_certificate.extensions.is_none()
}

/// Whether a certificate may sign others. Old roots have no basic constraints, so without them a self-signed
/// one counts.
pub(super) fn is_authority(body: &TbsCertificate) -> bool {
    body.get::<BasicConstraints>()
        .is_ok_and(|found| found.map_or(body.issuer == body.subject, |(_, constraints)| constraints.ca))
}

pub(super) fn within_time(certificate: &Certificate, now: UnixTime) -> Result<(), Error> {
    let validity = certificate.tbs_certificate.validity;
    match now.as_secs() {
        now_s if now_s < validity.not_before.to_unix_duration().as_secs() => {
            Err(CertificateError::NotValidYet.into())
        }
        now_s if now_s > validity.not_after.to_unix_duration().as_secs() => {
            Err(CertificateError::Expired.into())
        }
        _ => Ok(()),
    }
}

/// Whether the key of `signer` signed a certificate or a revocation list. Both are a body, an algorithm and a
/// signature.
pub(super) fn has_signed(signer: &TbsCertificate, der: &[u8]) -> bool {
    let verified = || {
        let [body, named, signature] = Vec::<AnyRef<'_>>::from_der(der).ok()?.try_into().ok()?;
        let signature = signature.decode_as::<BitStringRef<'_>>().ok()?.as_bytes()?;
        let mut algorithms = provider().signature_verification_algorithms.all.to_vec();
        algorithms.retain(|algorithm| is_encoded_as(&named, &algorithm.signature_alg_id()));
        Some(is_signed_by(signer, &algorithms, &body.to_der().ok()?, signature))
    };
    verified() == Some(true)
}

fn is_signed_by(
    signer: &TbsCertificate,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = &signer.subject_public_key_info;
    algorithms.iter().any(|algorithm| {
        is_encoded_as(&key.algorithm, &algorithm.public_key_alg_id())
            && algorithm.verify_signature(key.subject_public_key.raw_bytes(), message, signature).is_ok()
    })
}

fn is_encoded_as(value: &impl EncodeValue, content: &[u8]) -> bool {
    let mut encoded = Vec::new();
    value.encode_value(&mut encoded).is_ok() && encoded == content
}
