//! Checks the headers of a server's chunks (OPC 10000-6, 6.7.2) before the library parses them.
//!
//! async-opcua 0.19 buffers a chunk of any announced size. It also verifies an `OPN` chunk by the policy and
//! certificate that the chunk itself names, not by the channel's. The checks here close both gaps.

use opcua_crypto::SecurityPolicy;
use opcua_types::{ByteString, StatusCode};

use crate::failure::Failure;
use crate::fingerprint::leaf;

pub struct ChunkCheck {
    policy: SecurityPolicy,
    certificate: ByteString,
    /// The start of a chunk that is not whole yet.
    pending: Vec<u8>,
}

impl ChunkCheck {
    pub fn new(policy: SecurityPolicy, certificate: ByteString) -> Self {
        Self { policy, certificate, pending: Vec::new() }
    }

    pub fn feed(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.pending.extend_from_slice(bytes);
        while let Some(size) = number_at(&self.pending, 4) {
            let size = size as usize;
            let size_min = match &self.pending[..3] {
                b"MSG" | b"OPN" if self.policy != SecurityPolicy::None => SIGNED_BYTES_MIN,
                b"MSG" | b"OPN" | b"ACK" | b"ERR" => 12,
                _ => return Err(not_opc_ua()),
            };
            if !(size_min..=CHUNK_BYTES_MAX).contains(&size) {
                return Err(not_opc_ua());
            }

            let Some(chunk) = self.pending.get(..size) else { break };
            match &chunk[..3] {
                b"OPN" => self.check_sender(chunk)?,
                b"ERR" => return Err(StatusCode::from(number_at(chunk, 8).ok_or_else(not_opc_ua)?).into()),
                _ => {}
            }
            self.pending.drain(..size);
        }
        Ok(())
    }

    fn check_sender(&self, chunk: &[u8]) -> Result<(), Failure> {
        let refuse = |text| Err(Failure::new(StatusCode::BadSecurityChecksFailed, text));

        let policy = string_at(chunk, 12).unwrap_or_default();
        if policy != self.policy.to_uri().as_bytes() {
            return refuse(
                "the server answered without the agreed security: check that it trusts the gateway's certificate",
            );
        }

        let sender = string_at(chunk, 16 + policy.len()).unwrap_or_default();
        if self.policy == SecurityPolicy::None || sender == self.certificate.as_ref() {
            Ok(())
        } else if leaf(sender) == self.certificate.as_ref() {
            refuse(
                "the server signs with a chain of certificates, which is not supported: give it a self-signed certificate",
            )
        } else {
            refuse("an answer was signed with another certificate than the one in `server`")
        }
    }
}

fn number_at(bytes: &[u8], offset: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(offset..)?.first_chunk()?))
}

fn string_at(bytes: &[u8], offset: usize) -> Option<&[u8]> {
    bytes.get(offset + 4..)?.get(..number_at(bytes, offset)? as usize)
}

fn not_opc_ua() -> Failure {
    Failure::new(
        StatusCode::BadTcpMessageTypeInvalid,
        "the answer is not valid OPC UA: check the port in `url`",
    )
}

/// Three headers and a signature of SHA-256.
const SIGNED_BYTES_MIN: usize = 24 + 32;
/// More than the driver asks for, to tolerate a server that keeps to the customary size.
const CHUNK_BYTES_MAX: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    const POLICY: SecurityPolicy = SecurityPolicy::Basic256Sha256;
    const SERVER: &[u8] = &[0x30, 1, 7];

    fn open(policy: SecurityPolicy, sender: &[u8]) -> Vec<u8> {
        let mut chunk = b"OPNF\xc8\0\0\0\0\0\0\0".to_vec();
        for string in [policy.to_uri().as_bytes(), sender] {
            chunk.extend(u32::try_from(string.len()).unwrap().to_le_bytes());
            chunk.extend(string);
        }
        chunk.resize(200, 0);
        chunk
    }

    /// Feeds a good chunk and then `bytes`, in pieces of every size.
    fn check(bytes: &[u8], expected: &str) {
        let stream = [&open(POLICY, SERVER), bytes].concat();
        for size in 1..=stream.len() {
            let mut check = ChunkCheck::new(POLICY, SERVER.into());
            let outcome = stream.chunks(size).try_for_each(|piece| check.feed(piece));
            let outcome = outcome.map_or_else(String::from, |()| "passes".into());
            assert!(outcome.contains(expected), "{outcome}");
        }
    }

    #[test]
    fn only_the_trusted_server_may_open_or_renew_a_channel() {
        check(&open(POLICY, SERVER), "passes");
        check(&open(SecurityPolicy::None, SERVER), "agreed security");
        check(&open(POLICY, &[0x30, 1, 8]), "another certificate");
        check(&open(POLICY, &SERVER.repeat(2)), "chain");
    }

    #[test]
    fn a_wrong_header_is_refused_at_once() {
        for header in [b"MSGF\xff\xff\xff\x7f", b"MSGF\x18\0\0\0", b"ACKF\0\0\0\0", b"HTTP/1.1"] {
            check(header, "not valid OPC UA");
        }
    }

    #[test]
    fn an_error_keeps_its_status() {
        check(b"ERRF\x10\0\0\0\0\0\x13\x80\0\0\0\0", "BadSecurityChecksFailed");
    }
}
