//! A site's own certificate authority: makes the CA, the gateway's certificate, device certificates and the list
//! of revoked ones, all as PEM. Files are the caller's business.
//!
//! Keys are ECDSA P-256, which small devices and browsers both take. Every certificate has the extensions that
//! strict verification (RFC 5280, `openssl verify -x509_strict`) asks for.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PublicKeyData,
    RevokedCertParams, SanType, SerialNumber, date_time_ymd,
};
use rustls::pki_types::ServerName;
use x509_cert::Certificate;
use x509_cert::crl::CertificateList;
use x509_cert::der::{Decode, Encode};

use super::certificate::{client_name, server_names, wall};
use super::{Validity, pem, provider};
use gatewayd_base::time::Wall;
use gatewayd_config::UsernameFromCert;

/// The CA and the devices' certificates begin here, so that a clock which starts in 1970 locks nobody out.
pub(crate) const BEGINNING: Wall = Wall(0);

/// A certificate and its private key.
pub(crate) struct Issued {
    pub certificate: String,
    pub key: String,
}

/// A CA whose key is at hand.
pub(crate) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate: Certificate,
    /// The CA's certificate.
    pub pem: String,
}

impl Authority {
    /// Makes a CA for the site of this name.
    pub fn create(site: &str, not_after: Wall) -> Result<Issued, String> {
        let key = KeyPair::generate().map_err(failed)?;
        // Browsers tell authorities apart by name, and many boards have the same host name.
        let [a, b, c, ..] = random_bytes()?;
        let name = format!("gatewayd {site:.32} CA {a:02x}{b:02x}{c:02x}");
        let mut params = authority_params(&name, Validity { not_before: BEGINNING, not_after })?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        let certificate = params.self_signed(&key).map_err(failed)?;
        Ok(Issued { certificate: encoded("CERTIFICATE", certificate.der()), key: key_text(&key) })
    }

    /// Reads a CA that [`Authority::create`] made, from the content of two files.
    pub fn open((file, bytes): (&Path, &[u8]), key: (&Path, &[u8])) -> Result<Self, String> {
        let about = |why: &str| format!("{} {why}", file.display());
        let der = pem::certificates(bytes, file).map_err(|why| about(&why))?.swap_remove(0);
        let certificate = Certificate::from_der(&der).map_err(failed)?;
        let pair = read_key(key)?;
        let public_key = certificate.tbs_certificate.subject_public_key_info.to_der().map_err(failed)?;
        if public_key != pair.subject_public_key_info() {
            return Err(about(&format!("is not the certificate of the key {}", key.0.display())));
        }
        let name = client_name(&der, UsernameFromCert::Cn).filter(|name| name.starts_with("gatewayd "));
        let name = name
            .ok_or_else(|| about("is a CA that gatewayd has not made: issue with the tool that made it"))?;
        let issuer = Issuer::new(authority_params(&name, Validity::default())?, pair);
        Ok(Self { issuer, certificate, pem: encoded("CERTIFICATE", &der) })
    }

    /// Issues the gateway's certificate for host names and addresses. It keeps `key` if there is one, so that a
    /// renewal replaces one file.
    pub fn issue_to_gateway(
        &self,
        names: &[String],
        key: Option<(&Path, &[u8])>,
        validity: Validity,
    ) -> Result<Issued, String> {
        let key = key.map_or_else(|| KeyPair::generate().map_err(failed), read_key)?;
        let subject = names.first().map_or("gateway", String::as_str);
        let mut params = params(&format!("{subject:.64}"), validity)?;
        params.subject_alt_names =
            names.iter().map(|name| alternative_name(name)).collect::<Result<_, _>>()?;
        self.issue(params, ExtendedKeyUsagePurpose::ServerAuth, &key)
    }

    /// Issues a certificate that logs in as the user `name`.
    pub fn issue_to_device(&self, name: &str, not_after: Wall) -> Result<Issued, String> {
        let params = params(name, Validity { not_before: BEGINNING, not_after })?;
        self.issue(params, ExtendedKeyUsagePurpose::ClientAuth, &KeyPair::generate().map_err(failed)?)
    }

    fn issue(
        &self,
        mut params: CertificateParams,
        purpose: ExtendedKeyUsagePurpose,
        key: &KeyPair,
    ) -> Result<Issued, String> {
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![purpose];
        let certificate = params.signed_by(key, &self.issuer).map_err(failed)?;
        Ok(Issued { certificate: encoded("CERTIFICATE", certificate.der()), key: key_text(key) })
    }

    /// A revocation list with the entries of the list `old` and the certificates of `revoked`. Both are PEM, and
    /// may be empty. The list holds as long as the CA does, because nobody would renew it.
    pub fn revocation_list(&self, old: &[u8], revoked: &[u8], now: Wall) -> Result<String, String> {
        let mut entries = std::collections::BTreeMap::new();
        for der in pem::blocks(&String::from_utf8_lossy(revoked), "CERTIFICATE")? {
            let serial = Certificate::from_der(&der).map_err(failed)?.tbs_certificate.serial_number;
            entries.insert(serial.as_bytes().to_vec(), now);
        }
        let lists = pem::blocks(&String::from_utf8_lossy(old), "X509 CRL")?;
        if lists.is_empty() && !old.is_empty() {
            return Err("is no revocation list in PEM".to_owned());
        }
        for der in lists {
            let list = CertificateList::from_der(&der).map_err(failed)?.tbs_cert_list;
            for entry in list.revoked_certificates.into_iter().flatten() {
                entries.insert(entry.serial_number.as_bytes().to_vec(), wall(entry.revocation_date));
            }
        }
        let moment = |at: Wall| date_time_ymd(1970, 1, 1) + since_1970(at);
        let revoked_certs = entries.iter().map(|(serial, at)| RevokedCertParams {
            serial_number: SerialNumber::from_slice(serial),
            revocation_time: moment(*at),
            reason_code: None,
            invalidity_date: None,
        });
        let params = CertificateRevocationListParams {
            this_update: moment(now),
            next_update: moment(wall(self.certificate.tbs_certificate.validity.not_after)),
            // Entries are only ever added, so their count numbers the lists.
            crl_number: (entries.len() as u64 + 1).into(),
            issuing_distribution_point: None,
            revoked_certs: revoked_certs.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        Ok(encoded("X509 CRL", params.signed_by(&self.issuer).map_err(failed)?.der()))
    }
}

/// The host names and addresses of the first certificate in a file, if it has one.
pub(crate) fn names_in(file: &Path, bytes: &[u8]) -> Vec<String> {
    let chain = pem::certificates(bytes, file).unwrap_or_default();
    chain.first().map(|der| server_names(der)).unwrap_or_default()
}

/// A host name or an address as a certificate has it.
pub(crate) fn checked_name(text: &str) -> Result<String, String> {
    let name = text.trim().trim_start_matches('[').trim_end_matches([']', '.']).to_ascii_lowercase();
    if let Ok(address) = name.parse::<IpAddr>() {
        return Ok(address.to_string());
    }
    match ServerName::try_from(name.strip_prefix("*.").unwrap_or(&name)) {
        Ok(_) => Ok(name),
        Err(_) => Err(format!(
            "`{}` is no host name and no address: write it as gw.example or 192.168.1.20, without a scheme or a port",
            gatewayd_base::text::excerpt(text)
        )),
    }
}

fn alternative_name(name: &str) -> Result<SanType, String> {
    match name.parse() {
        Ok(address) => Ok(SanType::IpAddress(address)),
        Err(_) => name.try_into().map(SanType::DnsName).map_err(failed),
    }
}

fn params(common_name: &str, validity: Validity) -> Result<CertificateParams, String> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.not_before = date_time_ymd(1970, 1, 1) + since_1970(validity.not_before);
    params.not_after = date_time_ymd(1970, 1, 1) + since_1970(validity.not_after);
    // A renewal keeps its key, so the serial number cannot be derived from that.
    let mut serial = random_bytes()?;
    serial[0] = serial[0] & 0x3f | 0x40;
    params.serial_number = Some(SerialNumber::from_slice(&serial));
    Ok(params)
}

fn authority_params(name: &str, validity: Validity) -> Result<CertificateParams, String> {
    let mut params = params(name, validity)?;
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

const fn since_1970(at: Wall) -> Duration {
    Duration::from_secs(at.0 / 1000)
}

fn random_bytes() -> Result<[u8; 16], String> {
    let mut bytes = [0; 16];
    provider().secure_random.fill(&mut bytes).map_err(|_| "the system has no random numbers")?;
    Ok(bytes)
}

fn read_key((file, bytes): (&Path, &[u8])) -> Result<KeyPair, String> {
    let key = pem::private_key(bytes, file).map_err(|why| format!("{} {why}", file.display()))?;
    KeyPair::try_from(&key).map_err(|_| format!("{} is no key in PKCS #8 that can sign here", file.display()))
}

fn key_text(key: &KeyPair) -> String {
    encoded("PRIVATE KEY", key.serialized_der())
}

fn encoded(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

fn failed(error: impl std::fmt::Display) -> String {
    format!("cannot make the certificate: {error}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_people_write_them() {
        for (text, name) in [(" GW.Example. ", "gw.example"), ("[FD00::0:1]", "fd00::1"), ("*.a.b", "*.a.b")]
        {
            assert_eq!(checked_name(text).unwrap(), name);
        }
        for text in ["", "https://gw", "gw:8883", "192.168.1.300", "192.168.1.0/24", "my gateway"] {
            assert!(checked_name(text).is_err(), "{text}");
        }
    }
}
