//! Holds back the notices of series that read ahead, until their window is complete.
//!
//! An answer names only the series of its first notices, and how far a series reads ahead depends on the spare memory.
//! So notices are reported in the order of a plain merge: by window, and by where their series has entered it.

use std::collections::BTreeMap;

use crate::query::gaps::Gaps;
use crate::query::merge::Run;
use crate::query::notices::Notice;
use crate::query::order::Key;
use crate::query::sweep::Window;

/// The start of a window in milliseconds, and the position at which a series has entered it.
type Rank = (i64, Key);

#[derive(Default)]
pub(super) struct PendingNotices {
    /// Each series' rank in the window that it has reached. Empty if nothing is held back.
    ranks: Vec<Option<Rank>>,
    /// By rank and series.
    waiting: BTreeMap<(Rank, usize), Vec<Notice>>,
    waiting_bytes: usize,
}

impl PendingNotices {
    pub fn for_series(count: usize) -> Self {
        Self { ranks: vec![None; count], ..Self::default() }
    }

    pub fn bytes(&self) -> usize {
        size_of_val(self.ranks.as_slice()) + self.waiting_bytes
    }

    /// Must see every run, before its notices are added.
    pub fn begin_run(&mut self, window: &Window, run: &Run<'_, '_>) {
        if let Some(rank) = self.ranks.get_mut(run.series)
            && rank.is_none_or(|(start_ms, _)| start_ms != window.start.ms)
        {
            *rank = Some((window.start.ms, run.position));
        }
    }

    pub fn add(&mut self, series: usize, notice: Notice, watchers: &[Gaps]) {
        let Some(&Some(rank)) = self.ranks.get(series) else { return notice.tell(watchers) };
        let list = self.waiting.entry((rank, series)).or_default();
        self.waiting_bytes -= list_bytes(list);
        notice.merge_into(list);
        list.shrink_to_fit();
        self.waiting_bytes += list_bytes(list);
    }

    /// Reports the notices of a window that all series have completed.
    pub fn end_window(&mut self, window: &Window, watchers: &[Gaps]) {
        while let Some(entry) = self.waiting.first_entry()
            && let ((start_ms, _), _) = *entry.key()
            && start_ms <= window.start.ms
        {
            let list = entry.remove();
            self.waiting_bytes -= list_bytes(&list);
            list.iter().for_each(|notice| notice.tell(watchers));
        }
    }
}

fn list_bytes(list: &[Notice]) -> usize {
    list.iter().map(|notice| size_of::<(Rank, usize, Vec<Notice>)>() + notice.bytes()).sum()
}
