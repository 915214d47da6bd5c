//! Inflates gzip within a bound on the bytes and a bound on the work. RFC 1952.
//!
//! A block of ten bits has the decompressor build its tables anew and yields nothing, so a bound on the output
//! alone does not bound the time.

use std::fmt;
use std::io::{Error, ErrorKind};

use miniz_oxide::inflate::TINFLStatus;
use miniz_oxide::inflate::core::inflate_flags::{
    TINFL_FLAG_STOP_ON_BLOCK_BOUNDARY, TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF,
};
use miniz_oxide::inflate::core::{DecompressorOxide, decompress};

/// The first bytes of gzip.
pub const MAGIC: [u8; 2] = [0x1f, 0x8b];

/// A body may have this many blocks, and one more for each [`BYTES_PER_BLOCK`] that it has yielded.
const FREE_BLOCKS: usize = 2048;
const BYTES_PER_BLOCK: usize = 1024;
/// The most bytes that one step yields.
const STEP_BYTES_MAX: usize = 16 * 1024;

const METHOD_DEFLATE: u8 = 8;
const HAS_HEADER_CHECKSUM: u8 = 0x02;
const HAS_EXTRA: u8 = 0x04;
const HAS_NAME: u8 = 0x08;
const HAS_COMMENT: u8 = 0x10;
const RESERVED_FLAGS: u8 = 0xe0;

/// What a step of an [`Inflater`] has come to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Progress {
    Unfinished,
    Finished,
    /// More than the bound would come out.
    TooLarge,
}

/// Inflates all members of a body in short steps.
pub struct Inflater {
    decompressor: Box<DecompressorOxide>,
    bytes_max: usize,
    /// The bytes of the body that are read.
    read: usize,
    /// The output, and then the room of the next step.
    out: Vec<u8>,
    length: usize,
    /// Where the output of the present member begins. `None` when a header comes next.
    member_start: Option<usize>,
    checksum: crc32fast::Hasher,
    blocks: usize,
}

impl fmt::Debug for Inflater {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inflater").field("read", &self.read).field("length", &self.length).finish()
    }
}

impl Inflater {
    #[must_use]
    pub fn new(bytes_max: usize) -> Self {
        Self {
            decompressor: Box::default(),
            bytes_max,
            read: 0,
            out: Vec::new(),
            length: 0,
            member_start: None,
            checksum: crc32fast::Hasher::new(),
            blocks: 0,
        }
    }

    /// What has come out so far.
    #[must_use]
    pub fn output(&self) -> &[u8] {
        &self.out[..self.length]
    }

    /// Inflates at most one block and 16 KiB. Each step must get the same `body`, and only
    /// [`Progress::Unfinished`] allows another.
    ///
    /// # Errors
    /// The body is damaged, or has more blocks than a compressor makes.
    pub fn step(&mut self, body: &[u8]) -> Result<Progress, Error> {
        let invalid = |why| Error::new(ErrorKind::InvalidData, why);
        let flags = TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF | TINFL_FLAG_STOP_ON_BLOCK_BOUNDARY;
        let mut input = &body[self.read..];
        if self.member_start.is_none() {
            input = after_header(input).ok_or_else(|| invalid("invalid gzip header"))?;
            self.decompressor.init();
        }
        let start = *self.member_start.get_or_insert(self.length);
        self.out.resize((self.length + STEP_BYTES_MAX).min(self.bytes_max.saturating_add(1)), 0);
        let (status, read, written) =
            decompress(&mut self.decompressor, input, &mut self.out[start..], self.length - start, flags);
        input = &input[read..];
        self.checksum.update(&self.out[self.length..][..written]);
        self.length += written;
        if self.length > self.bytes_max {
            return Ok(Progress::TooLarge);
        }
        match status {
            TINFLStatus::HasMoreOutput => {}
            TINFLStatus::BlockBoundary => self.blocks += 1,
            TINFLStatus::Done => {
                let checksum = std::mem::take(&mut self.checksum).finalize();
                input = after_trailer(input, checksum, self.length - start)
                    .ok_or_else(|| invalid("wrong checksum"))?;
                if input.is_empty() {
                    return Ok(Progress::Finished);
                }
                self.member_start = None;
                self.blocks += 1;
            }
            _ => return Err(invalid("corrupt deflate stream")),
        }
        self.read = body.len() - input.len();
        if self.blocks > FREE_BLOCKS + self.length / BYTES_PER_BLOCK {
            return Err(invalid("it has too many small blocks; compress it in one piece"));
        }
        Ok(Progress::Unfinished)
    }
}

/// Inflates all members of `body` at once, which is not for the core thread. `None` when more than `bytes_max`
/// would come out.
///
/// # Errors
/// The body is damaged, or has more blocks than a compressor makes.
pub fn inflate(body: &[u8], bytes_max: usize) -> Result<Option<Vec<u8>>, Error> {
    let mut inflater = Inflater::new(bytes_max);
    loop {
        match inflater.step(body)? {
            Progress::Unfinished => {}
            Progress::Finished => break,
            Progress::TooLarge => return Ok(None),
        }
    }
    inflater.out.truncate(inflater.length);
    Ok(Some(inflater.out))
}

fn after_header(input: &[u8]) -> Option<&[u8]> {
    let (&[first, second, method, flags, ..], mut rest) = input.split_first_chunk::<10>()?;
    if [first, second] != MAGIC || method != METHOD_DEFLATE || flags & RESERVED_FLAGS != 0 {
        return None;
    }
    if flags & HAS_EXTRA != 0 {
        let (length, extra) = rest.split_first_chunk()?;
        rest = extra.get(usize::from(u16::from_le_bytes(*length))..)?;
    }
    for _ in [HAS_NAME, HAS_COMMENT].iter().filter(|text| flags & **text != 0) {
        rest = &rest[rest.iter().position(|byte| *byte == 0)? + 1..];
    }
    rest.get(if flags & HAS_HEADER_CHECKSUM == 0 { 0 } else { 2 }..)
}

/// The input after the trailer of a member, if that has this checksum and length.
fn after_trailer(input: &[u8], checksum: u32, length: usize) -> Option<&[u8]> {
    input.strip_prefix(&checksum.to_le_bytes())?.strip_prefix(&(length as u64).to_le_bytes()[..4])
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::{Compression, GzBuilder};

    use super::*;

    fn gzip(text: &[u8]) -> Vec<u8> {
        let mut encoder = GzBuilder::new().write(Vec::new(), Compression::default());
        encoder.write_all(text).and_then(|()| encoder.finish()).unwrap()
    }

    #[test]
    fn what_a_compressor_makes_is_read_and_no_damage_is() {
        let text: Vec<u8> =
            (0..30_000).flat_map(|number: u32| format!("{} ", number * 7919).into_bytes()).collect();
        for level in [0, 1, 9] {
            let builder = GzBuilder::new().filename("a").comment("b").extra([1, 2, 3]);
            let mut encoder = builder.write(Vec::new(), Compression::new(level));
            for piece in text.chunks(997) {
                encoder.write_all(piece).and_then(|()| encoder.flush()).unwrap();
            }
            let packed = [encoder.finish().unwrap(), gzip(b""), gzip(b"end")].concat();
            assert_eq!(inflate(&packed, text.len() + 3).unwrap(), Some([&text[..], b"end"].concat()));
            assert_eq!(inflate(&packed, text.len() + 2).unwrap(), None);
        }
        let packed = gzip(b"abcabcabcabc");
        assert!((0..packed.len()).all(|length| inflate(&packed[..length], 99).is_err()));
        for at in 10..packed.len() {
            let mut damaged = packed.clone();
            damaged[at] ^= 1;
            assert!(!matches!(inflate(&damaged, 99), Ok(Some(_))), "{at}");
        }
    }

    #[test]
    fn blocks_and_members_that_yield_nothing_are_counted() {
        // Five bytes hold four empty blocks with the fixed codes.
        let empty = gzip(b"");
        let with_blocks =
            |count: usize| [&empty[..10], &[2, 8, 32, 128, 0].repeat(count / 4), &empty[10..]].concat();
        assert_eq!(inflate(&with_blocks(FREE_BLOCKS), 9).unwrap(), Some(Vec::new()));
        for body in [with_blocks(1_600_000), empty.repeat(100_000)] {
            assert!(inflate(&body, 8 << 20).unwrap_err().to_string().contains("too many small blocks"));
        }
    }
}
