//! Certificate revocation lists for client certificates.
//!
//! The file is the operator's own setting, like `client_ca`, and it can only take trust away. So a list counts without a
//! look at its signature or its dates: one that is overdue, or a wrong clock, does not lock out every device.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_cert::Certificate;
use x509_cert::crl::RevokedCert;
use x509_cert::der::{self, AnyRef, Decode, Encode, Tag, Tagged};
use x509_cert::name::Name;

/// Revoked serial numbers by the name of their issuer.
#[derive(Debug, Default)]
pub(super) struct Revocations(BTreeMap<String, BTreeSet<Vec<u8>>>);

impl Revocations {
    /// Reads any number of lists in PEM, or one in DER.
    pub fn parse(file: &[u8]) -> Result<Self, &'static str> {
        let wrong = "is no certificate revocation list (-----BEGIN X509 CRL-----, or DER); `openssl ca -gencrl` writes one";
        let text = String::from_utf8_lossy(file).replace('\u{feff}', "");
        let lists: Result<Vec<_>, _> =
            CertificateRevocationListDer::pem_slice_iter(text.as_bytes()).collect();
        let mut lists = lists.map_err(|_| wrong)?;
        if lists.len() != text.matches("BEGIN X509 CRL").count() {
            return Err(wrong);
        }
        if lists.is_empty() {
            lists.push(file.to_vec().into());
        }
        let mut revocations = Self::default();
        for list in &lists {
            revocations.add(list).map_err(|_| wrong)?;
        }
        Ok(revocations)
    }

    /// RFC 5280 section 5.1. The fields are found by their tags, because OpenSSL writes version 1, which has no version
    /// field, unless it is told to number its lists.
    fn add(&mut self, list: &[u8]) -> der::Result<()> {
        let malformed = || Tag::Sequence.value_error();
        let signed = Vec::<AnyRef<'_>>::from_der(list)?;
        let fields: Vec<AnyRef<'_>> = signed.first().ok_or_else(malformed)?.decode_as()?;
        if !fields.iter().any(|field| matches!(field.tag(), Tag::UtcTime | Tag::GeneralizedTime)) {
            return Err(malformed());
        }
        // The signature's algorithm, the issuer, and the revoked certificates if there are any.
        let mut sequences = fields.iter().filter(|field| field.tag() == Tag::Sequence);
        let issuer = Name::from_der(&sequences.nth(1).ok_or_else(malformed)?.to_der()?)?;
        let revoked: Vec<RevokedCert> =
            sequences.next().map(|field| field.decode_as()).transpose()?.unwrap_or_default();
        let serials = revoked.iter().map(|entry| entry.serial_number.as_bytes().to_vec());
        self.0.entry(issuer.to_string()).or_default().extend(serials);
        Ok(())
    }

    fn check(&self, certificate: &[u8]) -> Result<(), CertificateError> {
        let body =
            Certificate::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?.tbs_certificate;
        let serials = self.0.get(&body.issuer.to_string());
        if serials.is_some_and(|serials| serials.contains(body.serial_number.as_bytes())) {
            return Err(CertificateError::Revoked);
        }
        Ok(())
    }

    /// A verifier that takes what `inner` takes, unless a certificate of the chain is revoked.
    pub fn around(self: &Arc<Self>, inner: Arc<dyn ClientCertVerifier>) -> Arc<dyn ClientCertVerifier> {
        if self.0.is_empty() { inner } else { Arc::new(Verifier { inner, revocations: Arc::clone(self) }) }
    }
}

#[derive(Debug)]
struct Verifier {
    inner: Arc<dyn ClientCertVerifier>,
    revocations: Arc<Revocations>,
}

impl ClientCertVerifier for Verifier {
    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.inner.verify_client_cert(own, intermediates, now)?;
        self.revocations.check(own)?;
        intermediates.iter().try_for_each(|certificate| self.revocations.check(certificate))?;
        Ok(verified)
    }

    fn client_auth_mandatory(&self) -> bool {
        self.inner.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}
