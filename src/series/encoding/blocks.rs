//! Integers in blocks of 128. Each block has its own smallest value and its own number of bits for what
//! exceeds it.
//!
//! Where most values are close to the smallest, a Rice code is shorter: the low bits are packed in the same
//! way, and what is above them follows in unary, as that many zeros and a one. Bits fill a byte from its low
//! end.
//!
//! ```text
//! plain: bits (byte, 0 to 64), smallest (zigzag LEB128), ceil(values x bits / 8) bytes
//! Rice:  128 + bits, smallest, the same bytes, then the unary parts up to the byte of the last one (not in format 1)
//! ```

use gatewayd_base::message::record::{Reader, put_integer};

/// Values in a block.
const BLOCK: usize = 128;
const RICE: u8 = 128;
/// With room behind a block's bytes, a word can be loaded at any of its values.
const PADDED_BYTES: usize = BLOCK * 8 + 16;

/// How one block is stored.
struct Layout {
    smallest: i64,
    bits: u8,
    /// 0 in a plain block.
    unary_bytes: usize,
}

impl Layout {
    fn of(block: &[i64]) -> Self {
        let (smallest, largest, sum) =
            block.iter().fold((i64::MAX, i64::MIN, 0i64), |(min, max, sum), value| {
                (min.min(*value), max.max(*value), sum.wrapping_add(*value))
            });
        let plain = Self { smallest, bits: width(excess(largest, smallest)), unary_bytes: 0 };
        let count = block.len();
        let mean = excess(sum, smallest.wrapping_mul(count as i64)) / count as u64;
        let bits = width(mean / 2);
        // Beyond 56 bits the sum may have wrapped.
        if plain.bits > 56 || bits + 2 > plain.bits {
            return plain;
        }
        let unary_bits: u64 = block.iter().map(|value| (excess(*value, smallest) >> bits) + 1).sum();
        let unary_bytes = usize::try_from(unary_bits.div_ceil(8)).expect("at most three bits a value");
        std::cmp::min_by_key(plain, Self { smallest, bits, unary_bytes }, |layout| layout.bytes(count))
    }

    fn bytes(&self, count: usize) -> usize {
        1 + signed_bytes(self.smallest) + (count * usize::from(self.bits)).div_ceil(8) + self.unary_bytes
    }
}

/// The bytes that [`put`] would append.
pub(crate) fn bytes(values: &[i64]) -> usize {
    values.chunks(BLOCK).map(|block| Layout::of(block).bytes(block.len())).sum()
}

pub(crate) fn put(out: &mut Vec<u8>, values: &[i64]) {
    for block in values.chunks(BLOCK) {
        let Layout { smallest, bits, unary_bytes } = Layout::of(block);
        out.push(if unary_bytes > 0 { RICE + bits } else { bits });
        put_signed(out, smallest);
        let mut pending = 0u128;
        let mut filled = 0;
        for value in block {
            pending |= u128::from(excess(*value, smallest) & mask(bits)) << filled;
            filled += usize::from(bits);
            if filled >= 64 {
                out.extend_from_slice(&pending.to_le_bytes()[..8]);
                pending >>= 64;
                filled -= 64;
            }
        }
        out.extend_from_slice(&pending.to_le_bytes()[..filled.div_ceil(8)]);
        if unary_bytes > 0 {
            let start = out.len();
            let mut at = 0;
            out.resize(start + unary_bytes, 0);
            for value in block {
                at += usize::try_from(excess(*value, smallest) >> bits).expect("the layout has counted it");
                out[start + at / 8] |= 1 << (at % 8);
                at += 1;
            }
        }
    }
}

/// Fills `values` with what [`put`] wrote. `None` when the bytes are no such blocks.
pub(crate) fn read(reader: &mut Reader<'_>, values: &mut [i64]) -> Option<()> {
    let mut padded = [0; PADDED_BYTES];
    for block in values.chunks_mut(BLOCK) {
        let head = reader.byte().filter(|head| matches!(head, 0..=64 | RICE..192))?;
        let bits = usize::from(head % RICE);
        let smallest = read_signed(reader)?;
        let packed = reader.take((block.len() * bits).div_ceil(8))?;
        padded[..packed.len()].copy_from_slice(packed);
        match head % RICE {
            0 => block.fill(smallest),
            bits @ 1..=7 => unpack::<8>(&padded, bits, smallest, block),
            bits @ 8..=14 => unpack::<4>(&padded, bits, smallest, block),
            bits => unpack::<1>(&padded, bits, smallest, block),
        }
        if head >= RICE {
            add_unary(reader, bits, block)?;
        }
    }
    Some(())
}

/// Takes `N` values from each load. If that is more than one, they have at most 56 bits together.
fn unpack<const N: usize>(padded: &[u8; PADDED_BYTES], bits: u8, smallest: i64, block: &mut [i64]) {
    let mask = mask(bits);
    let mut at = 0usize;
    let mut fill = |values: &mut [i64]| {
        // The remainder changes nothing, and spares the bounds checks.
        let (byte, shift) = (at / 8 % (BLOCK * 8), at % 8);
        let mut word = first_word(&padded[byte..byte + 8]) >> shift;
        if N == 1 && bits > 56 {
            word |= u64::from(padded[byte + 8]) << 1 << (63 - shift);
        }
        for value in values {
            *value = smallest.wrapping_add_unsigned(word & mask);
            word = word.wrapping_shr(bits.into());
        }
        at = at.wrapping_add(N * usize::from(bits));
    };
    let (groups, rest) = block.as_chunks_mut::<N>();
    groups.iter_mut().for_each(|group| fill(group));
    fill(rest);
}

/// The first eight bytes, or as many as there are.
#[inline]
fn first_word(bytes: &[u8]) -> u64 {
    match bytes.first_chunk() {
        Some(word) => u64::from_le_bytes(*word),
        None => bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte)),
    }
}

/// Steps over the blocks of `count` values.
pub(crate) fn skip(reader: &mut Reader<'_>, count: usize) -> Option<()> {
    for first in (0..count).step_by(BLOCK) {
        let len = BLOCK.min(count - first);
        let head = reader.byte().filter(|head| matches!(head, 0..=64 | RICE..192))?;
        read_signed(reader)?;
        reader.take((len * usize::from(head % RICE)).div_ceil(8))?;
        // Each unary part ends with a one.
        let mut ones_left = if head >= RICE { len } else { 0 };
        let mut rest = reader.remaining();
        while let Some((word, after)) = rest.split_first_chunk()
            && let ones = u64::from_le_bytes(*word).count_ones() as usize
            && ones < ones_left
        {
            ones_left -= ones;
            rest = after;
        }
        *reader = Reader::new(rest);
        while ones_left > 0 {
            ones_left = ones_left.saturating_sub(reader.byte()?.count_ones() as usize);
        }
    }
    Some(())
}

fn add_unary(reader: &mut Reader<'_>, bits: usize, block: &mut [i64]) -> Option<()> {
    let rest = reader.remaining();
    let mut words = rest.chunks(8);
    let mut word = 0u64;
    let mut word_end = 0u64;
    let mut used = 0u64;
    for value in block {
        while word == 0 {
            word = first_word(words.next()?);
            word_end += 64;
        }
        // Nothing wraps here; this spares the overflow checks.
        let one = word_end.wrapping_sub(64) | u64::from(word.trailing_zeros());
        *value = value.wrapping_add_unsigned(one.wrapping_sub(used) << (bits % 64));
        word &= word - 1;
        used = one.wrapping_add(1);
    }
    *reader = Reader::new(rest.get(usize::try_from(used.div_ceil(8)).ok()?..)?);
    Some(())
}

/// How far `value` lies above `smallest`.
const fn excess(value: i64, smallest: i64) -> u64 {
    value.wrapping_sub(smallest).cast_unsigned()
}

const fn width(value: u64) -> u8 {
    (u64::BITS - value.leading_zeros()).to_le_bytes()[0]
}

const fn mask(bits: u8) -> u64 {
    !u64::MAX.unbounded_shl(bits as u32)
}

pub(crate) const fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

pub(crate) const fn unzigzag(zigzag: u64) -> i64 {
    ((zigzag >> 1) ^ (zigzag & 1).wrapping_neg()).cast_signed()
}

/// The bytes that [`put_signed`] would append.
pub(crate) fn signed_bytes(value: i64) -> usize {
    usize::from(width(zigzag(value) | 1).div_ceil(7))
}

/// Appends a signed integer: zigzag, then LEB128.
pub(crate) fn put_signed(out: &mut Vec<u8>, value: i64) {
    put_integer(out, zigzag(value));
}

pub(crate) fn read_signed(reader: &mut Reader<'_>) -> Option<i64> {
    reader.integer().map(unzigzag)
}
