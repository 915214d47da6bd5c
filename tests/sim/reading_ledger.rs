//! The exact ledger of readings: acknowledged = stored + repeats + in receipts, for each of several collections.
//!
//! Devices send readings with their own times to so many series that flushes stage them. Syncs and flushes are
//! slow at random. A seed has either flushes that fail for a while, or resends and power cuts: together they would
//! let a resend store a reading that a receipt has counted, which is right but no longer one equation.

use std::collections::BTreeSet;
use std::time::Duration;

use gatewayd_config::Collection;
use gatewayd_ingest::route::{Filter, Path, Route};
use gatewayd_test_support::disk::Random;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::{Seeds, is_replay};

const COLLECTIONS: u64 = 3;
const TOPICS: u64 = 40;

/// A reading that only its number tells from others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Sample {
    collection: u64,
    number: u64,
    bytes: usize,
}

/// The sums of the ledger, over all collections.
#[derive(Clone, Copy, Debug)]
struct Sums {
    acknowledged: u64,
    stored: u64,
    repeats: u64,
    in_receipts: u64,
}

struct Site {
    world: World,
    random: Random,
    flushes_fail: bool,
    /// The readings in the order in which they were sent in this life of the gateway, which is also the order
    /// of their acknowledgements.
    sent: Vec<Sample>,
    acknowledgements: usize,
    acknowledged: BTreeSet<Sample>,
    made: u64,
}

impl Site {
    fn new(seed: u64) -> Self {
        let route = |number| Route {
            name: format!("c{number}"),
            filters: Filter::parse(&format!("c{number}/#")).into_iter().collect(),
            collection: format!("c{number}"),
            time: vec![Path::name("ts")],
            ..Route::default()
        };
        let world = World::new(Setup::with(|setup| {
            setup.config.routes = (0..COLLECTIONS).map(route).collect();
            let table = |number| (format!("c{number}"), Collection::default());
            setup.config.collections = (0..COLLECTIONS).map(table).collect();
            setup.store.gateway_bytes_max = 1 << 20;
            setup.seed = seed;
            setup.series = true;
        }));
        let acknowledged = BTreeSet::new();
        let random = Random::new(seed);
        Self {
            world,
            random,
            flushes_fail: seed % 2 == 1,
            sent: Vec::new(),
            acknowledgements: 0,
            acknowledged,
            made: 0,
        }
    }

    fn send(&mut self, sample: Sample) {
        if !self.world.is_connected("p") {
            self.world.send("p", "CONNECT client=p clean=1");
        }
        let Sample { collection, number, bytes } = sample;
        self.sent.push(sample);
        let payload = format!(r#"{{\"ts\": 1772366400, \"n\": {number}, \"f\": \"{}\"}}"#, "x".repeat(bytes));
        let topic = format!("c{collection}/{}", number % TOPICS);
        self.world
            .queue("p", &format!("PUBLISH topic={topic} qos=1 id={} payload=\"{payload}\"", self.sent.len()));
    }

    /// Sends readings while syncs and flushes stall and go on.
    fn work(&mut self, readings: u64) {
        for _ in 0..readings {
            let bytes = if self.random.one_in(50) { 80_000 } else { self.random.below(1500) };
            let bytes = usize::try_from(bytes).expect("it is small");
            let sample = Sample { collection: self.random.below(COLLECTIONS), number: self.made, bytes };
            self.made += 1;
            self.send(sample);
            if !self.flushes_fail && self.random.one_in(5) {
                let earlier = self.random.below(self.sent.len() as u64);
                self.send(self.sent[usize::try_from(earlier).expect("it is small")]);
            }
            match self.random.below(12) {
                0 => self.world.hold(),
                1..=3 => self.world.release(),
                4 => self.world.hold_series = true,
                5 | 6 => self.world.hold_series = false,
                7 => self.world.refuse_flushes(self.flushes_fail && !self.random.one_in(4)),
                _ => self.world.pass(Duration::from_millis(self.random.below(300))),
            }
        }
    }

    fn take_acknowledgements(&mut self) {
        self.acknowledgements += self.world.lines().iter().filter(|line| line.contains("PUBACK")).count();
        self.acknowledged.extend(&self.sent[..self.acknowledgements]);
    }

    /// Cuts the power. Returns the readings that were not acknowledged.
    fn cut_power(&mut self) -> Vec<Sample> {
        self.take_acknowledgements();
        let unacknowledged = self.sent.split_off(self.acknowledgements);
        self.sent.clear();
        self.acknowledgements = 0;
        self.world.cut_power();
        unacknowledged
    }

    /// Lets everything come to rest, and checks each collection against the readings that were acknowledged.
    fn balance(&mut self) -> Sums {
        self.world.hold_series = false;
        self.world.refuse_flushes(false);
        self.world.release();
        self.world.pass(Duration::from_secs(70));
        self.take_acknowledgements();
        assert_eq!(self.acknowledgements, self.sent.len());
        let repeats = self.world.workers.series_store().counters().repeated;
        let mut sums = Sums { acknowledged: self.sent.len() as u64, stored: 0, repeats, in_receipts: 0 };
        for collection in 0..COLLECTIONS {
            let name = format!("c{collection}");
            let found = self.world.workers.readings(&name);
            let stored: BTreeSet<u64> = found.iter().filter_map(|reading| reading["n"].as_u64()).collect();
            assert_eq!(stored.len(), found.len(), "{name} has a reading twice");
            let own = self.acknowledged.iter().filter(|sample| sample.collection == collection);
            let missing = own.filter(|sample| !stored.contains(&sample.number)).count() as u64;
            let receipts = self.world.gateway.broker().loss_receipts();
            let admitted: u64 = receipts.filter(|receipt| *receipt.queue == name).map(|of| of.messages).sum();
            assert_eq!(missing, admitted, "{name}");
            sums.stored += found.len() as u64;
            sums.in_receipts += admitted;
        }
        sums
    }
}

#[test]
fn acknowledged_readings_are_stored_or_repeats_or_in_receipts_exactly() {
    let mut lost = 0;
    let mut repeats = 0;
    Seeds::new(0..effort(4, 24)).run(|seed| {
        let mut site = Site::new(seed);
        let mut unacknowledged = Vec::new();
        for life in 0..2 {
            let before = site.balance();
            unacknowledged.drain(..).for_each(|sample| site.send(sample));
            site.work(120);
            let after = site.balance();
            let accounted = |sums: Sums| sums.stored + sums.repeats + sums.in_receipts;
            assert_eq!(after.acknowledged, accounted(after) - accounted(before), "seed {seed}, life {life}");
            assert!(site.flushes_fail || after.in_receipts == 0, "seed {seed}");
            lost += after.in_receipts;
            repeats += after.repeats;
            site.work(if site.flushes_fail { 0 } else { 40 });
            unacknowledged = site.cut_power();
        }
    });
    assert!(is_replay() || (lost > 0 && repeats > 0), "{lost} were lost and {repeats} repeated");
}
