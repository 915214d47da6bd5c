//! Holds back the notices of series that read ahead, until their window is complete.
//!
//! An answer names only the series of its first notices, and how far a series reads ahead depends on the spare memory.
//! So notices are reported in the order of a plain merge: by the first reading of their series in their window.

use std::collections::BTreeMap;

use crate::encoding::chunk::Moment;
use crate::query::gaps::Gaps;
use crate::query::merge::Run;
use crate::query::notices::Notice;
use crate::query::sweep::Window;

#[derive(Default)]
pub(super) struct PendingNotices {
    /// Each series' first reading in the window that it has reached. Empty if nothing is held back.
    first_readings: Vec<Option<Moment>>,
    /// By first reading and series.
    waiting: BTreeMap<(Moment, usize), Vec<Notice>>,
    waiting_bytes: usize,
}

impl PendingNotices {
    pub fn for_series(count: usize) -> Self {
        Self { first_readings: vec![None; count], ..Self::default() }
    }

    pub fn bytes(&self) -> usize {
        size_of_val(self.first_readings.as_slice()) + self.waiting_bytes
    }

    /// Must see every run, before its notices are added.
    pub fn begin_run(&mut self, window: &Window, run: &Run<'_, '_>) {
        if let Some(first) = self.first_readings.get_mut(run.series)
            && first.is_none_or(|(time, _)| time < window.start)
        {
            *first = run.rows.clone().next().map(|row| run.batch.moment(row));
        }
    }

    pub fn add(&mut self, series: usize, notice: Notice, watchers: &[Gaps]) {
        let Some(&Some(first)) = self.first_readings.get(series) else { return notice.tell(watchers) };
        let list = self.waiting.entry((first, series)).or_default();
        self.waiting_bytes -= list_bytes(list);
        notice.merge_into(list);
        list.shrink_to_fit();
        self.waiting_bytes += list_bytes(list);
    }

    /// Reports the notices of a window that all series have completed.
    pub fn end_window(&mut self, window: &Window, watchers: &[Gaps]) {
        while let Some(entry) = self.waiting.first_entry()
            && let ((time, _), _) = *entry.key()
            && time < window.end
        {
            let list = entry.remove();
            self.waiting_bytes -= list_bytes(&list);
            list.iter().for_each(|notice| notice.tell(watchers));
        }
    }
}

fn list_bytes(list: &[Notice]) -> usize {
    list.iter().map(Notice::bytes).sum()
}
