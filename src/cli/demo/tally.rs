//! The count of the readings: how often each one, by its identity, has reached each stage.

use super::plant::ReadingId;

/// A point on a reading's way at which it is counted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stage {
    /// A sensor has measured it.
    Taken,
    /// The sensor has received its PUBACK.
    Acknowledged,
    /// A query of the site gateway has returned it.
    Stored,
    /// The worker of the site gateway has received it.
    Worker,
    /// The worker of the cloud gateway has received it.
    Cloud,
}

impl Stage {
    pub const ALL: [Self; 5] = [Self::Taken, Self::Acknowledged, Self::Stored, Self::Worker, Self::Cloud];

    /// A reading that has reached the returned stage must reach this one too.
    const fn owed_from(self) -> Self {
        match self {
            Self::Taken | Self::Acknowledged => Self::Taken,
            Self::Stored | Self::Worker | Self::Cloud => Self::Acknowledged,
        }
    }
}

/// What sensors and workers tell the main thread.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Event {
    Reached(Stage, ReadingId),
    /// The worker of this stage has bound its queue and consumes from it.
    Consuming(Stage),
}

/// The figures of one stage.
#[derive(PartialEq, Eq, Debug, Default)]
pub(super) struct Count {
    /// Different readings that have reached it.
    pub readings: usize,
    /// Arrivals of a reading after its first.
    pub repeats: usize,
    /// The readings that must reach it and have not, oldest first.
    pub missing: Vec<ReadingId>,
}

/// The readings from a given time on.
pub(super) struct Tally {
    since_ms: u64,
    /// Sorted by identity. Readings are first seen nearly in that order, so an insertion moves few rows.
    rows: Vec<Row>,
}

struct Row {
    id: ReadingId,
    /// Indexed by stage.
    arrivals: [u16; Stage::ALL.len()],
}

impl Tally {
    /// A tally that ignores readings measured before `since_ms`.
    pub const fn new(since_ms: u64) -> Self {
        Self { since_ms, rows: Vec::new() }
    }

    pub const fn since_ms(&self) -> u64 {
        self.since_ms
    }

    pub fn record(&mut self, stage: Stage, id: ReadingId) {
        if id.time_ms < self.since_ms {
            return;
        }
        let index = self.rows.partition_point(|row| row.id < id);
        if self.rows.get(index).is_none_or(|row| row.id != id) {
            self.rows.insert(index, Row { id, arrivals: Default::default() });
        }
        let arrivals = &mut self.rows[index].arrivals[stage as usize];
        *arrivals = arrivals.saturating_add(1);
    }

    /// Counts only what a sensor has taken, so that a stranger's message cannot stand in for a reading.
    pub fn count(&self, stage: Stage) -> Count {
        let mut count = Count::default();
        for row in self.rows.iter().filter(|row| row.arrivals[Stage::Taken as usize] > 0) {
            let arrivals = usize::from(row.arrivals[stage as usize]);
            if arrivals > 0 {
                count.readings += 1;
                count.repeats += arrivals - 1;
            } else if row.arrivals[stage.owed_from() as usize] > 0 {
                count.missing.push(row.id);
            }
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_repeat_nor_a_stranger_nor_the_history_stands_in_for_a_reading() {
        let [history, first, second, stranger] =
            [9, 10, 11, 12].map(|time_ms| ReadingId { time_ms, device: 0 });
        let mut tally = Tally::new(10);
        for id in [second, history, first] {
            tally.record(Stage::Taken, id);
            tally.record(Stage::Acknowledged, id);
        }
        for id in [history, first, stranger, first] {
            tally.record(Stage::Cloud, id);
        }
        assert_eq!(tally.count(Stage::Acknowledged), Count { readings: 2, repeats: 0, missing: vec![] });
        assert_eq!(tally.count(Stage::Cloud), Count { readings: 1, repeats: 1, missing: vec![second] });
    }
}
