//! Text files as editors save them, and text that is safe to repeat in a message.

use std::borrow::Cow;

/// The content of a text file as UTF-8 without byte order marks. UTF-16, which Notepad and PowerShell write,
/// is converted, and so are line ends of a lone carriage return. Bytes of any other encoding stay for the
/// parser to name.
#[must_use]
pub fn normalize(bytes: &[u8]) -> Cow<'_, [u8]> {
    const MARK: &[u8] = "\u{feff}".as_bytes();
    let mut text = from_utf16(bytes).map_or(Cow::Borrowed(bytes), |text| Cow::Owned(text.into_bytes()));
    if text.contains(&b'\r') && !text.contains(&b'\n') {
        text = text.iter().map(|&byte| if byte == b'\r' { b'\n' } else { byte }).collect();
    }
    // Files that were joined have a mark at the beginning of each part.
    let lines = text.split_inclusive(|&byte| byte == b'\n');
    if lines.clone().any(|line| line.starts_with(MARK)) {
        text = lines.flat_map(|line| line.strip_prefix(MARK).unwrap_or(line)).copied().collect();
    }
    text
}

fn from_utf16(bytes: &[u8]) -> Option<String> {
    let unit = match bytes {
        [0xff, 0xfe, ..] | [1..=127, 0, 1..=127, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=127, 0, 1..=127, ..] => u16::from_be_bytes,
        _ => return None,
    };
    let (pairs, []) = bytes.as_chunks::<2>() else { return None };
    char::decode_utf16(pairs.iter().copied().map(unit)).map(|c| c.ok().filter(|&c| c != '\0')).collect()
}

/// Whether `text` holds what is usually a secret: PEM, a password hash, a login in a URL, a connection
/// string, or a long run of Base64. A message does not repeat such a text.
#[must_use]
pub fn may_be_secret(text: &str) -> bool {
    const SIGNS: [&str; 8] = ["-----begin", "$6$", "$7$", "$argon2", "key=", "password=", "token=", "sig="];
    let is_random = |run: &str| {
        let kinds = [char::is_ascii_uppercase, char::is_ascii_lowercase, char::is_ascii_digit];
        run.len() >= 32 && kinds.iter().all(|is_kind| run.chars().any(|c| is_kind(&c)))
    };
    let lower = text.to_ascii_lowercase();
    SIGNS.iter().any(|sign| lower.contains(sign))
        || text.rsplit_once('@').is_some_and(|(login, _)| login.contains(':'))
        || text.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '+' | '/')).any(is_random)
}

/// `text` as a message may repeat it: its first line, cut short, with what cannot be seen spelled out.
#[must_use]
pub fn excerpt(text: &str) -> String {
    const CHARS_MAX: usize = 48;
    if may_be_secret(text) {
        return "(text withheld)".to_owned();
    }
    let line = text.lines().next().unwrap_or("");
    let (count, end) =
        if line.chars().count() > CHARS_MAX { (CHARS_MAX - 3, "...") } else { (CHARS_MAX, "") };
    let shown = |c: char| if is_invisible(c) { c.escape_unicode().to_string() } else { c.to_string() };
    line.chars().take(count).map(shown).collect::<String>() + end
}

/// The first `chars_max` characters of `text`, or all of it when it has no more.
#[must_use]
pub fn shortened(text: &str, chars_max: usize) -> &str {
    text.char_indices().nth(chars_max).and_then(|(end, _)| text.get(..end)).unwrap_or(text)
}

/// `text` with `replacement` in the place of each control character, so that it can neither steer a terminal
/// nor begin a line of its own.
#[must_use]
pub fn replace_controls(text: &str, replacement: char) -> Cow<'_, str> {
    if !text.contains(char::is_control) {
        return Cow::Borrowed(text);
    }
    text.chars().map(|c| if c.is_control() { replacement } else { c }).collect()
}

/// `text` as one word of a command that a message suggests.
#[must_use]
pub fn shell_word(text: &str) -> String {
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "/._-+:".contains(c));
    if is_plain { text.to_owned() } else { shell_quoted(text) }
}

/// As [`shell_word`], but with quotes even where a shell needs none.
#[must_use]
pub fn shell_quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// A command that a message suggests. Clients choose many names, so each word is quoted where a shell would need it.
#[must_use]
pub fn shell_command(words: &[&str]) -> String {
    words.iter().map(|word| shell_word(word)).collect::<Vec<_>>().join(" ")
}

/// Whether `c` shows as nothing, or as a space that it is not. Such characters come with text from web pages.
#[must_use]
pub fn is_invisible(c: char) -> bool {
    c.is_control()
        || c.is_whitespace() && c != ' '
        || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_one_word_of_a_command() {
        let command = shell_command(&["rm", "--topic", "a/b", "Home Assistant", "baker's", "$(id);#", ""]);
        assert_eq!(command, r"rm --topic a/b 'Home Assistant' 'baker'\''s' '$(id);#' ''");
    }

    #[test]
    fn every_way_to_save_a_text_reads_the_same() {
        let text = "user jürgen\ntopic 🌡/#\n";
        for saved in [
            text.to_owned(),
            format!("\u{feff}{text}"),
            text.replace('\n', "\r"),
            text.replace("topic", "\u{feff}topic"),
        ] {
            let utf16 = |bytes: fn(u16) -> [u8; 2]| saved.encode_utf16().flat_map(bytes).collect();
            for bytes in [saved.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                assert_eq!(normalize(&bytes), text.as_bytes(), "{bytes:?}");
            }
        }
        for other in [&b"j\xfcrgen\r\n"[..], b"\xff\xfea", b"\xff\xfe\0\0a\0\0\0", b""] {
            assert_eq!(normalize(other), other);
        }
    }

    #[test]
    fn a_text_is_shortened_by_characters() {
        for (chars_max, expected) in [(0, ""), (2, "aä"), (3, "aä🌡"), (4, "aä🌡")] {
            assert_eq!(shortened("aä🌡", chars_max), expected);
        }
    }

    #[test]
    fn control_characters_are_replaced_one_for_one() {
        assert_eq!(replace_controls("a\u{1b}[2J\r\n\u{9b}ü", '?'), "a?[2J???ü");
        assert_eq!(replace_controls("plain ü", '?'), "plain ü");
    }

    #[test]
    fn an_excerpt_shows_the_invisible_and_no_secret() {
        assert_eq!(excerpt("a\u{a0}b\u{1b}\nc"), "a\\u{a0}b\\u{1b}");
        for secret in [
            "amqps://ada:hunter2@host/",
            "Endpoint=sb://x/;SharedAccessKey=abc",
            "ada:$7$101$x",
            &"aB3/".repeat(8),
        ] {
            assert_eq!(excerpt(secret), "(text withheld)");
        }
    }
}
