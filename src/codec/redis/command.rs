//! Commands: arrays of bulk strings, or lines of text.

use std::fmt;

use super::LINE_END;

/// The longest inline command, as in Redis.
const INLINE_BYTES_MAX: usize = 64 * 1024;
/// The most strings in one command. It bounds the work of decoding a command again while it is incomplete.
const STRINGS_MAX: usize = 16 * 1024;
/// The most digits of a length. Nine fit 32 bits, and reach beyond every bound.
const DIGITS_MAX: usize = 9;
/// The size of an empty bulk string.
const STRING_BYTES_MIN: usize = 6;

/// How large a command may be.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    pub string_bytes_max: usize,
    pub command_bytes_max: usize,
}

/// Why the input is no command. Nothing behind it can be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProtocolError {
    ArrayLength,
    BulkLength,
    /// An array holds something that begins with this byte.
    NoBulk(u8),
    /// A bulk string is longer than its head says.
    NoLineEnd,
    /// A string or a command of this size is beyond its bound.
    TooLarge {
        bytes: usize,
        bytes_max: usize,
    },
    InlineTooLarge,
    UnbalancedQuotes,
}

/// Redis' words, where it has the error too.
impl fmt::Display for ProtocolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ArrayLength => f.write_str("invalid multibulk length"),
            Self::BulkLength => f.write_str("invalid bulk length"),
            Self::NoBulk(byte) => write!(f, "expected '$', got '{}'", byte.escape_ascii()),
            Self::NoLineEnd => f.write_str("a bulk string is longer than its length"),
            Self::TooLarge { bytes, bytes_max } => write!(f, "{bytes} bytes are more than {bytes_max}"),
            Self::InlineTooLarge => f.write_str("too big inline request"),
            Self::UnbalancedQuotes => f.write_str("unbalanced quotes in request"),
        }
    }
}

impl std::error::Error for ProtocolError {}

/// A command as it lies in the input.
#[derive(Clone, Copy, Debug)]
pub struct Command<'a> {
    /// The whole array.
    pub bytes: &'a [u8],
    pub name: &'a [u8],
    pub arguments: Arguments<'a>,
}

/// The strings behind a command's name.
#[derive(Clone, Copy, Debug)]
pub struct Arguments<'a> {
    /// Bulk strings that [`decode`] has checked.
    bytes: &'a [u8],
    count: usize,
}

impl<'a> Arguments<'a> {
    #[must_use]
    pub const fn len(&self) -> usize {
        self.count
    }

    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Takes the first argument.
    #[inline]
    pub fn pop(&mut self) -> Option<&'a [u8]> {
        let (length, head_bytes) = read_length(self.bytes, ProtocolError::BulkLength).ok()??;
        let (string, rest) = self.bytes.get(head_bytes..)?.split_at_checked(length)?;
        self.bytes = rest.get(LINE_END.len()..)?;
        self.count -= 1;
        Some(string)
    }

    pub fn iter(mut self) -> impl Iterator<Item = &'a [u8]> {
        std::iter::from_fn(move || self.pop())
    }
}

/// What the front of the input holds.
#[derive(Clone, Copy, Debug)]
pub enum Decoded<'a> {
    Command(Command<'a>),
    /// A line with its end, for [`inline_as_array`](super::inline_as_array).
    Inline(&'a [u8]),
    /// An array without a command, which gets no reply.
    Nothing {
        consumed: usize,
    },
    /// The input must have at least `needed` bytes.
    Incomplete {
        needed: usize,
    },
}

/// Decodes the front of `input`.
///
/// # Errors
/// The input is no command, or is beyond `bounds`. A length is judged before its bytes have come.
#[inline]
pub fn decode(input: &[u8], bounds: Bounds) -> Result<Decoded<'_>, ProtocolError> {
    const NULL_ARRAY: &[u8] = b"*-1\r\n";
    let more = Decoded::Incomplete { needed: input.len() + 1 };
    match input {
        [b'*', b'-', ..] if input.starts_with(NULL_ARRAY) => {
            return Ok(Decoded::Nothing { consumed: NULL_ARRAY.len() });
        }
        [b'*', b'-', ..] if NULL_ARRAY.starts_with(input) => return Ok(more),
        [b'*', ..] => {}
        _ => return find_line(input, bounds),
    }
    let Some((count, head_bytes)) = read_length(input, ProtocolError::ArrayLength)? else { return Ok(more) };
    if count > STRINGS_MAX {
        return Err(ProtocolError::ArrayLength);
    }
    let mut end = head_bytes;
    for strings_behind in (0..count).rev() {
        let rest = &input[end..];
        if let Some(first) = rest.first().filter(|first| **first != b'$') {
            return Err(ProtocolError::NoBulk(*first));
        }
        let Some((length, head_bytes)) = read_length(rest, ProtocolError::BulkLength)? else {
            return Ok(more);
        };
        check_size(length, bounds.string_bytes_max)?;
        end += head_bytes + length + LINE_END.len();
        check_size(end + strings_behind * STRING_BYTES_MIN, bounds.command_bytes_max)?;
        match input.get(end - LINE_END.len()..end) {
            None => return Ok(Decoded::Incomplete { needed: end }),
            Some(found) if found == LINE_END => {}
            Some(_) => return Err(ProtocolError::NoLineEnd),
        }
    }
    let mut arguments = Arguments { bytes: &input[head_bytes..end], count };
    Ok(match arguments.pop() {
        Some(name) => Decoded::Command(Command { bytes: &input[..end], name, arguments }),
        None => Decoded::Nothing { consumed: end },
    })
}

#[inline]
const fn check_size(bytes: usize, bytes_max: usize) -> Result<(), ProtocolError> {
    if bytes > bytes_max { Err(ProtocolError::TooLarge { bytes, bytes_max }) } else { Ok(()) }
}

/// Reads a head such as `$12\r\n`, whatever its first byte. Returns the number and the size of the head, or `None`
/// while it is incomplete.
#[inline]
fn read_length(input: &[u8], error: ProtocolError) -> Result<Option<(usize, usize)>, ProtocolError> {
    let mut length = 0;
    for (at, byte) in (1..).zip(input.get(1..).unwrap_or_default()) {
        match byte {
            b'0'..=b'9' if at <= DIGITS_MAX => length = length * 10 + usize::from(byte - b'0'),
            b'\r' if at > 1 => {
                return match input.get(at + 1) {
                    Some(b'\n') => Ok(Some((length, at + LINE_END.len()))),
                    Some(_) => Err(error),
                    None => Ok(None),
                };
            }
            _ => return Err(error),
        }
    }
    Ok(None)
}

#[cold]
fn find_line(input: &[u8], bounds: Bounds) -> Result<Decoded<'_>, ProtocolError> {
    let bytes_max = INLINE_BYTES_MAX.min(bounds.command_bytes_max);
    match input.iter().take(bytes_max).position(|byte| *byte == b'\n') {
        Some(at) => Ok(Decoded::Inline(&input[..=at])),
        None if input.len() >= bytes_max => Err(ProtocolError::InlineTooLarge),
        None => Ok(Decoded::Incomplete { needed: input.len() + 1 }),
    }
}
