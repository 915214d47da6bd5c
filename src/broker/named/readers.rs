//! Readers whom the rules keep from some messages of a named queue. Such a reader passes over these messages,
//! which keep their places for others.

use std::collections::VecDeque;
use std::rc::Rc;

use gatewayd_base::invariant::Sure;

use crate::context::QueueContext;
use crate::context::event::Got;
use crate::queue::Queue;
use crate::queue::entry::Entry;
use crate::queue::named::{Named, ReadingUser};
use crate::terms::access::PassedOver;

/// The priority of a ready entry, and its position among those of that priority.
type Position = (u8, usize);

impl Queue {
    /// Hands each consumer the messages that it may read, as far as credit and bounds allow.
    #[cold]
    pub(super) fn dispatch_to_readers(&mut self, context: &mut QueueContext<'_>) {
        while self.in_flight_bytes < self.bounds.bytes_max {
            let Some(mut consumers) =
                self.role.sure_named().map(|named| std::mem::take(&mut named.consumers))
            else {
                return;
            };
            let mut is_passed_over = false;
            let mut positions = Vec::with_capacity(consumers.len());
            for consumer in &mut consumers {
                let takes = Named::takes(consumer);
                let position =
                    if takes { self.first_readable(context, consumer.reader.as_mut()) } else { None };
                is_passed_over |= takes && position.is_none();
                positions.push(position);
            }
            let Some(named) = self.role.sure_named() else { return };
            named.consumers = consumers;
            named.is_passed_over = is_passed_over && !context.is_memory_short();
            let Some(at) = named.next_consumer_among(|at| positions[at].is_some()) else { return };
            let entry = positions[at].and_then(|position| named.remove(&mut self.ready, position));
            let Some(entry) = entry.sure("the search found the entry") else { return };
            self.hand_to(context, at, entry);
        }
    }

    /// Takes the first message that a polling user may read.
    pub fn fetch_as(
        &mut self,
        context: &mut QueueContext<'_>,
        settled: bool,
        user: Option<&str>,
    ) -> Option<Got> {
        let position = self.first_readable(context, Some(&mut ReadingUser::new(user)));
        let named = self.role.sure_named()?;
        named.used_at = context.now.mono;
        named.is_passed_over = position.is_none() && !context.is_memory_short();
        let Some(position) = position else {
            self.need_rows(context.backlog, context.is_memory_short());
            return None;
        };
        let entry = named.remove(&mut self.ready, position)?;
        self.fetched(context, entry, settled)
    }

    /// The first ready entry in memory that has not expired and that the reader may have.
    fn first_readable(
        &self,
        context: &mut QueueContext<'_>,
        mut reader: Option<&mut ReadingUser>,
    ) -> Option<Position> {
        for level in self.levels().rev() {
            let list = self.level(level);
            let start = reader.as_deref().map_or(0, |reader| resumes_at(reader, level, list));
            let is_wanted = |entry: &Entry| {
                entry.expires_at >= context.now.mono && may_receive(context, reader.as_deref(), entry)
            };
            let found = list.range(start..).position(is_wanted).map(|offset| start + offset);
            let end = found.unwrap_or(list.len());
            context.counters.searched += (end - start) as u64;
            if end > start
                && let Some(reader) = reader.as_deref_mut()
            {
                let last = &list[end - 1];
                reader.passed.insert(level, (last.order, Rc::downgrade(&last.held)));
                if !may_receive(context, Some(&*reader), last) {
                    let address = (*last.held.message.address).into();
                    context.agenda.passed_over = Some(PassedOver { user: reader.user.clone(), address });
                }
            }
            if let Some(at) = found {
                return Some((level, at));
            }
        }
        None
    }
}

/// Whether the rules let a reader have an entry. A consumer that is no reader may have all.
#[inline]
pub(super) fn may_receive(context: &QueueContext<'_>, reader: Option<&ReadingUser>, entry: &Entry) -> bool {
    let (Some(rules), Some(reader)) = (context.read_rules, reader) else { return true };
    rules.may_receive(reader.user.as_deref(), &entry.held.message)
}

/// The position behind the last entry that the reader passed over; 0 if that entry has left the list. Entries
/// that were on flash come back with other orders, so the message is compared too.
fn resumes_at(reader: &ReadingUser, level: u8, list: &VecDeque<Entry>) -> usize {
    let Some((order, held)) = reader.passed.get(&level) else { return 0 };
    let at = list.partition_point(|entry| entry.order < *order);
    let is_there = list.get(at).is_some_and(|entry| Rc::as_ptr(&entry.held) == held.as_ptr());
    if is_there { at + 1 } else { 0 }
}
