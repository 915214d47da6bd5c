//! The groups of a `SELECT`: its series by measurement and by the tags of `GROUP BY`, in the order of the answer.

use std::collections::BTreeSet;

use super::catalogue::Series;
use super::syntax::Paging;
use gatewayd_base::sort::CompactSort;

/// Series in the order of their groups. Thousands of groups cost no allocation each.
pub(super) struct Groups<'s> {
    series: Vec<&'s Series<'s>>,
    /// How many series each group has.
    sizes: Vec<usize>,
}

impl<'s> Groups<'s> {
    /// The series of one group keep their order.
    pub fn of(series: &[&'s Series<'s>], grouped: &BTreeSet<String>) -> Self {
        let width = 1 + grouped.len();
        let mut keys = Vec::with_capacity(series.len() * width);
        for series in series {
            keys.push(series.measurement());
            keys.extend(grouped.iter().map(|name| series.tag(name)));
        }
        let key = |at: &usize| &keys[at * width..][..width];
        let mut order: Vec<usize> = (0..series.len()).collect();
        order.compact_sort_by_key(key);
        let sizes = order.chunk_by(|one, other| key(one) == key(other)).map(<[usize]>::len).collect();
        Self { series: order.into_iter().map(|at| series[at]).collect(), sizes }
    }

    /// The series of each group that `SLIMIT` and `SOFFSET` leave of its measurement. No group is empty.
    pub fn paged(&self, paging: Paging) -> Vec<&[&'s Series<'s>]> {
        let mut rest = self.series.as_slice();
        let all: Vec<_> = self.sizes.iter().filter_map(|size| rest.split_off(..*size)).collect();
        let measurements = all.chunk_by(|one, other| one[0].measurement() == other[0].measurement());
        measurements.flat_map(|groups| paging.of(groups)).copied().collect()
    }
}
