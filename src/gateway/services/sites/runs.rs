//! Tells a restart from a cloned card. After a restart the old run falls silent, while a clone's run goes on.

use std::time::Duration;

const RUNS_MAX: usize = 8;
/// One report of an old run may arrive late, as from another server of a cluster. A second one shows that it lives.
const RETURNS_OF_CLONE: u8 = 2;
/// Cloned bridges displace each other, so they alternate at the pace of their back-off, however short the interval is.
const CLONED_FOR_MIN: Duration = Duration::from_secs(600);

/// What a report's run and sequence number say about it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Sighting {
    /// This report, or a later one of its run, has arrived before.
    Repeat,
    NewRun,
    /// The report before it was of the same run.
    SameRun,
    /// A known run reports after another one.
    Return,
}

#[derive(Debug)]
struct Run {
    name: String,
    sequence: u64,
    returns: u8,
    silence: Duration,
}

/// The runs that have lately reported under one id.
#[derive(Debug, Default)]
pub(super) struct Runs {
    /// In the order of their first reports.
    runs: Vec<Run>,
    /// The index of the run that has reported last.
    last: Option<usize>,
    /// While the site counts as cloned: the listening time since its runs last alternated.
    since_alternation: Option<Duration>,
}

/// Each run with its last sequence number, and whether the site counts as cloned.
pub(super) type SavedRuns = (Vec<(String, u64)>, bool);

impl Runs {
    pub fn restored((runs, is_cloned): SavedRuns) -> Self {
        let returns = if is_cloned { RETURNS_OF_CLONE } else { 0 };
        let run = |(name, sequence)| Run { name, sequence, returns, silence: Duration::ZERO };
        let runs = runs.into_iter().take(RUNS_MAX).map(run).collect();
        Self { runs, last: None, since_alternation: is_cloned.then_some(Duration::ZERO) }
    }

    pub fn saved(&self) -> SavedRuns {
        (self.runs.iter().map(|run| (run.name.clone(), run.sequence)).collect(), self.is_cloned())
    }

    pub const fn is_cloned(&self) -> bool {
        self.since_alternation.is_some()
    }

    /// Adds listening time. A run that is silent for `silence_max` has ended.
    pub fn pass(&mut self, time: Duration, silence_max: Duration) {
        self.runs.iter_mut().for_each(|run| run.silence += time);
        self.since_alternation = self.since_alternation.map(|since| since + time);
        if self.since_alternation.take_if(|since| *since >= silence_max.max(CLONED_FOR_MIN)).is_some() {
            self.runs.iter_mut().for_each(|run| run.returns = 0);
        }
    }

    pub fn note(&mut self, name: &str, sequence: u64, silence_max: Duration) -> Sighting {
        let Some(index) = self.runs.iter().position(|run| run.name == name) else {
            if self.runs.len() == RUNS_MAX {
                // Living runs keep their places, or none of twenty clones would ever be recognised.
                let ended = self.runs.iter().position(|run| run.silence >= silence_max);
                self.runs.remove(ended.unwrap_or(RUNS_MAX - 1));
            }
            self.last = Some(self.runs.len());
            self.runs.push(Run { name: name.to_owned(), sequence, returns: 0, silence: Duration::ZERO });
            return Sighting::NewRun;
        };

        let has_successor = index + 1 < self.runs.len();
        let run = &mut self.runs[index];
        if sequence <= run.sequence {
            return Sighting::Repeat;
        }
        run.sequence = sequence;
        run.silence = Duration::ZERO;
        if self.last.replace(index).is_none_or(|last| last == index) {
            return Sighting::SameRun;
        }

        run.returns = run.returns.saturating_add(has_successor.into());
        if run.returns >= RETURNS_OF_CLONE {
            self.since_alternation = Some(Duration::ZERO);
        }
        Sighting::Return
    }
}
