//! A bounded set of arrival times. It may cover more than was added, and never less.

use gatewayd_base::message::record::{Reader, put_integer};
use gatewayd_base::time::Wall;

/// Arrival times as at most `MAX` ranges.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct ArrivalSet<const MAX: usize> {
    /// The first and the last time of each, in ascending order.
    ranges: Vec<(Wall, Wall)>,
    /// It also stands for messages that arrived under an untrusted clock, and have no range yet.
    pub has_estimates: bool,
}

impl<const MAX: usize> ArrivalSet<MAX> {
    /// The true times of messages that bear these.
    pub fn of(first: Wall, last: Wall, is_estimated: bool) -> Self {
        let ranges = if is_estimated { Vec::new() } else { vec![(first.min(last), first.max(last))] };
        Self { ranges, has_estimates: is_estimated }
    }

    pub fn ranges(&self) -> &[(Wall, Wall)] {
        &self.ranges
    }

    pub const fn is_empty(&self) -> bool {
        self.ranges.is_empty() && !self.has_estimates
    }

    pub fn overlaps(&self, first: Wall, last: Wall) -> bool {
        self.ranges.iter().any(|range| range.0 <= last && range.1 >= first)
    }

    /// Adds a range, and joins the nearest two if there are too many.
    pub fn add(&mut self, first: Wall, last: Wall) {
        let mut new = (first.min(last), first.max(last));
        let from = self.ranges.partition_point(|(_, last)| last.0.saturating_add(1) < new.0.0);
        let to = self.ranges.partition_point(|(first, _)| first.0 <= new.1.0.saturating_add(1));
        for (first, last) in self.ranges.drain(from..to) {
            new = (new.0.min(first), new.1.max(last));
        }
        self.ranges.insert(from, new);

        let distance_ms = |at: &usize| self.ranges[*at].0.0 - self.ranges[at - 1].1.0;
        if self.ranges.len() > MAX
            && let Some(at) = (1..self.ranges.len()).min_by_key(distance_ms)
        {
            self.ranges[at - 1].1 = self.ranges.remove(at).1;
        }
    }

    pub fn add_all<const OTHER: usize>(&mut self, other: &ArrivalSet<OTHER>) {
        other.ranges.iter().for_each(|(first, last)| self.add(*first, *last));
        self.has_estimates |= other.has_estimates;
    }

    /// Replaces the estimates by the range of true times in which the clock was not trusted.
    pub fn date_estimates(&mut self, first: Wall, last: Wall) {
        if std::mem::take(&mut self.has_estimates) {
            self.add(first, last);
        }
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        out.push(self.has_estimates.into());
        put_integer(out, self.ranges.len() as u64);
        let mut previous = 0;
        for (first, last) in &self.ranges {
            put_integer(out, first.0 - previous);
            put_integer(out, last.0 - first.0);
            previous = last.0;
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let mut set = Self { ranges: Vec::new(), has_estimates: reader.byte()? != 0 };
        let mut last = 0u64;
        for _ in 0..reader.integer()? {
            let first = last.checked_add(reader.integer()?)?;
            last = first.checked_add(reader.integer()?)?;
            set.add(Wall(first), Wall(last));
        }
        Some(set)
    }
}

#[cfg(test)]
mod tests {
    use gatewayd_base::random::Random;

    use super::*;

    #[test]
    fn a_bounded_set_covers_all_that_was_added_and_a_roomy_one_nothing_else() {
        for seed in 0..20 {
            let mut random = Random::new(seed);
            let (mut small, mut roomy) = (ArrivalSet::<4>::default(), ArrivalSet::<60>::default());
            let mut is_added = [false; 1020];
            for _ in 0..60 {
                let first = random.below(1000);
                let last = first + random.below(20);
                small.add(Wall(last), Wall(first));
                roomy.add(Wall(first), Wall(last));
                (first..=last).for_each(|at| is_added[usize::try_from(at).unwrap()] = true);
            }
            for (at, is_added) in (0..).map(Wall).zip(is_added) {
                assert_eq!(roomy.overlaps(at, at), is_added, "seed {seed}");
                assert!(small.overlaps(at, at) || !is_added, "seed {seed}");
            }
            assert_eq!(small.ranges().len(), 4);

            let mut stored = Vec::new();
            roomy.put(&mut stored);
            assert_eq!(ArrivalSet::read(&mut Reader::new(&stored)), Some(roomy));
        }
    }
}
