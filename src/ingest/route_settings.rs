//! All keys of one route, and how a collector is given them.

use std::ops::Deref;

use super::binary::Layout;
use super::collector::Taken;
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
}

/// The calls that give a [`Collector`](super::Collector) its routes. They are a trait so that the frozen library, which
/// offers that type, does not gain them.
pub trait Routing {
    #[must_use]
    fn with_routes(routes: Vec<RouteSettings>) -> Self;

    /// Replaces the routes. The tags of each topic are decided anew, and a route that has changed is judged anew.
    fn configure(&mut self, routes: Vec<RouteSettings>);

    /// As [`Collector::points`](super::Collector::points), for a message that `gateway` has received first.
    fn points_from<'b>(
        &mut self,
        taken: &Taken,
        gateway: Option<&str>,
        birth: &dyn Fn(&str) -> Option<&'b str>,
    ) -> Points;

    /// The route that decodes a message, or the first that decodes a part of it.
    fn route_of(&mut self, taken: &Taken) -> Option<&RouteSettings>;
}

/// The later keys have their defaults.
impl From<Route> for RouteSettings {
    fn from(base: Route) -> Self {
        Self { base, layout: None, is_summary: false }
    }
}

impl Deref for RouteSettings {
    type Target = Route;

    fn deref(&self) -> &Route {
        &self.base
    }
}
