//! The web servers behind a gateway's HTTP uplinks. They accept every request.

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_test_support::driver::World;
use gatewayd_uplink::link::Step;
use gatewayd_uplink::{Dial, DialEvent, UplinkOutput, Uplinks};
use serde_json::Value;

use crate::line::{first_piece, tell};

#[derive(Default)]
pub struct Webhooks {
    /// The uplink of each connection, and the part of a request that has arrived.
    connections: BTreeMap<Dial, (String, Vec<u8>)>,
    idempotency_keys: BTreeSet<String>,
    bodies: BTreeMap<String, Vec<Value>>,
}

impl Webhooks {
    /// Serves one round. True when anything happened.
    pub fn serve(&mut self, world: &mut World) -> bool {
        world.gateway.with_uplinks(world.now, Uplinks::poll);
        let mut has_moved = false;
        while let Some(output) = world.gateway.poll_uplink_output() {
            has_moved = true;
            self.act(world, output);
        }
        self.exchange(world) || has_moved
    }

    /// Opens or closes a connection, as an uplink asks.
    pub fn act(&mut self, world: &mut World, output: UplinkOutput) {
        match output {
            UplinkOutput::Connect { dial, uplink, .. } => {
                self.connections.insert(dial, (uplink, Vec::new()));
                tell(world, dial, DialEvent::Reached(Step::Login));
            }
            UplinkOutput::Close { dial, .. } => drop(self.connections.remove(&dial)),
            UplinkOutput::Notice { .. } => {}
        }
    }

    /// Takes a piece from each connection, and answers whole requests. True when there was a piece.
    pub fn exchange(&mut self, world: &mut World) -> bool {
        let mut has_moved = false;
        for (dial, (uplink, input)) in &mut self.connections {
            let piece = world.gateway.uplinks().output(*dial).map(first_piece).unwrap_or_default();
            if piece.is_empty() {
                continue;
            }
            has_moved = true;
            tell(world, *dial, DialEvent::Sent(piece.len()));
            input.extend(piece);

            let Some((key, body)) = whole_request(input) else { continue };
            input.clear();
            // After a power cut an uplink may repeat a request, with the same key.
            if self.idempotency_keys.insert(key) {
                self.bodies.entry(uplink.clone()).or_default().push(body);
            }
            tell(world, *dial, DialEvent::Received(b"HTTP/1.1 204 No Content\r\n\r\n"));
        }
        has_moved
    }

    pub fn hang_up(&mut self) {
        self.connections.clear();
    }

    /// What an uplink has posted since the last call.
    pub fn take(&mut self, uplink: &str) -> Vec<Value> {
        self.bodies.remove(uplink).unwrap_or_default()
    }
}

/// The idempotency key and the body. Line protocol is a string.
pub fn whole_request(input: &[u8]) -> Option<(String, Value)> {
    let (head, body) = str::from_utf8(input).ok()?.split_once("\r\n\r\n")?;
    let header = |wanted: &str| {
        let mut headers = head.lines().filter_map(|line| line.split_once(": "));
        headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).unwrap().1
    };
    let is_whole = header("content-length").parse() == Ok(body.len());
    is_whole.then(|| {
        let is_lines = head.starts_with("POST /write");
        let body = if is_lines { body.into() } else { serde_json::from_str(body).unwrap() };
        (header("idempotency-key").to_owned(), body)
    })
}
