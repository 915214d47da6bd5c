//! Recognises a command without `id` that an MQTT client resends with DUP, after a later command has overruled it.
//!
//! A memo holds the last commands of one client to one device, because a power cut is a common cause of a repeat.
//! The packet identifier and the payload tell a repeat from a command whose first copy was lost, but only as long as
//! the client cannot have restarted its numbers. A restart takes one connection, and the loss of a first copy ends it.
//! So a packet with DUP is a repeat only on the connection of its last copy, or on the client's next one.

use std::collections::BTreeMap;

use gatewayd_auth::Identity;
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::interface::Interface;
use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::Now;
use gatewayd_broker::{Broker, MemoGroup, MemoOwner, PacketMark, ReadingKey, ServiceMessage};
use gatewayd_protocols::mqtt::ASSIGNED_PREFIX;

use super::arrivals::payload_hash;
use super::command::Command;
use super::writer::Order;
use crate::services::ServiceContext;
use crate::services::captions::free_memo;

/// The pairs of a client and a device that are remembered, and the commands of each pair.
const PAIRS_MAX: usize = 256;
const COMMANDS_MAX: usize = 8;
/// A new pair replaces the oldest when the set-points have used this much of their share, and these pairs exist.
const PAIRS_MIN: usize = 16;
const SHARE_PERCENT: u64 = 50;

/// The MQTT packet in which a command has come.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Packet {
    /// See [`client_hash`].
    client: u32,
    mark: PacketMark,
    payload_hash: u32,
    /// Several connected clients have this hash, so the next connection may be that of any of them.
    is_shared: bool,
}

impl Packet {
    pub fn of(context: &ServiceContext<'_>, received: &ServiceMessage) -> Option<Self> {
        let mark = received.packet?;
        let username = received.user.as_deref();
        let client = client_hash(Identity { username, client_identifier: &received.client });
        let connected = context.connections.joined().filter_map(|(id, _)| client_on(context, id));
        let is_shared = received.client.starts_with(ASSIGNED_PREFIX)
            && connected.filter(|other| *other == client).count() > 1;
        let payload_hash = payload_hash(&received.held.message.body);
        Some(Self { client, mark, payload_hash, is_shared })
    }
}

/// A client without an identifier resends under another assigned one, so only its user is known.
fn client_hash(Identity { username, client_identifier }: Identity<'_>) -> u32 {
    let client = if client_identifier.starts_with(ASSIGNED_PREFIX) { "" } else { client_identifier };
    ReadingKey::hash(&format!("{}\0{client}", username.unwrap_or_default()))
}

/// The hash of the client of an open MQTT connection.
fn client_on(context: &ServiceContext<'_>, connection: ConnectionId) -> Option<u32> {
    let protocol = &context.connections.get(connection).filter(|endpoint| !endpoint.ended)?.protocol;
    (protocol.interface() == Interface::Mqtt).then(|| client_hash(protocol.identity()))
}

/// The hashes of a device's name and of a client.
type Pair = (u32, u32);

#[derive(Debug, Default)]
struct Sender {
    memo: u64,
    /// Rises with each command of any sender.
    serial: u64,
    /// The device has had another command since the last of `commands`.
    is_overruled: bool,
    /// The oldest first.
    commands: Vec<Resendable>,
}

/// A command that its client may still resend.
#[derive(Debug)]
struct Resendable {
    identifier: u16,
    payload_hash: u32,
    /// The client has connected again since the last copy.
    has_reconnected: bool,
}

impl Sender {
    fn save(&self, now: Now, broker: &mut Broker, (device, client): Pair) {
        let mut content = Vec::new();
        let head = [device.into(), client.into(), self.serial, self.is_overruled.into()];
        let commands = self
            .commands
            .iter()
            .flat_map(|one| [one.identifier.into(), one.payload_hash.into(), one.has_reconnected.into()]);
        for number in head.into_iter().chain(commands) {
            put_integer(&mut content, number);
        }
        broker.put_memo(now, self.memo, Some(&content));
    }

    fn decode((memo, content): (u64, &[u8])) -> Option<(Pair, Self)> {
        let mut reader = Reader::new(content);
        let pair = (reader.integer32()?, reader.integer32()?);
        let (serial, is_overruled, mut commands) = (reader.integer()?, reader.integer()? != 0, Vec::new());
        while !reader.is_empty() {
            commands.push(Resendable {
                identifier: reader.integer()?.try_into().ok()?,
                payload_hash: reader.integer32()?,
                has_reconnected: reader.integer()? != 0,
            });
        }
        Some((pair, Self { memo, serial, is_overruled, commands }))
    }
}

#[derive(Debug)]
pub(super) struct Senders {
    by_pair: BTreeMap<Pair, Sender>,
}

impl Senders {
    pub fn load(broker: &Broker) -> Self {
        Self { by_pair: broker.memos(MemoGroup::SETPOINT_SENDERS).filter_map(Sender::decode).collect_tree() }
    }

    /// Forgets the commands that a client has not resent on the connection before this new one.
    pub fn note_joined(&mut self, context: &mut ServiceContext<'_>, connection: ConnectionId) {
        let Some(client) = client_on(context, connection) else { return };
        self.by_pair.retain(|pair, sender| {
            if pair.1 != client {
                return true;
            }
            sender.commands.retain_mut(|one| !std::mem::replace(&mut one.has_reconnected, true));
            if sender.commands.is_empty() {
                context.broker.put_memo(context.now, sender.memo, None);
            } else {
                sender.save(context.now, context.broker, *pair);
            }
            // A power cut must not hide this connection.
            context.broker.write_memos_soon(context.now);
            !sender.commands.is_empty()
        });
    }

    /// Notes a repeat. True if the command is one, and another command for the device has come since its first copy.
    pub fn note_repeat(&mut self, now: Now, broker: &mut Broker, command: &Command, order: &Order) -> bool {
        let Some((pair, packet)) = packet_of(command, order) else { return false };
        let Some(sender) = self.by_pair.get_mut(&pair).filter(|_| packet.mark.is_resent) else {
            return false;
        };
        let is_same = |one: &Resendable| {
            (one.identifier, one.payload_hash) == (packet.mark.identifier, packet.payload_hash)
        };
        let Some(at) = sender.commands.iter().position(is_same) else { return false };
        if !packet.is_shared {
            // Acknowledgements come in order, so the client still has the later commands too. [MQTT-4.6.0-2]
            sender.commands.iter_mut().skip(at).for_each(|one| one.has_reconnected = false);
            sender.save(now, broker, pair);
        }
        sender.is_overruled || at + 1 < sender.commands.len()
    }

    /// Remembers a command that a client may resend. The memo goes to flash with the record of the write.
    pub fn remember(&mut self, now: Now, broker: &mut Broker, command: &Command, order: &Order) {
        let Some((pair, packet)) = packet_of(command, order) else { return };
        let Packet { mark: PacketMark { identifier, .. }, payload_hash, is_shared, .. } = packet;
        let serial = self.by_pair.values().map(|sender| sender.serial.saturating_add(1)).max().unwrap_or(0);
        let is_full = self.by_pair.len() >= PAIRS_MAX
            || !broker.is_memo_share_below(MemoOwner::Setpoints, SHARE_PERCENT)
                && self.by_pair.len() >= PAIRS_MIN;
        let oldest = || self.by_pair.iter().min_by_key(|(_, sender)| sender.serial).map(|(pair, _)| *pair);
        let replaced = if is_full && !self.by_pair.contains_key(&pair) { oldest() } else { None };
        let free = replaced.and_then(|pair| self.by_pair.remove(&pair)).map(|sender| sender.memo);

        let sender = self.by_pair.entry(pair).or_insert_with(|| Sender {
            memo: free.unwrap_or_else(|| free_memo(broker, MemoGroup::SETPOINT_SENDERS)),
            ..Sender::default()
        });
        // A client uses an identifier again only when it will no longer resend the earlier packet.
        sender.commands.retain(|one| one.identifier != identifier);
        if sender.commands.len() >= COMMANDS_MAX {
            sender.commands.remove(0);
        }
        if !is_shared {
            sender.commands.push(Resendable { identifier, payload_hash, has_reconnected: false });
        }
        (sender.serial, sender.is_overruled) = (serial, is_shared);
        sender.save(now, broker, pair);
    }

    /// Notes that an admitted command overrules all earlier ones for its device.
    pub fn overrule(&mut self, now: Now, broker: &mut Broker, command: &Command, order: &Order) {
        let (device, own) = (ReadingKey::hash(&order.name), packet_of(command, order).map(|(pair, _)| pair));
        for (pair, sender) in self.by_pair.range_mut((device, 0)..=(device, u32::MAX)) {
            if Some(*pair) != own && !std::mem::replace(&mut sender.is_overruled, true) {
                sender.save(now, broker, *pair);
            }
        }
    }
}

/// `None` for a command that is not resent in this way, or whose `id` shows a repeat.
fn packet_of(command: &Command, order: &Order) -> Option<(Pair, Packet)> {
    let packet = command.packet.filter(|_| command.payload.id.is_none())?;
    Some(((ReadingKey::hash(&order.name), packet.client), packet))
}
