//! Columns of texts: a dictionary with references, or one text after the other without the prefix that each
//! shares with the one before (front coding).
//!
//! ```text
//! dictionary:  2, count of the entries, their texts (bytes each), column of references
//! front coded: 3, column of shared bytes, column of own bytes, own bytes of all
//! ```

use gatewayd_base::hash_map::{self, Map};
use gatewayd_base::message::record::{Reader, put_bytes, put_integer};

use super::{KIND_DICTIONARY, KIND_FRONT_CODED};
use crate::encoding::integers;

/// A column of texts.
#[derive(Clone, Debug)]
pub(crate) struct Texts {
    /// References into `entries`; empty when each text is its own entry.
    references: Vec<i64>,
    /// Ends of the entries in `bytes`.
    ends: Vec<usize>,
    bytes: Vec<u8>,
}

impl Texts {
    /// The column of these texts, as a dictionary where that is shorter.
    pub fn of(texts: &[&[u8]]) -> Self {
        if let Some(first) = texts.first().filter(|first| texts.iter().all(|text| text == *first)) {
            return Self { references: vec![0; texts.len()], ends: vec![first.len()], bytes: first.to_vec() };
        }
        let mut known: Map<&[u8], i64> = hash_map::map(0);
        let mut dictionary = Self { references: Vec::new(), ends: Vec::new(), bytes: Vec::new() };
        let mut plain_bytes = 0;
        for text in texts {
            let next = i64::try_from(known.len()).unwrap_or(i64::MAX);
            let reference = *known.entry(text).or_insert(next);
            if reference == next {
                dictionary.bytes.extend_from_slice(text);
                dictionary.ends.push(dictionary.bytes.len());
            }
            dictionary.references.push(reference);
            plain_bytes += text.len();
        }
        // The dictionary wins if it is shorter with two bytes for each reference, or if most texts repeat.
        if dictionary.bytes.len() + 2 * texts.len() <= plain_bytes || known.len() <= 1 + texts.len() / 4 {
            return dictionary;
        }
        Self::each(texts)
    }

    /// The column of these texts, without a dictionary.
    pub fn each(texts: &[&[u8]]) -> Self {
        let mut end = 0;
        let ends = texts.iter().map(|text| {
            end += text.len();
            end
        });
        Self { references: Vec::new(), ends: ends.collect(), bytes: texts.concat() }
    }

    /// The number of texts, with their repeats.
    pub(super) const fn len(&self) -> usize {
        if self.references.is_empty() { self.ends.len() } else { self.references.len() }
    }

    /// Bytes of the different texts.
    pub const fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The text at `at`.
    pub fn at(&self, at: usize) -> &[u8] {
        if self.references.is_empty() {
            return self.entry(at);
        }
        self.references
            .get(at)
            .and_then(|entry| usize::try_from(*entry).ok())
            .map_or(&[], |at| self.entry(at))
    }

    /// Each text at least once: the entries of a dictionary, or else all texts.
    pub fn entries(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.ends.len()).map(|at| self.entry(at))
    }

    fn entry(&self, at: usize) -> &[u8] {
        let start = at.checked_sub(1).and_then(|before| self.ends.get(before)).copied().unwrap_or(0);
        self.ends.get(at).and_then(|end| self.bytes.get(start..*end)).unwrap_or_default()
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        if !self.references.is_empty() || self.ends.is_empty() {
            out.push(KIND_DICTIONARY);
            put_integer(out, self.ends.len() as u64);
            for at in 0..self.ends.len() {
                put_bytes(out, self.entry(at));
            }
            integers::put(out, &self.references);
            return;
        }
        out.push(KIND_FRONT_CODED);
        let (mut shared, mut own) = (Vec::new(), Vec::new());
        let mut last: &[u8] = &[];
        let mut bytes = Vec::new();
        for at in 0..self.ends.len() {
            let text = self.entry(at);
            let same = text.iter().zip(last).take_while(|(a, b)| a == b).count();
            let rest = text.get(same..).unwrap_or_default();
            shared.push(i64::try_from(same).unwrap_or(i64::MAX));
            own.push(i64::try_from(rest.len()).unwrap_or(i64::MAX));
            bytes.extend_from_slice(rest);
            last = text;
        }
        integers::put(out, &shared);
        integers::put(out, &own);
        out.extend_from_slice(&bytes);
    }

    pub fn read(
        reader: &mut Reader<'_>,
        kind: u8,
        count: usize,
        text_bytes_left: &mut usize,
    ) -> Option<Self> {
        let mut texts = Self { references: Vec::new(), ends: Vec::new(), bytes: Vec::new() };
        if kind == KIND_DICTIONARY {
            let entries = usize::try_from(reader.integer()?).ok().filter(|entries| *entries <= count)?;
            for _ in 0..entries {
                texts.add(reader.bytes()?, text_bytes_left)?;
            }
            texts.references = integers::read(reader, count)?;
            let known = |entry: &i64| usize::try_from(*entry).is_ok_and(|entry| entry < entries);
            return texts.references.iter().all(known).then_some(texts);
        }
        if kind != KIND_FRONT_CODED {
            return None;
        }
        let shared = integers::read(reader, count)?;
        let own = integers::read(reader, count)?;
        let mut last = 0..0;
        for (shared, own) in shared.into_iter().zip(own) {
            let (shared, own) = (usize::try_from(shared).ok()?, usize::try_from(own).ok()?);
            if shared > last.len() {
                return None;
            }
            *text_bytes_left = text_bytes_left.checked_sub(shared)?;
            let start = texts.bytes.len();
            texts.bytes.extend_from_within(last.start..last.start + shared);
            texts.add(reader.take(own)?, text_bytes_left)?;
            last = start..texts.bytes.len();
        }
        Some(texts)
    }

    /// Appends a text to a column without a dictionary, or an entry to a dictionary.
    pub(super) fn add(&mut self, text: &[u8], text_bytes_left: &mut usize) -> Option<()> {
        *text_bytes_left = text_bytes_left.checked_sub(text.len())?;
        self.bytes.extend_from_slice(text);
        self.ends.push(self.bytes.len());
        Some(())
    }
}
