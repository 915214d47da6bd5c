//! Commands that are cut, malformed or inline, and the digits of replies.

use super::*;

const BOUNDS: Bounds = Bounds { string_bytes_max: 1000, command_bytes_max: 1500 };

fn strings(input: &[u8]) -> Vec<&[u8]> {
    let Ok(Decoded::Command(command)) = decode(input, BOUNDS) else { panic!("{}", input.escape_ascii()) };
    [command.name].into_iter().chain(command.arguments.iter()).collect()
}

#[test]
fn a_command_is_incomplete_until_its_last_byte() {
    let sent: [&[u8]; 4] = [b"publish", b"", b"\r\n$1\r\n", &[b'x'; 1000]];
    let mut input = Vec::new();
    put_command(&mut input, &sent);
    for cut in 0..input.len() {
        let Ok(Decoded::Incomplete { needed }) = decode(&input[..cut], BOUNDS) else { panic!("{cut}") };
        assert!(cut < needed && needed <= input.len(), "{needed} at {cut}");
    }
    input.extend_from_slice(b"*1\r\n");
    assert_eq!(strings(&input), sent);
}

#[test]
fn malformed_and_oversized_input_is_an_error() {
    let two_strings = [b"*2\r\n$1000\r\n", &[b'x'; 1000][..], b"\r\n$1000\r\n"].concat();
    for (input, error) in [
        (&b"*x"[..], ProtocolError::ArrayLength),
        (b"*\r\n", ProtocolError::ArrayLength),
        (b"*-2\r\n", ProtocolError::ArrayLength),
        (b"*16385\r\n", ProtocolError::ArrayLength),
        (b"*1\r\n:1\r\n", ProtocolError::NoBulk(b':')),
        (b"*1\r\n$-1\r\n", ProtocolError::BulkLength),
        (b"*1\r\n$1\rx", ProtocolError::BulkLength),
        (b"*1\r\n$99999999999999999999", ProtocolError::BulkLength),
        (b"*1\r\n$1\r\nabc", ProtocolError::NoLineEnd),
        (b"*1\r\n$1001\r\n", ProtocolError::TooLarge { bytes: 1001, bytes_max: 1000 }),
        (&two_strings, ProtocolError::TooLarge { bytes: 2022, bytes_max: 1500 }),
        (&[b'x'; 1500], ProtocolError::InlineTooLarge),
    ] {
        assert_eq!(decode(input, BOUNDS).err(), Some(error), "{}", input.escape_ascii());
    }
}

#[test]
fn an_inline_command_has_words_and_quotes() {
    let array = inline_as_array(br#"  set a"b c" "\x41\n\"\xzz" 'd\'\n' "" "#).unwrap();
    assert_eq!(strings(&array), [&b"set"[..], b"ab c", b"A\n\"xzz", b"d'\\n", b""]);
    assert_eq!(inline_as_array(b" \r\n").unwrap(), b"*0\r\n");
    for line in [&b"a \"b\r\n"[..], b"a 'b'c\r\n", b"\"\\"] {
        assert_eq!(inline_as_array(line), Err(ProtocolError::UnbalancedQuotes));
    }
}

#[test]
fn numbers_of_every_length_are_decimal() {
    for number in [0, 9, 10, 99, 100, 999, 1000, 1_020_304, u64::MAX] {
        let mut out = Vec::new();
        put_integer(&mut out, number);
        assert_eq!(out, format!(":{number}\r\n").as_bytes());
    }
}
