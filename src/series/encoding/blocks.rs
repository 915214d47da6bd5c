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
    // With room behind a block's bytes, each value is one load.
    let mut padded = [0; BLOCK * 8 + 16];
    for block in values.chunks_mut(BLOCK) {
        let head = reader.byte().filter(|head| matches!(head, 0..=64 | RICE..192))?;
        let bits = usize::from(head % RICE);
        let smallest = read_signed(reader)?;
        let packed = reader.take((block.len() * bits).div_ceil(8))?;
        padded[..packed.len()].copy_from_slice(packed);
        let mask = mask(head % RICE);
        for (number, value) in block.iter_mut().enumerate() {
            let at = number.wrapping_mul(bits) % (BLOCK * 64);
            let mut word = u64::from_le_bytes(*padded[at / 8..].first_chunk()?) >> (at % 8);
            if bits > 56 {
                word |= u64::from(padded[at / 8 + 8]) << 1 << (63 - at % 8);
            }
            *value = smallest.wrapping_add_unsigned(word & mask);
        }
        if head >= RICE {
            add_unary(reader, bits, block)?;
        }
    }
    Some(())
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
            word = words.next()?.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte));
            word_end += 64;
        }
        let one = word_end - 64 + u64::from(word.trailing_zeros());
        *value = value.wrapping_add_unsigned((one - used) << bits);
        word &= word - 1;
        used = one + 1;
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
