//! A worker: an AMQP 0-9-1 client that consumes the readings from a durable queue bound to `amq.topic`.

use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::Sender;
use std::thread::sleep;

use super::connection::{Connection, protocol_error};
use super::plant::ReadingId;
use super::tally::{Event, Stage};
use super::threads::{Flag, POLL_INTERVAL, Threads};
use gatewayd_protocols::amqp091::codec::method::{basic, channel, connection, queue};
use gatewayd_protocols::amqp091::codec::{
    self, Decoded, FieldTable, Frame, FrameType, LongString, Method, PROTOCOL_HEADER,
};

const QUEUE: &str = "worker";
const CHANNEL: u16 = 1;
const FRAME_BYTES_MAX: u32 = 128 * 1024;
const PREFETCH_COUNT: u16 = 100;

/// Starts a worker at `gateway`, which tells each reading that it receives as having reached `stage`.
pub(super) fn start(gateway: SocketAddr, stage: Stage, events: &Sender<Event>) -> io::Result<Threads> {
    let events = events.clone();
    let work = move |stop: &Flag| {
        while !stop.is_set() {
            let mut worker = Worker { stage, events: &events, output: Vec::new(), delivery: None };
            if worker.consume(gateway, stop).is_err() {
                sleep(POLL_INTERVAL);
            }
        }
    };
    let mut threads = Threads::default();
    threads.spawn("worker", Box::new(work))?;
    Ok(threads)
}

/// The state of one connection.
struct Worker<'a> {
    stage: Stage,
    events: &'a Sender<Event>,
    output: Vec<u8>,
    delivery: Option<Delivery>,
}

/// A message whose frames are arriving. The gateway's limit on messages bounds its body.
struct Delivery {
    tag: u64,
    topic: String,
    body_bytes: u64,
    body: Vec<u8>,
}

impl Worker<'_> {
    fn consume(&mut self, gateway: SocketAddr, stop: &Flag) -> io::Result<()> {
        let mut connection = Connection::open(gateway)?;
        connection.send(&PROTOCOL_HEADER)?;
        while !stop.is_set() {
            connection.receive()?;
            while let Decoded::Frame { frame, consumed } =
                codec::decode(&connection.input, FRAME_BYTES_MAX as usize).map_err(|_| protocol_error())?
            {
                self.handle_frame(frame)?;
                connection.input.drain(..consumed);
            }
            connection.send(&self.output)?;
            self.output.clear();
        }
        Ok(())
    }

    fn handle_frame(&mut self, frame: Frame<'_>) -> io::Result<()> {
        match (frame.frame_type, &mut self.delivery) {
            (FrameType::Heartbeat, _) => return Ok(()),
            (FrameType::Method, _) => {
                return self.handle_method(frame.method().map_err(|_| protocol_error())?);
            }
            (FrameType::Header, Some(delivery)) => {
                delivery.body_bytes = frame.content_header().map_err(|_| protocol_error())?.body_bytes;
            }
            (FrameType::Body, Some(delivery)) => delivery.body.extend_from_slice(frame.payload),
            (FrameType::Header | FrameType::Body, None) => return Err(protocol_error()),
        }
        match self.delivery.take_if(|delivery| delivery.body.len() as u64 >= delivery.body_bytes) {
            Some(whole) => self.acknowledge(&whole),
            None => Ok(()),
        }
    }

    fn handle_method(&mut self, method: Method<'_>) -> io::Result<()> {
        match method {
            Method::Connection(connection::Method::Start(_)) => self.log_in(),
            Method::Connection(connection::Method::Tune(_)) => self.open(),
            Method::Connection(connection::Method::OpenOk(_)) => {
                self.send(CHANNEL, Method::Channel(channel::Method::Open(channel::Open {})))
            }
            Method::Channel(channel::Method::OpenOk(_)) => self.subscribe(),
            Method::Queue(_) | Method::Basic(basic::Method::QosOk(_)) => Ok(()),
            Method::Basic(basic::Method::ConsumeOk(_)) => {
                self.tell(Event::Consuming(self.stage));
                Ok(())
            }
            Method::Basic(basic::Method::Deliver(deliver)) => {
                let topic = deliver.routing_key.as_str().unwrap_or_default().replace('.', "/");
                self.delivery =
                    Some(Delivery { tag: deliver.delivery_tag, topic, body_bytes: 0, body: Vec::new() });
                Ok(())
            }
            _ => Err(protocol_error()),
        }
    }

    fn log_in(&mut self) -> io::Result<()> {
        let start_ok = connection::StartOk {
            client_properties: FieldTable::EMPTY,
            mechanism: "PLAIN",
            response: LongString(b"\0guest\0guest"),
            locale: "en_US",
        };
        self.send(0, Method::Connection(connection::Method::StartOk(start_ok)))
    }

    fn open(&mut self) -> io::Result<()> {
        let tune_ok = connection::TuneOk { channel_max: CHANNEL, frame_max: FRAME_BYTES_MAX, heartbeat: 0 };
        self.send(0, Method::Connection(connection::Method::TuneOk(tune_ok)))?;
        self.send(0, Method::Connection(connection::Method::Open(connection::Open { virtual_host: "/" })))
    }

    /// Declares the queue, binds it to the plant's topics and consumes from it.
    fn subscribe(&mut self) -> io::Result<()> {
        let declare = queue::Declare {
            queue: QUEUE,
            passive: false,
            durable: true,
            exclusive: false,
            auto_delete: false,
            no_wait: false,
            arguments: FieldTable::EMPTY,
        };
        let bind = queue::Bind {
            queue: QUEUE,
            exchange: "amq.topic",
            routing_key: "sensors.#",
            no_wait: false,
            arguments: FieldTable::EMPTY,
        };
        let qos = basic::Qos { prefetch_size: 0, prefetch_count: PREFETCH_COUNT, global: false };
        let consume = basic::Consume {
            queue: QUEUE,
            consumer_tag: "demo",
            no_local: false,
            no_ack: false,
            exclusive: false,
            no_wait: false,
            arguments: FieldTable::EMPTY,
        };
        self.send(CHANNEL, Method::Queue(queue::Method::Declare(declare)))?;
        self.send(CHANNEL, Method::Queue(queue::Method::Bind(bind)))?;
        self.send(CHANNEL, Method::Basic(basic::Method::Qos(qos)))?;
        self.send(CHANNEL, Method::Basic(basic::Method::Consume(consume)))
    }

    /// Tells of the reading, then acknowledges it. What others publish is acknowledged and not told.
    fn acknowledge(&mut self, delivery: &Delivery) -> io::Result<()> {
        let payload = serde_json::from_str(&String::from_utf8_lossy(&delivery.body)).unwrap_or_default();
        if let Some(id) = ReadingId::of(&delivery.topic, &payload) {
            self.tell(Event::Reached(self.stage, id));
        }
        let ack = basic::Ack { delivery_tag: delivery.tag, multiple: false };
        self.send(CHANNEL, Method::Basic(basic::Method::Ack(ack)))
    }

    fn send(&mut self, channel: u16, method: Method<'_>) -> io::Result<()> {
        method.encode(&mut self.output, channel).map_err(|_| protocol_error())
    }

    fn tell(&self, event: Event) {
        // Nobody listens once the demo is ending.
        self.events.send(event).ok();
    }
}
