//! A central gateway whose disk fails while it reads batches. The remote queue keeps whatever is not acknowledged.
//!
//! ```text
//! SEEDS=100 cargo test --test sim uplink::full_centre
//! ```

use std::collections::{BTreeSet, VecDeque};

use gatewayd_base::random::Random;
use gatewayd_test_support::driver::Setup;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use super::site::{AMQP, Site};

const CENTRE: &str = "source = []\ndownlink = { queue = 'q', topic_prefix = '', expire = '' }\n\
                      [ingest.readings]\ntopics = ['north/#']\n";

/// The remote queue, whose batches are acknowledged in order.
#[derive(Default)]
struct RemoteQueue {
    unacknowledged: VecDeque<String>,
    /// How many of those batches the connection with this number has been given.
    delivered: (u64, usize),
    readings: u64,
}

impl RemoteQueue {
    fn add_batch(&mut self, lines: u64, padding_bytes: usize) {
        let padding = "x".repeat(padding_bytes);
        let line = |number| {
            format!(r#"{{"id":"{number}","topic":"north/t","time":{{NOW}},"payload":"{number} {padding}"}}"#)
        };
        self.unacknowledged
            .push_back(Vec::from_iter((self.readings..self.readings + lines).map(line)).join("\n"));
        self.readings += lines;
    }

    fn serve(&mut self, site: &mut Site, seconds: u64) {
        for _ in 0..seconds {
            for verdict in site.cloud.verdicts.drain(..) {
                assert_eq!(verdict, "ack");
                self.unacknowledged.pop_front();
                self.delivered.1 -= 1;
            }
            if let Some((_, session)) = &mut site.line {
                let given = if self.delivered.0 == session.number { self.delivered.1 } else { 0 };
                for batch in self.unacknowledged.range(given..) {
                    let batch = batch.replace("{NOW}", &site.world.now.wall.0.to_string());
                    session.deliver("$batch.north.up", &batch, None, None);
                }
                self.delivered = (session.number, self.unacknowledged.len());
            }
            site.pass(1);
        }
    }
}

#[test]
fn readings_that_were_not_acknowledged_are_no_loss() {
    Seeds::new(0..effort(1, 30)).run(|seed| {
        let mut random = Random::new(seed);
        let setup = Setup { expects_damage: true, ..Setup::default() };
        let mut site = Site::with(&format!("{AMQP}{CENTRE}"), setup);
        site.go_online();
        let mut queue = RemoteQueue::default();
        for _ in 0..=random.below(2) {
            // Each burst is more than the collection can hold in memory, and the failure may begin in the middle of it.
            let fails_at = random.below(4);
            for batch in 0..12 {
                if batch == fails_at {
                    queue.serve(&mut site, random.below(2));
                    site.world.disk.set_read_only(true);
                }
                queue.add_batch(20 + random.below(30), 10_000);
            }
            queue.serve(&mut site, 1 + random.below(200));
            site.world.disk.set_read_only(false);
            queue.serve(&mut site, random.below(20));
        }
        queue.serve(&mut site, 120);

        let mut stored = BTreeSet::new();
        let query = site.world.workers.query("readings", |item| {
            let payload = String::from_utf8_lossy(item.payload);
            stored.insert(payload.trim_matches(['"', 'x', ' ']).parse::<u64>().unwrap());
            true
        });
        query.unwrap();
        assert!(queue.unacknowledged.is_empty() && stored.into_iter().eq(0..queue.readings));
        assert_eq!(site.world.gateway.broker().loss_receipts().next(), None);
    });
}
