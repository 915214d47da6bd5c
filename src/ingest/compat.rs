//! What the library offers of this crate, and the daemon no longer uses.

use gatewayd_series::{Reading, SeriesStore};

use crate::binary::Layouts;
use crate::{Collector, Declared, Route, RouteSettings, Routing, Taken};

impl Collector {
    /// Replaces the routes. The tags of each topic are decided anew, and a route that has changed is judged
    /// anew.
    pub fn set_routes(&mut self, routes: Vec<Route>) {
        // A layout stays with the name of its route.
        for route in &self.routes {
            if let Some(layout) = &route.layout {
                self.released_layouts.insert(route.name.clone(), layout.clone());
            }
        }
        self.configure_with_layouts(routes);
    }

    /// Replaces the layouts of binary payloads. A route whose layout has changed is judged anew.
    #[doc(hidden)]
    pub fn set_layouts(&mut self, layouts: Layouts) {
        self.released_layouts = layouts;
        self.configure_with_layouts(self.routes.iter().map(|route| route.base.clone()).collect());
    }

    fn configure_with_layouts(&mut self, routes: Vec<Route>) {
        let with_layout = |base: Route| RouteSettings {
            layout: self.released_layouts.get(&base.name).cloned(),
            ..base.into()
        };
        let routes = routes.into_iter().map(with_layout).collect();
        self.configure(routes);
    }

    /// As [`Collector::take`], and calls `show` with each reading first.
    pub fn take_and_show(&mut self, taken: &Taken, store: &mut SeriesStore, show: &mut dyn FnMut(&Reading)) {
        self.take_showing(taken.clone(), &Declared::default(), store, show);
    }
}
