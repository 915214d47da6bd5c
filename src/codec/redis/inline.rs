//! Inline commands: words between spaces, which may stand in quotes.

use super::command::ProtocolError;
use super::reply::{put_array_head, put_bulk};

/// The array that a line stands for. It is empty for an empty line.
///
/// # Errors
/// A quote is not closed, or no space follows it.
pub fn inline_as_array(line: &[u8]) -> Result<Vec<u8>, ProtocolError> {
    let mut strings = Vec::new();
    let mut count = 0;
    let mut rest = line.trim_ascii_start();
    while !rest.is_empty() {
        let (word, behind) = take_word(rest).ok_or(ProtocolError::UnbalancedQuotes)?;
        put_bulk(&mut strings, &word);
        count += 1;
        rest = behind.trim_ascii_start();
    }
    let mut array = Vec::new();
    put_array_head(&mut array, count);
    array.append(&mut strings);
    Ok(array)
}

/// The first word, and what follows it. A quote may begin inside a word, and ends it.
fn take_word(text: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let is_plain = |byte: &&u8| !byte.is_ascii_whitespace() && !matches!(byte, b'"' | b'\'');
    let mut word: Vec<u8> = text.iter().take_while(is_plain).copied().collect();
    let (quote, mut rest) = match &text[word.len()..] {
        [quote @ (b'"' | b'\''), rest @ ..] => (*quote, rest),
        rest => return Some((word, rest)),
    };
    while *rest.first()? != quote {
        let (byte, behind) = take_quoted_byte(rest, quote)?;
        word.push(byte);
        rest = behind;
    }
    let behind = &rest[1..];
    behind.first().is_none_or(u8::is_ascii_whitespace).then_some((word, behind))
}

/// Between single quotes only the quote itself has an escape.
fn take_quoted_byte(text: &[u8], quote: u8) -> Option<(u8, &[u8])> {
    if let (b'"', [b'\\', b'x', high, low, rest @ ..]) = (quote, text)
        && let (Some(high), Some(low)) = (hexadecimal(*high), hexadecimal(*low))
    {
        return Some((high << 4 | low, rest));
    }
    match (quote, text) {
        (b'"', [b'\\', letter, rest @ ..]) => Some((unescaped(*letter), rest)),
        (b'\'', [b'\\', b'\'', rest @ ..]) => Some((b'\'', rest)),
        (_, [byte, rest @ ..]) => Some((*byte, rest)),
        (_, []) => None,
    }
}

fn hexadecimal(digit: u8) -> Option<u8> {
    u8::try_from(char::from(digit).to_digit(16)?).ok()
}

const fn unescaped(letter: u8) -> u8 {
    match letter {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'b' => 0x08,
        b'a' => 0x07,
        other => other,
    }
}
