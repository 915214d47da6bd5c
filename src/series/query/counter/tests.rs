//! Examples of each kind of fault. `tests/store/series_counters.rs` has the generated ones.

use super::*;
use crate::terms::captions::RateMax;

const HOUR_MS: i64 = 3_600_000;

/// Different values, and how often they were looked at.
struct Listed<'l>(&'l [Sample], usize);

impl Later for Listed<'_> {
    fn get(&mut self, at: usize) -> Option<Sample> {
        self.1 += 1;
        self.0.get(at).copied()
    }
}

/// The step of each value, and the number of looks ahead. The values are an hour apart, from the time 0 on.
/// NaN is an hour without a reading.
fn follow(values: &[f64], meter: Meter) -> (Vec<Step>, usize) {
    let sample = |(hour, &value): (i64, &f64)| Sample { time_ms: hour * HOUR_MS, value };
    let samples: Vec<Sample> = (0..).zip(values).filter(|(_, value)| !value.is_nan()).map(sample).collect();
    let mut different = samples.clone();
    different.dedup_by_key(|sample| sample.value);
    let mut later = Listed(&different, 0);
    let mut counter = Counter::at(samples[0], meter);
    let step = |sample: &Sample| {
        later.0 = &later.0[later.0.partition_point(|next| next.time_ms <= sample.time_ms)..];
        counter.advance(*sample, &mut later)
    };
    (samples.iter().map(step).collect(), later.1)
}

fn judge(values: &[f64]) -> (Vec<Step>, usize) {
    follow(values, Meter::default())
}

/// The increase to the thousandth, and the remarks on the way.
fn outcome(values: &[f64], meter: Meter) -> (f64, Vec<Remark>) {
    let (steps, _) = follow(values, meter);
    let total: f64 = steps.iter().map(|step| step.increase).sum();
    ((total * 1000.0).round() / 1000.0, steps.iter().filter_map(|step| step.remark).collect())
}

fn with_rate(rate: &str) -> Meter {
    Meter { rate_max: Some(RateMax::parse(rate).unwrap()), ..Meter::default() }
}

fn changed_at(hour: i64) -> Meter {
    Meter { changes_ms: std::iter::once(hour * HOUR_MS..hour * HOUR_MS).collect(), ..Meter::default() }
}

fn steps(values: &[f64]) -> Vec<f64> {
    judge(values).0.iter().map(|step| step.increase).collect()
}

fn increase(values: &[f64]) -> f64 {
    steps(values).iter().sum()
}

/// So many values from `first` on.
fn run(first: u32, step: u32, count: u32) -> Vec<f64> {
    (0..count).map(|at| f64::from(first + at * step)).collect()
}

#[test]
fn falls_are_told_apart() {
    let cases: [(&str, &[f64], f64); 33] = [
        ("jitter", &[52_000.0, 52_001.0, 52_000.99, 52_002.0, 52_003.0], 3.0),
        ("jitter at the end", &[52_000.0, 52_001.0, 52_000.99], 1.0),
        ("a drop-out", &[52_000.0, 52_001.0, 0.0, 52_002.0, 52_003.0], 3.0),
        ("a drop-out to an error code", &[52_000.0, -1.0, -1.0, 52_003.0], 3.0),
        ("a drop-out in steps", &[52_000.0, 26_000.0, 0.0, 7.0, 52_003.0], 3.0),
        ("a return in two steps", &[1000.0, 1001.0, 0.0, 0.0, 400.0, 1001.0, 1002.0], 2.0),
        ("a return as the only news", &[1000.0, 0.0, 400.0, 1000.0], 0.0),
        ("a return that slows down", &[990.0, 1000.0, 0.0, 850.0, 860.0, 870.0, 1001.0], 11.0),
        ("a return that falters", &[999.0, 1000.0, 600.0, 0.0, 400.0, 0.0, 700.0, 1002.0], 3.0),
        ("a day's count after another", &[3.0, 6.0, 9.0, 9.5, 9.6, 0.0, 1.0, 4.0, 8.0, 10.0], 16.6),
        ("a new start as fast as after it", &[9.9, 10.0, 0.0, 5.0, 10.0, 15.0], 15.1),
        ("a new start that counts single events", &[2.0, 3.0, 0.0, 1.0, 2.0, 3.0], 4.0),
        ("a spike", &[52_000.0, 4_294_967_295.0, 52_003.0], 3.0),
        ("a dip that is made up for", &[100.0, 95.0, 97.0, 101.0], 1.0),
        ("another meter with a little less", &[52_000.0, 50_000.0, 50_001.0, 50_003.0], 3.0),
        ("a new start", &[52_000.0, 52_001.0, 0.0, 1.0, 2.0], 3.0),
        ("a spike after a new start", &[2600.0, 15.0, 30.0, 30_000.0, 45.0], 45.0),
        ("a small spike after a new start", &[2600.0, 15.0, 30.0, 5000.0, 45.0], 45.0),
        ("a spike that is sent twice", &[2600.0, 15.0, 30_000.0, 30_000.0, 45.0], 45.0),
        ("a spike before a drop-out", &[2599.0, 2600.0, 65_535.0, 0.0, 2601.0], 2.0),
        ("a spike within a drop-out", &[2600.0, 0.0, 30_000.0, 0.0, 2601.0], 1.0),
        ("a spike that ends a drop-out", &[2600.0, 0.0, 30_000.0, 2601.0], 1.0),
        ("a spike within a return", &[1000.0, 1001.0, 0.0, 400.0, 5000.0, 401.0, 1002.0], 2.0),
        ("a spike after a dip", &[52_000.0, 50_000.0, 4_294_967_295.0, 50_003.0], 3.0),
        ("a drop-out after a long one", &[1000.0, 0.0, 1500.0, 0.0, 1501.0], 501.0),
        ("a new start at the end", &[52_000.0, 52_001.0, 2.0], 3.0),
        ("a new start that passes the old value", &[10.0, 0.0, 4.0, 8.0, 12.0], 12.0),
        ("a large step", &[1.0, 500.0, 501.0], 500.0),
        ("16 bits", &[65_530.0, 4.0], 10.0),
        ("16 bits in long steps", &[58_000.0, 62_000.0, 464.0], 8000.0),
        ("16 bits with a sign", &[32_760.0, -32_766.0, -32_760.0], 16.0),
        ("32 bits", &[4_294_967_290.0, 4.0], 10.0),
        ("a new start below the top", &[60_000.0, 60_010.0, 4.0], 14.0),
    ];
    for (what, values, expected) in cases {
        assert!((increase(values) - expected).abs() < 1e-9, "{what}: {}", increase(values));
    }
}

#[test]
fn a_counter_that_cycles_is_counted_wherever_it_begins() {
    let cycles: [&[f64]; 4] = [
        &[0.0, 1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 7.0, 8.0, 9.0],
        &[0.0, 6.0, 12.0, 18.0, 24.0],
        &[0.0, 2.0, 11.0, 15.0, 24.0],
        &[0.0, 4.0, 10.0],
    ];
    for cycle in cycles {
        let top = cycle[cycle.len() - 1];
        for first in 0..cycle.len() {
            let values = [&cycle[first..], &cycle.repeat(20)].concat();
            assert!((increase(&values) - (21.0 * top - cycle[first])).abs() < 1e-9, "{cycle:?} from {first}");
        }
    }
    assert!((increase(&[24.0, 0.0, 8.0, 16.0, 24.0]) - 24.0).abs() < 1e-9, "one cycle in even steps");
    assert!(increase(&[1000.0, 0.0, 400.0, 1000.0, 0.0, 1000.0]).abs() < 1e-9, "two drop-outs");
}

#[test]
fn a_return_may_pause_while_a_part_of_the_meters_counts() {
    for count in (1..=40).chain([599, 600, 601, 5000]) {
        let part = (0..count).map(|step| f64::from(400 + step));
        let back = [1002, 1003].map(|value| f64::from(value + count));
        let values: Vec<f64> = [1000.0, 1001.0, 0.0].into_iter().chain(part).chain(back).collect();
        assert!((increase(&values) - f64::from(count + 3)).abs() < 1e-9, "{count}");
    }
}

#[test]
fn only_what_exceeds_the_old_level_counts_however_long_the_return_is() {
    let before = run(51_999, 1, 2);
    for count in [3, 17, 28, 29, 33, 100, 1000] {
        let by_turns = (0..count).flat_map(|at| run(at * (52_000 / count + 1), 1, 2)).collect();
        let cases = [
            ("even steps", run(0, 52_000 / count, count), 52_002),
            ("meters that count in between", by_turns, 52_000 + count),
            ("one meter that is away", run(30_000, 1, count), 52_000 + 2 * count),
            ("a small meter that is away", run(50_000, 1, count), 52_000 + count),
            ("one that is back where it was", [vec![0.0], run(30_000, 1, count.min(100))].concat(), 52_001),
            (
                "a drop-out meanwhile",
                [run(30_000, 1, count), vec![0.0], run(30_000 + count, 1, 40)].concat(),
                52_040 + count,
            ),
            (
                "a spike meanwhile",
                [run(30_000, 1, count), vec![4e9], run(30_000 + count, 1, 40)].concat(),
                52_040 + count,
            ),
        ];
        for (what, between, back) in cases {
            for after in [1, 9] {
                let values = [&before[..], &between, &run(back, 1, after)].concat();
                let expected = values[values.len() - 1] - values[0];
                assert_eq!(increase(&values), expected, "{what}, {count}, {after}");
            }
        }
    }
    let values = [before, run(30_000, 1, 100), run(52_150, 1, 2)].concat();
    assert_eq!(steps(&values)[2..], [&[0.0][..], &[1.0; 99], &[51.0, 1.0]].concat());
}

#[test]
fn a_meter_that_has_joined_a_sum_does_not_hide_later_returns() {
    let values = [run(20_000, 1, 9), run(52_000, 1, 600), run(30_000, 1, 100), run(52_700, 1, 2)].concat();
    assert_eq!(increase(&values), 32_701.0, "the total that it brings along counts, and the return does not");
    assert_eq!(outcome(&values, changed_at(9)).0, 8.0 + 701.0);

    let in_two_steps = [run(20_000, 1, 9), run(52_000, 1, 9), vec![0.0, 20_000.0], run(52_009, 1, 2)];
    assert_eq!(increase(&in_two_steps.concat()), 32_010.0);
}

#[test]
fn a_load_after_a_new_start_is_counted_although_it_ends_near_the_old_level() {
    for (idle, step, count, after) in [(50, 130, 40, 100), (50, 100, 42, 2000), (1, 100, 42, 2000)] {
        let load_end = idle - 1 + step * count;
        let values = [
            run(5000, 1, 300),
            run(0, 1, idle),
            run(idle - 1 + step, step, count),
            run(load_end + 1, 1, after),
        ];
        assert_eq!(increase(&values.concat()), f64::from(299 + load_end + after), "{idle}, {step}");
    }
}

#[test]
fn a_daily_count_in_bursts_or_with_the_sun_is_no_return() {
    let mut random = gatewayd_base::random::Random::new(1);
    for has_bursts in [false, true] {
        let mut values = Vec::new();
        let mut total = 0;
        for _ in 0..200 {
            let mut today = 0;
            for minute in 0..100 {
                values.push(today as f64);
                let bursts = (20..80).contains(&minute) && random.below(8) == 0;
                let step =
                    if has_bursts { 1 + 200 * u64::from(bursts) } else { 1 + minute * (99 - minute) / 9 };
                today += step;
            }
            values.push(today as f64);
            total += today;
        }
        assert_eq!(increase(&values), total as f64, "{has_bursts}");
    }
}

#[test]
fn one_wrong_value_counts_nothing_unless_it_looks_like_a_rise_at_an_end() {
    for at in 0..40 {
        for error in [10_000.0, 1000.0, -1000.0, -10_000.0, 4_294_915_295.0] {
            let mut values = run(52_000, 1, 40);
            values[at] += error;
            let at_an_end = at == 0 || at == 39;
            let expected = if at_an_end { 38.0 } else { 39.0 };
            assert_eq!(outcome(&values, with_rate("10/h")).0, expected, "{error} at {at}");

            // Nothing contradicts a first value that is too low, or a last one that is too high.
            let (found, remarks) = outcome(&values, Meter::default());
            let expected = if values.is_sorted() { values[39] - values[0] } else { expected };
            assert!(found == expected && !remarks.is_empty(), "{error} at {at}: {found}");
        }
    }
}

#[test]
fn a_rise_that_is_left_out_is_called_irregular() {
    let meter = run(52_000, 1, 40);
    let cases = [
        ("a night before the first total", [vec![0.0; 8], meter.clone()].concat(), 39.0),
        ("a short night", vec![0.0, 0.0, 52_000.0, 52_001.0, 52_003.0], 3.0),
        ("a return in two jumps", vec![52_000.0, 52_001.0, 0.0, 20_000.0, 52_003.0], 3.0),
        ("a meter with a little less", vec![52_000.0, 50_000.0, 50_003.0], 3.0),
        ("a meter that is away", [run(52_000, 1, 2), run(30_000, 1, 501), vec![52_502.0]].concat(), 502.0),
        ("a restart from a saved total", [run(10, 1, 3), run(10, 1, 4)].concat(), 3.0),
        ("a misreading under load", [meter.clone(), vec![90_000.0], run(70_000, 1, 2)].concat(), 18_001.0),
        ("a long misreading", [meter.clone(), run(952_040, 1, 600), run(52_640, 1, 3)].concat(), 642.0),
        ("an error code at the end", [meter.clone(), vec![65_535.0; 3]].concat(), 39.0),
        ("two error codes", vec![100.0, 101.0, 65_535.0, 4_294_967_295.0], 1.0),
        ("a signed error code", vec![52_000.0, 2_147_483_647.0], 0.0),
        ("an error code before a reset", [meter.clone(), vec![65_535.0], run(0, 1, 5)].concat(), 43.0),
        ("an error code before the first total", [vec![-1.0; 2], meter.clone()].concat(), 39.0),
        ("an error code before the only total", vec![-9999.0, 12.0], 0.0),
        ("a meter with a lower total", [meter.clone(), run(20_000, 1, 4)].concat(), 42.0),
        ("a digit that stays misread", [meter, run(53_040, 1, 20), run(52_060, 1, 3)].concat(), 62.0),
    ];
    for (what, values, expected) in cases {
        assert_eq!(increase(&values), expected, "{what}");
        assert!(outcome(&values, Meter::default()).1.contains(&Remark::Irregular), "{what}");
    }
}

#[test]
fn a_daily_count_and_a_load_are_regular() {
    for values in [run(0, 2, 24).repeat(5), [run(500, 1, 40), run(600, 60, 3), run(721, 1, 40)].concat()] {
        assert!(judge(&values).0.iter().all(|step| step.remark.is_none()));
    }
}

#[test]
fn values_that_are_no_counter_take_linear_time() {
    let mut random = gatewayd_base::random::Random::new(1);
    let shapes: [&mut dyn FnMut(u32) -> f64; 4] = [
        &mut |_| random.below(1000) as f64,
        &mut |at| -f64::from(at),
        &mut |at| f64::from(9_000_000 - at / 40 * 100_000 + at),
        &mut |at| [f64::MAX, 1.0, f64::MIN, 0.0][at as usize % 4],
    ];
    for shape in shapes {
        let values: Vec<f64> = (0..3000).map(shape).collect();
        assert!(judge(&values).1 < 2 * NEAR_VALUES * values.len());
    }
}

#[test]
fn the_daily_count_of_a_plug_with_rare_loads_is_within_a_percent() {
    let mut random = gatewayd_base::random::Random::new(1);
    for load_max in [10, 100, 1000] {
        let mut values = vec![0.0];
        let (mut today, mut total, mut is_on) = (0.0, 0.0, false);
        for quarter in 1..100 * 96 {
            is_on ^= random.below(if is_on { 3 } else { 30 }) == 0;
            let step = random.below(if is_on { load_max } else { 3 }) as f64;
            today = if quarter % 96 == 0 { step } else { today + step };
            total += step;
            values.push(today);
        }
        assert!((0.99 * total..=total).contains(&increase(&values)), "{} for {total}", increase(&values));
    }
}

#[test]
fn a_meter_with_standby_and_loads_loses_nothing() {
    let mut random = gatewayd_base::random::Random::new(1);
    // A water meter with baths in two resolutions, and a charger.
    for (load_max, readings) in [(300, 1), (15_000, 1), (5000, 12)] {
        for first in [0.0, 500.0, 1e6] {
            let mut values = vec![first];
            let mut is_on = false;
            for at in 0..1000 {
                is_on ^= random.below(if is_on { readings } else { 100 }) == 0;
                let step = if is_on { load_max - random.below(load_max / 2) } else { random.below(2) };
                values.push(values[at] + step as f64);
            }
            assert_eq!(increase(&values), values[1000] - first, "{load_max} from {first}");
        }
    }
}

#[test]
fn a_jump_at_either_end_counts_unless_its_zero_proves_to_be_a_drop_out() {
    assert_eq!(increase(&[0.0, 100.0, 101.0]), 101.0);
    assert_eq!(increase(&[1.0, 2.0, 3.0, 500.0]), 499.0);
    assert_eq!(increase(&[0.0, 100.0, 101.0, 0.0, 102.0]), 2.0);
}

#[test]
fn a_daily_count_that_ends_idle_below_the_top_of_a_register_does_not_wrap() {
    let values = [run(0, 4000, 16), run(60_001, 1, 5), run(0, 1, 9)].concat();
    assert_eq!(increase(&values), 60_013.0);
}

#[test]
fn the_rows_of_the_manual_have_their_results() {
    let sum = [run(52_000, 1, 2), run(30_000, 1, 501), vec![52_502.0]].concat();
    let rows: [(&[f64], f64); 14] = [
        (&[52_000.0, 52_001.0, 16_777_215.0, 0.0, 1.0, 2.0], 3.0),
        (&[52_000.0, 52_001.0, 52_000.99, 52_003.0], 3.0),
        (&[52_000.0, 52_001.0, 62_002.0, 52_003.0], 3.0),
        (&[52_000.0, 4_294_967_295.0, 52_003.0], 3.0),
        (&[52_000.0, 52_001.0, 0.0, 0.0, 52_003.0], 3.0),
        (&[52_000.0, 52_001.0, 0.0, 20_000.0, 52_003.0], 3.0),
        (&[0.0, 0.0, 52_000.0, 52_001.0, 52_003.0], 3.0),
        (&[0.0, 0.0, 5.0, 9.0], 9.0),
        (&sum, 502.0),
        (&[52_000.0, 50_000.0, 50_003.0], 3.0),
        (&[52_000.0, 52_001.0, 90_000.0, 90_002.0], 38_002.0),
        (&[10.0, 11.0, 12.0, 10.0, 11.0, 12.0, 13.0], 3.0),
        (&[52_000.0, 52_001.0, 0.0, 1.0, 2.0], 3.0),
        (&[65_534.0, 65_535.0, 1.0], 3.0),
    ];
    for (values, expected) in rows {
        assert_eq!(outcome(values, Meter::default()).0, expected, "{values:?}");
    }
}

#[test]
fn a_rise_that_the_counter_keeps_counts_whatever_its_size() {
    let thousandths = |values: &[Vec<f64>]| values.concat().iter().map(|value| value / 1000.0).collect();
    let bytes = [run(400_000_000, 600, 9), run(490_004_800, 600, 9), run(520_009_600, 600, 9)];
    let cases: [(&str, Vec<f64>, f64); 10] = [
        ("a car charger", thousandths(&[run(52_000, 1, 6), run(63_005, 1, 6)]), 11.01),
        ("a leak", thousandths(&[run(812_345, 1, 5), run(814_149, 0, 3)]), 1.804),
        ("one large day", thousandths(&[run(120_000, 2, 7), run(165_012, 2, 8)]), 45.026),
        ("a delivery", thousandths(&[run(3_000_000, 100, 6), run(5_500_500, 100, 7)]), 2501.1),
        ("two downloads", bytes.concat(), 120_014_400.0),
        ("a wall box", thousandths(&[run(50_001, 1, 5), run(61_005, 1, 3)]), 11.006),
        ("a burst pipe", thousandths(&[run(12_001, 1, 5), run(27_000, 1, 3)]), 15.001),
        (
            "parts",
            vec![435_066.0, 435_068.0, 435_071.0, 435_074.0, 483_078.0, 483_079.0, 483_082.0],
            48_016.0,
        ),
        ("a pipe that has just burst", vec![120.001, 120.003, 120.004, 120.006, 120.007, 123.1], 3.099),
        (
            "a jump through the top of a narrower register",
            [run(100, 1, 5), run(65_535, 1, 3)].concat(),
            65_437.0,
        ),
    ];
    for (what, values, expected) in cases {
        let (found, remarks) = outcome(&values, Meter::default());
        assert_eq!(found, expected, "{what}");
        assert!(matches!(remarks[..], [Remark::Jump { .. }, ..]), "{what}: {remarks:?}");
        assert!(!remarks.contains(&Remark::Irregular), "{what}");
    }
}

#[test]
fn a_daily_count_with_the_same_large_load_every_day_loses_none() {
    let day = [run(0, 1, 8), run(11_007, 1, 8)].concat();
    assert_eq!(increase(&day.repeat(10)), 110_140.0);
}

#[test]
fn a_recorded_meter_change_leaves_out_one_step_and_nothing_else() {
    let higher = [52_000.0, 52_001.0, 90_000.0, 90_002.0];
    assert_eq!(
        outcome(&higher, Meter::default()),
        (38_002.0, vec![Remark::Jump { from: 52_001.0, wins_back: false }])
    );
    assert_eq!(outcome(&higher, changed_at(2)), (3.0, vec![Remark::MeterChange]));
    assert_eq!(outcome(&higher, changed_at(0)).0, 38_002.0, "a change before the first reading");

    // No load of the new meter wins back the fall, and none of its values contradicts the old meter.
    let lower = [run(52_000, 1, 40), run(50_000, 1, 40), run(51_000, 1, 2)].concat();
    assert_eq!(outcome(&lower, changed_at(40)).0, 39.0 + 1001.0);
    let back = [run(52_000, 1, 4), run(60_000, 1, 2), run(52_005, 1, 3)].concat();
    assert_eq!(outcome(&back, changed_at(6)).0, 8001.0 + 2.0);
}

#[test]
fn a_declared_rate_leaves_out_only_the_rises_that_exceed_it() {
    let charger = [run(52_000, 1, 6), run(63_005, 1, 6), run(900_000, 1, 3)].concat();
    assert_eq!(outcome(&charger, with_rate("22000/h")), (11_012.0, vec![Remark::Irregular]));
    assert_eq!(outcome(&charger, with_rate("11000/h")).0, 11_012.0, "the rate itself is allowed");
    assert_eq!(outcome(&charger, with_rate("100/m")).0, 12.0);

    // The rate also decides what leading zeros mean.
    let new_charger = [vec![0.0; 3], run(11_000, 1, 6)].concat();
    assert_eq!(increase(&new_charger), 5.0);
    assert_eq!(outcome(&new_charger, with_rate("22000/h")), (11_005.0, vec![]));
    assert_eq!(outcome(&new_charger, with_rate("10/h")).0, 5.0);

    // What was used during a drop-out has had all that time.
    let night = [run(52_000, 5, 3), vec![0.0; 20], run(52_115, 5, 2)].concat();
    assert_eq!(outcome(&night, with_rate("6/h")).0, 120.0);
    let away = [run(52_000, 2, 3), run(30_000, 1, 3000), run(58_006, 2, 2)].concat();
    assert_eq!(outcome(&away, with_rate("3/h")).0, 6008.0);
}

/// So many values from `first` on, in steps of 0.5.
fn halves(first: u32, count: u32) -> Vec<f64> {
    run(2 * first, 1, count).iter().map(|value| value / 2.0).collect()
}

#[test]
fn a_wrong_value_before_a_reset_or_a_lower_total_counts_nothing() {
    for (after, expected) in [(halves(0, 11), 15.0), (halves(300, 11), 15.0), (vec![0.0], 10.0)] {
        let values = [halves(5000, 21), vec![16_777_215.0], after].concat();
        let (found, remarks) = outcome(&values, Meter::default());
        assert!(found == expected && remarks.contains(&Remark::Irregular), "{found} for {values:?}");
    }

    let kept = [halves(5000, 21), vec![20_000.0, 0.0], halves(20_001, 3)].concat();
    assert_eq!(increase(&kept), 15_002.0, "a drop-out does not contradict a rise");
    let two_loads = [run(0, 1, 8), run(3007, 1, 8), vec![14_014.0], run(0, 1, 8)].concat();
    assert_eq!(increase(&two_loads), 14_021.0, "a day may end with its largest load");
}

#[test]
fn a_daily_count_keeps_a_load_that_comes_early_in_the_day() {
    let day = |(hour, load): (u32, u32)| [run(0, 1, hour), run(hour + load, 1, 24 - hour)].concat();
    let same = [(20, 7000), (2, 7000), (20, 7000), (20, 7000)];
    assert_eq!(increase(&same.map(day).concat()), 28_092.0);
    let different = [(20, 20_000), (1, 7000), (17, 11_000), (20, 7000)];
    assert_eq!(increase(&different.map(day).concat()), 45_092.0);
}

#[test]
fn one_meter_change_on_a_young_counter_does_not_make_drop_outs_resets() {
    let values = [run(10, 1, 9), run(52_000, 1, 9), vec![0.0, 20_000.0], run(52_009, 1, 2)].concat();
    assert_eq!(increase(&values), 52_000.0);
}

#[test]
fn a_long_pause_does_not_let_a_declared_rate_book_a_total_silently() {
    let after_pause = |first: f64| [vec![first; 2], vec![f64::NAN; 72], halves(1200, 11)].concat();
    for meter in [Meter::default(), with_rate("22/h")] {
        assert_eq!(outcome(&after_pause(0.0), meter), (5.0, vec![Remark::Irregular]));
    }

    let values = [vec![-1.0], vec![f64::NAN; 72], run(120_000, 1, 6)].concat();
    let jump = Remark::Jump { from: -1.0, wins_back: false };
    assert_eq!(outcome(&values, with_rate("2200/h")), (120_006.0, vec![jump]));
}

#[test]
fn a_net_meter_counts_across_zero_unless_a_declared_rate_forbids_it() {
    let net = [-3.0, -2.9, -2.8, -2.7, -2.6, -2.5, 2.5, 2.6, 2.7];
    assert_eq!(outcome(&net, with_rate("22/h")), (5.7, vec![]));
    assert_eq!(outcome(&net, Meter::default()), (5.7, vec![]));
    assert_eq!(outcome(&net, with_rate("2/h")), (0.7, vec![Remark::Irregular]));
}

#[test]
fn a_period_with_a_single_value_counts() {
    let day = run(0, 1, 21);
    assert_eq!(increase(&[&day[..], &[1.0; 24], &[0.0; 9]].concat()), 21.0);
    assert_eq!(increase(&[&day[..], &[2.0; 24], &[0.0, 0.0, 1.0, 2.0, 3.0]].concat()), 25.0);
}

#[test]
fn error_codes_are_told_from_true_values() {
    let cases: [(&[f64], f64); 11] = [
        (&[5001.0, 5020.0, 4_294_967.295], 19.0),
        (&[5001.0, 5020.0, 214_748_364.7], 19.0),
        (&[5001.0, 5020.0, 4_294_967.294], 4_289_966.294),
        (&[10.5, 65.535], 55.035),
        (&[-2.7, -2.6, -2.5, 2.5, 2.6], 5.3),
        (&[-2.2, -2.1, -2.0, 2.5, 2.6], 4.8),
        (&[-999.9, 350.0, 352.0, 354.0, 356.0], 6.0),
        (&[-0.1, 520.0, 521.0, 522.0, 523.0], 3.0),
        (&[-99.9, -99.9, 0.0, 0.5, 1.0, 1.5], 1.5),
        (&[-3.0, -2.0, -1.0, 52_000.0, 52_003.0], 5.0),
        (&[-999.9, 52_000.0, 52_003.0], 3.0),
    ];
    for (values, expected) in cases {
        assert_eq!(outcome(values, Meter::default()).0, expected, "{values:?}");
    }
}
