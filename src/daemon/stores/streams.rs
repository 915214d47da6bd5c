//! Pages for stream readers: a task for each request waits for the series thread.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use tokio::task::AbortHandle;

use crate::core::Core;
use crate::spawn::spawn_local;
use gatewayd_gateway::{deliver_page, page_requests};
use gatewayd_protocols::stream::{PageRequest, ReaderId};
use gatewayd_series::{QueryError, StreamPage, StreamStart};

/// The tasks that wait for new readings: the latest one for each tail that readers share.
#[derive(Debug, Default)]
pub(crate) struct PageTasks(RefCell<BTreeMap<ReaderId, AbortHandle>>);

impl PageTasks {
    /// Starts a task for each new request of a reader, and ends the tasks that nobody waits for.
    pub fn serve(&self, core: &Rc<Core>) {
        while let Some(name) = core.gateway_mut().take_hidden_collection() {
            tracing::warn!(
                %name,
                "a new queue has the name of a collection; only consumers with a stream offset or filter still read \
                 the collection"
            );
        }
        for (reader, request) in page_requests(&mut core.gateway_mut()) {
            let mut tasks = self.0.borrow_mut();
            if let Some(request) = request {
                let waits = request.waits;
                let task = spawn_local(fetch(Rc::clone(core), reader, request));
                tasks.extend(waits.then(|| (reader, task.abort_handle())));
            } else if let Some(task) = tasks.remove(&reader) {
                task.abort();
            }
        }
    }
}

async fn fetch(core: Rc<Core>, reader: ReaderId, request: PageRequest) {
    if let Some(delay) = request.delay {
        tokio::time::sleep(delay).await;
    }
    // Only a follower asks for a page of its own without a limit.
    let is_follower = !request.waits && request.query.limit.is_none();
    let answer = core.series().read_stream(request.query, request.start, request.waits).await;
    let page = match (answer, request.start) {
        // Limits may follow a database that is deleted or not yet written, and their timers must go on.
        (Err(QueryError::NoCollection(_)), StreamStart::Offset(next)) if is_follower => {
            Some(StreamPage { next, caught_up: true, ..StreamPage::default() })
        }
        // The series thread logs its own failures.
        (answer, _) => answer.ok(),
    };
    core.with_gateway(|gateway, now| deliver_page(gateway, now, reader, page));
}
