//! The open requests that follow topics. Each gets the messages that its user may read, as fast as it takes
//! them.

use std::cell::{LazyCell, RefCell};
use std::collections::BTreeMap;

use tokio::sync::mpsc;

use crate::core::Core;
use crate::stores::follower::Follower;
use crate::stores::series_thread::Piece;
use gatewayd_gateway::followed_json;
use gatewayd_series::Allowed;

/// The open requests that follow topics, by the number that the gateway gave each, with the topics that they may read.
#[derive(Debug, Default)]
pub(crate) struct Followers(RefCell<BTreeMap<u32, (Follower, Option<Allowed>)>>);

impl Followers {
    /// Follows the topics of `filter` that `allowed` permits. Each message becomes a line of JSON.
    ///
    /// # Errors
    /// The filter cannot be followed. The text says why.
    pub fn follow(
        &self,
        core: &Core,
        filter: &str,
        allowed: Option<Allowed>,
    ) -> Result<mpsc::Receiver<Piece>, String> {
        let follower = core.gateway_mut().follow(filter)?;
        let (pieces, outgoing) = Follower::channel();
        self.0.borrow_mut().insert(follower, (pieces, allowed));
        Ok(outgoing)
    }

    /// Sends the messages that were published since the last round to their followers.
    pub fn forward(&self, core: &Core) {
        let mut followers = self.0.borrow_mut();
        if followers.is_empty() {
            return;
        }
        let mut gateway = core.gateway_mut();
        followers.retain(|follower, (pieces, _)| {
            pieces.count_missed(gateway.take_missed(*follower));
            if pieces.is_gone() {
                gateway.unfollow(*follower);
            }
            !pieces.is_gone()
        });
        while let Some(seen) = gateway.poll_followed() {
            let line = LazyCell::new(|| followed_json(&seen.message) + "\n");
            for follower in &seen.by {
                let Some((pieces, allowed)) = followers.get_mut(follower) else { continue };
                if allowed.as_ref().is_none_or(|allowed| allowed.takes(&seen.message.address)) {
                    pieces.offer(|| line.as_bytes().to_vec());
                }
            }
        }
    }
}
