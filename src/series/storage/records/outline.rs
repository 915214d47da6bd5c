//! The paths that a payload or a chunk has.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::encoding::chunk::{self, Chunk};
use crate::encoding::needed::Needed;
use crate::terms::document::{DEPTH_MAX, NUMBER, Payload, STRING, WHOLE, WORD, unescape};
use crate::terms::fields::{ARRAY_DEPTH_MAX, ELEMENTS_MAX};
use crate::terms::path::{SEGMENTS_MAX, string_end};

/// A longer name is not listed.
const NAME_BYTES_MAX: usize = 256;
/// The further paths of a chunk count as [`Content::Anything`].
const CHUNK_PATHS_MAX: usize = 16 << 10;
/// The name of a payload that is no object.
pub(crate) const PAYLOAD: &str = "payload";

/// The first and the last time of some readings.
pub(crate) type Times = (i64, i64);

pub(crate) fn widened(one: Times, other: Times) -> Times {
    (one.0.min(other.0), one.1.max(other.1))
}

/// What stands at the end of a path. The catalogue's records have these numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Content {
    Number = 1,
    Text = 2,
    /// `true`, `false` or `null`.
    Word = 3,
    /// An object or an array without members.
    Empty = 4,
    /// A payload that is only a number. Lists call it `value`.
    BareNumber = 5,
    /// The same for any other single value, and for a payload that is no JSON.
    BareOther = 6,
    /// A value that lists of fields leave out, such as a late element of an array.
    Unlisted = 7,
    /// Further paths, which are not known.
    Anything = 8,
}

impl Content {
    /// Those whose paths are kept by name.
    pub const NAMED: [Self; 6] =
        [Self::Number, Self::Text, Self::Word, Self::Empty, Self::BareNumber, Self::BareOther];

    pub const fn is_named(self) -> bool {
        !matches!(self, Self::Unlisted | Self::Anything)
    }
}

/// Takes the content and the name of a path, as lists of fields write it.
pub(crate) type EachPath<'e> = dyn FnMut(Content, &str) + 'e;

pub(crate) fn each_path_of_payload(payload: &[u8], each: &mut EachPath<'_>) {
    match Payload::of(payload) {
        Payload::Object(_) | Payload::Json(_) => each_path(payload, false, each),
        Payload::Text(..) | Payload::Binary(_) => each(Content::BareOther, PAYLOAD),
    }
}

pub(crate) fn each_path_of_skeleton(skeleton: &[u8], each: &mut EachPath<'_>) {
    if skeleton == [WHOLE] { each(Content::Anything, "") } else { each_path(skeleton, true, each) }
}

/// An object or an array that [`each_path`] is in.
struct Container {
    name_bytes: usize,
    /// `None` in an object.
    position: Option<usize>,
    is_listed: bool,
}

fn each_path(text: &[u8], is_skeleton: bool, each: &mut EachPath<'_>) {
    let mut name = String::from(if text.trim_ascii_start().starts_with(b"{") { "" } else { PAYLOAD });
    let mut open: Vec<Container> = Vec::new();
    let (mut is_listed, mut is_name_due) = (true, false);
    let mut next = 0;
    while let Some(&byte) = text.get(next) {
        let start = next;
        next += 1;
        let content = match byte {
            b' ' | b'\t' | b'\n' | b'\r' | b':' => continue,
            b'{' | b'[' | b',' => {
                if byte == b',' {
                    open.last_mut().into_iter().flat_map(|last| &mut last.position).for_each(|at| *at += 1);
                } else if name.len() > NAME_BYTES_MAX || open.len() > DEPTH_MAX {
                    return each(Content::Anything, "");
                } else {
                    let arrays = open.iter().filter(|outer| outer.position.is_some()).count();
                    is_listed &= open.len() < SEGMENTS_MAX && (byte == b'{' || arrays < ARRAY_DEPTH_MAX);
                    if matches!(text[next..].trim_ascii_start().first(), Some(b'}' | b']')) {
                        each(if is_listed { Content::Empty } else { Content::Unlisted }, &name);
                    }
                    let position = (byte == b'[').then_some(0);
                    open.push(Container { name_bytes: name.len(), position, is_listed });
                }
                let Some(container) = open.last() else { continue };
                name.truncate(container.name_bytes);
                (is_listed, is_name_due) = (container.is_listed, container.position.is_none());
                if let Some(position) = container.position {
                    // The catalogue does not tell apart the numbers in an unlisted name.
                    write!(name, "[{}]", position.min(ELEMENTS_MAX)).expect("a string takes any text");
                    is_listed &= position < ELEMENTS_MAX;
                }
                continue;
            }
            b'}' | b']' => {
                open.pop();
                continue;
            }
            b'"' => {
                next = string_end(text, start);
                if std::mem::take(&mut is_name_due) {
                    let member = unescape(text.get(start + 1..next - 1).unwrap_or_default());
                    name.extend([if name.is_empty() { "" } else { "." }, &member]);
                    is_listed &= !member.is_empty() && name.len() <= NAME_BYTES_MAX;
                    continue;
                }
                Content::Text
            }
            NUMBER => Content::Number,
            STRING => Content::Text,
            WORD => Content::Word,
            // The outline of a fragment has `0` for the elements before it.
            _ if is_skeleton => continue,
            _ => {
                let is_part = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
                next += text[next..].iter().take_while(is_part).count();
                if byte.is_ascii_alphabetic() { Content::Word } else { Content::Number }
            }
        };
        let content = match content {
            Content::Number if open.is_empty() => Content::BareNumber,
            _ if open.is_empty() => Content::BareOther,
            _ if !is_listed || name.len() > NAME_BYTES_MAX => Content::Unlisted,
            listed => listed,
        };
        each(content, &name);
    }
}

/// The times and the paths of one chunk.
#[derive(Debug)]
pub(crate) struct Outline {
    pub first_ms: i64,
    pub last_ms: i64,
    pub paths: BTreeMap<(String, Content), Times>,
}

impl Outline {
    /// Readings that may have any field.
    pub fn unknown(first_ms: i64, last_ms: i64) -> Self {
        Self { first_ms, last_ms, paths: [((String::new(), Content::Anything), (first_ms, last_ms))].into() }
    }

    /// Decodes only the payloads that are stored whole, and for a chunk with one skeleton not even the times. The readings
    /// of a shared series have nothing in common, so their paths are not looked at.
    pub fn of_chunk(first_ms: i64, bytes: &[u8], is_shared: bool) -> Self {
        let last_ms = first_ms.saturating_add(chunk::peek(bytes).map_or(0, |summary| summary.span));
        let mut outline = Self { first_ms, last_ms, paths: BTreeMap::new() };
        if is_shared || outline.add_chunk(bytes).is_none() {
            Self::unknown(first_ms, last_ms)
        } else {
            outline
        }
    }

    fn add_chunk(&mut self, bytes: &[u8]) -> Option<()> {
        let mut has_whole = false;
        let (first_ms, last_ms) = (self.first_ms, self.last_ms);
        let mut add_skeleton = |skeleton: &[u8], times: Times| match skeleton {
            [WHOLE] => has_whole = true,
            _ => each_path(skeleton, true, &mut |content, name| self.add(content, name, times)),
        };
        if let Some(skeleton) = chunk::only_skeleton(bytes) {
            chunk::summary(bytes)?;
            add_skeleton(skeleton, (first_ms, last_ms));
        } else {
            let Chunk { times, payloads, .. } = Chunk::read_needed(first_ms, bytes, Needed::NONE)?;
            payloads.each_outline(&mut |skeleton, rows| {
                add_skeleton(skeleton, (times[*rows.start()], times[*rows.end()]));
            });
        }
        if !has_whole {
            return Some(());
        }

        let chunk = Chunk::read(first_ms, bytes)?;
        let mut payload = Vec::new();
        for (row, time_ms) in chunk.times.iter().copied().enumerate() {
            if *chunk.payloads.skeleton(row) == [WHOLE] {
                payload.clear();
                chunk.payload(row, &mut payload);
                each_path_of_payload(&payload, &mut |content, name| {
                    self.add(content, name, (time_ms, time_ms))
                });
            }
        }
        Some(())
    }

    fn add(&mut self, content: Content, name: &str, times: Times) {
        let has_room = self.paths.len() < CHUNK_PATHS_MAX;
        let path = if has_room { (name.to_owned(), content) } else { (String::new(), Content::Anything) };
        self.paths.entry(path).and_modify(|known| *known = widened(*known, times)).or_insert(times);
    }
}
