//! The rules' side of the driver: their turn, their queries, and the pages that their followers ask for.

use std::collections::BTreeMap;

use gatewayd_base::time::Now;
use gatewayd_gateway::Gateway;
use gatewayd_protocols::stream::{PageRequest, ReaderId};
use gatewayd_series::{SeriesStore, StreamStart};

/// The requests for pages that have no answer yet.
#[derive(Default)]
pub struct RuleDriver {
    requests: BTreeMap<ReaderId, PageRequest>,
    /// No page is answered while this is set, as when the series thread is busy.
    pub is_stalled: bool,
}

impl RuleDriver {
    /// Gives the rules their turn, and runs their job at once. True when they had one.
    pub fn run(gateway: &mut Gateway, store: &SeriesStore, now: Now) -> bool {
        let Some(job) = gateway.run_rules(now) else { return false };
        let result = job.run(&mut &*store).map_err(|error| error.to_string());
        gateway.summarised(now, job.ticket, result);
        true
    }

    /// Answers the requests for pages that need not wait. True when there was one.
    pub fn serve(&mut self, gateway: &mut Gateway, store: &mut SeriesStore, now: Now) -> bool {
        if gateway.rules().is_idle() {
            return false;
        }
        for (reader, request) in gateway.stream_requests() {
            self.requests.remove(&reader);
            self.requests.extend(request.map(|request| (reader, request)));
        }
        let is_stalled = self.is_stalled;
        let before = self.requests.len();
        self.requests.retain(|reader, request| {
            if is_stalled {
                return true;
            }
            let page = store.read_stream(&request.query, request.start).expect("the disk can be read");
            if request.waits && page.caught_up && page.readings.is_empty() && !page.skipped {
                request.start = StreamStart::Offset(page.next);
                return true;
            }
            gateway.stream_answered(now, *reader, Some(page));
            false
        });
        self.requests.len() < before
    }
}
