//! All keys of one route, and how a collector is given them and its messages.

use std::ops::Deref;

use gatewayd_series::{OldTimestamps, Reading, SeriesStore};

use super::binary::Layout;
use super::collector::Taken;
use super::faults::Fault;
use super::points::Points;
use super::route::Route;

/// A route. It dereferences to its released keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteSettings {
    pub base: Route,
    /// How it decodes binary payloads, if it does.
    pub layout: Option<Layout>,
    /// It stores the summaries that a rule keeps, whose times come from no sensor's clock.
    pub is_summary: bool,
    pub old_timestamps: OldTimestamps,
}

/// The calls that give a [`Collector`](super::Collector) its routes and its messages. They are a trait so that the frozen library, which
/// offers that type, does not gain them.
pub trait Routing {
    #[must_use]
    fn with_routes(routes: Vec<RouteSettings>) -> Self;

    /// Replaces the routes. The tags of each topic are decided anew, and a route that has changed is judged anew.
    fn configure(&mut self, routes: Vec<RouteSettings>);

    /// Makes readings of a message and gives them to the store. `show` is called with each first. A reading whose
    /// timestamp is in doubt follows later: see [`clocks`](super::clocks).
    fn ingest(&mut self, taken: Taken, store: &mut SeriesStore, show: &mut dyn FnMut(&Reading));

    /// The readings of a message, and all that the error lane would show of it. Nothing is counted.
    fn preview(&mut self, taken: &Taken) -> (Vec<Reading>, Vec<Fault>);

    /// What [`Routing::ingest`] would give the store. `birth` stands in for that: it has the last [`Points::birth`] of
    /// a topic.
    fn points_of<'b>(&mut self, taken: &Taken, birth: &dyn Fn(&str) -> Option<&'b str>) -> Points;

    /// The collections that take a message, in the order of their routes.
    fn collections_taking<'c>(&'c self, taken: &'c Taken) -> Vec<&'c str>;

    /// The route that decodes a message, or the first that decodes a part of it.
    fn route_of(&mut self, taken: &Taken) -> Option<&RouteSettings>;
}

/// The later keys have their defaults.
impl From<Route> for RouteSettings {
    fn from(base: Route) -> Self {
        Self { base, layout: None, is_summary: false, old_timestamps: OldTimestamps::Auto }
    }
}

impl Deref for RouteSettings {
    type Target = Route;

    fn deref(&self) -> &Route {
        &self.base
    }
}
