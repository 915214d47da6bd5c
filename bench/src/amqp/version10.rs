//! The same loads over AMQP 1.0, with the few frames that they need. It shares no code with the server that
//! it measures.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::Thread;

use super::{PATIENCE, PREFETCH, QUEUE, SCRATCH_BYTES, short};

const OPEN: u8 = 0x10;
const BEGIN: u8 = 0x11;
const ATTACH: u8 = 0x12;
const FLOW: u8 = 0x13;
const TRANSFER: u8 = 0x14;
const DISPOSITION: u8 = 0x15;
const DETACH: u8 = 0x16;
const CLOSE: u8 = 0x18;
const SASL_INIT: u8 = 0x41;
const SASL_OUTCOME: u8 = 0x44;

const NULL: &[u8] = &[0x40];
const ZERO: &[u8] = &[0x43];
const ACCEPTED: &[u8] = &[0, 0x53, 0x24, 0x45];
const WINDOW: &[u8] = &uint(1 << 30);

/// One connection with one session and one link to the queue.
pub(super) struct Link {
    stream: TcpStream,
    inbox: Vec<u8>,
    scratch: Vec<u8>,
    /// Messages are durable and unsettled; else neither.
    durable: bool,
    /// Messages sent or received; each is one frame.
    count: u32,
    /// The counts up to which the server's window and credit reach.
    window_limit: u32,
    credit_limit: u32,
    /// Where the server's serial numbers began.
    first_id: u32,
    first_count: u32,
}

impl Link {
    pub fn open(address: SocketAddr, receives: bool, durable: bool) -> io::Result<Self> {
        Self::attach(address, receives, durable, NULL)
    }

    /// A receiver that reads a stream from its first offset.
    pub fn open_from_first(address: SocketAddr) -> io::Result<Self> {
        let name = text(0xa3, "rabbitmq:stream-offset-spec");
        let entry = [&name[..], &[0], &name, &text(0xa1, "first")].concat();
        let size = u8::try_from(entry.len() + 1).map_err(io::Error::other)?;
        Self::attach(address, true, true, &[&[0xc1, size, 2], &entry[..]].concat())
    }

    fn attach(address: SocketAddr, receives: bool, durable: bool, filter: &[u8]) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&address, PATIENCE)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        let (inbox, scratch) = (Vec::new(), vec![0; SCRATCH_BYTES]);
        let mut link = Self {
            stream,
            inbox,
            scratch,
            durable,
            count: 0,
            window_limit: 0,
            credit_limit: 0,
            first_id: 0,
            first_count: 0,
        };
        let init = frame(SASL_INIT, &[&text(0xa3, "PLAIN"), &text(0xa0, "\0guest\0guest")], &[]);
        link.call(&[b"AMQP\x03\x01\0\0", &init[..]].concat(), SASL_OUTCOME)?;
        let (name, address) = (text(0xa1, "bench"), text(0xa1, &format!("/queues/{QUEUE}")));
        link.call(&[b"AMQP\0\x01\0\0", &frame(OPEN, &[&name], &[])[..]].concat(), OPEN)?;
        link.call(&frame(BEGIN, &[NULL, ZERO, WINDOW, WINDOW], &[]), BEGIN)?;
        let source = composite(0x28, &[&address, NULL, NULL, NULL, NULL, NULL, NULL, filter]);
        let target = composite(0x29, &[&address]);
        let mode = [0x50, u8::from(!durable)];
        link.call(
            &frame(
                ATTACH,
                &[&name, ZERO, flag(receives), &mode, NULL, &source, &target, NULL, NULL, ZERO],
                &[],
            ),
            ATTACH,
        )?;
        Ok(link)
    }

    fn call(&mut self, request: &[u8], answer: u8) -> io::Result<()> {
        self.stream.write_all(request)?;
        let mut is_answered = false;
        while !is_answered {
            self.read_some(|code, _| is_answered |= code == answer)?;
        }
        Ok(())
    }

    /// Messages that window and credit allow now.
    pub fn room(&self) -> u64 {
        self.window_limit.min(self.credit_limit).saturating_sub(self.count).into()
    }

    pub fn publish(&mut self, messages: u64, payload_bytes: usize) -> io::Result<()> {
        let size = u32::try_from(payload_bytes).map_err(io::Error::other)?.to_be_bytes();
        let message = [
            &composite(0x70, &[flag(self.durable)])[..],
            &[0, 0x53, 0x75, 0xb0],
            &size,
            &vec![b'x'; payload_bytes],
        ]
        .concat();
        let mut burst = Vec::new();
        for _ in 0..messages {
            let id @ [_, a, b, c, d] = uint(self.count);
            burst.extend(frame(
                TRANSFER,
                &[ZERO, &id, &[0xa0, 4, a, b, c, d], ZERO, flag(!self.durable)],
                &message,
            ));
            self.count += 1;
        }
        self.stream.write_all(&burst)
    }

    /// Reads once. `open` numbers the messages from 1.
    pub fn take_outcomes(&mut self, open: &mut BTreeSet<u64>) -> io::Result<()> {
        self.read_some(|code, fields| {
            if let (DISPOSITION, [_, Some(first), last, ..]) = (code, fields) {
                for id in first..=last.unwrap_or(first) {
                    open.remove(&(u64::from(id) + 1));
                }
            }
        })
    }

    /// Takes `total` deliveries, accepts each durable one by itself, and wakes the sender.
    pub fn consume(mut self, total: u64, delivered: &AtomicU64, sender: &Thread) -> io::Result<()> {
        let (mut renew_at, mut out) = (0, Vec::new());
        while u64::from(self.count) < total {
            if self.count >= renew_at {
                renew_at = self.count + u32::from(PREFETCH / 2);
                let [next_id, count] =
                    [self.first_id, self.first_count].map(|first| uint(first.wrapping_add(self.count)));
                out.extend(frame(
                    FLOW,
                    &[&next_id, WINDOW, ZERO, WINDOW, ZERO, &count, &uint(PREFETCH.into())],
                    &[],
                ));
            }
            self.stream.write_all(&std::mem::take(&mut out))?;
            let durable = self.durable;
            self.read_some(|code, fields| {
                if let (TRANSFER, [_, Some(id), ..], true) = (code, fields, durable) {
                    out.extend(frame(DISPOSITION, &[flag(true), &uint(id), NULL, flag(true), ACCEPTED], &[]));
                }
            })?;
            delivered.store(self.count.into(), Ordering::Release);
            sender.unpark();
        }
        self.stream.write_all(&out)
    }

    /// Reads once and hands over each whole frame as its code and those of its fields that are a uint.
    fn read_some(&mut self, mut take: impl FnMut(u8, [Option<u32>; 10])) -> io::Result<()> {
        let read = self.stream.read(&mut self.scratch)?;
        if read == 0 {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the server closed the connection"));
        }
        self.inbox.extend_from_slice(&self.scratch[..read]);
        let mut rest = &self.inbox[..];
        while let Some(&size) = rest.first_chunk()
            && let Some(frame) =
                rest.split_off(..if size == *b"AMQP" { 8 } else { u32::from_be_bytes(size).max(8) as usize })
        {
            let [0, 0x53, code, list @ ..] = &frame[8..] else { continue };
            let fields = numbers(list);
            match (*code, fields) {
                (BEGIN, [_, Some(id), Some(window), ..]) => (self.first_id, self.window_limit) = (id, window),
                (ATTACH, [.., count]) => self.first_count = count.unwrap_or(0),
                (FLOW, [Some(id), Some(window), _, _, _, count, credit, ..]) => {
                    self.window_limit = id.saturating_add(window);
                    self.credit_limit = count
                        .zip(credit)
                        .map_or(self.credit_limit, |(count, credit)| count.saturating_add(credit));
                }
                (TRANSFER, _) => self.count += 1,
                (DETACH..=CLOSE, _) => {
                    return Err(io::Error::other(format!(
                        "the server sent {:?}",
                        String::from_utf8_lossy(list)
                    )));
                }
                _ => {}
            }
            take(*code, fields);
        }
        self.inbox = rest.to_vec();
        Ok(())
    }
}

fn numbers(list: &[u8]) -> [Option<u32>; 10] {
    let mut rest =
        list.get(if list.first() == Some(&0xd0) { 9 } else { 3 }..length(list)).unwrap_or_default();
    std::array::from_fn(|_| match *rest.split_off(..length(rest))? {
        [0x43] => Some(0),
        [0x52, number] => Some(number.into()),
        [0x70, a, b, c, d] => Some(u32::from_be_bytes([a, b, c, d])),
        _ => None,
    })
}

/// Bytes of the first value: the high half of a format code tells the width.
fn length(bytes: &[u8]) -> usize {
    match bytes {
        [0, 0x53, _, value @ ..] => 3 + length(value),
        [code @ 0x50..0xa0, ..] => 1 + (1 << ((code >> 4) - 5)),
        [code @ 0xa0..=0xff, size, ..] if code & 0x10 == 0 => 2 + usize::from(*size),
        &[0xa0..=0xff, a, b, c, d, ..] => 5 + u32::from_be_bytes([a, b, c, d]) as usize,
        _ => 1,
    }
}

const fn uint(number: u32) -> [u8; 5] {
    let [a, b, c, d] = number.to_be_bytes();
    [0x70, a, b, c, d]
}

const fn flag(value: bool) -> &'static [u8] {
    if value { &[0x41] } else { &[0x42] }
}

fn text(constructor: u8, text: &str) -> Vec<u8> {
    [vec![constructor], short(text)].concat()
}

fn composite(code: u8, fields: &[&[u8]]) -> Vec<u8> {
    let items = fields.concat();
    let [size, count] =
        [items.len() + 1, fields.len()].map(|number| u8::try_from(number).expect("the lists are short"));
    [&[0, 0x53, code, 0xc0, size, count], &items[..]].concat()
}

fn frame(code: u8, fields: &[&[u8]], payload: &[u8]) -> Vec<u8> {
    let body = composite(code, fields);
    let size = u32::try_from(8 + body.len() + payload.len()).unwrap_or(u32::MAX).to_be_bytes();
    [&size, &[2, u8::from(code == SASL_INIT), 0, 0], &body[..], payload].concat()
}
