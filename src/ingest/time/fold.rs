//! Decides local times of the hour that comes twice when clocks go back.
//!
//! A reading by itself gets the moment that is nearer to its arrival. A logger may send the whole night at
//! once, and then the order of its readings tells: their times step back where the second pass begins. If it
//! sends the night message by message, the newest reading of the series tells.

use std::cmp::Reverse;

use gatewayd_series::{Reading, SeriesStore};

use super::Moment;

/// A smaller step back is the jitter between sensors that share a table.
const STEP_BACK_MS_MIN: i64 = 60_000;
/// How far a sender's clock may be ahead before a decision counts as lying in the future.
const AHEAD_MS_MAX: i64 = 600_000;
/// A reading that is further from the hour says nothing about it.
const NEIGHBOUR_MS_MAX: i64 = 3_600_000;

/// The two moments of a local time.
type Pair = (i64, i64);

/// As [`settle`], with what the store knows of the series. `last` is the last of these readings.
pub(crate) fn settle_in_series(moments: &[Moment], last: &Reading, store: Option<&SeriesStore>) -> Vec<i64> {
    store
        .and_then(|store| first_pass_of_backlog(moments, last, store))
        .unwrap_or_else(|| settle(moments, last.received_at))
}

/// The times of a late message that lies within the hour, if it continues the first pass of its series.
fn first_pass_of_backlog(moments: &[Moment], last: &Reading, store: &SeriesStore) -> Option<Vec<i64>> {
    let first_pass = |moment: &Moment| match *moment {
        // A message that arrives at one of its moments is live, whatever came before it.
        Moment::Twice { first, second } => {
            [first, second].iter().all(|time| (last.received_at - time).abs() > AHEAD_MS_MAX).then_some(first)
        }
        Moment::At(_) | Moment::Skipped(_) => None,
    };
    let times = moments
        .iter()
        .map(first_pass)
        .collect::<Option<Vec<_>>>()
        .filter(|times| times.is_sorted_by(i64::lt))?;

    let (id, _) = store.series().find(|(_, series)| {
        series.origin.as_ref() == Some(&last.origin) && *series.collection == *last.collection
    })?;
    let (newest_ms, payload) = store.newest(id)?;
    let follows = (1..=NEIGHBOUR_MS_MAX).contains(&times.first()?.saturating_sub(newest_ms));
    let is_resent = times.last() == Some(&newest_ms) && payload == last.payload;
    (follows || is_resent).then_some(times)
}

/// The times of one series' readings in one message, which stand oldest first or newest first.
fn settle(moments: &[Moment], arrival_ms: i64) -> Vec<i64> {
    let pair = |moment: &Moment| match *moment {
        Moment::At(time) | Moment::Skipped(time) => (time, time),
        Moment::Twice { first, second } => (first, second),
    };
    let mut pairs: Vec<Pair> = moments.iter().map(pair).collect();
    let is_newest_first = is_newest_first(&pairs, arrival_ms);
    if is_newest_first {
        pairs.reverse();
    }
    let mut times = Vec::with_capacity(pairs.len());
    for run in pairs.chunk_by(|one, other| is_twice(*one) == is_twice(*other)) {
        let before = times.last().copied();
        let after = pairs.get(times.len() + run.len()).map(|(time, _)| *time);
        let (first_pass, second_pass) = run.split_at(second_pass_at(run, before, after, arrival_ms));
        times.extend(first_pass.iter().map(|(first, _)| first));
        times.extend(second_pass.iter().map(|(_, second)| second));
    }
    if is_newest_first {
        times.reverse();
    }
    times
}

const fn is_twice((first, second): Pair) -> bool {
    first != second
}

/// Steps that begin or end at a certain time tell the order. Where there are none, most steps do.
fn is_newest_first(pairs: &[Pair], arrival_ms: i64) -> bool {
    let mut certain = 0;
    let mut uncertain = 0;
    for (one, next) in pairs.iter().zip(pairs.iter().skip(1)) {
        let direction = next.0.cmp(&one.0) as i64;
        if !is_twice(*one) || !is_twice(*next) {
            certain += direction;
        } else if 2 * (one.0 - next.0) < one.1 - one.0 {
            // A long step back is the change of the clock, and tells nothing.
            uncertain += direction;
        }
    }
    if (certain, uncertain) != (0, -1) {
        return (certain, uncertain) < (0, 0);
    }
    // One step back may as well be the change of the clock. The newest reading is the nearest to the arrival.
    let distance = |(first, second): &Pair| arrival_ms.abs_diff(*first).min(arrival_ms.abs_diff(*second));
    pairs.first().map(distance) < pairs.last().map(distance)
}

/// The position in `run` at which the second pass begins. `before` and `after` are the neighbouring times.
fn second_pass_at(run: &[Pair], before: Option<i64>, after: Option<i64>, arrival_ms: i64) -> usize {
    let (Some(&start), Some(&end)) = (run.first(), run.last()) else { return 0 };
    let steps_back = run.iter().zip(run.iter().skip(1)).map(|(one, next)| one.0 - next.0);
    let largest = steps_back.zip(1..).max().filter(|(step_ms, _)| *step_ms >= STEP_BACK_MS_MIN);
    // An arrival before the first pass is that of a gateway whose own clock is not set.
    let would_be_ahead = (start.0..end.1 - AHEAD_MS_MAX).contains(&arrival_ms);
    if let Some((_, at)) = largest
        && !would_be_ahead
    {
        return at;
    }
    // A neighbour tells only if it is near.
    let before = before.filter(|before| (0..=NEIGHBOUR_MS_MAX).contains(&(start.0 - before)));
    let after = after.filter(|after| (0..=NEIGHBOUR_MS_MAX).contains(&(after - end.1)));
    let is_first_nearer = arrival_ms.abs_diff(end.0) <= arrival_ms.abs_diff(end.1);
    if before.is_none() && after.is_none() {
        return if is_first_nearer { run.len() } else { 0 };
    }
    // Hourly readings have no step back, only one time twice. The most even steps win.
    let unevenness = |at: &usize| {
        let inside =
            run.iter().enumerate().map(|(position, pair)| if position < *at { pair.0 } else { pair.1 });
        let times: Vec<i64> = before.into_iter().chain(inside).chain(after).collect();
        let steps = || times.iter().zip(times.iter().skip(1)).map(|(one, next)| next - one);
        (steps().max(), Reverse(steps().min()))
    };
    [run.len(), 0, run.len() / 2].into_iter().min_by_key(unevenness).unwrap_or(0)
}
