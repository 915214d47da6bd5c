//! The SHA-256 of a certificate, which is all that the driver trusts a server by.

use std::fmt;
use std::str::FromStr;

use sha2::{Digest, Sha256};
use x509_cert::der::{Reader, SliceReader};

/// 64 hexadecimal digits in lower case.
#[derive(Clone, Debug, PartialEq)]
pub struct Fingerprint(String);

impl Fingerprint {
    pub fn of(chain: &[u8]) -> Self {
        Self(format!("{:x}", Sha256::digest(leaf(chain))))
    }
}

impl FromStr for Fingerprint {
    type Err = String;

    /// Also takes the colons and capitals that OpenSSL prints.
    fn from_str(text: &str) -> Result<Self, String> {
        let digits = text.strip_prefix("sha256:").unwrap_or_default().replace(':', "");
        if digits.len() != 64 || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err("`server` must be \"sha256:\" and 64 hexadecimal digits, as `gatewayd-opcua browse` prints it".into());
        }
        Ok(Self(digits.to_ascii_lowercase()))
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sha256:{}", self.0)
    }
}

/// A server's own certificate, without those of its issuers that may follow it.
pub fn leaf(chain: &[u8]) -> &[u8] {
    SliceReader::new(chain).and_then(|mut reader| reader.tlv_bytes()).unwrap_or(chain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_are_equal_and_short_ones_are_refused() {
        let parse = |digits: String| format!("sha256:{digits}").parse::<Fingerprint>();
        assert_eq!(parse(["AB"; 32].join(":")).unwrap(), parse("ab".repeat(32)).unwrap());
        assert!(parse("ab".repeat(20)).is_err());
    }

    #[test]
    fn issuers_do_not_count() {
        assert_eq!(Fingerprint::of(&[0x30, 1, 7, 0x30, 0]), Fingerprint::of(&[0x30, 1, 7]));
    }
}
