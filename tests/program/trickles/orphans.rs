//! What a deletion and a replay do to the archived summaries whose readings are gone.

use std::collections::BTreeMap;

use gatewayd_base::percent::encoded;
use gatewayd_base::random::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use serde_json::{Value, json};

use super::records::{DAY_MS, HOUR_MS, HOURLY, MINUTE_MS, ROUTE, real_now_ms, total, verb};
use super::usage::send;
use crate::daemon::{Daemon, wait_until};
use crate::support::http::{Request, get};
use crate::support::verbs::run;

const DAILY: &str = "[rule.kept]\nevery = '1d'\nzone = 'UTC'\nkeep = '10y'\n";
const REPLAY: &str = "rule replay kept --since 29d";

/// A gateway with 20 archived days of two readings each, and the start of the first day.
fn twenty_days(name: &str) -> (Daemon, i64) {
    twenty_days_with(name, "")
}

fn twenty_days_with(name: &str, keys: &str) -> (Daemon, i64) {
    let daemon = Daemon::started(name, &format!("{ROUTE}{DAILY}{keys}"));
    let first_ms = (real_now_ms() / DAY_MS - 22) * DAY_MS;
    let reading =
        |at: i64| ("sensors/a".to_owned(), json!({"ts": first_ms + at * 12 * HOUR_MS, "value": at}));
    send(&daemon, &(0..40).map(reading).collect::<Vec<_>>());
    verb(&daemon, REPLAY);
    expect_archived(&daemon, 40);
    (daemon, first_ms)
}

fn expect_archived(daemon: &Daemon, readings: usize) {
    wait_until("the archive counts its readings", || total(daemon, "kept", "sum(count)") == readings);
}

/// Half of the third day, and the 14 days after it.
fn middle(first_ms: i64) -> (i64, i64) {
    (first_ms + 2 * DAY_MS + HOUR_MS, first_ms + 17 * DAY_MS)
}

fn delete_middle(first_ms: i64) -> String {
    let (since_ms, until_ms) = middle(first_ms);
    format!("delete readings --since {since_ms} --until {until_ms} --yes")
}

fn attempt(daemon: &Daemon, words: &str) -> (Option<i32>, String, String) {
    run(daemon, &words.split(' ').collect::<Vec<_>>())
}

#[test]
fn a_deletion_that_would_empty_summaries_is_refused_with_both_meanings() {
    let (daemon, first_ms) = twenty_days("orphans-refused");
    let (code, _, err) = attempt(&daemon, &delete_middle(first_ms));
    assert_eq!(code, Some(1), "{err}");
    for part in ["14 summaries of the archive kept", "--summaries keep", "--summaries empty"] {
        assert!(err.contains(part), "{part}: {err}");
    }
    let (since_ms, until_ms) = middle(first_ms);
    let target = format!("/api/v1/collections/readings/readings?since={since_ms}&until={until_ms}");
    let refused = Request::new("DELETE", &target).send_as_admin(&daemon);
    assert!(refused.status == 409 && refused.body.contains("summaries=keep"), "{}", refused.body);
    assert_eq!(total(&daemon, "readings", "count"), 40);

    let answer = Request::new("DELETE", &format!("{target}&summaries=empty")).send_as_admin(&daemon);
    assert_eq!(answer.json(), json!({"deleted": 29, "summaries": {"revised": 1, "emptied": 14, "kept": 0}}));
    expect_archived(&daemon, 11);
    // Summaries that are empty already need no decision.
    assert!(verb(&daemon, &delete_middle(first_ms)).contains("deleted 0 readings"));
}

#[test]
fn kept_summaries_outlast_a_replay_until_it_is_told_to_empty_them() {
    let (daemon, first_ms) = twenty_days("orphans-kept");
    let said = verb(&daemon, &format!("{} --summaries keep", delete_middle(first_ms)));
    assert!(said.contains("deleted 29 readings\nsummaries: 1 revised, 0 emptied, 14 kept"), "{said}");
    expect_archived(&daemon, 39);

    assert!(verb(&daemon, REPLAY).contains("summaries: 6 revised, 0 emptied, 14 kept"));
    let one_day = format!("--since {} --until {}", first_ms + 4 * DAY_MS, first_ms + 5 * DAY_MS);
    assert!(verb(&daemon, &format!("rule replay kept {one_day} --summaries empty")).contains(" 1 emptied"));
    expect_archived(&daemon, 37);
    assert!(verb(&daemon, &format!("{REPLAY} --summaries empty")).contains(" 13 emptied"));
    expect_archived(&daemon, 11);
}

#[test]
fn a_replay_empties_no_window_for_lack_of_readings() {
    let (mut daemon, first_ms) = twenty_days("orphans-replay");
    // Without a start, the deletion leaves the summaries alone. A later upload brings an earlier reading.
    verb(&daemon, &format!("delete readings --until {} --yes", first_ms + 14 * DAY_MS));
    let early = json!({"ts": first_ms - DAY_MS, "value": 1});
    crate::support::mqtt::publish(&daemon, "sensors/a", &early.to_string());
    wait_until("the reading is stored", || total(&daemon, "readings", "count") == 13);
    verb(&daemon, REPLAY);
    expect_archived(&daemon, 41);

    // A window whose readings `where` now leaves out does not lack them.
    daemon.terminate();
    daemon.configure(&format!("{ROUTE}{DAILY}where = 'value < 38'"));
    daemon.start_listening();
    assert!(verb(&daemon, REPLAY).contains(" 1 emptied, 14 kept"));
    expect_archived(&daemon, 39);
}

#[test]
fn the_words_also_decide_for_the_oldest_readings_and_for_all() {
    let (daemon, first_ms) = twenty_days("orphans-oldest");
    let oldest = format!("delete readings --since {first_ms} --until {} --yes", first_ms + 3 * DAY_MS);
    assert_eq!(attempt(&daemon, &oldest).0, Some(1));
    verb(&daemon, &format!("{oldest} --summaries empty"));
    expect_archived(&daemon, 34);

    assert!(!verb(&daemon, "delete readings --topic sensors/a --yes").contains("summaries"));
    assert!(verb(&daemon, "delete readings --all --yes --summaries empty").contains(" 17 emptied"));
    expect_archived(&daemon, 0);
}

#[test]
fn a_wrong_reading_beside_kept_summaries_of_a_counter_is_revised_or_counted_as_kept() {
    let fields = "fields = { used = 'increase(value)', count = 'count' }";
    let (daemon, first_ms) = twenty_days_with("orphans-beside", fields);
    let day_ms = |day: i64| first_ms + day * DAY_MS;
    let delete_noon = |day: i64| {
        let noon_ms = day_ms(day) + 12 * HOUR_MS;
        verb(&daemon, &format!("delete readings --since {noon_ms} --until {} --yes", noon_ms + 1))
    };
    verb(&daemon, &format!("delete readings --until {} --yes", day_ms(10)));
    delete_noon(10);
    expect_archived(&daemon, 39);

    // After a hole, a revision would count the rise across it a second time.
    let (since_ms, until_ms) = (day_ms(13), day_ms(15));
    verb(&daemon, &format!("delete readings --since {since_ms} --until {until_ms} --yes --summaries keep"));
    let said = delete_noon(15);
    assert!(said.contains(" 1 kept"), "{said}");
}

#[test]
fn influxql_says_what_it_has_done_to_summaries() {
    let (daemon, first_ms) = twenty_days("orphans-influx");
    let delete = |(since_ms, until_ms): (i64, i64)| {
        let statement = format!("DELETE WHERE time >= {since_ms}ms AND time < {until_ms}ms");
        let target = format!("/query?db=readings&q={}", encoded(&statement));
        Request::new("POST", &target).send_as_admin(&daemon).json()["results"][0]["messages"].to_string()
    };
    let said = delete(middle(first_ms));
    assert!(said.contains("1 revised, 14 emptied, 0 kept"), "{said}");
    expect_archived(&daemon, 11);
    let said = delete((0, first_ms + 2 * DAY_MS));
    assert!(said.contains("0 revised, 0 emptied, 2 kept"), "{said}");
    expect_archived(&daemon, 11);
}

/// The sum of a field over all summaries, by the start of their hours.
fn archived(daemon: &Daemon, field: &str) -> BTreeMap<i64, i64> {
    let rows = get(daemon, "/api/v1/collections/hourly/query?format=json").json();
    let pair =
        |row: &Value| Some((row["time"].as_i64()?, row[field].to_string().parse().ok().filter(|n| *n != 0)?));
    rows.as_array().unwrap().iter().filter_map(pair).collect()
}

#[test]
fn an_archive_keeps_its_totals_or_follows_the_readings_as_it_is_told() {
    let all_fields = [
        "{ used = 'increase(kwh)', n = 'count' }",
        "{ used = 'increase(kwh)' }",
        "{ used = 'increase(kwh)', on = 'time_in(on, 1)', n = 'count' }",
    ];
    Seeds::new(3..effort(6, 30)).run(|seed| {
        let mut random = Random::new(seed);
        let mut below = |end: i64| random.below(end.cast_unsigned()).cast_signed();
        let fields = all_fields[usize::try_from(seed % 3).unwrap()];
        let daemon = Daemon::started("orphans-seeds", &format!("{ROUTE}{HOURLY}fields = {fields}"));
        let first_ms = (real_now_ms() / HOUR_MS - 60) * HOUR_MS;
        let (mut totals, mut time_ms, mut kwh) = (BTreeMap::new(), first_ms, 1000);
        for _ in 0..40 {
            totals.insert(time_ms, kwh);
            time_ms += 20 * MINUTE_MS * (1 + below(4));
            kwh += 5 + below(5);
        }
        let reading =
            |(ts, kwh): (&i64, &i64)| ("sensors/m".to_owned(), json!({"ts": ts, "kwh": kwh, "on": kwh % 2}));
        send(&daemon, &totals.iter().map(reading).collect::<Vec<_>>());
        let replay = |more: &str| {
            verb(
                &daemon,
                &format!("rule replay hourly --since {} --until {time_ms}{more}", first_ms - HOUR_MS),
            )
        };
        let expect_used = |totals: &BTreeMap<i64, i64>| {
            let used = totals.values().max().unwrap() - totals.values().min().unwrap();
            wait_until("the archive has the consumption", || {
                archived(&daemon, "used").values().sum::<i64>() == used
            });
        };
        replay("");
        expect_used(&totals);
        let before = ["used", "on", "n"].map(|field| archived(&daemon, field));

        // Four hours always have one that loses all its readings.
        let since_ms = first_ms + below(12 * HOUR_MS) - HOUR_MS / 2;
        let until_ms = since_ms + 4 * HOUR_MS + below(6 * HOUR_MS);
        let delete = format!("delete readings --since {since_ms} --until {until_ms} --yes");
        assert_eq!(attempt(&daemon, &delete).0, Some(1));
        verb(&daemon, &format!("{delete} --summaries keep"));
        replay("");
        // A deletion stores all summaries that wait.
        verb(&daemon, "delete hourly --topic none");
        assert_eq!(["used", "on", "n"].map(|field| archived(&daemon, field)), before);

        if below(2) == 0 {
            verb(&daemon, &format!("{delete} --summaries empty"));
        } else {
            replay(" --summaries empty");
        }
        totals.retain(|time_ms, _| !(since_ms..until_ms).contains(time_ms));
        verb(&daemon, "delete hourly --topic none");
        expect_used(&totals);
        if fields.contains("count") {
            assert_eq!(archived(&daemon, "n").values().sum::<i64>(), i64::try_from(totals.len()).unwrap());
        }
    });
}
