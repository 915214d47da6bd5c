//! The series thread while `series.redb` has not opened yet. It tries again with growing pauses, fails every
//! flush, and keeps the readings for the store. The broker's bounds on waiting readings apply to them.
#![expect(clippy::disallowed_methods, reason = "the next attempt is due by the monotonic clock")]

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, mpsc};
use std::time::Instant;

use tokio::sync::mpsc as to_core;

use super::errors::RequestError;
use super::series_inbox::Inbox;
use super::series_opening::ClosedSeries;
use super::series_thread::{PAUSE_MAX, PAUSE_MIN, Request, SeriesAnswer};
use gatewayd_gateway::SeriesRequest;
use gatewayd_ingest::{Collector, Taken};
use gatewayd_series::{QueryError, SeriesStore};
use gatewayd_store::StoreError;

/// The state of the series thread without a store.
pub(super) struct Standby<'a> {
    closed: Box<ClosedSeries>,
    collector: &'a mut Collector,
    answers: &'a to_core::Sender<SeriesAnswer>,
    /// The readings of each collection, oldest first.
    readings: BTreeMap<Arc<str>, VecDeque<Taken>>,
    /// The request to correct estimated times, which comes once at most.
    correction: Option<SeriesRequest>,
}

impl<'a> Standby<'a> {
    pub const fn new(
        closed: Box<ClosedSeries>,
        collector: &'a mut Collector,
        answers: &'a to_core::Sender<SeriesAnswer>,
    ) -> Self {
        Self { closed, collector, answers, readings: BTreeMap::new(), correction: None }
    }

    /// Answers requests until the store opens. Returns it with what it has to catch up on, or `None` when the
    /// gateway stops first.
    pub fn serve(mut self, requests: &Inbox<Request>) -> Option<(SeriesStore, Vec<SeriesRequest>)> {
        let mut pause = PAUSE_MIN;
        let store = loop {
            let due = Instant::now() + pause;
            while let Some(left) = due.checked_duration_since(Instant::now()) {
                match requests.recv_timeout(left) {
                    Ok(Request::Close) => {
                        self.answer(SeriesAnswer::Closed(Ok(())));
                        return None;
                    }
                    Ok(request) => self.handle(request),
                    Err(mpsc::RecvTimeoutError::Timeout) => break,
                    Err(mpsc::RecvTimeoutError::Disconnected) => return None,
                }
            }
            if let Some(store) = self.try_open() {
                break store;
            }
            pause = (pause * 2).min(PAUSE_MAX);
        };
        let takes = self.readings.into_values().flatten().map(SeriesRequest::Take);
        Some((store, self.correction.into_iter().chain(takes).collect()))
    }

    fn try_open(&mut self) -> Option<SeriesStore> {
        let (store, found) = self.closed.opener.attempt();
        if !found.damage.is_empty() {
            self.answer(SeriesAnswer::Damaged(found.damage));
        }
        match store {
            Ok(store) => {
                tracing::info!("the collections are open");
                self.answer(SeriesAnswer::Opened);
                Some(store)
            }
            Err(error) => {
                self.answer(SeriesAnswer::NotOpened(error.to_string()));
                self.closed.error = error;
                None
            }
        }
    }

    fn handle(&mut self, request: Request) {
        let refusal = || RequestError::Store(StoreError::NotOpen);
        let query_refusal = || QueryError::Store(StoreError::NotOpen);
        match request {
            Request::Series(requests) => requests.into_iter().for_each(|request| self.act(request)),
            Request::Reconfigure(routes, rules, defaults, _) => {
                self.collector.set_routes(routes);
                self.closed.opener.options.collections = rules;
                self.closed.opener.defaults = defaults;
            }
            Request::Admit(name, _, reply) => {
                // Only the file knows how many collections exist without configuration.
                let is_configured = self.closed.opener.options.collections.contains_key(&name);
                drop(reply.send(if is_configured { Ok(None) } else { Err(refusal()) }));
            }
            Request::Stream(read) => drop(read.reply.send(Err(query_refusal()))),
            Request::Snapshot(_, reply) => drop(reply.send(Err(query_refusal()))),
            Request::Delete(_, reply) => drop(reply.send(Err(refusal()))),
            Request::Copy(_, reply) => drop(reply.send(Err(refusal()))),
            // The other callers take a closed channel to mean that there is nothing to show.
            _ => {}
        }
    }

    fn act(&mut self, request: SeriesRequest) {
        match request {
            SeriesRequest::Take(taken) => {
                self.readings.entry(Arc::clone(&taken.collection)).or_default().push_back(taken);
            }
            SeriesRequest::Forget { collection, before } => {
                if let Some(readings) = self.readings.get_mut(&collection) {
                    readings.drain(..readings.partition_point(|taken| taken.sequence < before));
                }
            }
            SeriesRequest::Flush { .. } => self.answer(SeriesAnswer::Failing(self.closed.error.to_string())),
            SeriesRequest::Correct { .. } => self.correction = Some(request),
            // The first flush removes what is too old, and so does the next trim.
            SeriesRequest::Trim { .. } => {}
        }
    }

    fn answer(&self, answer: SeriesAnswer) {
        drop(self.answers.blocking_send(answer));
    }
}
