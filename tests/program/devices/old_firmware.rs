//! What firmware for MQTT 3.1 sends though MQTT 3.1.1 forbids it. The full tier plays the same to Mosquitto.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const CONNACK: &[u8] = b"\x20\x02\0\0";
/// A SUBSCRIBE and its SUBACK, which show that the connection lives on.
const LAST: (&[u8], &[u8]) = (b"\x82\x06\0\x63\0\x01z\0", b"\x90\x03\0\x63\0");

/// A name, the first byte and the flags of CONNECT, what follows it, and the answer to that.
type Case = (&'static str, u8, u8, &'static [u8], &'static [u8]);

const CASES: &[Case] = &[
    ("CONNECT with QoS 1", 0x12, 0x02, b"", b""),
    ("CONNECT with all flags of the header", 0x1f, 0x02, b"", b""),
    ("the reserved flag of CONNECT", 0x10, 0x03, b"", b""),
    ("QoS and RETAIN of no will", 0x10, 0x2a, b"", b""),
    ("a user name and a password that are only flagged", 0x10, 0xc2, b"", b""),
    ("DUP with QoS 0", 0x10, 0x02, b"\x38\x03\0\x01a", b""),
    ("SUBSCRIBE without QoS 1", 0x10, 0x02, b"\x80\x06\0\x01\0\x01a\0", b"\x90\x03\0\x01\0"),
    ("SUBSCRIBE without a filter", 0x10, 0x02, b"\x82\x02\0\x01", b"\x90\x02\0\x01"),
    ("UNSUBSCRIBE without a filter", 0x10, 0x02, b"\xa2\x02\0\x01", b"\xb0\x02\0\x01"),
    ("a padded PUBACK", 0x10, 0x02, b"\x40\x03\0\x07\0", b""),
    ("a padded PUBREL without QoS 1", 0x10, 0x02, b"\x60\x04\0\x07\0\0", b"\x70\x02\0\x07"),
    ("PINGREQ with flags and a body", 0x10, 0x02, b"\xc2\x01\0", b"\xd0\0"),
    ("PINGRESP", 0x10, 0x02, b"\xd0\0", b""),
    ("SUBACK and UNSUBACK", 0x10, 0x02, b"\x90\x03\0\x01\0\xb0\x02\0\x01", b""),
];

/// Plays each case to a broker, in pieces of `piece_bytes`.
pub fn is_taken_by(broker: SocketAddr, piece_bytes: usize) {
    for (name, first_byte, flags, packets, answers) in CASES {
        let connect = [&[*first_byte, 17], &b"\0\x06MQIsdp\x03"[..], &[*flags], b"\0\x3c\0\x03old"].concat();
        let mut stream = TcpStream::connect(broker).unwrap();
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        for (sent, expected) in [(&*connect, CONNACK), (packets, answers), LAST] {
            sent.chunks(piece_bytes).for_each(|piece| stream.write_all(piece).unwrap());
            let mut answer = vec![0; expected.len()];
            stream.read_exact(&mut answer).unwrap_or_else(|error| panic!("{name}: {error}"));
            assert_eq!(answer, expected, "{name}");
        }
    }
}
