//! The gateway's key and certificate: parsing them, and the command that makes them.

use std::error::Error;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;
use std::time::Duration;

use opcua_crypto::{KeySize, PrivateKey, X509, X509Data};
use x509_cert::Certificate;
use x509_cert::der::asn1::{BitString, UtcTime};
use x509_cert::der::pem::LineEnding;
use x509_cert::der::{Decode, DecodePem, Encode, EncodePem};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use crate::fingerprint::Fingerprint;
use crate::stdio;

#[derive(Clone)]
pub struct Identity {
    pub key: PrivateKey,
    pub certificate: X509,
    /// Servers compare the client's application URI with this one from its certificate.
    pub uri: String,
}

impl Identity {
    pub fn from_file(path: &Path) -> Result<Self, String> {
        Self::from_pem(&stdio::read_small_file(path)?).map_err(|why| format!("{}: {why}", path.display()))
    }

    pub fn from_pem(pem: &str) -> Result<Self, String> {
        Self::parse(pem).map_err(|lack| {
            format!("the identity has no {lack}: use a file made by `gatewayd-opcua identity`")
        })
    }

    fn parse(pem: &str) -> Result<Self, &'static str> {
        const CERTIFICATE: &str = "certificate in PEM";

        let key = pem_block(pem, "PRIVATE KEY")
            .or_else(|| pem_block(pem, "RSA PRIVATE KEY"))
            .and_then(|block| PrivateKey::from_pem(block.as_bytes()).ok())
            .filter(|key| (2048..=4096).contains(&key.bit_length()))
            .ok_or("unencrypted RSA key of 2048 to 4096 bits")?;

        let block = pem_block(pem, "CERTIFICATE").ok_or(CERTIFICATE)?;
        let certificate = X509::from_pem(block.as_bytes()).map_err(|_| CERTIFICATE)?;
        let content = Certificate::from_pem(block).map_err(|_| CERTIFICATE)?.tbs_certificate;
        if key.public_key_to_info().ok().as_ref() != Some(&content.subject_public_key_info) {
            return Err("certificate that belongs to its key");
        }

        let names = content.get::<SubjectAltName>().ok().flatten().unwrap_or_default().1;
        let uri = names.0.iter().find_map(|name| match name {
            GeneralName::UniformResourceIdentifier(uri) => Some(uri.to_string()),
            _ => None,
        });
        Ok(Self { key, certificate, uri: uri.ok_or("URI among its certificate's alternative names")? })
    }
}

/// Makes the identity unless it exists, and describes it. Servers trust a key, so none is ever replaced.
pub fn run(path: &Path, days: u32) -> Result<(), String> {
    let cannot_write = |path: &Path, error| {
        format!("cannot write {}: {error}; use sudo, or name another file", path.display())
    };
    let public_path = path.with_extension("der");
    if public_path == path {
        return Err("the name with .der is for the certificate alone: name a file such as opcua.pem".into());
    }

    let is_new = !path.exists();
    if is_new {
        let pem = generate(days).map_err(|error| format!("cannot make the certificate: {error}"))?;
        write_secret(path, &pem).map_err(|error| cannot_write(path, error))?;
    }

    let Identity { certificate, uri, .. } = Identity::from_file(path)?;
    let der = certificate.as_byte_string();
    // A transfer replaces the identity, but not the certificate beside it.
    if !fs::read(&public_path).is_ok_and(|old| old == der.as_ref()) {
        fs::write(&public_path, &der).map_err(|error| cannot_write(&public_path, error))?;
    }

    let end = certificate.not_after().map_err(|_| "the certificate's last day is not valid")?;
    let lines = [
        format!("{} {}, which has the private key.", if is_new { "Made" } else { "Kept" }, path.display()),
        format!("Add {} to the server's trusted certificates.", public_path.display()),
        format!("  application URI  {uri}"),
        format!("  valid until      {}", end.date_naive()),
        format!("  fingerprint      {}", Fingerprint::of(der.as_ref())),
        format!("  SHA-1 thumbprint {}", certificate.thumbprint().as_hex_string()),
    ];
    stdio::print(&lines.join("\n"))
}

fn generate(days: u32) -> Result<String, Box<dyn Error>> {
    let mut host = opcua_crypto::hostname()?;
    host.retain(|c| c.is_ascii_alphanumeric() || "-.".contains(c));
    host.truncate(48);

    // Boards often share a host name, and the library gives every certificate the same serial number.
    let mut random = [0; 4];
    opcua_crypto::random::bytes(&mut random);
    let instance = format!("{:08x}", u32::from_be_bytes(random));
    let uri = format!("urn:{host}:gatewayd:{instance}");

    let (draft, key) = X509::cert_and_pkey(&X509Data {
        key_size: 2048,
        common_name: format!("gatewayd@{host}"),
        organization: "gatewayd".into(),
        organizational_unit: instance,
        country: String::new(),
        state: String::new(),
        alt_host_names: X509Data::alt_host_names(&uri, Some(vec![host]), false, false, false),
        certificate_duration_days: days,
    })?;

    // The library's certificate is valid from now on, which a PLC whose clock was never set would refuse.
    let mut certificate = Certificate::from_der(&draft.to_der()?)?;
    certificate.tbs_certificate.validity.not_before = UtcTime::from_unix_duration(YEAR_2000)?.into();
    let mut signature = vec![0; key.size()];
    key.sign_sha256(&certificate.tbs_certificate.to_der()?, &mut signature)?;
    certificate.signature = BitString::from_bytes(&signature)?;

    Ok(certificate.to_pem(LineEnding::LF)? + &key.to_der()?.to_pem("PRIVATE KEY", LineEnding::LF)?)
}

fn write_secret(path: &Path, text: &str) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    if let Err(error) = file.write_all(text.as_bytes()).and_then(|()| file.sync_all()) {
        fs::remove_file(path)?;
        return Err(error);
    }

    // It is the gateway that reads the file. Whoever may not hand it to that group runs a gateway of their own.
    if gateway_group().is_some_and(|group| fchown(&file, None, Some(group)).is_ok()) {
        file.set_permissions(Permissions::from_mode(0o640))?;
    }
    Ok(())
}

fn gateway_group() -> Option<u32> {
    let groups = fs::read_to_string("/etc/group").ok()?;
    groups.lines().find_map(|line| line.strip_prefix("gatewayd:"))?.split(':').nth(1)?.parse().ok()
}

fn pem_block<'a>(pem: &'a str, label: &str) -> Option<&'a str> {
    let rest = pem.get(pem.find(&format!("-----BEGIN {label}-----"))?..)?;
    let end = format!("-----END {label}-----");
    rest.get(..rest.find(&end)? + end.len())
}

const YEAR_2000: Duration = Duration::from_secs(946_684_800);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_certificate_of_an_earlier_identity_is_replaced() {
        let path = std::env::temp_dir().join(format!("gatewayd-opcua-{}.pem", std::process::id()));
        let public_path = path.with_extension("der");
        run(&path, 1).unwrap();
        let certificate = fs::read(&public_path).unwrap();

        fs::write(&public_path, "earlier").unwrap();
        run(&path, 1).unwrap();
        assert_eq!(fs::read(&public_path).unwrap(), certificate);

        fs::remove_file(path).unwrap();
        fs::remove_file(public_path).unwrap();
    }
}
