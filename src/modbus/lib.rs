//! Modbus polls as a machine without I/O: time and bytes go in, requests and readings come out. It knows no broker,
//! and keeps nothing on flash. docs/decisions/0054-modbus-polls.md has the reasons.
//!
//! | module | job |
//! |---|---|
//! | `master` | the link of a bus, and the one request that is in flight on it |
//! | `plan`, `visit` | the requests for a poll's fields; the reading of one unit with them |
//! | `poll`, `bus` | the turns of a poll and the state of its units; who gets the bus next |
//! | `trial`, `status`, `line_time` | `poll test`; lists and problems; the warning about a slow line |

mod bus;
mod failure;
mod line_time;
mod master;
mod plan;
mod poll;
mod status;
mod trial;
mod visit;

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use gatewayd_base::sort::CompactSort;
use gatewayd_base::time::Mono;
use gatewayd_config::SiteConfig;
use gatewayd_config::modbus as config;
use gatewayd_documents::{PollStatus, PollTest};

use bus::Bus;
pub use line_time::warnings;
use plan::Plan;
use poll::Poll;
pub use status::{Trouble, TroubleKind};
use trial::Trial;

/// One connection to a bus, or one opening of its serial port. A number is never used again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct LinkId(u64);

/// Names a test until its result comes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TestId(u64);

/// What each call needs to know of the gateway.
#[derive(Clone, Copy, Debug)]
pub struct Context {
    pub now: Mono,
    /// Too much waits for the flash, so no further unit is read.
    pub is_held_back: bool,
}

/// A request to the driver. Requests are carried out in order.
#[derive(Debug)]
pub enum BusOutput {
    /// Connect, or open the port; answer with [`LinkEvent::Opened`] or [`LinkEvent::Ended`].
    Open {
        link: LinkId,
        bus: config::Bus,
    },
    Send {
        link: LinkId,
        frame: Vec<u8>,
    },
    Close {
        link: LinkId,
    },
    Tested {
        test: TestId,
        result: Box<PollTest>,
    },
}

/// What the driver reports of a link.
#[derive(Clone, Copy, Debug)]
pub enum LinkEvent<'a> {
    Opened,
    Received(&'a [u8]),
    /// It could not be opened, or is gone, for this reason.
    Ended(&'a str),
}

/// The values of one unit, for the caller to publish.
#[derive(Debug)]
pub struct Reading {
    /// `poll.NAME`.
    pub publisher: Rc<str>,
    pub topic: Rc<str>,
    pub body: Vec<u8>,
}

/// Why a test does not begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TestRefused {
    NoSuchPoll,
    NoSuchField,
    /// Unit 0 of an RTU bus.
    Broadcast,
    /// Another test runs on the bus.
    UnderWay,
}

/// What all buses have produced, and the caller has not taken yet.
#[derive(Debug, Default)]
struct Outbox {
    outputs: VecDeque<BusOutput>,
    readings: VecDeque<Reading>,
    last_number: u64,
}

impl Outbox {
    /// A number for a link or a test.
    const fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }
}

/// All buses of a gateway with their polls. Without any, it has no deadline and no output.
#[derive(Debug, Default)]
pub struct Buses {
    /// Only those that have a poll.
    buses: Vec<Bus>,
    /// The plans of the polls that publish on each topic.
    by_topic: BTreeMap<Rc<str>, Vec<Rc<Plan>>>,
    outbox: Outbox,
}

impl Buses {
    /// Takes the settings of a start or a reload. An unchanged bus keeps its link, and an unchanged poll its schedule
    /// and its counts.
    pub fn configure(&mut self, context: Context, config: &SiteConfig, gateway_id: &str) {
        let mut earlier = std::mem::take(&mut self.buses);
        for (name, settings) in config.buses.iter() {
            let own = config.polls.iter().filter(|(_, poll)| poll.bus == name);
            let polls: Vec<Poll> =
                own.map(|(name, poll)| Poll::new(name, poll, config, gateway_id)).collect();
            if polls.is_empty() {
                continue;
            }
            let same = earlier.iter().position(|bus| bus.name == name && bus.master.config == *settings);
            let mut bus = same.map_or_else(|| Bus::new(context.now, name, settings), |at| earlier.remove(at));
            bus.set_polls(context.now, polls);
            self.buses.push(bus);
        }
        for bus in earlier {
            bus.close(&mut self.outbox);
        }
        self.by_topic.clear();
        for poll in self.buses.iter().flat_map(|bus| &bus.polls) {
            for unit in &poll.units {
                self.by_topic.entry(Rc::clone(&unit.topic)).or_default().push(Rc::clone(&poll.plan));
            }
        }
    }

    /// Closes all links, and ends all polls and tests.
    pub fn shut_down(&mut self) {
        for bus in self.buses.drain(..) {
            bus.close(&mut self.outbox);
        }
    }

    /// Takes an event of a link. One of a link that was closed is ignored.
    pub fn handle(&mut self, context: Context, link: LinkId, event: LinkEvent<'_>) {
        if let Some(bus) = self.buses.iter_mut().find(|bus| bus.master.link_id() == Some(link)) {
            bus.handle(context, event, &mut self.outbox);
        }
    }

    /// When [`Buses::advance`] has something to do.
    #[must_use]
    #[inline]
    pub fn poll_timeout(&self, is_held_back: impl Fn() -> bool) -> Option<Mono> {
        let deadline =
            |bus: &Bus| if bus.is_held_back && !is_held_back() { Mono::ZERO } else { bus.deadline() };
        self.buses.iter().map(deadline).min()
    }

    /// Does what is due.
    pub fn advance(&mut self, context: Context) {
        for bus in &mut self.buses {
            if bus.is_held_back || bus.deadline() <= context.now {
                bus.advance(context, &mut self.outbox);
            }
        }
    }

    #[inline]
    pub fn poll_output(&mut self) -> Option<BusOutput> {
        self.outbox.outputs.pop_front()
    }

    pub fn poll_reading(&mut self) -> Option<Reading> {
        self.outbox.readings.pop_front()
    }

    /// Begins to test a poll on one unit, by default its first, with one field or all. The result comes as
    /// [`BusOutput::Tested`].
    ///
    /// # Errors
    /// Why it does not begin.
    pub fn test(
        &mut self,
        context: Context,
        name: &str,
        unit: Option<u8>,
        field: Option<&str>,
    ) -> Result<TestId, TestRefused> {
        for bus in &mut self.buses {
            let Some(poll) = bus.polls.iter().find(|poll| poll.name == name) else { continue };
            if field.is_some_and(|field| !poll.config.fields.contains_key(field)) {
                return Err(TestRefused::NoSuchField);
            }
            if unit == Some(0) && bus.master.config.url.is_rtu() {
                return Err(TestRefused::Broadcast);
            }
            if bus.trial.is_some() {
                return Err(TestRefused::UnderWay);
            }
            let id = TestId(self.outbox.next_number());
            bus.trial = Some(Trial::new(context.now, id, poll, unit, field));
            bus.advance(context, &mut self.outbox);
            return Ok(id);
        }
        Err(TestRefused::NoSuchPoll)
    }

    /// All polls, by name.
    #[must_use]
    pub fn status(&self, now: Mono) -> Vec<PollStatus> {
        let mut all: Vec<_> = self.buses.iter().flat_map(|bus| status::of_polls(now, bus)).collect();
        all.compact_sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    /// Each bus, and whether the last attempt to open it has succeeded.
    pub fn reachability(&self) -> impl Iterator<Item = (&str, bool)> {
        self.buses.iter().map(|bus| (bus.name.as_str(), bus.master.outage().is_none()))
    }

    /// What keeps polls from reading all their values.
    #[must_use]
    pub fn troubles(&self, now: Mono) -> Vec<Trouble> {
        self.buses.iter().flat_map(|bus| status::troubles(now, bus)).collect()
    }

    /// The fields on `topic` that have a unit of measure, each with that unit.
    pub fn units_of_measure(&self, topic: &str) -> impl Iterator<Item = (&str, &str)> + use<'_> {
        let slots = self.by_topic.get(topic).into_iter().flatten().flat_map(|plan| &plan.slots);
        slots.filter_map(|slot| Some((slot.name.as_str(), slot.field.unit.as_deref()?)))
    }

    /// The topics on which polls publish.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        self.by_topic.keys().map(|topic| &**topic)
    }
}
