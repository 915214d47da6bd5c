//! Columns of integers, packed: times, numbers, lengths and references are all stored this way.
//!
//! A column predicts its values in one of four ways, whichever is shortest, and stores the *residues*: what
//! the prediction misses. If most residues are equal, only the others are stored. All arithmetic wraps.
//!
//! | form | seeds | residues |
//! |---|---|---|
//! | 0 | | the values |
//! | 1 | first value | differences |
//! | 2 | first value, first difference | differences of differences |
//! | 3 | slope | value - slope x position: a fixed interval with jitter |
//!
//! ```text
//! dense:  form (byte), seeds (zigzag LEB128), `blocks` of residues
//! sparse: 4 + form, seeds, usual residue and count of the others (zigzag LEB128 each),
//!         `blocks` of how many usual ones precede each other one, `blocks` of the others
//! ```
//!
//! Format 1 has dense columns of the forms 0 to 2 only.

use gatewayd_base::message::record::Reader;

use crate::encoding::blocks::{self, put_signed, read_signed, signed_bytes};

const PLAIN: u8 = 0;
const DELTA: u8 = 1;
const DELTA_OF_DELTA: u8 = 2;
const LINE: u8 = 3;
const SPARSE: u8 = 4;

/// The shortest way to store a column that was found so far.
struct Shortest {
    bytes: usize,
    form: u8,
    head: Vec<i64>,
    parts: [Vec<i64>; 2],
}

impl Shortest {
    fn try_form(&mut self, form: u8, seeds: &[i64], residues: &[i64]) {
        self.offer(form, seeds, [residues, &[]]);
        let Some(usual) = majority(residues) else { return };
        let mut gaps = Vec::new();
        let mut others = Vec::new();
        let mut next = 0;
        for (at, residue) in (0..).zip(residues).filter(|(_, residue)| **residue != usual) {
            gaps.push(at - next);
            others.push(*residue);
            next = at + 1;
        }
        self.offer(SPARSE + form, &[seeds, &[usual, others.len() as i64]].concat(), [&gaps, &others]);
    }

    fn offer(&mut self, form: u8, head: &[i64], parts: [&[i64]; 2]) {
        let bytes = head.iter().copied().map(signed_bytes).chain(parts.map(blocks::bytes)).sum();
        if bytes < self.bytes {
            *self = Self { bytes, form, head: head.to_vec(), parts: parts.map(<[i64]>::to_vec) };
        }
    }
}

/// The value that more than half of all have, by Boyer and Moore's vote.
fn majority(values: &[i64]) -> Option<i64> {
    // Two values that differ cancel out, so only equal pairs vote. Noisy columns have few of them.
    let (pairs, odd) = values.as_chunks();
    let votes = pairs.iter().filter(|[one, other]| one == other);
    let (leader, lead) = votes.fold((0, 0i32), |(leader, lead), [value, _]| {
        let leader = if lead == 0 { *value } else { leader };
        (leader, lead.wrapping_add(if leader == *value { 1 } else { -1 }))
    });
    let leader = if lead == 0 { *odd.first()? } else { leader };
    let count = values.iter().fold(0usize, |count, value| count.wrapping_add(usize::from(*value == leader)));
    (count > values.len() / 2).then_some(leader)
}

/// Appends the packed form of `values`. Their number is known to the reader.
pub(crate) fn put(out: &mut Vec<u8>, values: &[i64]) {
    let Some((&first, &last)) = values.first().zip(values.last()) else {
        out.push(PLAIN);
        return;
    };
    if values.iter().all(|value| *value == first) {
        // The usual residue is the value itself, and there are no others.
        out.push(SPARSE + PLAIN);
        put_signed(out, first);
        put_signed(out, 0);
        return;
    }
    let mut best = Shortest { bytes: usize::MAX, form: PLAIN, head: Vec::new(), parts: Default::default() };
    let differences =
        |of: &[i64]| of.windows(2).map(|pair| pair[1].wrapping_sub(pair[0])).collect::<Vec<_>>();
    let steps = differences(values);
    best.try_form(PLAIN, &[], values);
    best.try_form(DELTA, &[first], &steps);
    best.try_form(DELTA_OF_DELTA, &[first, steps[0]], &differences(&steps));
    let slope = last.wrapping_sub(first).wrapping_add(steps.len() as i64 / 2).div_euclid(steps.len() as i64);
    if slope != 0 {
        let mut residues = values.to_vec();
        add_line(&mut residues, slope.wrapping_neg());
        best.try_form(LINE, &[slope], &residues);
    }
    out.push(best.form);
    best.head.iter().for_each(|number| put_signed(out, *number));
    best.parts.iter().for_each(|part| blocks::put(out, part));
}

/// Reads `count` values that [`put`] wrote. `None` when the bytes are no such column.
pub(crate) fn read(reader: &mut Reader<'_>, count: usize) -> Option<Vec<i64>> {
    let form = reader.byte().filter(|form| *form < 2 * SPARSE)?;
    let (slope, order) = match form % SPARSE {
        LINE => (read_signed(reader)?, 0),
        order => (0, usize::from(order)),
    };
    let mut values = vec![0; count];
    let (seeds, residues) = values.split_at_mut_checked(order)?;
    for seed in seeds {
        *seed = read_signed(reader)?;
    }
    if form < SPARSE {
        blocks::read(reader, residues)?;
    } else {
        read_sparse(reader, residues)?;
    }
    for from in (0..order).rev() {
        let mut sum = 0i64;
        for value in &mut values[from..] {
            sum = sum.wrapping_add(*value);
            *value = sum;
        }
    }
    if slope != 0 {
        add_line(&mut values, slope);
    }
    Some(values)
}

/// As [`read`], for a column of marks. Mostly all are the same, and then only one is converted.
pub(crate) fn read_marks<T: Clone>(
    reader: &mut Reader<'_>,
    count: usize,
    convert: impl Fn(i64) -> T,
) -> Option<Vec<T>> {
    let mut ahead = *reader;
    if ahead.byte()? == SPARSE + PLAIN
        && let (usual, 0) = (read_signed(&mut ahead)?, read_signed(&mut ahead)?)
    {
        *reader = ahead;
        return Some(vec![convert(usual); count]);
    }
    Some(read(reader, count)?.into_iter().map(convert).collect())
}

/// Steps over a column of `count` values.
pub(crate) fn skip(reader: &mut Reader<'_>, count: usize) -> Option<()> {
    let form = reader.byte().filter(|form| *form < 2 * SPARSE)?;
    let (seeds, order) = match form % SPARSE {
        LINE => (1, 0),
        order => (order, usize::from(order)),
    };
    (0..seeds).try_for_each(|_| read_signed(reader).map(drop))?;
    let residues = count.checked_sub(order)?;
    if form < SPARSE {
        return blocks::skip(reader, residues);
    }
    read_signed(reader)?;
    let others = usize::try_from(read_signed(reader)?).ok().filter(|others| *others <= residues)?;
    blocks::skip(reader, others)?;
    blocks::skip(reader, others)
}

fn read_sparse(reader: &mut Reader<'_>, residues: &mut [i64]) -> Option<()> {
    residues.fill(read_signed(reader)?);
    let count = usize::try_from(read_signed(reader)?).ok().filter(|count| *count <= residues.len())?;
    let (mut gaps, mut others) = (vec![0; count], vec![0; count]);
    blocks::read(reader, &mut gaps)?;
    blocks::read(reader, &mut others)?;
    let mut rest = residues.iter_mut();
    for (gap, other) in gaps.into_iter().zip(others) {
        *rest.nth(usize::try_from(gap).ok()?)? = other;
    }
    Some(())
}

fn add_line(values: &mut [i64], slope: i64) {
    let mut line = 0i64;
    for value in values {
        *value = value.wrapping_add(line);
        line = line.wrapping_add(slope);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatewayd_base::random::Random;

    fn round_trip(values: &[i64]) -> usize {
        let mut out = Vec::new();
        put(&mut out, values);
        let mut reader = Reader::new(&out);
        assert_eq!(read(&mut reader, values.len()).as_deref(), Some(values));
        assert!(reader.is_empty());
        let mut reader = Reader::new(&out);
        assert!(skip(&mut reader, values.len()).is_some() && reader.is_empty());
        out.len()
    }

    #[test]
    fn any_values_read_back() {
        let mut random = Random::new(1);
        for round in 0..3000u64 {
            let bits = random.below(65);
            let mask = if bits == 0 { 0 } else { u64::MAX >> (64 - bits) };
            let mut base = random.next().cast_signed();
            let values: Vec<i64> = (0..random.below(400))
                .map(|_| {
                    let rare = if round % 3 == 0 { random.below(round % 200 + 1) } else { 0 };
                    let step =
                        (random.next() & mask).unbounded_shr(u32::try_from(rare).unwrap()).cast_signed();
                    base = if round % 2 == 0 { base.wrapping_add(step) } else { step };
                    base
                })
                .collect();
            round_trip(&values);
        }
        round_trip(&[i64::MIN, i64::MAX, 0, i64::MIN, -1, 1, i64::MAX]);
    }

    #[test]
    fn the_vote_finds_the_majority_that_counting_finds() {
        let mut random = Random::new(5);
        for _ in 0..20_000 {
            let values: Vec<i64> = (0..random.below(12)).map(|_| random.below(3).cast_signed()).collect();
            let has_most = |one: &i64| values.iter().filter(|value| *value == one).count() > values.len() / 2;
            assert_eq!(majority(&values), (0..3).find(has_most), "{values:?}");
        }
    }

    #[test]
    fn regular_columns_cost_next_to_nothing() {
        let steady: Vec<i64> = (0..1024).map(|n| 1_764_000_000_000 + n * 1000).collect();
        assert!(round_trip(&steady) < 45, "{}", round_trip(&steady));
        assert!(round_trip(&[7; 1024]) < 30);
        let mut random = Random::new(2);
        let mut value = 2000;
        let walk: Vec<i64> = (0..1024)
            .map(|_| {
                value += random.below(3).cast_signed() - 1;
                value
            })
            .collect();
        assert!(round_trip(&walk) < 300, "two bits a step: {}", round_trip(&walk));
    }

    #[test]
    fn jitter_and_rare_exceptions_cost_what_they_tell() {
        let mut random = Random::new(4);
        let mut bits = |make: fn(u64, &mut Random) -> u64| {
            let values: Vec<i64> = (0..4000).map(|n| make(n, &mut random).cast_signed()).collect();
            round_trip(&values) as f64 / 500.0
        };
        assert!(bits(|n, random| n * 1000 + random.below(64)) < 6.2);
        assert!(bits(|_, random| u64::from(random.below(10) == 0)) < 0.55);
        assert!(bits(|_, random| random.next().trailing_zeros().into()) < 2.3);
    }

    #[test]
    fn columns_of_format_1_are_read() {
        for (bytes, values) in [
            (&[0, 2, 10, 0b10_01_11][..], [8, 6, 7]),
            (&[1, 20, 1, 1, 0b10], [10, 9, 9]),
            (&[2, 20, 6, 0, 2], [10, 13, 17]),
        ] {
            assert_eq!(read(&mut Reader::new(bytes), 3).unwrap(), values);
        }
    }

    #[test]
    fn hostile_bytes_never_panic() {
        let mut random = Random::new(3);
        for _ in 0..20_000 {
            let bytes: Vec<u8> = (0..random.below(40)).map(|_| (random.next() & 0x87) as u8).collect();
            let count = usize::try_from(random.below(300)).unwrap();
            if let Some(values) = read(&mut Reader::new(&bytes), count) {
                assert_eq!(values.len(), count);
            }
        }
    }
}
