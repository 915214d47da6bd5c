//! A message as the model knows it, and the model's clock.
//!
//! The model counts time in epochs. Clients act only in the first half of an epoch, and every time to live
//! ends in a second half. So no comparison depends on the precision of a timer.

use std::sync::LazyLock;

use gatewayd_base::message::{Assurance, Message};
use gatewayd_base::time::Now;
use gatewayd_test_support::disk::Random;

pub const EPOCH_MS: u64 = 600_000;
/// The times to live that are drawn, in epochs. After a restart the broker may take an age for a tenth less
/// than it is, and that must stay well below half an epoch.
pub const LIFETIMES: [u64; 4] = [1, 2, 4, 4];

/// Each body is its message's number and a slice of this, so that misplaced pieces show.
static NOISE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut random = Random::new(0);
    (0..1 << 17).flat_map(|_| random.next().to_le_bytes()).collect()
});

/// The time to live of a message that is gone so many epochs later.
pub const fn time_to_live_ms(epochs: u64) -> u64 {
    epochs * EPOCH_MS - EPOCH_MS / 2
}

#[derive(Clone, Copy, Debug)]
pub struct Item {
    /// Ascends in the order of publishing.
    pub number: usize,
    /// A single digit.
    pub topic: usize,
    pub bytes: usize,
    pub priority: u8,
    pub assurance: Assurance,
    pub lasts_epochs: Option<u64>,
    /// The read rules keep it from restricted consumers.
    pub is_secret: bool,
}

impl Item {
    pub const fn plain(topic: usize, bytes: usize) -> Self {
        let assurance = Assurance::AtLeastOnce;
        Self { number: 0, topic, bytes, priority: 0, assurance, lasts_epochs: None, is_secret: false }
    }

    pub fn number_of(message: &Message) -> Option<usize> {
        message.body.first_chunk().map(|bytes| u64::from_le_bytes(*bytes) as usize)
    }

    pub const fn is_persistent(&self) -> bool {
        !matches!(self.assurance, Assurance::AtMostOnce)
    }

    /// The bytes that count against the limits of a queue: address and body.
    pub const fn charge(&self) -> u64 {
        ("open/0".len() + self.bytes) as u64
    }

    pub fn message(&self, now: Now) -> Message {
        Message {
            address: self.address().into(),
            body: [&(self.number as u64).to_le_bytes(), self.noise()].concat().into(),
            assurance: self.assurance,
            priority: self.priority,
            time_to_live_ms: self.lasts_epochs.map(time_to_live_ms),
            received_at: now.wall,
            received_trusted: true,
            ..Message::default()
        }
    }

    pub fn is_intact(&self, message: &Message) -> bool {
        *message.address == self.address()
            && message.priority == self.priority
            && message.body[8..] == *self.noise()
    }

    fn address(&self) -> String {
        format!("{}/{}", if self.is_secret { "shut" } else { "open" }, self.topic)
    }

    fn noise(&self) -> &'static [u8] {
        &NOISE[self.number % 65_536..][..self.bytes - 8]
    }
}
