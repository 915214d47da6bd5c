//! What a client offers in its ClientHello. rustls reads that message too, but shows neither the limits on
//! records nor the offer of a handshake that failed.

/// Bytes of a record's header, and of a handshake message's.
pub const RECORD_HEADER_BYTES: usize = 5;
const MESSAGE_HEADER_BYTES: usize = 4;
/// The content type of handshake records, and the type of the message.
const HANDSHAKE: u8 = 22;
const CLIENT_HELLO: u8 = 1;
/// A longer beginning is left to rustls unread. It also bounds how often a hello that dribbles in is read.
const BYTES_MAX: usize = 8192;
/// The least that RFC 8449 lets a client ask for.
const RECORD_SIZE_LIMIT_MIN: u16 = 64;

/// Numbers of extensions.
mod extension {
    /// RFC 6066 section 4.
    pub const MAX_FRAGMENT_LENGTH: u16 = 1;
    pub const SUPPORTED_GROUPS: u16 = 10;
    /// RFC 8449.
    pub const RECORD_SIZE_LIMIT: u16 = 28;
    pub const SUPPORTED_VERSIONS: u16 = 43;
}

/// A client's offer.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Hello {
    /// The highest version, such as 0x0303 for TLS 1.2.
    pub version: u16,
    pub suites: Vec<u16>,
    pub groups: Vec<u16>,
    /// The most clear text that it takes in one record, if it says so.
    pub record_bytes_max: Option<usize>,
}

/// What the first bytes of a connection are.
#[derive(PartialEq, Eq, Debug)]
pub enum Beginning {
    Incomplete,
    Hello(Hello),
    /// No ClientHello that can be read.
    Other,
}

impl Beginning {
    /// Reads a ClientHello, which may be spread over several records.
    pub fn of(bytes: &[u8]) -> Self {
        let mut rest = bytes;
        let mut messages = Vec::new();
        while let Some(fragment) = handshake_record(&mut rest) {
            messages.extend_from_slice(fragment);
            match message(&mut messages.as_slice()) {
                Some([CLIENT_HELLO, _, _, _, body @ ..]) => {
                    return Hello::read(body).map_or(Self::Other, Self::Hello);
                }
                Some(_) => return Self::Other,
                None => {}
            }
        }
        let may_follow = matches!(rest, [] | [HANDSHAKE] | [HANDSHAKE, 3, ..]) && bytes.len() < BYTES_MAX;
        if may_follow { Self::Incomplete } else { Self::Other }
    }
}

impl Hello {
    fn read(mut body: &[u8]) -> Option<Self> {
        let version = number(&mut body)?;
        let _random = body.split_off(..32)?;
        let _session = vector::<1>(&mut body)?;
        let mut hello = Self { version, suites: numbers(vector::<2>(&mut body)?), ..Self::default() };
        let _compression = vector::<1>(&mut body)?;
        let mut extensions = vector::<2>(&mut body).unwrap_or_default();
        while !extensions.is_empty() {
            match (number(&mut extensions)?, vector::<2>(&mut extensions)?) {
                (extension::MAX_FRAGMENT_LENGTH, [code @ 1..=4]) => hello.limit_records(256 << code),
                // In TLS 1.3 the limit counts the content type too.
                (extension::RECORD_SIZE_LIMIT, &[high, low]) => {
                    hello.limit_records(
                        usize::from(u16::from_be_bytes([high, low]).max(RECORD_SIZE_LIMIT_MIN)) - 1,
                    );
                }
                (extension::SUPPORTED_GROUPS, mut groups) => {
                    hello.groups = numbers(vector::<2>(&mut groups)?)
                }
                (extension::SUPPORTED_VERSIONS, mut versions) => {
                    let known =
                        numbers(vector::<1>(&mut versions)?).into_iter().filter(|version| version >> 8 == 3);
                    hello.version = known.max().unwrap_or(version);
                }
                _ => {}
            }
        }
        Some(hello)
    }

    fn limit_records(&mut self, bytes: usize) {
        self.record_bytes_max = Some(self.record_bytes_max.map_or(bytes, |known| known.min(bytes)));
    }
}

/// Gives each handshake message at the front of a server's first flight a record of its own, and splits only
/// those that exceed `record_bytes_max`. rustls cuts a flight anywhere, and Mbed TLS before 3.6.3 cannot join
/// the pieces of a message.
pub fn one_message_a_record(flight: &[u8], record_bytes_max: usize) -> Vec<u8> {
    let mut rest = flight;
    let messages: Vec<u8> = std::iter::from_fn(|| handshake_record(&mut rest)).flatten().copied().collect();
    let mut messages = messages.as_slice();
    let mut records = Vec::with_capacity(flight.len());
    for fragment in
        std::iter::from_fn(|| message(&mut messages)).flat_map(|message| message.chunks(record_bytes_max))
    {
        let Ok(length) = u16::try_from(fragment.len()) else { return flight.to_vec() };
        records.extend([HANDSHAKE, 3, 3].into_iter().chain(length.to_be_bytes()));
        records.extend_from_slice(fragment);
    }
    if !messages.is_empty() {
        return flight.to_vec();
    }
    records.extend_from_slice(rest);
    records
}

/// Takes a whole handshake record from the front, and returns its content.
fn handshake_record<'b>(bytes: &mut &'b [u8]) -> Option<&'b [u8]> {
    let [HANDSHAKE, 3, _, rest @ ..] = *bytes else { return None };
    let mut rest = rest;
    let content = vector::<2>(&mut rest)?;
    *bytes = rest;
    Some(content)
}

/// Takes a whole handshake message from the front, with its header.
fn message<'b>(bytes: &mut &'b [u8]) -> Option<&'b [u8]> {
    let body = vector::<3>(&mut bytes.get(1..)?)?;
    bytes.split_off(..MESSAGE_HEADER_BYTES + body.len())
}

/// Takes the bytes behind a length of `WIDTH` bytes.
fn vector<'b, const WIDTH: usize>(bytes: &mut &'b [u8]) -> Option<&'b [u8]> {
    let length = bytes.split_off(..WIDTH)?.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte));
    bytes.split_off(..length)
}

fn number(bytes: &mut &[u8]) -> Option<u16> {
    Some(u16::from_be_bytes(bytes.split_off(..2)?.try_into().ok()?))
}

fn numbers(mut bytes: &[u8]) -> Vec<u16> {
    std::iter::from_fn(|| number(&mut bytes)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatewayd_base::random::Random;

    fn records(messages: &[u8], bytes_each: usize) -> Vec<u8> {
        let record = |part: &[u8]| {
            [&[HANDSHAKE, 3, 3], &u16::try_from(part.len()).unwrap().to_be_bytes()[..], part].concat()
        };
        messages.chunks(bytes_each).flat_map(record).collect()
    }

    fn hello(extensions: &[u8]) -> Vec<u8> {
        let length = u8::try_from(extensions.len()).unwrap();
        [
            &[CLIENT_HELLO, 0, 0, 43 + length, 3, 3],
            &[7; 32][..],
            &[0, 0, 2, 0xc0, 0x2b, 1, 0, 0, length],
            extensions,
        ]
        .concat()
    }

    #[test]
    fn a_hello_is_read_however_it_is_cut() {
        let cases: [(&[u8], _); 5] = [
            (&[], None),
            (&[0, 1, 0, 1, 1], Some(512)),
            (&[0, 1, 0, 1, 9], None),
            (&[0, 28, 0, 2, 0, 0], Some(63)),
            (&[0, 28, 0, 2, 4, 1, 0, 1, 0, 1, 4], Some(1024)),
        ];
        for (extensions, record_bytes_max) in cases {
            for bytes_each in [1, 20, 1000] {
                let bytes = records(&hello(extensions), bytes_each);
                let expected =
                    Hello { version: 0x0303, suites: vec![0xc02b], groups: Vec::new(), record_bytes_max };
                assert_eq!(Beginning::of(&bytes), Beginning::Hello(expected));
                assert!(
                    (0..bytes.len()).all(|length| Beginning::of(&bytes[..length]) == Beginning::Incomplete)
                );
            }
        }
        assert_eq!(Beginning::of(b"G"), Beginning::Other);
        assert_eq!(Beginning::of(&[HANDSHAKE, 3, 3, 0, 0].repeat(BYTES_MAX)), Beginning::Other);
    }

    #[test]
    fn no_bytes_make_a_limit_that_rustls_refuses() {
        let mut random = Random::new(6066);
        for _ in 0..5000 {
            let change = |byte: u8| if random.below(25) == 0 { random.next().to_le_bytes()[0] } else { byte };
            let bytes: Vec<u8> =
                records(&hello(&[0, 1, 0, 1, 1, 0, 28, 0, 2, 0, 70]), 99).into_iter().map(change).collect();
            if let Beginning::Hello(hello) = Beginning::of(&bytes) {
                assert!(hello.record_bytes_max.is_none_or(|bytes| bytes >= 63));
            }
        }
    }

    #[test]
    fn only_a_message_that_is_too_long_is_split() {
        let (short, long) = ([2, 0, 0, 2, 7, 7], [11, 0, 0, 8, 1, 2, 3, 4, 5, 6, 7, 8]);
        let encrypted = [20, 3, 3, 0, 1, 1, HANDSHAKE, 3, 3, 0, 1, 9];
        let flight = [&records(&[&short[..], &long, &short].concat(), 8), &encrypted[..]].concat();
        let expected =
            [records(&short, 8), records(&long, 8), records(&short, 8), encrypted.to_vec()].concat();
        assert_eq!(one_message_a_record(&flight, 8), expected);
    }
}
