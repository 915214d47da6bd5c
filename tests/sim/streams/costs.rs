//! What many readers cost others, in counted work: requests to the stores, and readers and records looked at.

use gatewayd_base::message::Assurance;
use gatewayd_base::time::Mono;
use gatewayd_codec::amqp091::FieldValue;
use gatewayd_protocols::stream::{PageRequest, ReaderId};
use gatewayd_series::StreamStart;

use super::Site;
use super::declared::{STREAM, TYPE};
use super::publisher::Publisher;
use super::reader::Reader;
use crate::series::COLLECTION;

const CROWD: u16 = 200;
/// One step, and the largest page that may end it.
const STEP_WORK_MAX: u64 = 2048 + 1024;

/// A site without misfortune, whose driver counts.
struct Counted {
    site: Site,
    publisher: Publisher,
    /// `None` for the collection.
    stream: Option<&'static str>,
    /// The requests that wait for a new reading.
    waiting: Vec<(ReaderId, PageRequest)>,
    /// The pages and chunks that the stores have read, and the most that they were asked for at once.
    reads: u64,
    asked_max: usize,
    step_work_max: u64,
}

impl Counted {
    fn new(stream: Option<&'static str>, memory_max: u64) -> Self {
        let mut site = Site::with(1, |plan| {
            plan.backlog_bytes_max = 8 << 20;
            plan.gateway_bytes_max = 8 << 20;
            let policy = &mut plan.policy;
            policy.queue_bounds.messages_max = 100_000;
            policy.queue_bounds.bytes_max = 64 << 20;
            policy.queues_max = 1000;
            policy.memory_max = memory_max;
            policy.flash_quota_bytes = if stream.is_some() { 200_000 } else { u64::MAX };
            policy.flash_bytes_per_day = None;
        });
        site.readers.clear();
        let publisher = Publisher::new(STREAM, &[TYPE]);
        Self { site, publisher, stream, waiting: Vec::new(), reads: 0, asked_max: 0, step_work_max: 0 }
    }

    /// Publishes to the stream or the collection, and waits for the acknowledgements.
    fn write(&mut self, count: u32, bytes: usize) {
        for _ in 0..count {
            let Site { machine, now, published, .. } = &mut self.site;
            if self.stream.is_some() {
                self.publisher.publish(&mut machine.gateway, *now, *published, bytes);
                *published += 1;
            } else {
                self.site.publish(Assurance::AtLeastOnce, bytes);
            }
            if self.site.published.is_multiple_of(20) {
                self.store();
            }
        }
        self.store();
    }

    /// The row log and the series store write, and nothing is done for readers.
    fn store(&mut self) {
        for _ in 0..3 {
            self.site.round();
            self.site.store_step();
            self.site.machine.series_step(&mut self.site.trace, self.site.now);
            if self.site.readers.is_empty() {
                self.serve();
            }
        }
        self.site.round();
        self.publisher.read(&mut self.site.machine.gateway, self.site.now);
    }

    fn acknowledged(&self) -> usize {
        self.site.acknowledged.len() + self.publisher.confirmed.len()
    }

    fn add_readers(&mut self, count: u16, reader: Reader) {
        self.site.readers.push(Reader { stream: self.stream, twins: count - 1, ..reader });
    }

    /// Does one step of the gateway, and one read in each store.
    fn serve(&mut self) {
        let work = self.site.machine.gateway.stream_work();
        self.site.pass(1);
        self.step_work_max = self.step_work_max.max(self.site.machine.gateway.stream_work() - work);
        self.site.round();
        let end = StreamStart::Offset(self.site.store().stream_end(COLLECTION));
        let requests = self.waiting.drain(..).chain(self.site.requests.drain(..));
        let (waiting, due): (Vec<_>, Vec<_>) =
            requests.partition(|(_, request)| request.waits && request.start == end);
        self.waiting = waiting;
        self.asked_max = self.asked_max.max(due.iter().filter(|(_, request)| !request.waits).count());
        for (id, request) in due {
            self.reads += 1;
            let page = self.site.read_page(&request);
            let Site { machine, now, .. } = &mut self.site;
            let work = machine.gateway.stream_work();
            gatewayd_gateway::deliver_page(&mut machine.gateway, *now, id, page);
            self.step_work_max = self.step_work_max.max((machine.gateway.stream_work() - work) / 2);
        }
        self.site.backlog_step();
        self.reads += std::mem::take(&mut self.site.machine.read_back);
    }

    /// Serves the readers for so many steps, and as long as any gets something.
    fn run(&mut self, steps: u32) {
        let mut quiet = 0;
        while quiet < steps {
            quiet += 1;
            self.serve();
            for reader in &mut self.site.readers {
                if reader.read(&mut self.site.machine.gateway, self.site.now) {
                    quiet = 0;
                }
            }
        }
    }

    /// A crowd that has had the one message that there is.
    fn with_crowd(stream: Option<&'static str>) -> Self {
        let mut counted = Self::new(stream, 64 << 20);
        counted.write(1, 100);
        counted.add_readers(CROWD, Reader { credit: 10, ..Reader::default() });
        counted.run(50);
        assert_eq!(counted.site.readers[0].seen.len(), usize::from(CROWD));
        counted
    }
}

const BOTH_KINDS: [Option<&str>; 2] = [None, Some(STREAM)];

#[test]
fn thirty_readers_that_never_acknowledge_leave_room_for_a_queue_and_a_healthy_reader() {
    const MEMORY_MAX: u64 = 4 << 20;
    for stream in BOTH_KINDS {
        let mut counted = Counted::new(stream, MEMORY_MAX);
        counted.write(400, 1000);
        let before = counted.site.machine.gateway.broker().status().memory_bytes;
        counted.add_readers(30, Reader { credit: 1000, is_stalled: true, ..Reader::default() });
        counted.run(50);
        let held = counted.site.machine.gateway.broker().status().memory_bytes.saturating_sub(before);
        assert!((MEMORY_MAX / 16..=MEMORY_MAX / 3).contains(&held), "{stream:?}: they hold {held} bytes");

        let reads = counted.reads;
        (0..10).for_each(|_| counted.site.pass(1000));
        counted.run(50);
        assert_eq!(counted.reads, reads, "{stream:?}: nothing is read for a reader without room");

        let mut orders =
            Publisher::new("orders", &[("x-overflow", FieldValue::LongString(b"reject-publish"))]);
        (0..5).for_each(|number| {
            orders.publish(&mut counted.site.machine.gateway, counted.site.now, number, 1000)
        });
        counted.store();
        orders.read(&mut counted.site.machine.gateway, counted.site.now);
        assert_eq!(orders.confirmed.len(), 5, "{stream:?}");

        counted.add_readers(1, Reader { credit: 100, ..Reader::default() });
        counted.run(50);
        assert!(counted.site.readers[1].seen.iter().map(|seen| seen.number).eq(0..400), "{stream:?}");
    }
}

#[test]
fn a_publisher_waits_for_at_most_one_page_of_two_hundred_readers_that_catch_up() {
    const STORED: u32 = 60;
    for stream in BOTH_KINDS {
        let mut counted = Counted::new(stream, 64 << 20);
        counted.write(STORED, 2000);
        counted.add_readers(CROWD, Reader { credit: 100, ..Reader::default() });
        counted.site.readers[0].read(&mut counted.site.machine.gateway, counted.site.now);
        (0..40).for_each(|_| counted.serve());

        let reads = counted.reads;
        counted.site.machine.gateway.want_series_flush();
        counted.write(1, 400);
        assert_eq!(counted.acknowledged(), STORED as usize + 1, "{stream:?}");
        assert!(!counted.site.machine.gateway.is_series_flushing() && counted.reads == reads);

        counted.run(50);
        assert_eq!(
            counted.site.readers[0].seen.len(),
            usize::from(CROWD) * (STORED as usize + 1),
            "{stream:?}"
        );
        let Counted { reads, asked_max, step_work_max, .. } = counted;
        assert!((u64::from(CROWD)..5 * u64::from(CROWD)).contains(&reads), "{stream:?}: {reads} reads");
        assert!(asked_max <= 1 && step_work_max <= STEP_WORK_MAX, "{stream:?}: {asked_max}, {step_work_max}");
    }
}

#[test]
fn two_hundred_idle_readers_add_nothing_to_other_work() {
    for stream in BOTH_KINDS {
        let mut counted = Counted::with_crowd(stream);
        let before = (counted.site.machine.gateway.stream_work(), counted.reads);
        let mut orders = Publisher::new("orders", &[]);
        for number in 0..100 {
            orders.publish(&mut counted.site.machine.gateway, counted.site.now, number, 100);
            counted.store();
            counted.serve();
            assert_ne!(counted.site.machine.gateway.poll_timeout(), Some(Mono::ZERO));
        }
        orders.read(&mut counted.site.machine.gateway, counted.site.now);
        assert_eq!(orders.confirmed.len(), 100);
        assert_eq!((counted.site.machine.gateway.stream_work(), counted.reads), before, "{stream:?}");
        assert_eq!(counted.waiting.len(), usize::from(stream.is_none()), "all wait with one request");
    }
}

#[test]
fn two_hundred_readers_at_the_end_share_one_read_and_one_copy_of_a_message() {
    for stream in BOTH_KINDS {
        let mut counted = Counted::with_crowd(stream);
        let work = counted.site.machine.gateway.stream_work();
        let reads = counted.reads;
        let memory = counted.site.machine.gateway.broker().status().memory_bytes;
        counted.write(1, 10_000);
        (0..5).for_each(|_| counted.serve());
        let added = counted.site.machine.gateway.broker().status().memory_bytes - memory;
        assert!(added < 50_000, "{stream:?}: {added} bytes");

        counted.run(5);
        assert_eq!(counted.site.readers[0].seen.len(), 2 * usize::from(CROWD), "{stream:?}");
        assert_eq!(counted.reads - reads, u64::from(stream.is_none()), "a declared stream has it in memory");
        let work = counted.site.machine.gateway.stream_work() - work;
        assert!(work <= 4 * u64::from(CROWD), "{stream:?}: {work}");
    }
}
