//! The work of all readers, in steps of bounded size. A reader is looked at only when something has happened
//! for it.

use std::time::Duration;

use gatewayd_base::time::{Mono, Now};
use gatewayd_broker::{Broker, StreamNews};
use gatewayd_series::{Query, StreamStart};

use super::feed::Source;
use super::page::{Page, Wanted};
use super::reader::{Filling, Reader, State};
use super::{PAGE_READINGS_MAX, PageRequest, ReaderId, Streams};

/// The readers and records that one step looks at, roughly. Publishers are served between two steps.
const STEP_WORK: u64 = 2048;
/// The work that a reader gets from the tail in one turn.
const TURN_WORK: u64 = 256;

/// The tails of all streams together keep at most this part of `memory_max`.
const TAILS_SHARE: u64 = 32;

/// The pause before a reader tries again whose page could not be read, or whose queue had no room.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A piece of work that is due.
#[derive(Clone, Copy, Debug)]
pub(super) enum Task {
    Serve(ReaderId),
    /// Extends the tail of a declared stream's feed.
    Extend(ReaderId),
    Trim(ReaderId),
}

impl Streams {
    /// When [`Streams::step`] has something to do.
    #[must_use]
    pub fn deadline(&self, broker: &Broker) -> Option<Mono> {
        if self.tasks.is_empty() && !broker.has_stream_news() { self.retry_at } else { Some(Mono::ZERO) }
    }

    /// Fills the queues of readers for a bounded time.
    pub fn step(&mut self, broker: &mut Broker, now: Now) {
        let end = self.work + STEP_WORK;
        self.take_news(broker, now);
        if self.retry_at.take_if(|at| *at <= now.mono).is_some() {
            std::mem::take(&mut self.paused).into_iter().for_each(|id| self.wake(id));
        }
        while self.work < end
            && let Some(task) = self.tasks.pop_front()
        {
            self.work += 1;
            match task {
                Task::Serve(id) => self.serve(broker, now, id),
                Task::Extend(feed) => self.extend_declared(broker, feed),
                Task::Trim(feed) => self.trim(broker, feed),
            }
        }
        self.fetch_next_chunk(broker);
    }

    /// Acts on what has happened in the broker. A queue's index may be used again, so this comes before any
    /// other use of one.
    pub(super) fn take_news(&mut self, broker: &mut Broker, now: Now) {
        let mut fetched = None;
        while let Some(news) = broker.next_stream_news() {
            match news {
                StreamNews::Drained(queue) => {
                    if let Some(id) = self.by_queue.get(&queue) {
                        self.wake(*id);
                    }
                }
                StreamNews::ReaderEnded(queue) => {
                    if let Some(id) = self.by_queue.remove(&queue) {
                        self.remove(id);
                    }
                }
                StreamNews::Grown(stream) => self.note_growth(&Source::Declared(stream)),
                StreamNews::Fetched(run) => fetched = self.fetching.take().map(|id| (id, run)),
            }
        }
        if let Some((id, run)) = fetched {
            let from = self.readers.get(&id).and_then(Reader::offset);
            self.take_page(broker, now, id, run.zip(from).map(|(run, from)| Page::of_messages(run, from)));
        }
    }

    fn note_growth(&mut self, source: &Source) {
        let Some(id) = self.by_source.get(source) else { return };
        if let Some(tail) = self.feeds.get_mut(id).and_then(|feed| feed.tail.as_mut()) {
            tail.has_more = true;
            self.tasks.push_back(Task::Extend(*id));
        }
    }

    /// Gives a reader a turn, if it waits for its client or for a time.
    fn wake(&mut self, id: ReaderId) {
        if let Some(reader) = self.readers.get_mut(&id).filter(|reader| reader.state == State::Client) {
            reader.state = State::Turn;
            self.paused.remove(&id);
            self.tasks.push_back(Task::Serve(id));
        }
    }

    /// Gives a reader its next records, or has it wait for them.
    fn serve(&mut self, broker: &mut Broker, now: Now, id: ReaderId) {
        let Some(reader) = self.readers.get_mut(&id).filter(|reader| reader.state == State::Turn) else {
            return;
        };
        let Some(queue) = reader.queue else { return self.ask_for_page(id) };
        if broker.await_drained(queue) {
            reader.state = State::Client;
            return;
        }
        if reader.refused_bytes.is_some_and(|bytes| !broker.reader_has_room(queue, bytes)) {
            broker.await_settlements(queue);
            return self.pause(id, now.mono + RETRY_AFTER);
        }
        reader.refused_bytes = None;
        let Some(feed) = self.feeds.get(&reader.feed) else { return };
        let place = if reader.has_caught_up { feed.tail.as_ref().zip(reader.offset()) } else { None };
        let Some((records, tail_next)) =
            place.and_then(|(tail, offset)| Some((tail.records_from(offset)?, tail.next)))
        else {
            return self.read_own_page(broker, now, id);
        };
        if records.len() == 0 {
            reader.start = StreamStart::Offset(reader.offset().unwrap_or(0).max(tail_next));
            return self.wait_for_records(id);
        }
        if feed.is_provisional {
            return self.ask_for_page(id);
        }
        let end = self.work + TURN_WORK;
        let mut filling = Filling { broker, now, forms: &self.forms, work: &mut self.work };
        for record in records {
            let is_filtered = false;
            if *filling.work >= end || !reader.take(&mut filling, record, is_filtered) {
                break;
            }
        }
        self.tasks.push_back(Task::Serve(id));
    }

    fn read_own_page(&mut self, broker: &mut Broker, now: Now, id: ReaderId) {
        let Some((Source::Declared(stream), offset)) = self.place_of(id) else {
            return self.ask_for_page(id);
        };
        let Some(run) = broker.read_stream(*stream, offset) else {
            self.set_state(id, State::Page);
            self.chunk_line.push_back(id);
            return;
        };
        self.take_page(broker, now, id, Some(Page::of_messages(run, offset)));
    }

    /// Has the chunk for the next reader in line read, unless one is being read.
    fn fetch_next_chunk(&mut self, broker: &mut Broker) {
        while self.fetching.is_none()
            && let Some(id) = self.chunk_line.pop_front()
        {
            if let Some((Source::Declared(stream), offset)) = self.place_of(id) {
                broker.fetch_stream(*stream, offset);
                self.fetching = Some(id);
            }
        }
    }

    /// The stream of a reader, and its offset there.
    fn place_of(&self, id: ReaderId) -> Option<(&Source, u64)> {
        let reader = self.readers.get(&id)?;
        Some((&self.feeds.get(&reader.feed)?.source, reader.offset()?))
    }

    /// Takes a reader's own page; `None` when the store has failed.
    pub(super) fn take_page(&mut self, broker: &mut Broker, now: Now, id: ReaderId, page: Option<Page>) {
        let Some(page) = page else { return self.pause(id, now.mono + RETRY_AFTER) };
        let Some(reader) = self.readers.get_mut(&id) else { return };
        reader.follows_gap |= page.follows_gap;
        let is_filtered = matches!(reader.wanted, Wanted::Readings(_));
        let mut filling = Filling { broker, now, forms: &self.forms, work: &mut self.work };
        let is_taken = page.records.iter().all(|record| reader.take(&mut filling, record, is_filtered));
        reader.state = State::Turn;
        if is_taken {
            self.pass_page(id, page.next, page.end);
        }
        self.tasks.push_back(Task::Serve(id));
    }

    /// Moves a reader behind its own page. `end` is the end of the stream, if the page reached it.
    pub(super) fn pass_page(&mut self, id: ReaderId, next: u64, end: Option<u64>) {
        let Some(reader) = self.readers.get_mut(&id) else { return };
        reader.start = StreamStart::Offset(next);
        if let Some((end, feed)) = end.zip(self.feeds.get_mut(&reader.feed)) {
            reader.has_caught_up = true;
            feed.reach(end);
        }
    }

    /// Has a reader go on at a time, or earlier with another one.
    pub(super) fn pause(&mut self, id: ReaderId, until: Mono) {
        if self.readers.contains_key(&id) {
            self.set_state(id, State::Client);
            self.paused.insert(id);
            self.retry_at = Some(self.retry_at.map_or(until, |at| at.min(until)));
        }
    }

    /// Has a reader wait at the end of the tail, and the tail follow the stream.
    pub(super) fn wait_for_records(&mut self, id: ReaderId) {
        let Some(reader) = self.readers.get_mut(&id) else { return };
        reader.state = State::Records;
        let feed_id = reader.feed;
        let Some(feed) = self.feeds.get_mut(&feed_id) else { return };
        feed.waiting.insert(id);
        if feed.waiting.len() == feed.readers {
            feed.trim(0);
        }
        self.follow(feed_id, None);
    }

    /// Asks for the records behind a tail, if readers wait for them.
    pub(super) fn follow(&mut self, id: ReaderId, delay: Option<Duration>) {
        let Some(feed) = self.feeds.get_mut(&id) else { return };
        let Some(tail) = &feed.tail else { return };
        if feed.is_extending || feed.waiting.is_empty() {
            return;
        }
        feed.is_extending = true;
        match &feed.source {
            Source::Declared(_) => self.tasks.push_back(Task::Extend(id)),
            Source::Collection(name) => {
                // Each page looks at all series, so a lone reader that is behind takes the store's largest.
                let limit = (!tail.has_more || feed.readers > 1).then_some(PAGE_READINGS_MAX);
                let query = Query { collection: name.clone(), limit, ..Query::default() };
                let request =
                    PageRequest { query, start: StreamStart::Offset(tail.next), waits: true, delay };
                self.requests.push((id, Some(request)));
            }
        }
    }

    fn extend_declared(&mut self, broker: &mut Broker, id: ReaderId) {
        let Some(feed) = self.feeds.get_mut(&id).filter(|feed| feed.is_extending) else { return };
        let (Source::Declared(stream), Some(tail)) = (&feed.source, &mut feed.tail) else { return };
        let run = broker.read_stream(*stream, tail.next);
        if run.as_ref().is_some_and(|run| run.messages.is_empty() && run.first == tail.next) {
            tail.has_more = false;
            return broker.await_growth(*stream);
        }
        let page = run.map(|run| Page::of_messages(run, tail.next));
        self.extend(id, page);
    }

    /// Adds a page to a tail. Its readers are served before all others, so that it is soon trimmed again.
    pub(super) fn extend(&mut self, id: ReaderId, page: Option<Page>) {
        let Some(feed) = self.feeds.get_mut(&id) else { return };
        self.work += page.as_ref().map_or(0, |page| page.records.len() as u64);
        let woken = feed.extend(page);
        self.tasks.push_front(Task::Trim(id));
        if woken.is_empty() {
            return self.follow(id, None);
        }
        for id in woken.into_iter().rev() {
            let Some(reader) = self.readers.get_mut(&id) else { continue };
            reader.state = State::Turn;
            if reader.queue.is_some() {
                self.tasks.push_front(Task::Serve(id));
            }
        }
    }

    fn trim(&mut self, broker: &Broker, id: ReaderId) {
        let bytes_max = broker.memory_max() / TAILS_SHARE / self.feeds.len().max(1) as u64;
        if let Some(feed) = self.feeds.get_mut(&id) {
            feed.trim(bytes_max);
        }
    }
}
