//! MQTT's side of the broker: sessions with their subscriptions, shares and wills, and retained values.

mod cold_rows;
mod delivery;
mod expiry;
mod lifecycle;
pub(crate) mod publisher_window;
pub(crate) mod records;
mod replay;
pub(crate) mod retained;
mod share_moves;
mod share_turns;
pub(crate) mod shares;
pub(crate) mod state;
mod subscriptions;
mod users;
mod will_events;
pub(crate) mod wills;

use super::insight::figures::Audience;
use super::queue::table::Queues;
use super::routing::Routing;
use super::terms::allowance::Allowance;
use super::turn::Turn;
use retained::Retained;
use state::Sessions;
use wills::Wills;

/// The state of sessions, with what they borrow from the rooms below for one call.
pub(crate) struct SessionRoom<'a> {
    pub sessions: &'a mut Sessions,
    pub wills: &'a mut Wills,
    pub retained: &'a Retained,
    pub queues: &'a mut Queues,
    pub routing: &'a mut Routing,
    pub allowance: &'a mut Allowance,
    pub audience: &'a mut Audience,
    pub turn: Turn<'a>,
}
