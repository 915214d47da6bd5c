//! The line between the site's uplink and the far gateway's listener.

use std::io::IoSlice;
use std::ops::{Deref, DerefMut};

use gatewayd_base::ids::ConnectionId;
use gatewayd_base::output::OutputBuffer;
use gatewayd_config::ListenerProtocol;
use gatewayd_test_support::driver::World;
use gatewayd_uplink::link::Step;
use gatewayd_uplink::replay::{next_page, spool_page};
use gatewayd_uplink::{Dial, DialEvent, UplinkOutput, Uplinks};

use crate::protocols::accept;

/// The far gateway, and the way to it.
pub struct Line {
    pub far: World,
    cable: Cable,
}

impl Line {
    pub const fn new(far: World, protocol: ListenerProtocol) -> Self {
        Self { far, cable: Cable::new(protocol) }
    }

    pub fn carry(&mut self, near: &mut World) -> bool {
        self.cable.carry(near, &mut self.far)
    }

    pub fn cut(&mut self, near: &mut World) {
        self.cable.cut(near, &mut self.far);
    }

    pub fn hang_up(&mut self) {
        self.cable.hang_up(&mut self.far);
    }
}

impl Deref for Line {
    type Target = Cable;

    fn deref(&self) -> &Cable {
        &self.cable
    }
}

impl DerefMut for Line {
    fn deref_mut(&mut self) -> &mut Cable {
        &mut self.cable
    }
}

/// The way alone, for a far gateway that several sites share.
pub struct Cable {
    protocol: ListenerProtocol,
    pub is_up: bool,
    /// Nothing reaches the site while this is set.
    pub holds_answers: bool,
    connection: Option<(Dial, ConnectionId)>,
    /// Connections that have ended.
    pub breaks: u32,
}

impl Cable {
    pub const fn new(protocol: ListenerProtocol) -> Self {
        Self { protocol, is_up: true, holds_answers: false, connection: None, breaks: 0 }
    }

    /// Does what the uplink asks for, and carries a piece in each direction. True when anything happened.
    pub fn carry(&mut self, near: &mut World, far: &mut World) -> bool {
        near.gateway.with_uplinks(near.now, Uplinks::poll);
        let mut has_moved = false;
        while let Some(output) = near.gateway.poll_uplink_output() {
            has_moved = true;
            self.act(near, far, &output);
        }
        self.exchange(near, far) || has_moved
    }

    /// Opens or closes the connection, as the uplink asks.
    pub fn act(&mut self, near: &mut World, far: &mut World, output: &UplinkOutput) {
        match *output {
            UplinkOutput::Connect { dial, .. } => self.connect(near, far, dial),
            UplinkOutput::Close { dial, .. } if self.connection.is_some_and(|(open, _)| open == dial) => {
                self.hang_up(far);
            }
            UplinkOutput::Close { .. } | UplinkOutput::Notice { .. } => {}
        }
    }

    /// Carries a piece in each direction. True when there was one.
    pub fn exchange(&mut self, near: &mut World, far: &mut World) -> bool {
        let Some((dial, id)) = self.connection else { return false };
        let mut has_moved = false;
        let up = near.gateway.uplinks().output(dial).map(first_piece).unwrap_or_default();
        if !up.is_empty() && far.gateway.wants_read(id) {
            tell(near, dial, DialEvent::Sent(up.len()));
            far.gateway.receive(far.now, id, &up);
            far.settle();
            has_moved = true;
        }
        let Some(down) = far.gateway.output(id).map(|output| first_piece(output)) else {
            self.cut(near, far);
            return true;
        };
        if !down.is_empty() && !self.holds_answers {
            far.gateway.sent(far.now, id, down.len());
            far.settle();
            tell(near, dial, DialEvent::Received(&down));
            has_moved = true;
        }
        has_moved
    }

    /// The connection breaks, and both ends notice.
    pub fn cut(&mut self, near: &mut World, far: &mut World) {
        if let Some((dial, _)) = self.connection {
            tell(near, dial, DialEvent::Failed("the connection was reset"));
            self.hang_up(far);
        }
    }

    /// The far gateway sees the connection end.
    pub fn hang_up(&mut self, far: &mut World) {
        if let Some((_, id)) = self.connection.take() {
            self.breaks += 1;
            far.gateway.peer_closed(far.now, id);
            far.settle();
        }
    }

    fn connect(&mut self, near: &mut World, far: &mut World, dial: Dial) {
        if !self.is_up {
            return tell(near, dial, DialEvent::Failed("no route to the host"));
        }
        self.connection = Some((dial, accept(far, self.protocol)));
        tell(near, dial, DialEvent::Reached(Step::Login));
    }
}

/// Reads a page for an uplink's replay, as the daemon does. True when one was wanted.
pub fn feed_replay(World { gateway, workers, now, .. }: &mut World) -> bool {
    let Some(request) = next_page(gateway.uplinks(), gateway.broker()) else { return false };
    let page = workers.series_mut().read_stream(&request.query(), request.start()).unwrap();
    gateway.with_uplinks(*now, |uplinks, context| spool_page(uplinks, context, request, page));
    true
}

pub fn tell(near: &mut World, dial: Dial, event: DialEvent<'_>) {
    near.gateway.with_uplinks(near.now, |uplinks, context| uplinks.handle(context, dial, event));
}

pub fn first_piece(output: &OutputBuffer) -> Vec<u8> {
    let mut slices = [IoSlice::new(&[])];
    output.slices(&mut slices);
    slices[0].to_vec()
}
