//! Reads the request for a list of tiles.

use gatewayd_base::topic;
use gatewayd_points::tiles::{TileFilter, TileState};
use gatewayd_series::Allowed;

use crate::plant;
use crate::routes::Call;

/// # Errors
/// A message about the parameter that is wrong.
pub fn parse_filter<'c>(call: &'c Call, allowed: Option<&'c Allowed>) -> Result<TileFilter<'c>, String> {
    let topics = call.parameter("topic");
    topics.map(topic::parse_typed).transpose().map_err(|why| format!("topic: it {why}"))?;
    let wanted_state = call.parameter("state").map(|name| match name {
        "alarm" => TileState::Alarm,
        "unwatched" => TileState::Unwatched,
        _ => TileState::Stale,
    });
    Ok(TileFilter {
        collection: call.parameter("collection"),
        topics,
        tags: plant::tags(call)?,
        group: call.parameter("group"),
        state: wanted_state,
        // A hidden tile can be a problem too, and its advice leads here.
        with_hidden: call.parameter("hidden") == Some("true") || wanted_state == Some(TileState::Unwatched),
        allowed,
    })
}
