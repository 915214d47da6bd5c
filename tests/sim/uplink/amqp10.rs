//! The AMQP 1.0 side of the model of the far end: a broker with one link on which it receives, and one for commands.

use gatewayd_codec::amqp10::{
    self as codec, Attach, Begin, Decoded, DeliveryState, Detach, Disposition, End, Error, Field, Flow, Open,
    PLAIN_HEADER, Performative, Properties, Rejected, Role, SASL_HEADER, SaslMechanisms, SaslOutcome,
    Sections, Transfer, Value, condition,
};

use super::cloud::{Answer, Arrival, Cloud, text_of};

const FRAME_BYTES: u32 = 4096;
const WINDOW: u32 = 1 << 30;
const CREDIT: u32 = 512;
const COMMANDS_HANDLE: u32 = 9;
const AZURE_BATCH_FORMAT: u32 = 0x8001_3700;

/// The far end of one connection.
#[derive(Default)]
pub struct Broker {
    pub has_hung_up: bool,
    /// It has ended the link or the session, and drops the transfers that were under way.
    is_closed: bool,
    frames: u32,
    deliveries: u32,
    /// The message that is arriving.
    bytes: Vec<u8>,
}

fn send<'a>(output: &mut Vec<u8>, performative: &impl Field<'a>) {
    codec::put_frame(output, 0, performative);
}

fn error(condition: &str) -> Option<Error<'_>> {
    Some(Error { condition: Value::symbol(condition), ..Error::default() })
}

fn rejected(condition: &str) -> DeliveryState<'_> {
    DeliveryState::Rejected(Rejected { error: error(condition) })
}

impl Broker {
    /// Handles the header or frame at the front of `input`, and returns its length.
    pub fn handle(
        &mut self,
        cloud: &mut Cloud,
        connection: u64,
        input: &[u8],
        output: &mut Vec<u8>,
    ) -> Option<usize> {
        let header = *input.first_chunk()?;
        if [SASL_HEADER, PLAIN_HEADER].contains(&header) {
            output.extend(header);
            if header == SASL_HEADER {
                codec::put_sasl_frame(output, &SaslMechanisms { mechanisms: Value::symbol("ANONYMOUS") });
            }
            return Some(header.len());
        }
        let Decoded::Frame { frame, consumed } = codec::decode(input, FRAME_BYTES as usize).unwrap() else {
            return None;
        };
        if frame.body.is_empty() {
            output.extend(codec::HEARTBEAT);
            return Some(consumed);
        }
        match Performative::decode(frame.body).unwrap() {
            (Performative::SaslInit(_), _) => {
                codec::put_sasl_frame(
                    output,
                    &SaslOutcome { code: cloud.refuses_login.into(), additional_data: None },
                );
            }
            (Performative::Open(open), _) => {
                let (container_id, max_frame_size) = (Some("cloud"), Some(FRAME_BYTES));
                let idle_time_out_ms = open.idle_time_out_ms;
                send(output, &Open { container_id, max_frame_size, idle_time_out_ms, ..Open::default() });
            }
            (Performative::Begin(begin), _) => {
                send(output, &Begin { remote_channel: Some(0), incoming_window: WINDOW, ..begin });
            }
            (Performative::Attach(attach), _) if attach.role == Role::Receiver => {
                send(output, &Attach { role: Role::Sender, handle: COMMANDS_HANDLE, ..attach });
            }
            (Performative::Disposition(Disposition { state: Some(DeliveryState::Rejected(_)), .. }), _) => {
                cloud.verdicts.push("reject");
            }
            (Performative::Attach(attach), _) => {
                send(output, &Attach { role: Role::Receiver, initial_delivery_count: None, ..attach });
                self.grant(attach.handle, output);
            }
            (Performative::Transfer(transfer), payload) if !self.is_closed => {
                self.frames += 1;
                self.bytes.extend(payload);
                if !transfer.more {
                    let read =
                        if transfer.message_format == Some(AZURE_BATCH_FORMAT) { batch } else { arrival };
                    let answer = cloud.take(read(&std::mem::take(&mut self.bytes), connection));
                    self.answer(&transfer, answer, output);
                }
            }
            _ => {}
        }
        Some(consumed)
    }

    fn grant(&self, handle: u32, output: &mut Vec<u8>) {
        let flow = Flow {
            next_incoming_id: Some(self.frames),
            incoming_window: WINDOW,
            handle: Some(handle),
            delivery_count: Some(self.deliveries),
            link_credit: Some(CREDIT),
            ..Flow::default()
        };
        send(output, &flow);
    }

    fn answer(&mut self, transfer: &Transfer<'_>, answer: Answer, output: &mut Vec<u8>) {
        let Transfer { handle, delivery_id, .. } = *transfer;
        self.deliveries += 1;
        if self.deliveries.is_multiple_of(CREDIT / 2) {
            self.grant(handle, output);
        }
        self.is_closed = matches!(answer, Answer::Forbid | Answer::Irregular);
        self.has_hung_up = answer == Answer::HangUp;
        let state = Some(match answer {
            Answer::Confirm => DeliveryState::Accepted,
            Answer::Return => DeliveryState::Released,
            Answer::Busy => rejected(condition::RESOURCE_LIMIT_EXCEEDED),
            Answer::Refuse => rejected(condition::DECODE_ERROR),
            Answer::Fail => rejected(condition::NOT_FOUND),
            Answer::Deny => rejected(condition::UNAUTHORIZED_ACCESS),
            Answer::Forbid => return send(output, &End { error: error(condition::UNAUTHORIZED_ACCESS) }),
            Answer::Irregular => {
                return send(
                    output,
                    &Detach { handle, closed: true, error: error(condition::MESSAGE_SIZE_EXCEEDED) },
                );
            }
            Answer::HangUp | Answer::Ignore => return,
        });
        send(
            output,
            &Disposition {
                role: Role::Receiver,
                first: delivery_id.unwrap(),
                last: None,
                settled: true,
                state,
            },
        );
    }
}

fn arrival(bytes: &[u8], connection: u64) -> Arrival {
    let sections = Sections::decode(bytes).unwrap();
    assert_eq!(sections.header.durable, Some(true));
    let Properties { subject, message_id, .. } = Properties::from_list(sections.properties).unwrap();
    let text = |value: Value<'_>| value.as_str().map_or_else(|| format!("{value:?}"), Into::into);
    let headers =
        sections.application_properties.entries().map(|(name, value)| (text(name), text(value))).collect();
    Arrival { connection, key: text(subject), id: text(message_id), headers, body: text_of(sections.payload) }
}

/// The body has one character for each byte of the batch.
fn batch(bytes: &[u8], connection: u64) -> Arrival {
    Arrival {
        connection,
        body: bytes.iter().map(|byte| char::from(byte & 0x7f)).collect(),
        ..Arrival::default()
    }
}

/// The frame that delivers a command.
pub fn command(delivery_id: u32, message: &[u8]) -> Vec<u8> {
    let transfer =
        Transfer { handle: COMMANDS_HANDLE, delivery_id: Some(delivery_id), ..Transfer::default() };
    let mut frame = Vec::new();
    codec::put_transfer_head(&mut frame, 0, &transfer, message.len(), usize::MAX);
    frame.extend(message);
    frame
}
