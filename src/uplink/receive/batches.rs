//! Unpacks the batches of other gateways that come through a queue of readings.
//!
//! The broker in between has confirmed such a batch, so its sender can no longer halve it. Each line is therefore
//! handled like a single message, and one that is rejected does not take the others with it.

use std::collections::VecDeque;

use gatewayd_base::message::Message;
use gatewayd_broker::Gate;
use gatewayd_codec::batch::TOPIC_PREFIX;
use gatewayd_protocols::batches::{Batch, Unpacker};

use super::{Handled, Receiver, Rejection, report_loss};
use crate::context::UplinkContext;
use crate::link::{Command, Verdict};

/// The least work of one step, so that a run of empty batches or rejected lines ends a turn too.
const STEP_WORK_MIN: u64 = 64;

/// The progress of the batch that is first among the waiting messages.
#[derive(Debug)]
pub(super) enum Progress {
    Unpacking(Box<(Batch, Unpacker)>),
    /// The lines that are left, and the answer so far.
    Publishing(VecDeque<Message>, Handled),
}

impl Progress {
    /// The answer to the remote broker for the lines of the batch that have been published so far. `None`
    /// while the batch is still being unpacked.
    pub const fn answer(&self) -> Option<&Handled> {
        match self {
            Self::Unpacking(_) => None,
            Self::Publishing(_, answer) => Some(answer),
        }
    }
}

pub(super) fn is_batch(command: &Command) -> bool {
    command.message.address.starts_with(TOPIC_PREFIX)
}

impl Receiver {
    /// Unpacks a part of the batch, or publishes one line. Returns the answer to the batch once it is finished.
    pub(super) fn advance_batch(
        &mut self,
        context: &mut UplinkContext<'_>,
        packed: Command,
        work_left: &mut u64,
    ) -> Option<Handled> {
        *work_left = work_left.saturating_sub(STEP_WORK_MIN);
        self.batch = Some(match self.batch.take() {
            None => {
                let batch = Batch::from(packed.message);
                let unpacker = Unpacker::new(&batch, context.shared.message_bytes_max);
                Progress::Unpacking(Box::new((batch, unpacker)))
            }
            Some(Progress::Unpacking(mut unpacking)) => {
                let (batch, unpacker) = &mut *unpacking;
                match unpacker.advance(batch, work_left) {
                    None => Progress::Unpacking(unpacking),
                    Some(Ok(lines)) => {
                        let answer =
                            Handled { result: "published", verdict: Verdict::Accept, gate: Gate::Open };
                        Progress::Publishing(lines.into(), answer)
                    }
                    Some(Err(_)) => {
                        report_loss(context, packed.message.charge());
                        return Some(self.count(context, Err(Rejection::MalformedBatch)));
                    }
                }
            }
            Some(Progress::Publishing(mut lines, mut answer)) => {
                let Some(line) = lines.front() else { return Some(answer) };
                let work_before = context.broker.work();
                if let Some(handled) = self.publish_reading(context, command_of(line, packed)) {
                    lines.pop_front();
                    include(context, &mut answer, &handled);
                }
                *work_left = work_left.saturating_sub(context.broker.work() - work_before);
                Progress::Publishing(lines, answer)
            }
        });
        None
    }
}

/// A line has the age and the lifetime of its batch. Collections recognise its repeats by its headers.
fn command_of(line: &Message, packed: Command) -> Command {
    let Message { received_at, received_trusted, time_to_live_ms, .. } = packed.message;
    let message = Message { received_at, received_trusted, time_to_live_ms, ..line.clone() };
    Command { message, id: None, ..packed }
}

/// Adds the result of a line to the answer to its batch.
fn include(context: &mut UplinkContext<'_>, answer: &mut Handled, line: &Handled) {
    // A rejection lets a dead-letter exchange keep the batch.
    if matches!(line.verdict, Verdict::Reject) {
        answer.verdict = Verdict::Reject;
    }
    if let Some(number) = line.gate.batch() {
        // The write must happen even if consumers settle every line, since only it opens this gate.
        context.broker.commit(context.now);
        answer.gate = Gate::Batch(answer.gate.batch().map_or(number, |earlier| earlier.max(number)));
    }
}
