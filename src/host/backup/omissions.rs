//! What a backup of a damaged state lacks, as the member `omissions` of its `end.json`.
//!
//! | member | content |
//! |---|---|
//! | `findings` | a sentence for each damage; `damaged` of `end.json` also counts those that are not listed |
//! | `window`, `backlog` | whether the restored gateway must treat that part of the store as salvaged |
//! | `essentials` | the content of the essentials file in Base64, if `window` is true |
//!
//! Earlier versions pass over the member, and print only the count.

use std::io::{self, Read, Write};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::archive::{END, ENTRY_BYTES_MAX};
use crate::display::printable;
use gatewayd_base::message::record::{Reader, put_bytes};
use gatewayd_store::copy::Omissions;

pub(super) const MEMBER: &str = "omissions";

const TAR_BLOCK_BYTES: u64 = 512;
/// With these two bounds, `end.json` stays below the size at which a restore would refuse it.
const ESSENTIALS_BYTES_MAX: usize = 10 << 20;
const FINDING_CHARS_MAX: usize = 1000;

pub(super) fn to_json(omissions: &Omissions) -> Value {
    let findings = omissions.findings.iter().map(|finding| format!("{finding:.FINDING_CHARS_MAX$}"));
    let essentials = omissions.essentials.as_ref().filter(|content| content.len() <= ESSENTIALS_BYTES_MAX);
    json!({
        "findings": findings.collect::<Vec<_>>(),
        "window": omissions.is_window_damaged,
        "backlog": omissions.is_backlog_damaged,
        "essentials": essentials.map(|content| BASE64_STANDARD.encode(without_disk_history(content))),
    })
}

/// The essentials without their row about the disk's damage and scrubs, which is not true of the next disk.
fn without_disk_history(essentials: &[u8]) -> Vec<u8> {
    const DISK_HISTORY_KIND: u8 = 255;
    let mut rows = Reader::new(essentials);
    let mut kept = Vec::new();
    while let Some(row) = rows.bytes() {
        if row.first() != Some(&DISK_HISTORY_KIND) {
            put_bytes(&mut kept, row);
        }
    }
    kept
}

fn from_end(end: &Value) -> Omissions {
    let member = &end[MEMBER];
    let mut omissions = Omissions {
        is_window_damaged: member["window"] == true,
        is_backlog_damaged: member["backlog"] == true,
        essentials: member["essentials"].as_str().and_then(|text| BASE64_STANDARD.decode(text).ok()),
        ..Omissions::default()
    };
    omissions
        .add(member["findings"].as_array().into_iter().flatten().filter_map(Value::as_str).map(printable));
    omissions.unlisted = end["damaged"].as_u64().unwrap_or(0).saturating_sub(omissions.findings.len() as u64);
    omissions
}

/// A reader or writer that picks the omissions out of the archive that passes through it, also on its way into a pipe.
/// It verifies nothing.
#[derive(Debug)]
pub struct OmissionsTap<T> {
    inner: T,
    part: Part,
    left_bytes: u64,
    /// The bytes so far of a header, or of `end.json`.
    kept: Vec<u8>,
}

/// Where in the archive the next byte lies.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Part {
    Header,
    OtherEntry,
    End,
    /// Behind `end.json`, or behind something that is no header.
    Rest,
}

impl<T> OmissionsTap<T> {
    pub const fn new(inner: T) -> Self {
        Self { inner, part: Part::Header, left_bytes: TAR_BLOCK_BYTES, kept: Vec::new() }
    }

    /// What the archive lacks, once all of it has passed.
    pub fn into_omissions(self) -> Omissions {
        serde_json::from_slice(&self.kept).map(|end| from_end(&end)).unwrap_or_default()
    }

    fn follow(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() && self.part != Part::Rest {
            let count = usize::try_from(self.left_bytes).unwrap_or(usize::MAX).min(bytes.len());
            let (of_part, rest) = bytes.split_at(count);
            if self.part != Part::OtherEntry {
                self.kept.extend_from_slice(of_part);
            }
            bytes = rest;
            self.left_bytes -= count as u64;
            if self.left_bytes == 0 {
                (self.part, self.left_bytes) = self.next_part();
            }
        }
    }

    fn next_part(&mut self) -> (Part, u64) {
        match self.part {
            Part::Header => {
                let block = std::mem::take(&mut self.kept);
                let header = tar::Header::from_byte_slice(&block);
                match header.entry_size().ok().filter(|size| *size <= ENTRY_BYTES_MAX) {
                    Some(size) if *header.path_bytes() == *END.as_bytes() => (Part::End, size),
                    Some(size) => (Part::OtherEntry, size.next_multiple_of(TAR_BLOCK_BYTES)),
                    None => (Part::Rest, 0),
                }
            }
            Part::OtherEntry => (Part::Header, TAR_BLOCK_BYTES),
            Part::End | Part::Rest => (Part::Rest, 0),
        }
    }
}

impl<T: Read> Read for OmissionsTap<T> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(out)?;
        self.follow(&out[..count]);
        Ok(count)
    }
}

impl<T: Write> Write for OmissionsTap<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.inner.write(bytes)?;
        self.follow(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::super::archive::{Ending, Writer, finish_archive};
    use super::*;

    #[test]
    fn the_omissions_are_found_however_the_archive_is_cut_into_pieces() {
        let mut omissions = Omissions {
            is_window_damaged: true,
            essentials: Some(vec![2, 1, 7, 2, 255, 9]),
            ..Omissions::default()
        };
        omissions.add((0..250).map(|number| format!("finding {number}")));
        let mut writer = Writer::new(Vec::new(), 0).unwrap();
        writer.series(&[(vec![0], Some(END.repeat(200).into_bytes()))]).unwrap();
        let archive = finish_archive(writer, &Ending::default(), &omissions).unwrap();
        // The row about the old disk stays behind.
        omissions.essentials = Some(vec![2, 1, 7]);

        for piece_bytes in [1, 511, 512, 513, archive.len()] {
            let mut tap = OmissionsTap::new(io::sink());
            archive.chunks(piece_bytes).for_each(|piece| tap.write_all(piece).unwrap());
            assert_eq!(tap.into_omissions(), omissions);
        }
    }
}
