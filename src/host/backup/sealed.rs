//! A stream that is encrypted and authenticated under a password.
//!
//! It begins with [`MAGIC`] and a random salt, from which Argon2id derives the key. Segments of 64 KiB follow, each
//! sealed with ChaCha20-Poly1305. The last is shorter, and may be empty. A segment's nonce has its number and
//! whether it is the last, so segments cannot be moved, repeated or cut off unnoticed.

use std::io::{self, Read, Write};

use argon2::{Algorithm, Argon2, Params, Version};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

/// The costs below belong to this version, so that no file can ask for more memory.
const MAGIC: &[u8; 20] = b"gatewayd-transfer-1\n";
const KEY_MEMORY_KIB: u32 = 32 << 10;
const KEY_PASSES: u32 = 3;

pub const SALT_BYTES: usize = 16;
const SEGMENT_BYTES: usize = 64 << 10;
const TAG_BYTES: usize = 16;

/// A key, and the salt that it was derived with.
pub struct Key {
    cipher: LessSafeKey,
    salt: [u8; SALT_BYTES],
}

impl Key {
    /// A salt must be used for one stream only.
    pub fn derive(password: &str, salt: [u8; SALT_BYTES]) -> io::Result<Self> {
        let failed = |error: argon2::Error| io::Error::other(format!("no key can be derived: {error}"));
        let mut bytes = [0; 32];
        let params = Params::new(KEY_MEMORY_KIB, KEY_PASSES, 1, Some(bytes.len())).map_err(failed)?;
        let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
        argon2.hash_password_into(password.as_bytes(), &salt, &mut bytes).map_err(failed)?;
        let key = UnboundKey::new(&CHACHA20_POLY1305, &bytes).map_err(|_| io::ErrorKind::InvalidInput)?;
        Ok(Self { cipher: LessSafeKey::new(key), salt })
    }
}

/// Reads the beginning of a stream.
pub fn read_salt(source: &mut impl Read) -> io::Result<[u8; SALT_BYTES]> {
    let mut beginning = Vec::new();
    source.take((MAGIC.len() + SALT_BYTES) as u64).read_to_end(&mut beginning)?;
    let salt = beginning.strip_prefix(MAGIC).and_then(|salt| salt.try_into().ok());
    salt.ok_or_else(|| {
        invalid("it is not from `gatewayd transfer pack` of this version; a backup is for `gatewayd restore`")
    })
}

/// Whether these first bytes of a file are those of a sealed stream.
pub fn is_sealed(beginning: &[u8]) -> bool {
    beginning.starts_with(MAGIC)
}

fn nonce(number: u64, is_last: bool) -> Nonce {
    let mut bytes = [0; NONCE_LEN];
    bytes[..8].copy_from_slice(&number.to_be_bytes());
    bytes[8] = is_last.into();
    Nonce::assume_unique_for_key(bytes)
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, why)
}

/// Encrypts what is written to it. Without [`Sealer::finish`] the stream is refused as cut off.
pub struct Sealer<'k, W> {
    out: W,
    key: &'k Key,
    segment: Vec<u8>,
    number: u64,
}

impl<'k, W: Write> Sealer<'k, W> {
    pub fn new(mut out: W, key: &'k Key) -> io::Result<Self> {
        out.write_all(MAGIC)?;
        out.write_all(&key.salt)?;
        Ok(Self { out, key, segment: Vec::new(), number: 0 })
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.seal(true)
    }

    fn seal(&mut self, is_last: bool) -> io::Result<()> {
        let nonce = nonce(self.number, is_last);
        self.number += 1;
        let mut segment = std::mem::take(&mut self.segment);
        let sealed = self.key.cipher.seal_in_place_append_tag(nonce, Aad::empty(), &mut segment);
        sealed.map_err(|_| io::ErrorKind::InvalidInput)?;
        self.out.write_all(&segment)
    }
}

impl<W: Write> Write for Sealer<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = bytes.len().min(SEGMENT_BYTES - self.segment.len());
        self.segment.extend_from_slice(&bytes[..count]);
        if self.segment.len() == SEGMENT_BYTES {
            self.seal(false)?;
        }
        Ok(count)
    }

    /// Only whole segments can leave.
    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Decrypts a stream. It gives out no byte that is not authentic.
pub struct Opener<'k, R> {
    source: R,
    key: &'k Key,
    segment: io::Cursor<Vec<u8>>,
    number: u64,
    has_ended: bool,
}

impl<'k, R: Read> Opener<'k, R> {
    pub fn new(mut source: R, key: &'k Key) -> io::Result<Self> {
        read_salt(&mut source)?;
        Ok(Self { source, key, segment: io::Cursor::default(), number: 0, has_ended: false })
    }

    fn open_next(&mut self) -> io::Result<()> {
        let mut segment = Vec::new();
        self.source.by_ref().take((SEGMENT_BYTES + TAG_BYTES) as u64).read_to_end(&mut segment)?;
        let is_last = segment.len() < SEGMENT_BYTES + TAG_BYTES;
        let opened = self.key.cipher.open_in_place(nonce(self.number, is_last), Aad::empty(), &mut segment);
        let length = opened.map(|plain| plain.len()).map_err(|_| match self.number {
            0 => invalid("the password is wrong, or the file is damaged"),
            _ => invalid("it is damaged or cut off"),
        })?;
        segment.truncate(length);
        self.segment = io::Cursor::new(segment);
        self.number += 1;
        self.has_ended = is_last;
        Ok(())
    }
}

impl<R: Read> Read for Opener<'_, R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let is_used_up = self.segment.position() == self.segment.get_ref().len() as u64;
        if is_used_up && !self.has_ended {
            self.open_next()?;
        }
        self.segment.read(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealed(plain: &[u8], key: &Key) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut sealer = Sealer::new(&mut bytes, key).unwrap();
        sealer.write_all(plain).unwrap();
        sealer.finish().unwrap();
        bytes
    }

    fn opened(bytes: &[u8], key: &Key) -> io::Result<Vec<u8>> {
        let mut plain = Vec::new();
        Opener::new(bytes, key)?.read_to_end(&mut plain).map(|_| plain)
    }

    #[test]
    fn a_stream_reads_back_only_whole_and_in_order() {
        let key = Key::derive("a password", [7; SALT_BYTES]).unwrap();
        for length in [0, 1, SEGMENT_BYTES - 1, SEGMENT_BYTES, SEGMENT_BYTES + 1] {
            let plain = vec![b'x'; length];
            assert_eq!(opened(&sealed(&plain, &key), &key).unwrap(), plain);
        }
        let bytes = sealed(&vec![b'x'; 2 * SEGMENT_BYTES], &key);
        let (beginning, segments) = bytes.split_at(MAGIC.len() + SALT_BYTES);
        let [first, second, last] = segments.chunks(SEGMENT_BYTES + TAG_BYTES).collect::<Vec<_>>()[..] else {
            panic!("there are three segments");
        };
        let wrong: [&[&[u8]]; 6] = [
            &[],
            &[first, second],
            &[first, last],
            &[second, first, last],
            &[first, second, &last[1..]],
            &[first, second, last, b"x"],
        ];
        for (case, parts) in wrong.iter().enumerate() {
            assert!(opened(&[beginning, &parts.concat()].concat(), &key).is_err(), "case {case}");
        }
    }
}
