//! The thread that owns the series store. It takes readings, flushes them, gives queries their snapshots, and
//! feeds followers.
//!
//! A failed flush is reported to the gateway, which asks for it again. A failed opening of the file and a
//! failed correction of times are retried here, with growing pauses, while other requests are served. A query
//! runs on a thread of its own and asks this one only for snapshots.
#![expect(
    clippy::disallowed_methods,
    reason = "what failed is tried again when it is due, by the monotonic clock"
)]

use std::collections::BTreeMap;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::mpsc as to_core;
use tokio::sync::oneshot;

use super::errors::{PieceError, RequestError};
use super::removals::ProposedLimits;
use super::series_inbox::{BusyWatch, Inbox};
use super::series_opening::OpenedSeries;
use super::series_standby::Standby;
use gatewayd_base::units::DAY;
use gatewayd_config::Config;
use gatewayd_documents::{Collection, LatestReading, Page};
use gatewayd_gateway::{SeriesRequest, collection_rules, default_limits};
use gatewayd_http::metrics::SeriesFigures;
use gatewayd_ingest::last_values::Latest;
use gatewayd_ingest::route::Route;
use gatewayd_ingest::{Collector, Taken, overview};
use gatewayd_series::copy::CopyPage;
use gatewayd_series::{
    DefaultLimits, Query, QueryError, Reading, Removal, Rules, SeriesStore, Snapshot, StreamPage,
    StreamStart, put_json, wants,
};
use gatewayd_store::StoreError;

/// The first pause before a retry. It doubles up to [`PAUSE_MAX`].
pub(super) const PAUSE_MIN: Duration = Duration::from_millis(200);
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The time within which a query must get its snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest time for which the thread pauses while a backup copies the rest of the row log.
const HOLD_MAX: Duration = Duration::from_secs(60);
/// The most pieces of an answer that wait for a slow reader.
pub(crate) const PIECES_MAX: usize = 4;
/// The most readings that wait for a slow follower. Further ones are left out.
const FOLLOWED_MAX: usize = 1024;

/// A piece of an answer, or why it ends.
pub(in crate::net) type Piece = Result<Vec<u8>, PieceError>;

pub(super) enum Request {
    /// A collection, and the time at which the write for it arrives.
    Admit(Box<str>, i64, oneshot::Sender<Result<Option<i64>, RequestError>>),
    Stream(Box<StreamRead>),
    Series(Vec<SeriesRequest>),
    Snapshot(Box<Query>, mpsc::SyncSender<Result<Option<Snapshot>, QueryError>>),
    Follow(Box<Query>, to_core::Sender<Piece>),
    /// New routes, and how long and how much of each collection is kept.
    Reconfigure(Vec<Route>, BTreeMap<Box<str>, Rules>, DefaultLimits, oneshot::Sender<Vec<String>>),
    Preview(ProposedLimits, oneshot::Sender<Vec<String>>),
    Overview(String, oneshot::Sender<Option<Collection>>),
    Latest(Latest, oneshot::Sender<Option<Page<LatestReading>>>),
    Figures(oneshot::Sender<SeriesFigures>),
    Delete(Box<Query>, oneshot::Sender<Result<u64, RequestError>>),
    Copy(SeriesStep, oneshot::Sender<Result<CopyPage, RequestError>>),
    Close,
}

/// A step of a copy of the collections.
#[derive(Debug)]
pub(in crate::net) enum SeriesStep {
    Begin,
    /// Copies a page of about this many bytes.
    Next(usize),
    /// Copies the rest. The thread then pauses until the channel gets a message or is closed.
    Last(mpsc::Receiver<()>),
    /// Ends the copy, whether it is complete or not.
    End,
}

/// What the series thread reports to the core thread.
#[derive(Debug)]
pub(in crate::net) enum SeriesAnswer {
    /// The store that did not open at the start is open now.
    Opened,
    /// Another attempt to open it has failed.
    NotOpened(String),
    /// A flush is synced, with the transaction of this number or an earlier one.
    Flushed(u64),
    Failing(String),
    Damaged(Vec<String>),
    Removed(Vec<Removal>),
    /// Bytes that went to the flash since the last such answer.
    Written(u64),
    Closed(Result<(), StoreError>),
}

/// The core thread's handle on the series thread.
#[derive(Clone, Debug)]
pub(in crate::net) struct SeriesThread {
    requests: mpsc::Sender<Request>,
    watch: BusyWatch,
}

impl SeriesThread {
    /// Moves the store to a thread of its own.
    ///
    /// # Errors
    /// When the system makes no thread.
    pub fn start(series: OpenedSeries) -> std::io::Result<(Self, to_core::Receiver<SeriesAnswer>)> {
        // The requests in this channel are bounded by what the broker's queues for collections may hold.
        let (requests, incoming) = mpsc::channel();
        let (incoming, watch) = Inbox::new(incoming);
        let (answers, outgoing) = to_core::channel(16);
        thread::Builder::new().name("series".into()).spawn(move || run(series, &incoming, answers))?;
        Ok((Self { requests, watch }, outgoing))
    }

    /// How long the thread has been at its present request. It is zero while the thread waits for one.
    pub fn busy_for(&self) -> Duration {
        self.watch.busy_for()
    }

    /// Passes the gateway's requests to the thread.
    pub fn request(&self, requests: Vec<SeriesRequest>) {
        self.send(Request::Series(requests));
    }

    /// Blocks until the thread has made a snapshot. Only a query's own thread may call it.
    pub(super) fn snapshot(&self, query: &Query) -> Result<Option<Snapshot>, QueryError> {
        let (reply, answer) = mpsc::sync_channel(1);
        self.send(Request::Snapshot(Box::new(query.clone()), reply));
        answer.recv_timeout(SNAPSHOT_TIMEOUT).unwrap_or(Err(QueryError::Gone))
    }

    /// Reads a page of a collection as a stream. With `wait`, the answer is delayed until there is a reading
    /// or a gap to report.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub async fn read_stream(
        &self,
        query: Query,
        start: StreamStart,
        wait: bool,
    ) -> Result<StreamPage, QueryError> {
        let (reply, answer) = oneshot::channel();
        self.send(Request::Stream(Box::new(StreamRead { query, start, wait, reply })));
        answer.await.unwrap_or(Err(QueryError::Gone))
    }

    /// Makes a collection for a write, unless it exists, and returns the earliest time that it takes. See
    /// [`SeriesStore::admit`] and [`SeriesStore::earliest_ms`].
    pub async fn admit(&self, collection: &str, arrival_ms: i64) -> Result<Option<i64>, RequestError> {
        let (reply, answer) = oneshot::channel();
        self.send(Request::Admit(collection.into(), arrival_ms, reply));
        answer.await.unwrap_or(Err(RequestError::Stopping))
    }

    /// Streams the readings that match `query` as they arrive, each as a line of JSON.
    pub fn follow(&self, query: Query) -> to_core::Receiver<Piece> {
        let (pieces, outgoing) = to_core::channel(FOLLOWED_MAX);
        self.send(Request::Follow(Box::new(query), pieces));
        outgoing
    }

    /// A collection with its series.
    pub async fn overview(&self, name: String) -> Option<Collection> {
        let (reply, answer) = oneshot::channel();
        self.send(Request::Overview(name, reply));
        answer.await.ok().flatten()
    }

    /// The newest readings of a collection's topics.
    pub async fn latest(&self, latest: Latest) -> Option<Page<LatestReading>> {
        let (reply, answer) = oneshot::channel();
        self.send(Request::Latest(latest, reply));
        answer.await.ok().flatten()
    }

    /// The figures of all collections, for the metrics and the overviews.
    pub async fn figures(&self) -> Option<SeriesFigures> {
        let (reply, answer) = oneshot::channel();
        self.send(Request::Figures(reply));
        answer.await.ok()
    }

    /// Deletes readings by collection, topic, tags and time. Returns how many.
    pub async fn delete(&self, query: Query) -> Result<u64, RequestError> {
        let (reply, answer) = oneshot::channel();
        self.send(Request::Delete(Box::new(query), reply));
        answer.await.unwrap_or(Err(RequestError::Stopping))
    }

    /// Does a step of a copy of the collections, and returns the page that it read.
    pub async fn copy(&self, step: SeriesStep) -> Result<CopyPage, RequestError> {
        let (reply, answer) = oneshot::channel();
        self.send(Request::Copy(step, reply));
        answer.await.unwrap_or(Err(RequestError::Stopping))
    }

    /// Gives the thread new routes and retention rules. It answers with warnings about the readings that they
    /// will remove, or logs those if nobody waits.
    pub fn reconfigure(&self, config: &Config) -> oneshot::Receiver<Vec<String>> {
        let (reply, answer) = oneshot::channel();
        self.send(Request::Reconfigure(
            config.routes.clone(),
            collection_rules(config),
            default_limits(config),
            reply,
        ));
        answer
    }

    /// Warnings about the readings that these limits would remove. `None` while the store is not open.
    pub async fn preview(&self, limits: ProposedLimits) -> Option<Vec<String>> {
        let (reply, answer) = oneshot::channel();
        self.send(Request::Preview(limits, reply));
        answer.await.ok()
    }

    /// Has the file closed; the answer is [`SeriesAnswer::Closed`].
    pub fn close(&self) {
        self.send(Request::Close);
    }

    fn send(&self, request: Request) {
        // The thread lives until it is closed; if it died, the process is about to end.
        drop(self.requests.send(request));
    }
}

/// The series thread: it waits for the store if that is not open yet, and then serves it.
fn run(series: OpenedSeries, requests: &Inbox<Request>, answers: to_core::Sender<SeriesAnswer>) {
    let OpenedSeries { store, mut collector, pending_correction_ms, .. } = series;
    let opened = match store {
        Ok(store) => Some((store, Vec::new())),
        Err(closed) => Standby::new(closed, &mut collector, &answers).serve(requests),
    };
    let Some((store, missed)) = opened else { return };
    let mut worker = SeriesWorker {
        store,
        collector,
        followers: Vec::new(),
        readers: Vec::new(),
        reported_bytes: 0,
        pending_correction_ms,
        retry_at: None,
        pause: PAUSE_MIN,
        answers,
    };
    worker.correct_times();
    missed.into_iter().for_each(|request| worker.act(request));
    worker.serve(requests);
}

/// A reader's request for a page.
pub(super) struct StreamRead {
    query: Query,
    start: StreamStart,
    wait: bool,
    pub reply: oneshot::Sender<Result<StreamPage, QueryError>>,
}

/// The state of the series thread.
struct SeriesWorker {
    store: SeriesStore,
    collector: Collector,
    followers: Vec<(Box<Query>, to_core::Sender<Piece>)>,
    /// Stream readers that have caught up and wait for new readings.
    readers: Vec<StreamRead>,
    /// How many of the written bytes have been reported to the flash budget.
    reported_bytes: u64,
    /// The offset of a correction of estimated times that has not succeeded yet.
    pending_correction_ms: Option<i64>,
    /// When the next retry is due, however many requests come before.
    retry_at: Option<Instant>,
    pause: Duration,
    answers: to_core::Sender<SeriesAnswer>,
}

impl SeriesWorker {
    fn serve(mut self, requests: &Inbox<Request>) {
        loop {
            let request = match self.retry_at.map(|at| at.saturating_duration_since(Instant::now())) {
                None => requests.recv().map_err(|_| mpsc::RecvTimeoutError::Disconnected),
                Some(Duration::ZERO) => Err(mpsc::RecvTimeoutError::Timeout),
                Some(left) => requests.recv_timeout(left),
            };
            match request {
                Ok(Request::Series(requests)) => {
                    requests.into_iter().for_each(|request| self.act(request));
                    self.wake_readers();
                }
                Ok(Request::Admit(name, arrival_ms, reply)) => {
                    let admitted = self.store.admit(&name).map_err(RequestError::TooManyCollections);
                    drop(reply.send(admitted.map(|()| self.store.earliest_ms(&name, arrival_ms))));
                }
                Ok(Request::Stream(read)) => {
                    self.readers.retain(|read| !read.reply.is_closed());
                    self.read_stream(*read);
                }
                Ok(Request::Snapshot(query, reply)) => drop(reply.send(self.store.snapshot(&query))),
                Ok(Request::Preview(limits, reply)) => drop(reply.send(limits.preview(&mut self.store))),
                Ok(Request::Reconfigure(routes, rules, defaults, reply)) => {
                    self.collector.set_routes(routes);
                    log_warnings(self.store.take_warnings());
                    self.store.set_default_limits(defaults);
                    self.store.change_rules(rules);
                    self.retry_if_needed();
                    reply.send(self.store.take_warnings()).unwrap_or_else(log_warnings);
                }
                Ok(Request::Follow(query, pieces)) => {
                    self.followers.retain(|(_, pieces)| !pieces.is_closed());
                    self.followers.push((query, pieces));
                }
                Ok(Request::Overview(name, reply)) => {
                    let shown = overview::collection(&self.store, &self.collector, &name);
                    drop(reply.send(shown));
                }
                Ok(Request::Latest(latest, reply)) => drop(reply.send(latest.page(&self.store))),
                Ok(Request::Figures(reply)) => {
                    let shown = overview::collections(&self.store, &self.collector);
                    drop(reply.send((shown, self.store.counters())));
                }
                Ok(Request::Delete(query, reply)) => drop(reply.send(self.delete(&query))),
                Ok(Request::Copy(step, reply)) => self.copy(step, reply),
                Ok(Request::Close) => {
                    let closed = self.store.close();
                    drop(self.answers.blocking_send(SeriesAnswer::Closed(closed)));
                    return;
                }
                Err(mpsc::RecvTimeoutError::Timeout) => self.try_again(),
                Err(mpsc::RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    fn read_stream(&mut self, read: StreamRead) {
        match self.store.read_stream(&read.query, read.start) {
            Ok(page) if read.wait && page.caught_up && page.readings.is_empty() && !page.skipped => {
                self.readers.push(StreamRead { start: StreamStart::Offset(page.next), ..read });
            }
            page => {
                if let Err(QueryError::Store(error)) = &page {
                    self.recover("a stream was not read", error);
                }
                drop(read.reply.send(page));
            }
        }
    }

    fn wake_readers(&mut self) {
        for read in std::mem::take(&mut self.readers).into_iter().filter(|read| !read.reply.is_closed()) {
            if read.start == StreamStart::Offset(self.store.stream_end(&read.query.collection)) {
                self.readers.push(read);
            } else {
                self.read_stream(read);
            }
        }
    }

    fn copy(&mut self, step: SeriesStep, reply: oneshot::Sender<Result<CopyPage, RequestError>>) {
        let (bytes_max, hold) = match step {
            SeriesStep::Begin => {
                self.store.begin_copy();
                drop(reply.send(Ok(CopyPage::default())));
                return;
            }
            SeriesStep::End => {
                self.store.end_copy();
                drop(reply.send(Ok(CopyPage::default())));
                return;
            }
            SeriesStep::Next(bytes_max) => (bytes_max, None),
            SeriesStep::Last(hold) => (usize::MAX, Some(hold)),
        };
        let page = self.store.copy_next(bytes_max).map_err(RequestError::Store);
        let failed = page.is_err();
        drop(reply.send(page));
        if let Some(hold) = hold {
            self.store.end_copy();
            if failed {
                return;
            }
            let released = hold.recv_timeout(HOLD_MAX);
            if released.is_err() {
                tracing::warn!("a backup was given up: the row log was not copied in time");
            }
        }
    }

    fn act(&mut self, request: SeriesRequest) {
        match request {
            SeriesRequest::Take(taken) => self.take(&taken),
            SeriesRequest::Forget { collection, before } => self.store.forget(&collection, before),
            SeriesRequest::Flush { parts, now_ms } => {
                let flushed = self.store.flush(now_ms, &parts);
                self.report_to_core();
                let answer = match flushed {
                    Ok(()) => SeriesAnswer::Flushed(self.store.last_transaction()),
                    Err(error) => SeriesAnswer::Failing(error.to_string()),
                };
                drop(self.answers.blocking_send(answer));
                self.retry_if_needed();
            }
            SeriesRequest::Trim { now_ms } => {
                if let Err(error) = self.store.trim(now_ms) {
                    self.recover("what is too old was not removed", &error);
                }
                if let Some(behind_ms) = self.store.retention_behind_ms() {
                    tracing::warn!(
                        days = behind_ms / 1000 / DAY.as_secs().cast_signed(),
                        "the clock has leapt ahead; retention catches up by a day each hour, so check the date"
                    );
                }
                self.report_to_core();
            }
            SeriesRequest::Correct { ahead_ms } => {
                tracing::info!("the clock is trusted; estimated times are corrected");
                self.pending_correction_ms = Some(ahead_ms);
                self.correct_times();
            }
        }
    }

    fn take(&mut self, taken: &Taken) {
        let followers = &mut self.followers;
        self.collector.take_and_show(taken, &mut self.store, &mut |reading| send_to(followers, reading));
        log_warnings(self.collector.take_warnings());
    }

    /// Logs a failure and opens the file again, so that stored readings can be read at once.
    fn recover(&mut self, what: &'static str, error: &StoreError) {
        tracing::error!(%error, "{what}");
        let reopened = self.store.reopen();
        if reopened.is_ok() {
            self.report_to_core();
        }
        self.retry_if_needed();
    }

    fn retry_if_needed(&mut self) {
        if self.store.is_open() && self.pending_correction_ms.is_none() {
            self.retry_at = None;
            self.pause = PAUSE_MIN;
        } else if self.retry_at.is_none() {
            self.retry_at = Some(Instant::now() + self.pause);
            self.pause = (self.pause * 2).min(PAUSE_MAX);
        }
    }

    fn try_again(&mut self) {
        self.retry_at = None;
        if !self.store.is_open()
            && let Err(error) = self.store.reopen()
        {
            tracing::error!(%error, "the file of the collections does not open");
            self.retry_if_needed();
            return;
        }
        self.report_to_core();
        self.correct_times();
    }

    fn correct_times(&mut self) {
        let Some(ahead_ms) = self.pending_correction_ms else {
            self.retry_if_needed();
            return;
        };
        match self.store.correct_times(ahead_ms) {
            Ok(()) => {
                self.pending_correction_ms = None;
                self.retry_if_needed();
            }
            Err(error) => self.recover("estimated times were not corrected", &error),
        }
    }

    fn report_to_core(&mut self) {
        log_warnings(self.store.take_warnings());
        let written = self.store.counters().bytes_written;
        let unreported = written - self.reported_bytes;
        self.reported_bytes = written;
        if unreported > 0 {
            drop(self.answers.blocking_send(SeriesAnswer::Written(unreported)));
        }
        let removals = self.store.take_removals();
        if !removals.is_empty() {
            drop(self.answers.blocking_send(SeriesAnswer::Removed(removals)));
        }
        let damage = self.store.take_damage();
        if !damage.is_empty() {
            drop(self.answers.blocking_send(SeriesAnswer::Damaged(damage)));
        }
    }

    fn delete(&mut self, query: &Query) -> Result<u64, RequestError> {
        let wanted = |origin: &gatewayd_series::Origin| query.takes_all_of(origin);
        let span = query.since.unwrap_or(i64::MIN)..query.until.unwrap_or(i64::MAX);
        self.store.delete(&query.collection, &wanted, span).map_err(|error| {
            self.recover("readings were not deleted", &error);
            RequestError::Store(error)
        })
    }
}

/// Sends a reading to the followers that want it, and removes those that are gone.
fn send_to(followers: &mut Vec<(Box<Query>, to_core::Sender<Piece>)>, reading: &Reading) {
    let item = reading.item();
    followers.retain(|(query, pieces)| {
        if *query.collection != *reading.collection || !wants(query, &item) {
            return !pieces.is_closed();
        }
        let mut line = Vec::new();
        put_json(&mut line, &item);
        line.push(b'\n');
        // A follower that is too slow misses readings; the collection has them.
        !matches!(pieces.try_send(Ok(line)), Err(to_core::error::TrySendError::Closed(_)))
    });
}

fn log_warnings(warnings: Vec<String>) {
    for warning in warnings {
        tracing::warn!("{warning}");
    }
}
