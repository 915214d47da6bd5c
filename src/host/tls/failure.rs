//! Says why a handshake failed, in words that a device's owner can act on: what the device offered, what is
//! needed, and which key changes that.

use std::net::IpAddr;

use rustls::SignatureScheme::ECDSA_NISTP384_SHA384;
use rustls::{AlertDescription, CertificateError, Error, SignatureAlgorithm};

use super::Certificates;
use super::hello::Hello;
use gatewayd_base::sort::CompactSort;
use gatewayd_config::TlsVersion;

const TLS_1_2: u16 = 0x0303;
const TLS_1_3: u16 = 0x0304;
/// The suites of TLS 1.2 that are served: ECDHE with AES-GCM or ChaCha20, for either kind of certificate.
const FOR_ECDSA: [u16; 3] = [0xc02b, 0xc02c, 0xcca9];
const FOR_RSA: [u16; 3] = [0xc02f, 0xc030, 0xcca8];
/// P-256, P-384 and X25519.
const GROUPS: [u16; 3] = [23, 24, 29];
/// So many numbers of suites or groups are shown.
const SHOWN_MAX: usize = 4;

/// Explains an error of rustls. `table` is the name of the `[tls.*]` table.
pub fn explain(certificates: &Certificates, table: &str, hello: Option<&Hello>, error: &Error) -> String {
    let advice = match error {
        Error::PeerIncompatible(_) => hello.map(|hello| certificates.mismatch(table, hello)),
        // TLS 1.2 reports so a client whose signature schemes do not fit the key.
        Error::General(why) if why == "incompatible signing key" => {
            hello.map(|hello| certificates.mismatch(table, hello))
        }
        Error::NoCertificatesPresented => Some(
            "the client showed no certificate, and the listener has client_cert = \"required\"".to_owned(),
        ),
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            Some(format!("the client's certificate is not signed by one in tls.{table}.client_ca"))
        }
        Error::AlertReceived(AlertDescription::CertificateExpired) => Some(format!(
            "the client takes tls.{table}.cert for expired or not yet valid: check that, and its clock"
        )),
        Error::AlertReceived(
            AlertDescription::UnknownCA
            | AlertDescription::BadCertificate
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnsupportedCertificate,
        ) => Some(format!("the client refused tls.{table}.cert: {}", certificates.trust_advice())),
        Error::AlertReceived(AlertDescription::RecordOverflow) => Some(
            "a record was too large for the client: lower tls_record_bytes_max of the listener".to_owned(),
        ),
        _ => None,
    };
    advice.map_or_else(|| error.to_string(), |advice| format!("{advice} ({error})"))
}

/// Explains a client that hung up after its hello was answered. Small stacks send no alert.
pub fn explain_hang_up(certificates: &Certificates, table: &str) -> String {
    format!("the client hung up after it was sent tls.{table}.cert: {}", certificates.trust_advice())
}

/// Says that the certificate lacks what a client has dialled, if it does. `name` is the one in the client's hello. A
/// client that dials an address sends none, and then the `address` at which it has arrived counts.
pub fn explain_missing_name(names: &[String], name: Option<&str>, address: Option<IpAddr>) -> Option<String> {
    if let Some(name) = name {
        let name = name.trim_end_matches('.');
        let wildcard = name.split_once('.').map(|(_, parent)| format!("*.{parent}"));
        let has = |wanted: &str| names.iter().any(|known| known.eq_ignore_ascii_case(wanted));
        let is_covered = has(name) || wildcard.as_deref().is_some_and(has);
        return (!is_covered).then(|| {
            format!("the certificate lacks the dialled name '{name}' (see `gatewayd cert gateway`)")
        });
    }
    let address = address?.to_canonical();
    let is_covered = names.iter().any(|known| known.parse() == Ok(address));
    (!is_covered).then(|| {
        format!("the certificate lacks the dialled address '{address}' (see `gatewayd cert gateway`)")
    })
}

impl Certificates {
    fn trust_advice(&self) -> String {
        let names: Vec<&str> = self.names.iter().take(SHOWN_MAX).map(String::as_str).collect();
        format!("it needs the CA's certificate, the right time, and one of the names [{}]", names.join(", "))
    }

    /// What a hello lacks.
    fn mismatch(&self, table: &str, hello: &Hello) -> String {
        let offers = |served: [u16; 3]| served.iter().any(|suite| hello.suites.contains(suite));
        let has_rsa_key = self.identities.first.key.algorithm() == SignatureAlgorithm::RSA;
        let (own, other) = if has_rsa_key { ("RSA", "ECDSA") } else { ("EC", "RSA") };
        if hello.version < TLS_1_2 {
            let offered = match hello.version {
                0x0302 => "TLS 1.1",
                0x0301 => "TLS 1.0",
                _ => "SSL 3",
            };
            return format!(
                "the client offers only {offered}; it needs TLS 1.2 or 1.3, and no key changes that"
            );
        }
        if hello.version < TLS_1_3 && self.version_min == TlsVersion::V1_3 {
            return format!("the client offers only TLS 1.2: set tls.{table}.version_min = \"1.2\"");
        }
        if hello.version < TLS_1_3 && !offers(FOR_ECDSA) && !offers(FOR_RSA) {
            return format!(
                "the client offers only {} ({}); it needs ECDHE with AES-GCM or ChaCha20, and no key changes that",
                kinds_of(&hello.suites),
                listed(&hello.suites)
            );
        }
        if !GROUPS.iter().any(|group| hello.groups.contains(group)) {
            return format!(
                "the client offers the curves [{}]; it needs P-256, P-384 or X25519",
                listed(&hello.groups)
            );
        }
        if hello.version < TLS_1_3 && !offers(if has_rsa_key { FOR_RSA } else { FOR_ECDSA }) {
            return format!(
                "the client takes only {other} certificates, and tls.{table}.cert has an {own} key: give it a listener \
                 with an {other} certificate"
            );
        }
        if self.identities.iter().all(|one| one.key.choose_scheme(&[ECDSA_NISTP384_SHA384]).is_some()) {
            return format!(
                "the client cannot check the P-384 key of tls.{table}.cert: it needs one with P-256, which `gatewayd \
                 cert replace-ca` adds to the site's own CA"
            );
        }
        format!(
            "the client offers no suite or signature that fits the {own} key of tls.{table}.cert: it needs SHA-256 or \
             better, or a listener with an {other} certificate"
        )
    }
}

/// Names the kinds of suites that devices offer and that are not served.
fn kinds_of(suites: &[u16]) -> String {
    let kind = |suite: &u16| match suite {
        0x0001..=0x000a | 0x002f | 0x0035 | 0x003b..=0x003d | 0x0041 | 0x0084 | 0x009c | 0x009d => {
            Some("RSA key exchange")
        }
        0xc09c | 0xc09d | 0xc0a0 | 0xc0a1 => Some("RSA key exchange"),
        0x0016 | 0x0033 | 0x0039 | 0x0067 | 0x006b | 0x009e | 0x009f | 0xccaa => Some("DHE"),
        0x008a..=0x0095 | 0x00a8..=0x00b9 | 0xc033..=0xc03b | 0xc0a4..=0xc0ab | 0xccab..=0xccae => {
            Some("pre-shared keys")
        }
        0xc008..=0xc00a | 0xc012..=0xc014 | 0xc023 | 0xc024 | 0xc027 | 0xc028 => Some("ECDHE with CBC"),
        0xc0ac..=0xc0af => Some("ECDHE with CCM"),
        _ => None,
    };
    let mut kinds: Vec<&str> = suites.iter().filter_map(kind).collect();
    kinds.compact_sort();
    kinds.dedup();
    if kinds.is_empty() { "other suites".to_owned() } else { kinds.join(", ") }
}

fn listed(numbers: &[u16]) -> String {
    let shown: Vec<String> = numbers.iter().take(SHOWN_MAX).map(|number| format!("{number:#06x}")).collect();
    shown.join(" ") + if numbers.len() > SHOWN_MAX { " ..." } else { "" }
}
