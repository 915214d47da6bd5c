//! The state that the sessions of one connection share: the peer with its output, and the connection's
//! budgets.

use super::codec::{FRAME_BYTES_MIN, Field, put_frame};
use super::handshake::Product;
use super::management::Manage;
use super::requests::Requests;
use crate::amqp::Reserve;
use crate::client_error::ClientError;
use crate::endpoint::Peer;

/// The largest frame that the gateway accepts or sends.
pub(super) const FRAME_BYTES_MAX: u32 = 128 * 1024;
/// The highest channel number of a connection.
pub(super) const CHANNEL_MAX: u16 = 63;
/// The highest link handle of a session.
pub(super) const HANDLE_MAX: u32 = 255;

/// Whether publishers may go on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Intake {
    Open,
    /// The flash must catch up: link credit is not renewed.
    Throttled,
}

/// The sending side of a connection, which all of its sessions use.
#[derive(Debug)]
pub(super) struct Transport {
    pub peer: Peer,
    /// The largest frame that the peer accepts.
    pub frame_bytes_max: usize,
    /// A frame did not fit `frame_bytes_max` and was left out, so nothing but `close` may follow.
    pub has_overflowed: bool,
    pub reserve: Reserve,
    /// Outcomes that wait for the flash, over all links.
    pub owed: usize,
    pub requests: Requests,
    pub product: Product,
    pub intake: Intake,
    pub manage: Manage,
    /// A password that came through the management node and is not checked yet.
    pub new_secret: Option<Box<[u8]>>,
    pub errors: Vec<ClientError>,
    serial: u32,
}

impl Transport {
    pub fn new(peer: Peer, product: Product, manage: Manage) -> Self {
        Self {
            peer,
            frame_bytes_max: FRAME_BYTES_MIN,
            has_overflowed: false,
            reserve: Reserve::default(),
            owed: 0,
            requests: Requests::default(),
            product,
            intake: Intake::Open,
            manage,
            new_secret: None,
            errors: Vec::new(),
            serial: 0,
        }
    }

    pub fn send<'a>(&mut self, channel: u16, performative: &impl Field<'a>) {
        self.peer.output.append(|out| {
            let start = out.len();
            put_frame(out, channel, performative);
            if self.has_overflowed || out.len() - start > self.frame_bytes_max {
                out.truncate(start);
                self.has_overflowed = true;
            }
        });
    }

    /// Names a consumer in the broker: channel, link handle, and a serial that tells it from earlier links.
    /// Never 0.
    pub fn consumer_id(&mut self, channel: u16, handle: u32) -> u64 {
        self.serial = self.serial.checked_add(1).unwrap_or(1);
        u64::from(channel) << 48 | u64::from(handle) << 32 | u64::from(self.serial)
    }
}

/// The channel in a [`Transport::consumer_id`].
pub(super) const fn channel_of(consumer: u64) -> u16 {
    (consumer >> 48) as u16
}

/// The link handle in a [`Transport::consumer_id`].
pub(super) const fn handle_of(consumer: u64) -> u32 {
    (consumer >> 32) as u32 & 0xffff
}
