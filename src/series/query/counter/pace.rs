//! How fast a counter counts, from its rises before a reading or after it.

use super::{FAR_VALUES, Later, MAGNITUDE, Sample};

/// The rises before a reading, and the values after it, that show the pace.
const RISES_BEFORE: usize = 32;
const VALUES_AFTER: usize = 16;
/// Of so many rises, the largest is left out: it may be a jump that was counted.
const RISES_PER_OUTLIER: usize = 12;
/// The jumps that a counter remembers having counted.
const LOADS_MAX: usize = 8;
/// A value that lies so many steps above zero is the total of a meter, and not a count that has just begun.
const TOTAL_STEPS: f64 = 1000.0;
/// So many steps show that a counter counts.
pub(super) const STEPS_MIN: usize = 3;

/// A large one of a counter's ordinary steps, and the time that one takes. All is 0 while no step is known.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pace {
    pub step: f64,
    interval_ms: f64,
    rises: usize,
}

impl Pace {
    /// The pace from `first` on. These values are not judged yet, so drop-outs are passed over, a rise next to a fall
    /// is left out, and so is the largest quarter of the rest.
    pub fn after(first: Sample, later: &mut dyn Later) -> Self {
        let following =
            (0..VALUES_AFTER).map_while(|at| later.get(at)).filter(|next| next.value > first.value);
        let samples: Vec<Sample> = std::iter::once(first).chain(following).collect();
        let mut rises = Vec::new();
        let mut duration_ms = 0.0;
        for (at, pair) in samples.windows(2).enumerate() {
            let around = &samples[at.saturating_sub(1)..samples.len().min(at + 3)];
            if pair[0].value < pair[1].value && around.is_sorted_by_key(|sample| sample.value) {
                rises.push(pair[1].value - pair[0].value);
                duration_ms += pair[1].time_ms.abs_diff(pair[0].time_ms) as f64;
            }
        }
        let outliers = (rises.len() + 2) / 4;
        Self::of(&mut rises, outliers, duration_ms)
    }

    fn of(rises: &mut [f64], outliers: usize, duration_ms: f64) -> Self {
        rises.sort_unstable_by(f64::total_cmp);
        let Some(&step) = rises.iter().nth_back(outliers) else { return Self::default() };
        Self { step, interval_ms: duration_ms / rises.len() as f64, rises: rises.len() }
    }

    pub const fn is_known(self) -> bool {
        self.rises > 0
    }

    pub const fn is_settled(self) -> bool {
        self.rises > STEPS_MIN
    }

    pub fn or_faster(self, other: Self) -> Self {
        if other.step > self.step { other } else { self }
    }

    pub fn is_jump(self, distance: f64) -> bool {
        distance > MAGNITUDE * self.step
    }

    pub fn is_total(self, value: f64) -> bool {
        self.step > 0.0 && value > TOTAL_STEPS * self.step
    }

    pub const fn at_most(self, step: f64) -> Self {
        Self { step: self.step.min(step), ..self }
    }

    /// What the counter counts in so long a time, and at least one step.
    pub fn within(self, duration_ms: u64) -> f64 {
        self.step * (duration_ms as f64 / self.interval_ms.max(1.0)).max(1.0)
    }
}

/// The last rises that were counted.
#[derive(Clone, Debug, Default)]
pub(super) struct RecentRises {
    sizes: [f64; RISES_BEFORE],
    durations_ms: [u32; RISES_BEFORE],
    count: usize,
    /// Jumps that were counted, each with [`Self::count`] at its time. Each is newer and smaller than the one before.
    loads: Vec<(usize, f64)>,
    /// The last jump that may have been a meter change, likewise.
    unusual: (usize, f64),
    /// [`Self::count`] at the last jump that was no known load, and whether one had ever come long after another.
    last_new_jump: usize,
    has_forgotten_loads: bool,
}

impl RecentRises {
    pub fn add(&mut self, rise: f64, duration_ms: u64) {
        self.sizes[self.count % RISES_BEFORE] = rise;
        self.durations_ms[self.count % RISES_BEFORE] = u32::try_from(duration_ms).unwrap_or(u32::MAX);
        self.count += 1;
    }

    pub fn add_load(&mut self, rise: f64) {
        self.loads.retain(|(at, size)| self.count - at < FAR_VALUES && *size > rise);
        if self.loads.len() == LOADS_MAX {
            self.loads.remove(0);
        }
        self.loads.push((self.count, rise));
    }

    /// Notes a rise beyond the pace and the known loads, whatever becomes of it.
    pub const fn note_new_jump(&mut self) {
        self.has_forgotten_loads = !self.may_depend_on_older_loads();
        self.last_new_jump = self.count;
    }

    /// Whether a jump is a load depends on the loads before it, and those on theirs. This chain ends with a stretch that
    /// outlasts the memory of a load, and in which older loads would explain no further jump. From there on, queries that
    /// begin at different times agree.
    pub const fn may_depend_on_older_loads(&self) -> bool {
        !self.has_forgotten_loads && self.count - self.last_new_jump < FAR_VALUES
    }

    /// Remembers a jump that may be a meter change.
    pub const fn note_unusual(&mut self, rise: f64) {
        self.unusual = (self.count, rise);
    }

    /// Whether a rise is between half and twice the last such jump.
    pub fn repeats_unusual(&self, rise: f64) -> bool {
        let (at, size) = self.unusual;
        self.count - at < FAR_VALUES && (size / 2.0..=size * 2.0).contains(&rise)
    }

    /// A device that idles for long still has its loads: a jump of up to this size is like one that it has made.
    pub fn load_max(&self) -> f64 {
        self.loads.iter().find(|(at, _)| self.count - at < FAR_VALUES).map_or(0.0, |(_, size)| 2.0 * size)
    }

    pub const fn heap_bytes(&self) -> usize {
        self.loads.capacity() * size_of::<(usize, f64)>()
    }

    /// The number of all rises so far.
    pub const fn count(&self) -> usize {
        self.count
    }

    pub const fn newest(&self) -> f64 {
        self.sizes[(self.count + RISES_BEFORE - 1) % RISES_BEFORE]
    }

    /// The step by which no rise that the counter is known to make is a jump.
    pub fn largest(&self) -> f64 {
        self.sizes.iter().copied().fold(self.load_max() / MAGNITUDE, f64::max)
    }

    /// Whether the step of [`Self::pace`] has at least this size. Every reading asks, so nothing is sorted.
    #[inline]
    pub fn reach(&self, size: f64) -> bool {
        // A branch for each rise could not be predicted, but the first eight mostly decide.
        let mut count = 0;
        const { assert!(RISES_BEFORE.is_multiple_of(8)) };
        self.sizes.as_chunks::<8>().0.iter().any(|rises| {
            count += rises.iter().filter(|rise| **rise >= size).count();
            count > self.kept() / RISES_PER_OUTLIER
        })
    }

    pub fn pace(&self) -> Pace {
        let mut sizes = self.sizes;
        let duration_ms = self.durations_ms.iter().copied().map(f64::from).sum();
        Pace::of(&mut sizes[..self.kept()], self.kept() / RISES_PER_OUTLIER, duration_ms)
    }

    fn kept(&self) -> usize {
        self.count.min(RISES_BEFORE)
    }
}
