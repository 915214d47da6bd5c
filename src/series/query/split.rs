//! Splits a shared series into one series in memory for each origin, so that queries on many groups of its
//! origins read it once and not once each.

use std::collections::BTreeMap;

use crate::query::batch::{Batch, Projection};
use crate::query::condition::FieldRef;
use crate::query::merge::Merge;
use crate::query::order::Order;
use crate::query::snapshot::Member;
use crate::query::{Query, QueryError, Scan};
use crate::terms::origin::Origin;
use crate::terms::time::ExactTime;

/// The different values of a counter that are copied on either side of the span, and the readings among which they
/// are looked for.
const NEIGHBOURS_MAX: usize = 32;
const NEIGHBOUR_READINGS_MAX: usize = 4096;
/// So many readings that are not above zero count as one. A meter that is off may send them all night.
const IDLE_READINGS_AS_ONE: usize = 32;

/// Counts the different values of a counter on one side of the span.
#[derive(Clone, Default)]
struct Neighbours {
    values: usize,
    last: Option<f64>,
    /// The readings so far, where one that is not idle counts [`IDLE_READINGS_AS_ONE`] times.
    weight: usize,
}

impl Neighbours {
    /// Takes the next reading, which may lack the counter. True if it is to be copied.
    fn add(&mut self, value: Option<f64>) -> bool {
        let is_new = value.is_some() && value != self.last && !self.is_complete();
        self.weight += if value.is_some_and(|value| value <= 0.0) { 1 } else { IDLE_READINGS_AS_ONE };
        self.values += usize::from(is_new);
        self.last = value.or(self.last);
        is_new
    }

    const fn is_complete(&self) -> bool {
        self.values == NEIGHBOURS_MAX || self.weight >= NEIGHBOUR_READINGS_MAX * IDLE_READINGS_AS_ONE
    }
}

/// The readings of one origin that were copied.
struct Part {
    member: Member,
    bytes: usize,
    /// For each counter, its values on the side of the span that is being read.
    neighbours: Vec<Neighbours>,
}

impl Part {
    /// Copies a reading, and returns the memory that it takes.
    fn push(&mut self, batch: &Batch<'_>, row: usize) -> usize {
        let (time, offset) = batch.moment(row);
        let bytes = self.member.push_exactly(time, offset, batch.item(row).payload);
        self.bytes += bytes;
        bytes
    }

    /// Copies a reading outside the span if a counter has a new value in it.
    fn push_neighbour(&mut self, batch: &Batch<'_>, row: usize) -> usize {
        let mut is_needed = false;
        for (neighbours, values) in self.neighbours.iter_mut().zip(&batch.fields) {
            is_needed |= neighbours.add(values.at(row).number());
        }
        if is_needed { self.push(batch, row) } else { 0 }
    }

    fn has_neighbours(&self) -> bool {
        self.neighbours.iter().all(Neighbours::is_complete)
    }
}

impl Scan<'_> {
    /// Copies the readings that `query` selects from a shared series, for as many of the first `groups` as
    /// fit into `bytes_max`. Returns for each of those groups a series for each of its origins. Each series
    /// also has the values of `counters` on both sides of the query's span, which `increase` and `rate` look
    /// at.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn split(
        &mut self,
        shared: &Member,
        groups: &[Vec<&Origin>],
        query: &Query,
        counters: &[FieldRef],
        bytes_max: usize,
    ) -> Result<Vec<Vec<Member>>, QueryError> {
        let mut positions = BTreeMap::new();
        let mut parts: Vec<Vec<Part>> = Vec::new();
        for (group, origins) in groups.iter().enumerate() {
            positions.extend(origins.iter().enumerate().map(|(at, origin)| (*origin, (group, at))));
            let part = |origin: &&Origin| Part {
                member: Member::derived(Origin::clone(origin)),
                bytes: 0,
                neighbours: Vec::new(),
            };
            parts.push(origins.iter().map(part).collect());
        }
        let mut bytes = 0;
        let projection = Projection { query, fields: &[], views: &[], payloads: true };
        let mut merge = Merge::new(&[shared], projection, Order::Oldest, query.span());
        merge.each_reading(&mut self.0, |batch, row| {
            let position = positions.get(batch.origin(row));
            if let Some(part) = position.and_then(|(group, at)| parts.get_mut(*group)?.get_mut(*at)) {
                bytes += part.push(batch, row);
            }
            while bytes > bytes_max
                && let Some(last) = parts.pop()
            {
                bytes -= last.iter().map(|part| part.bytes).sum::<usize>();
            }
            !parts.is_empty()
        })?;
        let before = query.since.map(|since| (Order::Newest, i64::MIN..since));
        let after = query.until.map(|until| (Order::Oldest, until..i64::MAX));
        let sides = if counters.is_empty() { [None, None] } else { [before, after] };
        for (order, span) in sides.into_iter().flatten() {
            let mut missing = 0;
            for part in parts.iter_mut().flatten() {
                part.neighbours = vec![Neighbours::default(); counters.len()];
                missing += 1;
            }
            let mut merge = Merge::new(
                &[shared],
                Projection { fields: counters, ..projection },
                order,
                ExactTime::span(span),
            );
            merge.each_reading(&mut self.0, |batch, row| {
                let position = positions.get(batch.origin(row));
                let part = position.and_then(|(group, at)| parts.get_mut(*group)?.get_mut(*at));
                if let Some(part) = part.filter(|part| !part.has_neighbours()) {
                    bytes += part.push_neighbour(batch, row);
                    missing -= usize::from(part.has_neighbours());
                }
                missing > 0 && bytes <= 2 * bytes_max
            })?;
            if bytes > 2 * bytes_max {
                parts.clear();
            }
        }
        Ok(parts.into_iter().map(|group| group.into_iter().map(|part| part.member).collect()).collect())
    }
}
