//! Flow control of a session, which counts transfer frames. Section 2.5.6.
//!
//! The gateway's serial numbers start at 0, because clients assume that in the flows they send before its
//! `begin`.

use super::codec::{Begin, Flow, condition, window_left};
use super::fault::Fault;
use super::transport::{HANDLE_MAX, Transport};

/// Frames that a client may send; renewed at half.
const INCOMING_WINDOW: u32 = 2048;

/// The gateway sets itself no bound. Some clients read the number as signed.
const OUTGOING_WINDOW: u32 = i32::MAX.cast_unsigned();

#[derive(Debug)]
pub(super) struct Window {
    /// The gateway answers on the channel that the client chose.
    pub channel: u16,
    next_incoming_id: u32,
    /// The remainder of the last window.
    incoming: u32,
    next_outgoing_id: u32,
    remote_incoming: u32,
}

impl Window {
    /// Answers a client's `begin`.
    pub fn begin(transport: &mut Transport, channel: u16, begin: &Begin<'_>) -> Self {
        let answer = Begin {
            remote_channel: Some(channel),
            incoming_window: INCOMING_WINDOW,
            outgoing_window: OUTGOING_WINDOW,
            handle_max: Some(begin.handle_max.map_or(HANDLE_MAX, |max| max.min(HANDLE_MAX))),
            ..Begin::default()
        };
        transport.send(channel, &answer);
        Self {
            channel,
            next_incoming_id: begin.next_outgoing_id,
            incoming: INCOMING_WINDOW,
            next_outgoing_id: 0,
            remote_incoming: begin.incoming_window,
        }
    }

    pub fn handle_flow(&mut self, flow: &Flow<'_>) -> Result<(), Fault> {
        let seen = flow.next_incoming_id.unwrap_or(0);
        let sent = self.next_outgoing_id;
        self.remote_incoming = window_left(flow.incoming_window, seen, sent).ok_or_else(|| {
            Fault::new(
                condition::WINDOW_VIOLATION,
                format!("next-incoming-id {seen} is ahead of next-outgoing-id {sent}"),
            )
        })?;
        Ok(())
    }

    pub fn count_incoming(&mut self) -> Result<(), Fault> {
        let exceeded =
            || Fault::new(condition::WINDOW_VIOLATION, "the incoming window is used up: wait for a flow");
        self.incoming = self.incoming.checked_sub(1).ok_or_else(exceeded)?;
        self.next_incoming_id = self.next_incoming_id.wrapping_add(1);
        Ok(())
    }

    pub const fn may_send(&self) -> bool {
        self.remote_incoming > 0
    }

    pub const fn count_outgoing(&mut self) {
        self.remote_incoming -= 1;
        self.next_outgoing_id = self.next_outgoing_id.wrapping_add(1);
    }

    /// Renews the incoming window when that is due.
    pub fn advance(&mut self, transport: &mut Transport) {
        if self.incoming <= INCOMING_WINDOW / 2 {
            self.send_flow(transport, &Flow::default());
        }
    }

    /// Sends the session's state together with the link fields of `link`.
    pub fn send_flow(&mut self, transport: &mut Transport, link: &Flow<'_>) {
        self.incoming = INCOMING_WINDOW;
        let flow = Flow {
            next_incoming_id: Some(self.next_incoming_id),
            incoming_window: self.incoming,
            next_outgoing_id: self.next_outgoing_id,
            outgoing_window: OUTGOING_WINDOW,
            ..*link
        };
        transport.send(self.channel, &flow);
    }
}
