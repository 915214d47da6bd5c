//! The replies that a connection owes. They leave in the order of their commands, so each waits for the gates of
//! all publishes before it.

use std::collections::VecDeque;

use gatewayd_base::ids::BatchNumber;
use gatewayd_base::limits;
use gatewayd_base::output::OutputBuffer;
use gatewayd_broker::{Gate, HoldsGates};

/// Encoded replies behind their gates.
#[derive(Debug, Default)]
pub(super) struct OwedReplies {
    /// Each gate, with the number of bytes between it and the next.
    gates: VecDeque<(Gate, usize)>,
    bytes: Vec<u8>,
}

impl HoldsGates for OwedReplies {
    fn free_settled_messages(&mut self) {
        self.gates.iter_mut().for_each(|(gate, _)| gate.free_settled_messages());
    }
}

impl OwedReplies {
    /// Makes all later replies wait for `gate`.
    pub fn push_gate(&mut self, gate: Gate) {
        self.gates.push_back((gate, 0));
    }

    /// Appends a reply behind the last gate, or to `output` when there is none.
    #[inline]
    pub fn append(&mut self, output: &mut OutputBuffer, write: impl FnOnce(&mut Vec<u8>)) {
        let Some((_, bytes_behind)) = self.gates.back_mut() else { return output.append(write) };
        let before = self.bytes.len();
        write(&mut self.bytes);
        *bytes_behind += self.bytes.len() - before;
    }

    /// Moves the replies whose gates are due to `output`.
    pub fn release(&mut self, persisted: BatchNumber, output: &mut OutputBuffer) {
        let mut due_bytes = 0;
        while let Some((_, bytes)) = self.gates.pop_front_if(|(gate, _)| gate.is_due(persisted)) {
            due_bytes += bytes;
        }
        if due_bytes > 0 {
            output.append(|out| out.extend(self.bytes.drain(..due_bytes)));
        }
        if self.gates.is_empty() {
            // An idle connection owns no buffers.
            *self = Self::default();
        }
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.gates.is_empty()
    }

    /// True when no further command may be handled until some replies have left.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.bytes.len() + self.gates.len() * size_of::<(Gate, usize)>() >= limits::OWED_BYTES_MAX
    }
}
