//! MQTT's side of the broker: sessions with their subscriptions, shares and wills, and retained values.

mod delivery;
mod ending;
pub(crate) mod expiry;
mod lifecycle;
pub(crate) mod publisher_window;
pub(crate) mod records;
mod replay;
pub(crate) mod replay_records;
pub(crate) mod retained;
mod share_choice;
mod share_moves;
pub(crate) mod shares;
pub(crate) mod state;
mod subscriptions;
mod users;
mod will_events;
pub(crate) mod wills;

use super::context::QueueContext;
use super::insight::figures::FigureSubscribers;
use super::queue::table::Queues;
use super::routing::Routing;
use super::terms::allowance::Allowance;
use retained::Retained;
use state::Sessions;
use wills::Wills;

/// The parts of the broker that work on sessions borrows for one call.
pub(crate) struct SessionContext<'a> {
    pub sessions: &'a mut Sessions,
    pub wills: &'a mut Wills,
    pub retained: &'a Retained,
    pub queues: &'a mut Queues,
    pub routing: &'a mut Routing,
    pub allowance: &'a mut Allowance,
    pub figure_subscribers: &'a mut FigureSubscribers,
    pub context: QueueContext<'a>,
}
