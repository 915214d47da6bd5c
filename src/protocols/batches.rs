//! Unpacks the batch of another gateway's uplink, which any endpoint may receive on `$batch/GATEWAY/UPLINK`.
//!
//! Each line becomes the message that the uplink would have sent alone. An endpoint checks the publisher's
//! right to every inner topic, and a batch is published whole or not at all, so that its sender can find the
//! message at fault by halving it.
//!
//! An endpoint leaves a [`Batch`] with its peer and gets no further input. Its caller runs an [`Unpacker`] in as
//! many turns as that takes, and gives the endpoint the [`Unpacked`] messages to publish.

use bytes::Bytes;
use gatewayd_auth::{Denials, WriteFault};
use gatewayd_base::freshness::Freshness;
use gatewayd_base::interface::Interface;
use gatewayd_base::message::{Assurance, Message, PROPERTIES_MQTT5};
use gatewayd_base::time::Now;
use gatewayd_base::topic::TopicName;
use gatewayd_broker::{Broker, Envelope, Gate, Routed, Source};
use gatewayd_codec::batch::{
    ESTIMATED_HEADER, ID_HEADER, Line, PATH_HEADER, TAGS_HEADER, TIME_HEADER, TOPIC_PREFIX,
};
use gatewayd_codec::gzip::{self, Inflater, Progress};
use gatewayd_codec::mqtt::PropertyList;

use crate::endpoint::Peer;

/// The most messages in a batch, which is also the most that an uplink puts into one.
const MESSAGES_MAX: usize = 10_000;
/// The bytes of a batch's lines, beyond room for one of the largest messages in Base64.
const LINES_BYTES_MAX: usize = 2 << 20;
/// Every message gets a copy of the sender's names, so they must be short.
const SENDER_BYTES_MAX: usize = 160;
/// The longest identifier or list of gateways in a line.
const HEADER_BYTES_MAX: usize = 4096;

/// The work of unpacking, in the unit of [`gatewayd_base::limits::STEP_WORK`].
const BYTES_PER_WORK: usize = 16;
const BLOCK_WORK: u64 = 64;
const LINE_WORK: u64 = 32;

const BAD_TOPIC: &str = "a batch's topic is $batch/GATEWAY/UPLINK";
const TOO_LARGE: &str = "the batch is damaged, or its size is larger than this gateway unpacks";
const MALFORMED: &str = "a line of the batch is not a message with a valid topic";

/// The gateway and the uplink that a batch comes from.
#[derive(Clone, Copy)]
struct Sender<'a> {
    gateway: &'a str,
    uplink: &'a str,
}

/// True for a message that is to be unpacked.
#[inline]
pub(crate) fn is_batch(message: &Message) -> bool {
    message.address.starts_with(TOPIC_PREFIX) && message.exchange.is_none()
}

/// A batch that has arrived and is not unpacked yet.
#[derive(Debug)]
pub struct Batch {
    topic: Box<str>,
    body: Bytes,
    assurance: Assurance,
    properties: Bytes,
    pub(crate) reply: ReplyTo,
}

/// What the endpoint needs in order to answer a batch. Each protocol sets the fields that it has.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReplyTo {
    pub channel: u16,
    pub link: u32,
    /// The packet identifier, or the delivery-id of an unsettled transfer.
    pub identifier: Option<u32>,
    pub is_mandatory: bool,
}

impl From<Message> for Batch {
    fn from(Message { address: topic, body, assurance, properties, .. }: Message) -> Self {
        Self { topic, body, assurance, properties, reply: ReplyTo::default() }
    }
}

impl Batch {
    pub(crate) fn new(packed: Message, reply: ReplyTo) -> Box<Self> {
        Box::new(Self { reply, ..packed.into() })
    }

    /// The memory that it holds while it waits.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.topic.len() + self.body.len() + self.properties.len()
    }

    /// The message that it came as, for returning it.
    pub(crate) fn into_message(self, now: Now) -> Message {
        let Self { topic, body, assurance, properties, .. } = self;
        Message { body, assurance, properties, ..Message::received(now, &topic, &[]) }
    }

    fn sender(&self) -> Option<Sender<'_>> {
        let names =
            self.topic.strip_prefix(TOPIC_PREFIX).filter(|names| is_plain(names, SENDER_BYTES_MAX))?;
        names.rsplit_once('/').map(|(gateway, uplink)| Sender { gateway, uplink })
    }
}

/// The messages of a batch, or why it is refused.
pub type Unpacked = Result<Vec<Message>, &'static str>;

/// Inflates one batch and reads its lines, in turns.
#[derive(Debug)]
pub struct Unpacker {
    message_bytes_max: usize,
    /// `None` for a batch without gzip.
    inflater: Option<Inflater>,
    is_inflating: bool,
    /// The bytes of the lines that are read.
    read: usize,
    messages: Vec<Message>,
}

impl Unpacker {
    #[must_use]
    pub fn new(batch: &Batch, message_bytes_max: usize) -> Self {
        let is_inflating = batch.body.starts_with(&gzip::MAGIC);
        let bytes_max = LINES_BYTES_MAX.saturating_add(message_bytes_max.saturating_mul(2));
        let inflater = is_inflating.then(|| Inflater::new(bytes_max));
        Self { message_bytes_max, inflater, is_inflating, read: 0, messages: Vec::new() }
    }

    /// Goes on with the `batch` that it was made for, and takes what that costs from `work_left`. `None` when
    /// the work has run out first. Each call makes some progress.
    pub fn advance(&mut self, batch: &Batch, work_left: &mut u64) -> Option<Unpacked> {
        let Some(sender) = batch.sender() else { return Some(Err(BAD_TOPIC)) };
        loop {
            match self.step(batch, sender) {
                Ok(Some(work)) => *work_left = work_left.saturating_sub(work),
                Ok(None) => return Some(Ok(std::mem::take(&mut self.messages))),
                Err(why) => return Some(Err(why)),
            }
            if *work_left == 0 {
                return None;
            }
        }
    }

    /// Inflates a little, or reads one line. Returns the work, and `None` at the end.
    fn step(&mut self, batch: &Batch, sender: Sender<'_>) -> Result<Option<u64>, &'static str> {
        let work_of = |bytes: usize| (bytes / BYTES_PER_WORK) as u64;
        if let Some(inflater) = self.inflater.as_mut().filter(|_| self.is_inflating) {
            let before = inflater.output().len();
            self.is_inflating = match inflater.step(&batch.body) {
                Ok(Progress::Unfinished) => true,
                Ok(Progress::Finished) => false,
                Ok(Progress::TooLarge) | Err(_) => return Err(TOO_LARGE),
            };
            return Ok(Some(BLOCK_WORK + work_of(inflater.output().len() - before)));
        }
        let text = self.inflater.as_ref().map_or(&*batch.body, Inflater::output);
        let Some(bytes) = text[self.read..].split_inclusive(|byte| *byte == b'\n').next() else {
            return Ok(None);
        };
        self.read += bytes.len();
        if bytes.trim_ascii().is_empty() {
            return Ok(Some(1 + work_of(bytes.len())));
        }
        let line = Line::read(bytes).ok_or(MALFORMED)?;
        if self.messages.len() == MESSAGES_MAX || line.body.len() > self.message_bytes_max {
            return Err(TOO_LARGE);
        }
        self.messages.push(message_of(&line, sender, batch.assurance).ok_or(MALFORMED)?);
        Ok(Some(LINE_WORK + work_of(bytes.len())))
    }
}

/// The message gets its time when it is published.
fn message_of(line: &Line<'_>, sender: Sender<'_>, assurance: Assurance) -> Option<Message> {
    let Sender { gateway, uplink } = sender;
    // The serial of a replayed reading begins with its collection, which takes the place of the uplink.
    let is_replayed = line.serial.contains('/');
    let id = match &line.first_id {
        Some(id) => id.to_string(),
        None if is_replayed => format!("{gateway}/{}", line.serial),
        None => format!("{gateway}/{uplink}/{}", line.serial),
    };
    let path = line.via.as_ref().map_or_else(|| gateway.to_owned(), |via| format!("{via},{gateway}"));
    let has_topic = TopicName::parse(&line.topic).is_ok() && !line.topic.starts_with(TOPIC_PREFIX);
    if !has_topic || !is_plain(&id, HEADER_BYTES_MAX) || !is_plain(&path, HEADER_BYTES_MAX) {
        return None;
    }
    let mut headers = PropertyList::from_encoded(vec![PROPERTIES_MQTT5]);
    headers.user_property(ID_HEADER, &id);
    headers.user_property(PATH_HEADER, &path);
    headers.user_property(TIME_HEADER, &line.time_ms.to_string());
    if let Some(tags) = line.tags.as_deref().filter(|tags| is_plain(tags, HEADER_BYTES_MAX)) {
        headers.user_property(TAGS_HEADER, tags);
    }
    let freshness = if is_replayed { Freshness::History } else { line.freshness };
    for name in line.is_estimated.then_some(ESTIMATED_HEADER).into_iter().chain(freshness.header()) {
        headers.user_property(name, "true");
    }
    Some(Message {
        address: line.topic.as_ref().into(),
        body: line.body.to_vec().into(),
        assurance,
        retain: line.retain,
        properties: headers.into_bytes().into_boxed_slice().into(),
        ..Message::default()
    })
}

fn is_plain(text: &str, bytes_max: usize) -> bool {
    text.len() <= bytes_max && !text.contains(char::is_control)
}

/// Routes the messages of a batch from AMQP, which has no retained values. With `is_mandatory`, none is routed
/// unless each has a queue.
pub(crate) fn publish_for_amqp(
    broker: &mut Broker,
    now: Now,
    peer: &mut Peer,
    messages: Vec<Message>,
    is_mandatory: bool,
    is_answered: bool,
) -> Routed {
    if is_mandatory && messages.iter().any(|message| broker.takers(&message.address).is_empty()) {
        return Routed::nowhere();
    }
    let messages = messages.into_iter().map(|message| Message { retain: false, ..message }).collect();
    publish(
        broker,
        now,
        Publisher { interface: Interface::Amqp, peer, is_refusal_a_loss: !is_answered },
        messages,
        Envelope::default(),
    )
}

/// Notes a batch that a queue has refused. Its sender tries again with less, so even an empty queue may take it then.
pub(crate) fn note_refusal(denials: &Denials, routed: &Routed) {
    if routed.refused {
        denials.note_refused_write(WriteFault::Unavailable, None);
    }
}

/// The connection that a batch came by.
pub(crate) struct Publisher<'a> {
    pub interface: Interface,
    pub peer: &'a mut Peer,
    pub is_refusal_a_loss: bool,
}

/// Routes the messages of a batch, or none if a queue that rejects lacks the room for its share. One gate stands
/// for all of them. A publisher that cannot be told of a refusal loses only what does not fit, with a receipt.
pub(crate) fn publish(
    broker: &mut Broker,
    now: Now,
    Publisher { interface, peer, is_refusal_a_loss }: Publisher<'_>,
    messages: Vec<Message>,
    envelope: Envelope<'_>,
) -> Routed {
    if !is_refusal_a_loss && let Some(queue) = broker.queue_without_room(&messages, &envelope) {
        return Routed { queues: 1, refused: true, refused_by: Some(queue), ..Routed::nowhere() };
    }
    let mut all = Routed::nowhere();
    let mut last_batch = None;
    for message in messages {
        let message = Message { received_at: now.wall, received_trusted: now.wall_trusted, ..message };
        let source = Source::allowed(interface, peer.identity())
            .losing_refusals(is_refusal_a_loss)
            .answered_on(peer.id);
        let one = broker.publish(now, source, message, envelope).routed;
        peer.count_published();
        last_batch = last_batch.max(one.gate.batch());
        all.queues += one.queues;
        all.refused |= one.refused;
        all.refused_by = one.refused_by.or(all.refused_by);
        all.unkept |= one.unkept;
    }
    if let Some(batch) = last_batch {
        // The batch must be written even if consumers settle every message, since only it opens this gate.
        broker.commit(now);
        all.gate = Gate::Batch(batch);
    }
    all
}
