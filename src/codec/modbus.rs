//! The master's side of Modbus, as far as it reads: requests and their answers, framed for TCP or as RTU.
//!
//! [`Function`] has only the four functions that read, so no other request can be encoded.

/// The longest frame, which is one of TCP.
pub const FRAME_BYTES_MAX: usize = 260;

/// Transaction, protocol and length.
const TCP_HEADER_BYTES: usize = 6;
const CRC_BYTES: usize = 2;
/// Unit, function, and the count of bytes or the code of an exception.
const ANSWER_HEAD_BYTES: usize = 3;
const EXCEPTION_FLAG: u8 = 0x80;

/// What a request reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Function {
    ReadCoils = 1,
    ReadDiscreteInputs = 2,
    ReadHoldingRegisters = 3,
    ReadInputRegisters = 4,
}

/// A request for `count` bits or registers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Request {
    pub unit: u8,
    pub function: Function,
    pub address: u16,
    pub count: u16,
}

/// What a unit says to a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Answer<'a> {
    /// Exactly [`Request::data_bytes`] bytes.
    Data(&'a [u8]),
    Exception(u8),
}

/// Why bytes are not the answer to a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// They are no frame, or its checksum is wrong.
    Damaged,
    /// They are a frame of another unit, function or length.
    Mismatch,
}

/// A whole frame of Modbus TCP.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TcpFrame<'a> {
    pub transaction: u16,
    /// From the unit on.
    pub body: &'a [u8],
    /// All of its bytes.
    pub bytes: &'a [u8],
}

impl Request {
    /// The bytes of values in its answer.
    #[must_use]
    pub const fn data_bytes(self) -> usize {
        let count = self.count as usize;
        match self.function {
            Function::ReadCoils | Function::ReadDiscreteInputs => count.div_ceil(8),
            Function::ReadHoldingRegisters | Function::ReadInputRegisters => 2 * count,
        }
    }

    /// The bytes of the request and its answer together, as RTU.
    #[must_use]
    pub const fn rtu_exchange_bytes(self) -> usize {
        self.body().len() + CRC_BYTES + ANSWER_HEAD_BYTES + self.data_bytes() + CRC_BYTES
    }

    const fn body(self) -> [u8; 6] {
        let (address, count) = (self.address.to_be_bytes(), self.count.to_be_bytes());
        [self.unit, self.function as u8, address[0], address[1], count[0], count[1]]
    }

    #[must_use]
    pub fn encode_tcp(self, transaction: u16) -> Vec<u8> {
        [&transaction.to_be_bytes()[..], &[0, 0, 0, 6], &self.body()].concat()
    }

    #[must_use]
    pub fn encode_rtu(self) -> Vec<u8> {
        [&self.body()[..], &crc(&self.body()).to_le_bytes()].concat()
    }

    /// Whether the body of a frame is this request, which a peer has sent back.
    #[must_use]
    pub fn is_echoed_by(self, body: &[u8]) -> bool {
        body == self.body()
    }

    /// Reads the body of a frame, which begins with the unit and has no checksum.
    ///
    /// # Errors
    /// It answers another request.
    pub fn answer(self, body: &[u8]) -> Result<Answer<'_>, Fault> {
        let [unit, function, third, data @ ..] = body else { return Err(Fault::Mismatch) };
        let has_its_length = usize::from(*third) == data.len() && data.len() == self.data_bytes();
        match *function ^ self.function as u8 {
            0 if *unit == self.unit && has_its_length => Ok(Answer::Data(data)),
            EXCEPTION_FLAG if *unit == self.unit && data.is_empty() => Ok(Answer::Exception(*third)),
            _ => Err(Fault::Mismatch),
        }
    }

    /// The input after this RTU request, without what a line puts before an answer: the request's echo, and the
    /// bytes of all zeros or ones that a driver makes when it switches.
    #[must_use]
    pub fn after_echo(self, input: &[u8]) -> &[u8] {
        let noise_bytes = |bytes: &[u8]| {
            bytes.iter().take_while(|byte| matches!(**byte, 0 | 0xff) && **byte != self.unit).count()
        };
        let input = &input[noise_bytes(input)..];
        let input = input.strip_prefix(&self.encode_rtu()[..]).unwrap_or(input);
        &input[noise_bytes(input)..]
    }

    /// The body of the first RTU frame in the input after this request; `None` while it is incomplete. A frame ends
    /// by its length, since adapters distort the gaps.
    ///
    /// # Errors
    /// The input is damaged.
    pub fn rtu_body(self, input: &[u8]) -> Result<Option<&[u8]>, Fault> {
        let input = self.after_echo(input);
        // The beginning of an echo can have the length and the checksum of an answer.
        if self.encode_rtu().starts_with(input) {
            return Ok(None);
        }
        let body_bytes = match *input {
            [_, 1..=4, data_bytes, ..] => ANSWER_HEAD_BYTES + usize::from(data_bytes),
            [_, EXCEPTION_FLAG..=u8::MAX, _, ..] => ANSWER_HEAD_BYTES,
            [_, _, _, ..] => return Err(Fault::Damaged),
            _ => return Ok(None),
        };
        let Some(frame) = input.get(..body_bytes + CRC_BYTES) else { return Ok(None) };
        let (body, checksum) = frame.split_at(body_bytes);
        if checksum == crc(body).to_le_bytes() { Ok(Some(body)) } else { Err(Fault::Damaged) }
    }
}

/// The first frame of a TCP stream; `None` while it is incomplete.
///
/// # Errors
/// The stream is not Modbus TCP.
pub fn tcp_frame(input: &[u8]) -> Result<Option<TcpFrame<'_>>, Fault> {
    let Some(header) = input.first_chunk::<TCP_HEADER_BYTES>() else { return Ok(None) };
    let [transaction, protocol, length] =
        [0, 2, 4].map(|at| u16::from_be_bytes([header[at], header[at + 1]]));
    let frame_bytes = TCP_HEADER_BYTES + usize::from(length);
    if protocol != 0 || !(TCP_HEADER_BYTES + ANSWER_HEAD_BYTES..=FRAME_BYTES_MAX).contains(&frame_bytes) {
        return Err(Fault::Damaged);
    }
    Ok(input.get(..frame_bytes).map(|bytes| TcpFrame {
        transaction,
        body: &bytes[TCP_HEADER_BYTES..],
        bytes,
    }))
}

/// The checksum of RTU. Its low byte is sent first.
#[must_use]
pub fn crc(bytes: &[u8]) -> u16 {
    let shift = |crc: u16, _| if crc & 1 == 0 { crc >> 1 } else { (crc >> 1) ^ 0xa001 };
    bytes.iter().fold(0xffff, |crc, byte| (0..8).fold(crc ^ u16::from(*byte), shift))
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: Request =
        Request { unit: 0x11, function: Function::ReadHoldingRegisters, address: 0x6b, count: 3 };
    const ANSWER: [u8; 11] = [0x11, 3, 6, 0xae, 0x41, 0x56, 0x52, 0x43, 0x40, 0x49, 0xad];

    #[test]
    fn frames_have_their_known_bytes() {
        assert_eq!(crc(b"123456789"), 0x4b37);
        assert_eq!(REQUEST.encode_rtu(), [0x11, 3, 0, 0x6b, 0, 3, 0x76, 0x87]);
        assert_eq!(REQUEST.encode_tcp(0x102), [1, 2, 0, 0, 0, 6, 0x11, 3, 0, 0x6b, 0, 3]);
        assert_eq!(REQUEST.rtu_exchange_bytes(), 8 + ANSWER.len());
    }

    #[test]
    fn an_answer_is_found_behind_echo_and_noise_only_when_it_is_whole() {
        let input = [&[0][..], &REQUEST.encode_rtu(), &[0xff], &ANSWER].concat();
        for end in 0..input.len() {
            assert_eq!(REQUEST.rtu_body(&input[..end]), Ok(None), "{end}");
        }
        let body = REQUEST.rtu_body(&input).unwrap().unwrap();
        assert_eq!(REQUEST.answer(body), Ok(Answer::Data(&ANSWER[3..9])));
    }

    #[test]
    fn no_part_of_an_echo_is_an_answer() {
        for unit in 1..=255 {
            let register = Request { unit, address: 0x200, count: 1, ..REQUEST };
            let coils = Request { unit, function: Function::ReadCoils, address: 0x300, count: 24 };
            for (request, end) in [(register, 7), (register, 8), (coils, 8)] {
                assert_eq!(request.rtu_body(&request.encode_rtu()[..end]), Ok(None));
            }
        }
    }

    #[test]
    fn an_answer_must_match_in_unit_function_and_length() {
        assert_eq!(REQUEST.answer(&[0x11, 0x83, 2]), Ok(Answer::Exception(2)));
        for body in
            [&[0x12, 0x83, 2][..], &[0x11, 0x84, 2], &[0x11, 3, 2, 0, 0], &[0x11, 3, 6, 0, 0], &[0x11]]
        {
            assert_eq!(REQUEST.answer(body), Err(Fault::Mismatch), "{body:?}");
        }
        assert_eq!(tcp_frame(b"HTTP/1.1 400"), Err(Fault::Damaged));
    }
}
