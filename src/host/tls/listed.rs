//! The certificates that files list, as far as their ends matter: those of a `[tls.*]` table, and those that a
//! site's CA has issued to devices.

use std::io;
use std::path::Path;

use x509_cert::der::Decode;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::{Certificate, TbsCertificate};

use super::certificate::{client_name, server_names, wall};
use super::revocation::Revocations;
use super::trust::{has_signed, is_authority};
use super::{Validity, pem};
use gatewayd_base::sort::CompactSort;
use gatewayd_config::{ConfigSource, UsernameFromCert};

/// How the name of each CA that gatewayd makes begins.
pub(super) const NAME_PREFIX: &str = "gatewayd ";

const P_384: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.34");

/// One certificate of a file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listed {
    der: Vec<u8>,
    body: TbsCertificate,
}

impl Listed {
    /// The certificates in the content of a file, at least one. The error's text completes a sentence that begins
    /// with the file's name.
    pub fn all_in(file: &Path, bytes: &[u8]) -> Result<Vec<Self>, String> {
        let parse = |der: &[u8]| {
            let body = Certificate::from_der(der).ok()?.tbs_certificate;
            Some(Self { der: der.to_vec(), body })
        };
        Ok(pem::certificates(bytes, file)?.iter().filter_map(|der| parse(der)).collect())
    }

    /// The certificates of a file; none if it cannot be read or understood.
    pub fn read(file: &Path, source: &dyn ConfigSource) -> Vec<Self> {
        source.read(file).ok().and_then(|bytes| Self::all_in(file, &bytes).ok()).unwrap_or_default()
    }

    pub(super) const fn body(&self) -> &TbsCertificate {
        &self.body
    }

    /// The common name, or else the whole subject.
    pub fn name(&self) -> String {
        client_name(&self.der, UsernameFromCert::Cn).unwrap_or_else(|| self.body.subject.to_string())
    }

    pub fn validity(&self) -> Validity {
        let validity = self.body.validity;
        Validity { not_before: wall(validity.not_before), not_after: wall(validity.not_after) }
    }

    pub fn server_names(&self) -> Vec<String> {
        server_names(&self.der)
    }

    pub fn pem(&self) -> String {
        pem::encoded("CERTIFICATE", &self.der)
    }

    pub fn is_authority(&self) -> bool {
        is_authority(&self.body)
    }

    pub fn is_made_by_gatewayd(&self) -> bool {
        self.is_authority() && self.name().starts_with(NAME_PREFIX)
    }

    pub fn has_p384_key(&self) -> bool {
        let curve = self.body.subject_public_key_info.algorithm.parameters.as_ref();
        curve.is_some_and(|curve| curve.decode_as::<ObjectIdentifier>() == Ok(P_384))
    }

    /// Whether `other` has the same subject and ends later.
    pub fn is_superseded_by(&self, other: &Self) -> bool {
        self.body.subject == other.body.subject && self.validity().not_after < other.validity().not_after
    }

    /// Whether this certificate claims to be from `issuer`. No signature is checked.
    pub fn names_as_issuer(&self, issuer: &Self) -> bool {
        self.body.issuer == issuer.body.subject
    }

    /// Whether `issuer` has signed this certificate, and is another one.
    pub fn is_issued_by(&self, issuer: &Self) -> bool {
        self != issuer && self.names_as_issuer(issuer) && has_signed(&issuer.body, &self.der)
    }
}

/// A device to which a site's CA has issued certificates.
pub struct Device {
    pub name: String,
    /// The certificate that was issued last, unless it is revoked or its CA is gone.
    pub certificate: Option<Listed>,
}

impl Device {
    /// The devices of the CA's folder, by name. There are none if the folder has no `devices`.
    pub fn all_in(folder: &Path, source: &dyn ConfigSource) -> io::Result<Vec<Self>> {
        let mut records = match source.list(&folder.join("devices")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            listed => listed?,
        };
        records.retain(|record| record.extension().is_some_and(|extension| extension == "pem"));
        records.compact_sort();
        let authorities = Listed::read(&folder.join("ca.pem"), source);
        let lists = source.read(&folder.join("crl.pem")).unwrap_or_default();
        let revocations = Revocations::parse(&lists, &[]).unwrap_or_default();
        let is_accepted = |one: &Listed| {
            authorities.iter().any(|authority| one.names_as_issuer(authority))
                && revocations.check(&one.der).is_ok()
        };
        let mut devices = Vec::new();
        for record in records {
            let Some(last) = Listed::all_in(&record, &source.read(&record)?).unwrap_or_default().pop() else {
                continue;
            };
            devices.push(Self { name: last.name(), certificate: Some(last).filter(is_accepted) });
        }
        Ok(devices)
    }
}
