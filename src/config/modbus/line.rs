//! The settings of a serial line, such as `9600 8E1`.

use std::fmt;
use std::time::Duration;

/// The parity bit of each character.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Parity {
    None,
    Even,
    Odd,
}

/// A serial line. RTU always has eight data bits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Line {
    pub baud: u32,
    pub parity: Parity,
    pub has_two_stop_bits: bool,
}

impl Line {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let malformed =
            || "is not a speed and a form of character such as \"9600 8E1\" or \"19200 8N2\"".to_owned();
        let (baud, character) = text.trim().split_once([' ', ',', '/', '-']).ok_or_else(malformed)?;
        let baud = baud.parse().map_err(|_| malformed())?;
        if !(300..=4_000_000).contains(&baud) {
            return Err("is out of range: 300 to 4000000 baud".to_owned());
        }
        let (parity, stop_bits) = match *character.trim().to_ascii_uppercase().as_bytes() {
            [b'8', b'N', stop_bits @ (b'1' | b'2')] => (Parity::None, stop_bits),
            [b'8', b'E', stop_bits @ (b'1' | b'2')] => (Parity::Even, stop_bits),
            [b'8', b'O', stop_bits @ (b'1' | b'2')] => (Parity::Odd, stop_bits),
            [b'7', ..] => {
                return Err("has 7 data bits, as Modbus ASCII has; only RTU is supported, with 8".to_owned());
            }
            _ => return Err(malformed()),
        };
        Ok(Self { baud, parity, has_two_stop_bits: stop_bits == b'2' })
    }

    /// The time that so many bytes take.
    #[must_use]
    pub fn time_of(self, bytes: usize) -> Duration {
        let bits = 10 + u64::from(self.parity != Parity::None) + u64::from(self.has_two_stop_bits);
        Duration::from_micros((bytes as u64 * bits * 1_000_000).div_ceil(self.baud.into()))
    }

    /// The silence between two frames: three and a half characters, and at least 1.75 ms.
    #[must_use]
    pub fn gap(self) -> Duration {
        (self.time_of(7) / 2).max(Duration::from_micros(1750))
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parity = match self.parity {
            Parity::None => 'N',
            Parity::Even => 'E',
            Parity::Odd => 'O',
        };
        write!(f, "{} 8{parity}{}", self.baud, 1 + u8::from(self.has_two_stop_bits))
    }
}
