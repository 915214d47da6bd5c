//! Query strings and percent-encoding (RFC 3986).

/// The parameters; an error for one that is no text.
pub fn pairs(parameters: &str) -> impl Iterator<Item = Result<(String, String), String>> {
    parameters.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let read = decoded(key).zip(decoded(value));
        read.ok_or_else(|| format!("`{pair}` is not UTF-8 once its percent signs are resolved"))
    })
}

/// Resolves `%41` and, as in forms, `+`.
fn decoded(text: &str) -> Option<String> {
    unescaped(&text.replace('+', " "))
}

/// Resolves `%41`; `None` when what comes out is not UTF-8.
pub(super) fn unescaped(text: &str) -> Option<String> {
    let mut out = Vec::new();
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        if byte == b'%'
            && let Some(value) = hexadecimal(bytes.clone())
        {
            out.push(value);
            bytes.next();
            bytes.next();
        } else {
            out.push(byte);
        }
    }
    String::from_utf8(out).ok()
}

fn hexadecimal(mut digits: std::str::Bytes<'_>) -> Option<u8> {
    let mut digit = || char::from(digits.next()?).to_digit(16);
    let (high, low) = (digit()?, digit()?);
    u8::try_from(high * 16 + low).ok()
}

/// Escapes a parameter's value.
#[must_use]
pub fn encoded(text: &str) -> String {
    let mut out = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            out.push(char::from(byte));
        } else {
            out.push_str(&format!("%{byte:02X}"));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_text_decodes_to_itself() {
        assert_eq!(decoded(&encoded("a/+ %é'")).as_deref(), Some("a/+ %é'"));
    }
}
