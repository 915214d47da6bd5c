//! The plant's sensors: MQTT 3.1.1 clients that publish with QoS 1 and keep each reading until its PUBACK.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::Sender;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use super::connection::{Connection, protocol_error};
use super::plant::{DEVICES, Fault, ReadingId, history_times_ms};
use super::tally::{Event, Stage};
use super::threads::{Flag, POLL_INTERVAL, Threads};
use gatewayd_base::topic::TopicName;
use gatewayd_protocols::mqtt::codec::client::{self, Connect, ConnectReturnCode, Publish, ServerPacket};
use gatewayd_protocols::mqtt::codec::{
    Decoded, PacketIdentifier, Properties, ProtocolVersion, QualityOfService,
};

const VERSION: ProtocolVersion = ProtocolVersion::V311;
const IN_FLIGHT_MAX: usize = 100;
/// A sensor that holds this many unacknowledged readings skips further ones.
const PENDING_MAX: usize = 10_000;
/// A sensor subscribes to nothing, so it receives only acknowledgements.
const PACKET_BYTES_MAX: usize = 64;

/// Which readings the sensors publish. Their threads end when all of them are acknowledged.
#[derive(Clone, Copy)]
pub(super) enum Readings {
    /// Those of the past day.
    History,
    /// New ones, for this long.
    Live(Duration),
}

/// Starts a thread for each device of the plant.
pub(super) fn start(gateway: SocketAddr, readings: Readings, events: &Sender<Event>) -> io::Result<Threads> {
    let began = Instant::now();
    let live_from_ms = wall_ms();
    let (history_ms, duration) = match readings {
        Readings::History => (history_times_ms(live_from_ms), Duration::ZERO),
        Readings::Live(duration) => (Vec::new(), duration),
    };
    let mut threads = Threads::default();
    for (device, description) in DEVICES.iter().enumerate() {
        let mut sensor = Sensor {
            device,
            events: events.clone(),
            began,
            live_from_ms,
            duration: if description.fault == Some(Fault::FallsSilent) { Duration::ZERO } else { duration },
            next_due: Duration::ZERO,
            last_time_ms: 0,
            last_packet_identifier: 0,
            pending: VecDeque::new(),
        };
        for time_ms in &history_ms {
            sensor.take_reading(*time_ms);
        }
        threads.spawn(description.name, Box::new(move |stop| sensor.run(gateway, stop)))?;
    }
    Ok(threads)
}

/// The wall clock in Unix milliseconds.
pub(super) fn wall_ms() -> u64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)
}

/// One device's client.
struct Sensor {
    device: usize,
    events: Sender<Event>,
    began: Instant,
    /// The same moment by the wall clock.
    live_from_ms: u64,
    /// How long after `began` it measures.
    duration: Duration,
    /// How long after `began` its next reading is due.
    next_due: Duration,
    last_time_ms: u64,
    last_packet_identifier: u16,
    /// The readings without a PUBACK, oldest first.
    pending: VecDeque<Pending>,
}

/// A reading that is not acknowledged yet.
struct Pending {
    id: ReadingId,
    packet_identifier: Option<PacketIdentifier>,
    was_sent: bool,
}

impl Sensor {
    /// Goes on measuring while the gateway is away, and connects again.
    fn run(&mut self, gateway: SocketAddr, stop: &Flag) {
        while !stop.is_set() && self.publish(gateway, stop).is_err() {
            self.take_due_readings();
            sleep(POLL_INTERVAL);
        }
    }

    fn take_due_readings(&mut self) {
        while self.next_due < self.duration && self.next_due <= self.began.elapsed() {
            self.next_due += DEVICES[self.device].interval;
            self.take_reading(wall_ms().max(self.last_time_ms + 1));
        }
    }

    fn take_reading(&mut self, time_ms: u64) {
        let id = ReadingId { time_ms, device: self.device };
        self.last_time_ms = time_ms;
        self.tell(Stage::Taken, id);
        if self.pending.len() < PENDING_MAX {
            self.last_packet_identifier = self.last_packet_identifier % u16::MAX + 1;
            let packet_identifier = PacketIdentifier::new(self.last_packet_identifier);
            self.pending.push_back(Pending { id, packet_identifier, was_sent: false });
        }
    }

    /// Publishes on one connection, beginning with the readings that the last one left unacknowledged.
    fn publish(&mut self, gateway: SocketAddr, stop: &Flag) -> io::Result<()> {
        let mut connection = Connection::open(gateway)?;
        let mut output = Vec::new();
        self.encode_connect(&mut output)?;
        // The first `in_flight` of the pending readings were sent on this connection.
        let mut in_flight = 0;
        while !stop.is_set() && (self.next_due < self.duration || !self.pending.is_empty()) {
            self.take_due_readings();
            while in_flight < self.pending.len().min(IN_FLIGHT_MAX) {
                self.pending[in_flight].encode_publish(&mut output, self.live_from_ms)?;
                in_flight += 1;
            }
            connection.send(&output)?;
            output.clear();
            connection.receive()?;
            self.take_answers(&mut connection.input, &mut in_flight)?;
        }
        client::encode_disconnect(&mut output);
        connection.send(&output)
    }

    fn encode_connect(&self, output: &mut Vec<u8>) -> io::Result<()> {
        let connect = Connect {
            version: VERSION,
            bridge: false,
            clean_session: false,
            keep_alive_s: 0,
            client_identifier: DEVICES[self.device].name,
            will: None,
            user_name: None,
            password: None,
            properties: Properties::NONE,
        };
        client::encode_connect(output, &connect).map_err(|_| protocol_error())
    }

    /// Removes the whole packets from `input`, and forgets the readings that they acknowledge.
    fn take_answers(&mut self, input: &mut Vec<u8>, in_flight: &mut usize) -> io::Result<()> {
        while let Decoded::Packet { packet, consumed } =
            client::decode_server_packet(input, VERSION, PACKET_BYTES_MAX).map_err(|_| protocol_error())?
        {
            match packet {
                ServerPacket::ConnAck(connack) if connack.return_code == ConnectReturnCode::Accepted => {}
                // PUBACKs come in the order of their publishes. [MQTT-4.6.0-2]
                ServerPacket::PubAck(puback) if *in_flight > 0 => {
                    let oldest = &self.pending[0];
                    if oldest.packet_identifier != Some(puback.packet_identifier) {
                        return Err(protocol_error());
                    }
                    self.tell(Stage::Acknowledged, oldest.id);
                    self.pending.pop_front();
                    *in_flight -= 1;
                }
                _ => return Err(protocol_error()),
            }
            input.drain(..consumed);
        }
        Ok(())
    }

    fn tell(&self, stage: Stage, id: ReadingId) {
        // Nobody listens once the demo is ending.
        self.events.send(Event::Reached(stage, id)).ok();
    }
}

impl Pending {
    fn encode_publish(&mut self, output: &mut Vec<u8>, live_from_ms: u64) -> io::Result<()> {
        let payload = self.id.payload(live_from_ms);
        let publish = Publish {
            topic: TopicName::parse(self.id.topic()).map_err(|_| protocol_error())?,
            qos: QualityOfService::AtLeastOnce,
            retain: false,
            duplicate: self.was_sent,
            packet_identifier: self.packet_identifier,
            properties: None,
            payload: payload.as_bytes(),
        };
        self.was_sent = true;
        client::encode_publish(output, &publish).map_err(|_| protocol_error())
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpListener};
    use std::sync::mpsc::channel;

    use super::*;
    use gatewayd_protocols::mqtt::codec::{self, ControlPacket};

    /// Accepts a connection and reads up to its first PUBLISH: its identifier, its DUP flag and its payload.
    fn first_publish(listener: &TcpListener) -> (Connection, PacketIdentifier, bool, Vec<u8>) {
        let mut connection = Connection::new(listener.accept().unwrap().0).unwrap();
        let mut version = None;
        loop {
            match codec::decode(&connection.input, version, 1024).unwrap() {
                Decoded::Packet { packet: ControlPacket::Publish(publish), .. } => {
                    let (identifier, duplicate) = (publish.packet_identifier.unwrap(), publish.duplicate);
                    let payload = publish.payload.to_vec();
                    return (connection, identifier, duplicate, payload);
                }
                Decoded::Packet { consumed, .. } => {
                    version = Some(VERSION);
                    connection.input.drain(..consumed);
                }
                Decoded::Incomplete { .. } => connection.receive().unwrap(),
            }
        }
    }

    #[test]
    fn a_reading_is_sent_again_until_it_is_acknowledged() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let gateway = listener.local_addr().unwrap();
        let (events, told) = channel();
        let mut sensor = Sensor {
            device: 0,
            events,
            began: Instant::now(),
            live_from_ms: 0,
            duration: Duration::from_millis(1),
            next_due: Duration::ZERO,
            last_time_ms: 0,
            last_packet_identifier: u16::MAX,
            pending: VecDeque::new(),
        };
        let mut threads = Threads::default();
        threads.spawn("sensor", Box::new(move |stop| sensor.run(gateway, stop))).unwrap();

        let (lost, identifier, duplicate, payload) = first_publish(&listener);
        assert!(!duplicate);
        drop(lost);
        let (mut connection, same_identifier, duplicate, same_payload) = first_publish(&listener);
        assert_eq!((same_identifier, duplicate, same_payload), (identifier, true, payload));
        let Ok(Event::Reached(Stage::Taken, id)) = told.try_recv() else { panic!("no reading was taken") };
        assert!(told.try_recv().is_err());

        let mut puback = Vec::new();
        codec::encode_puback(&mut puback, identifier);
        connection.send(&puback).unwrap();
        assert_eq!(told.iter().collect::<Vec<_>>(), [Event::Reached(Stage::Acknowledged, id)]);
    }
}
