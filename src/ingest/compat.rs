//! What the library offers of this crate, and the daemon no longer uses.

#![cfg_attr(clippy, expect(deprecated, reason = "one old shape holds another"))]

use std::sync::Arc;

use bytes::Bytes;
use gatewayd_series::compat::Reading;
use gatewayd_series::{EstimatedBy, SeriesStore};

use crate::binary::Layouts;
use crate::decoder::Outcome;
use crate::faults::is_remark;
use crate::{Collector, Fault, Points, Route, RouteSettings, Routing, clocks, import};

/// The bit of [`Forwarded::received_at`] that differs from its sign in a message with a new identifier.
const NEW_BIT: i64 = 1 << 62;

/// Where a forwarded message was first received.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Forwarded {
    /// Milliseconds since 1970. [`Forwarded::estimated`] makes a negative number of them.
    pub received_at: i64,
    /// A hash of the message's identifier. It tells equal readings of one millisecond from repeats.
    pub id_hash: u32,
}

impl Forwarded {
    /// The latest time that leaves room for the marks.
    #[doc(hidden)]
    pub const RECEIVED_AT_MAX: i64 = NEW_BIT - 1;

    /// Marks the identifier as one that the collection has not had since the gateway started.
    #[doc(hidden)]
    #[must_use]
    pub const fn new_since_start(self) -> Self {
        Self { received_at: self.received_at ^ NEW_BIT, ..self }
    }

    /// Marks the time as read from a clock that was not trusted.
    #[doc(hidden)]
    #[must_use]
    pub const fn estimated(self) -> Self {
        Self { received_at: !self.received_at, ..self }
    }
}

impl From<Forwarded> for crate::Forwarded {
    fn from(Forwarded { received_at, id_hash }: Forwarded) -> Self {
        let is_estimated = received_at < 0;
        let marked = if is_estimated { !received_at } else { received_at };
        Self { received_at: marked & !NEW_BIT, is_estimated, id_hash, is_new: marked & NEW_BIT != 0 }
    }
}

impl From<crate::Forwarded> for Forwarded {
    fn from(crate::Forwarded { received_at, is_estimated, id_hash, is_new }: crate::Forwarded) -> Self {
        let plain = Self { received_at: received_at.clamp(0, Self::RECEIVED_AT_MAX), id_hash };
        let marked = if is_new { plain.new_since_start() } else { plain };
        if is_estimated { marked.estimated() } else { marked }
    }
}

/// A message that a collection took.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Taken {
    pub collection: Arc<str>,
    pub sequence: u64,
    pub topic: Box<str>,
    /// Milliseconds since 1970.
    pub received_at: i64,
    /// The clock was not trusted.
    pub estimated: Option<EstimatedBy>,
    /// The message arrived before this start, and the row log has all earlier messages.
    pub replayed: bool,
    /// A tag that the publisher gave: name and value. A route's tag of that name takes precedence.
    pub tag: Option<(&'static str, Box<str>)>,
    /// Set for a message that another gateway has forwarded.
    pub forwarded: Option<Forwarded>,
    pub payload: Bytes,
}

impl From<&Taken> for crate::Taken {
    fn from(taken: &Taken) -> Self {
        let Taken { collection, sequence, topic, received_at, estimated, replayed, tag, forwarded, payload } =
            taken.clone();
        let forwarded = forwarded.map(Into::into);
        Self {
            collection,
            sequence,
            topic,
            received_at,
            estimated,
            replayed,
            tag,
            forwarded,
            payload,
            ..Self::default()
        }
    }
}

impl From<crate::Taken> for Taken {
    fn from(taken: crate::Taken) -> Self {
        let crate::Taken {
            collection, sequence, topic, received_at, estimated, replayed, tag, payload, ..
        } = taken;
        let forwarded = taken.forwarded.map(Into::into);
        Self { collection, sequence, topic, received_at, estimated, replayed, tag, forwarded, payload }
    }
}

/// The readings that were made of one message.
#[derive(Debug, Default)]
pub struct Decoded {
    pub readings: Vec<Reading>,
    /// The first fault of the payload, or else the first remark on it.
    pub fault: Option<Fault>,
}

fn released(readings: Vec<gatewayd_series::Reading>) -> Vec<Reading> {
    readings.into_iter().map(Into::into).collect()
}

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

    /// Makes readings of a message and gives them to the store.
    pub fn take(&mut self, taken: Taken, store: &mut SeriesStore) {
        self.take_at_once((&taken).into(), store, &mut |_| {});
    }

    /// As [`Collector::take`], and calls `show` with each reading first.
    pub fn take_and_show(&mut self, taken: &Taken, store: &mut SeriesStore, show: &mut dyn FnMut(&Reading)) {
        self.take_at_once(taken.into(), store, &mut |reading| show(&reading.clone().into()));
    }

    /// These callers have no timer and write no notes, so no reading may wait.
    fn take_at_once(
        &mut self,
        taken: crate::Taken,
        store: &mut SeriesStore,
        show: &mut dyn FnMut(&gatewayd_series::Reading),
    ) {
        let part = gatewayd_series::FlushTo {
            collection: Arc::clone(&taken.collection),
            through: u64::MAX,
            row_key: gatewayd_base::ids::RowKey(0),
        };
        self.ingest(taken, store, show);
        clocks::end_waits(self, store, i64::MAX, show);
        clocks::flushed(self, &[part]);
    }

    /// The collections that take a message, in the order of their routes.
    #[doc(hidden)]
    #[must_use]
    pub fn collections_of<'c>(&'c self, taken: &'c Taken) -> Vec<&'c str> {
        self.collections_on(&taken.topic, import::is_import(&taken.into()))
    }

    /// What [`Collector::take`] would give the store. `birth` stands in for that: it has the last
    /// [`Points::birth`] of a topic.
    #[doc(hidden)]
    pub fn points<'b>(&mut self, taken: &Taken, birth: &dyn Fn(&str) -> Option<&'b str>) -> Points {
        self.points_of(&taken.into(), birth)
    }

    /// The readings of a message. The faults of its payload go to the error lane.
    pub fn readings(&mut self, taken: &Taken, store: &SeriesStore) -> Vec<Reading> {
        let taken = taken.into();
        let (outcome, route) = self.outcome(&taken, Some(store));
        self.note(&taken, route, &outcome.faults);
        released(outcome.readings)
    }

    /// Decodes a message without touching the error lane. The store has the birth messages of Sparkplug from
    /// before this start.
    pub fn decode(&mut self, taken: &Taken, store: Option<&SeriesStore>) -> Decoded {
        let (Outcome { readings, faults, .. }, _) = self.outcome(&taken.into(), store);
        let gravest = faults.into_iter().min_by_key(|noted| is_remark(noted.name));
        Decoded { readings: released(readings), fault: gravest.map(|noted| (noted.name, noted.why)) }
    }

    /// The readings of a message, and all that the error lane would show of it. Nothing is counted.
    pub fn rehearse(&mut self, taken: &Taken) -> (Vec<Reading>, Vec<Fault>) {
        let (readings, faults) = self.preview(&taken.into());
        (released(readings), faults)
    }
}
