//! The client's half: the upgrade request, its answer, and masked frames. RFC 6455 sections 4.1 and 5.3.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use gatewayd_base::random::Random;

use super::frames::{self, CloseCode, Frames};
use super::handshake::accept_value;
use crate::http::ResponseHead;

/// The client's side of one WebSocket with the sub-protocol `mqtt`.
#[derive(Debug)]
pub struct Client {
    /// The value of `Sec-WebSocket-Key`.
    key: String,
    frames: Frames,
    masks: Random,
}

impl Client {
    /// `seed` decides the key and the masks.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let mut masks = Random::new(seed);
        let key = BASE64_STANDARD.encode([masks.next().to_be_bytes(), masks.next().to_be_bytes()].concat());
        Self { key, frames: Frames::of_server(), masks }
    }

    /// The upgrade request for a path with its query.
    #[must_use]
    pub fn request(&self, host: &str, target: &str) -> String {
        format!(
            "GET {target} HTTP/1.1\r\nHost: {host}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: mqtt\r\nSec-WebSocket-Key: {}\r\n\r\n",
            self.key
        )
    }

    /// The length of the answer at the front of `input`; `None` until all of it has come.
    ///
    /// # Errors
    /// What the server did instead of the upgrade.
    pub fn read_answer(&self, input: &[u8]) -> Result<Option<usize>, String> {
        let head = ResponseHead::read(input).map_err(|_| "does not answer in HTTP")?;
        let Some(head) = head else { return Ok(None) };
        if head.status != 101 {
            return Err(format!("answers {}", head.status_text()));
        }
        if head.header("sec-websocket-accept") != Some(&accept_value(&self.key)) {
            return Err("answers with a wrong Sec-WebSocket-Accept".to_owned());
        }
        Ok(Some(head.length))
    }

    /// Appends the payloads of the server's frames to `data`, and pongs or the answer to a close to `out`.
    ///
    /// # Errors
    /// The connection is over.
    pub fn receive(&mut self, input: &[u8], data: &mut Vec<u8>, out: &mut Vec<u8>) -> Result<(), CloseCode> {
        let mut replies = Vec::new();
        let received = self
            .frames
            .receive(&mut input.to_vec(), &mut replies, &mut |bytes| data.extend_from_slice(bytes));
        // The replies are control frames, whose second byte is their length.
        let mut rest = replies.as_slice();
        while let [first, length, after @ ..] = rest
            && let Some((payload, later)) = after.split_at_checked(usize::from(*length))
        {
            frames::put_masked(out, *first, payload, self.next_mask());
            rest = later;
        }
        received
    }

    /// Appends a binary frame.
    pub fn put_data(&mut self, out: &mut Vec<u8>, payload: &[u8]) {
        frames::put_masked(out, frames::FIN | frames::BINARY, payload, self.next_mask());
    }

    /// Appends the frame that closes the connection in good order.
    pub fn put_close(&mut self, out: &mut Vec<u8>) {
        let code = (CloseCode::Normal as u16).to_be_bytes();
        frames::put_masked(out, frames::FIN | frames::CLOSE, &code, self.next_mask());
    }

    const fn next_mask(&mut self) -> [u8; 4] {
        let [a, b, c, d, ..] = self.masks.next().to_be_bytes();
        [a, b, c, d]
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Rules, Upgrade, answer, put_data_header};
    use super::*;

    #[test]
    fn only_the_answer_to_its_own_key_upgrades() {
        let client = Client::new(1);
        let Upgrade::Accepted { response, .. } =
            answer(client.request("gw", "/mqtt?a=1").as_bytes(), &Rules::default())
        else {
            panic!("the server refuses");
        };
        assert_eq!(client.read_answer(format!("{response}more").as_bytes()), Ok(Some(response.len())));
        assert_eq!(client.read_answer(&response.as_bytes()[..40]), Ok(None));
        assert!(Client::new(2).read_answer(response.as_bytes()).is_err());
        assert_eq!(
            client.read_answer(b"HTTP/1.1 404 Not Found\r\n\r\n").unwrap_err(),
            "answers 404 Not Found"
        );
        assert!(client.read_answer(&[0x20, 2, 0, 1]).is_err());
    }

    #[test]
    fn frames_of_every_length_pass_both_ways_in_any_pieces_and_a_ping_is_answered() {
        for (length, piece) in [(0, 1), (1, 1), (125, 2), (126, 1), (65_535, 999), (65_536, 3)] {
            let payload = vec![7; length];
            let mut from_server = vec![0x89, 2, b'h', b'i'];
            put_data_header(&mut from_server, length);
            from_server.extend(&payload);
            let mut client = Client::new(3);
            let (mut data, mut out) = (Vec::new(), Vec::new());
            from_server.chunks(piece).for_each(|bytes| client.receive(bytes, &mut data, &mut out).unwrap());
            assert_eq!((&data, &out[..2], out.len()), (&payload, &[0x8A, 0x82][..], 8));

            client.put_data(&mut out, &payload);
            client.put_close(&mut out);
            data.clear();
            let end = Frames::default().receive(&mut out, &mut Vec::new(), &mut |bytes| data.extend(bytes));
            assert_eq!((data, end), (payload, Err(CloseCode::Normal)));
        }
        let masked = [0x82, 0x80, 0, 0, 0, 0];
        assert!(Client::new(3).receive(&masked, &mut Vec::new(), &mut Vec::new()).is_err());
    }
}
