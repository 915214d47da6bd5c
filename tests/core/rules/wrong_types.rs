//! Each comparison and formula either evaluates or is reported. The oracle is the manual's table of types.

use gatewayd_series::{Bucket, Condition, Gaps, Item, Query, Sink};

use super::{MINUTE, NOTHING, Site};

/// A letter for the tables below, a value, and what a problem calls its type.
const VALUES: [(char, &str, &str); 7] = [
    ('n', "1", "a number"),
    ('d', "\"1\"", "a text"),
    ('t', "\"on\"", "a text"),
    ('b', "true", "a boolean"),
    ('0', "null", "null"),
    ('o', "{\"a\":1}", "an object or array"),
    ('a', "[1]", "an object or array"),
];

/// Each with the values that it evaluates in `raise` and `clear`, and those that it evaluates in `where`.
const LEAVES: [(&str, &str, &str); 15] = [
    ("x = 1", "nd", "nd0"),
    ("x != 1", "nd", "nd0"),
    ("x > 0", "nd", "nd0"),
    ("0 <= x", "nd", "nd0"),
    ("x < kw", "nd", "nd0"),
    ("kw = x", "nd", "nd0"),
    ("x * 2 > kw", "nd", "nd"),
    ("x = true", "b", "b0"),
    ("x = True", "bdt", "bdt0"),
    ("not x", "b", "b"),
    ("x = 'on'", "dt", "dt0"),
    ("x = on", "dt", "dt0"),
    ("x contains 'o'", "dt", "dt0"),
    ("x != null", "ndtb0oa", "ndtb0oa"),
    ("exists(x)", "ndtb0oa", "ndtb0oa"),
];
const FORMULAS: [(&str, &str); 4] = [("x", "ndtb0oa"), ("x * kw", "nd"), ("kw / x", "nd"), ("-x", "nd")];

fn rule(name: &str, keys: &str) -> String {
    format!("[rule.{name}]\ntopics = ['sensors/a']\npublish = 'unheard/{name}'\n{keys}\n")
}

fn send(site: &mut Site, count: usize, payload: &str) {
    (0..count).for_each(|_| site.queue("sensors/a", payload));
    site.world.settle();
}

fn reading(x: &str) -> String {
    format!(r#"{{"temp":40,"kw":5,"x":{x}}}"#)
}

fn problems(site: &Site) -> Vec<String> {
    let all = site.world.gateway.view().problems(site.world.now).into_iter();
    all.filter(|problem| problem.subject == "rule")
        .map(|problem| format!("{}; {}", problem.what, problem.advice))
        .collect()
}

/// Alone, and behind a sound comparison that decides the result.
fn settings_of(leaf: &str) -> [String; 3] {
    [leaf.to_owned(), format!("temp > 80 and {leaf}"), format!("temp < 80 or {leaf}")]
}

fn check(report: Option<String>, evaluates: &str, (letter, value, name): (char, &str, &str), case: &str) {
    assert_eq!(report.is_none(), evaluates.contains(letter), "{case} with {value}: {report:?}");
    if let Some(report) = report {
        assert!(report.contains(&format!("in `x`, but finds only {name}")), "{case} with {value}: {report}");
    }
}

#[test]
fn each_part_of_a_rule_evaluates_each_type_or_is_reported() {
    let mut cases = Vec::new();
    for (leaf, judged, selected) in LEAVES {
        for condition in settings_of(leaf) {
            cases.push((format!("raise = {condition:?}"), judged));
            cases.push((format!("raise = 'temp > 80'\nclear = {condition:?}"), judged));
            cases.push((format!("raise = 'temp > 80'\nwhere = {condition:?}"), selected));
        }
    }
    for (formula, evaluates) in FORMULAS {
        cases.extend(
            ["", "fields.t = 'temp + 1'"]
                .map(|sound| (format!("fields.p = '{formula}'\n{sound}"), evaluates)),
        );
    }

    for cases in cases.chunks(50) {
        let rules: String =
            cases.iter().enumerate().map(|(at, (keys, _))| rule(&format!("r{at}"), keys)).collect();
        for value in VALUES {
            let mut site = Site::new(&rules);
            send(&mut site, 20, &reading(value.1));
            let reports: Vec<_> = gatewayd_rules::awaiting_fields(site.world.gateway.rules()).collect();
            for (at, (keys, evaluates)) in cases.iter().enumerate() {
                let own = reports.iter().find(|(name, _)| *name == format!("r{at}"));
                check(own.and_then(|(_, report)| Some(report.clone()?.0)), evaluates, value, keys);
            }
        }
    }
}

struct Discard;

impl Sink for Discard {
    fn item(&mut self, _: &Item<'_>) -> bool {
        true
    }

    fn bucket(&mut self, _: &Bucket<'_>) -> bool {
        true
    }
}

fn notice(site: &Site, condition: &str) -> Option<String> {
    let condition = Some(Condition::parse(condition).unwrap());
    let query = Query { collection: "readings".into(), condition, ..Query::default() };
    let gaps = Gaps::default();
    gatewayd_series::run(&query, &mut gaps.watch(&mut site.world.workers.series_store()), &mut Discard)
        .unwrap();
    gaps.notices()?.notices.into_iter().find(|notice| notice.kind == "other_type")?.reason
}

#[test]
fn each_part_of_a_query_evaluates_each_type_or_has_a_notice() {
    for value in VALUES {
        let mut site = Site::new("");
        send(&mut site, 3, &reading(value.1));
        for (leaf, _, evaluates) in LEAVES {
            for condition in settings_of(leaf) {
                check(notice(&site, &condition), evaluates, value, &condition);
            }
        }
        send(&mut site, 1, &reading("0"));
        assert_eq!(notice(&site, "x = 1"), None);
    }
}

#[test]
fn the_problem_comes_before_the_first_hot_reading_and_changes_no_result() {
    for guard in ["", "exists(x) and", "x != null and"] {
        let mut site = Site::new(&rule("hot", &format!("raise = 'temp > 80 and {guard} x = 1'")));
        send(&mut site, 19, &reading("true"));
        assert_eq!(problems(&site), NOTHING);
        send(&mut site, 1, &reading("true"));
        assert_eq!(
            problems(&site),
            ["rule hot meets the wrong type: `raise` needs a number in `x`, but finds only a boolean; \
              a form that works is `x = true` or `x = false`"]
        );
        send(&mut site, 1, r#"{"temp":95,"x":true}"#);
        assert!(site.open_alarms().is_empty());
        send(&mut site, 1, r#"{"temp":95,"x":1}"#);
        assert_eq!((site.open_alarms().len(), problems(&site).len()), (1, 0));
    }
}

#[test]
fn a_rule_that_allows_for_several_types_is_no_problem() {
    for (condition, values) in [
        ("x > 80", &["\"error\"", "40"][..]),
        ("x = 1 or x = true", &["1"]),
        ("x = 1 or x = true", &["true"]),
        ("x > 80 or x = 'error'", &["90"]),
        ("x > 80 or x = 'error'", &["\"error\""]),
        ("x != null and x > 80", &["null"]),
    ] {
        let mut site = Site::new(&rule("hot", &format!("raise = {condition:?}")));
        values.repeat(25).into_iter().for_each(|value| send(&mut site, 1, &reading(value)));
        assert_eq!((problems(&site), notice(&site, condition)), (vec![], None), "{condition}");
    }
}

#[test]
fn errors_do_not_add_up_where_fields_come_in_separate_readings() {
    let mut site = Site::new(&rule("apart", "raise = 'a - b > 5'"));
    for payload in [r#"{"a":1}"#, r#"{"b":1}"#, r#"{"a":"error"}"#].repeat(25) {
        send(&mut site, 1, payload);
    }
    assert_eq!(problems(&site), NOTHING);
}

#[test]
fn a_rule_with_inputs_calculates_with_a_boolean_and_reports_a_text() {
    for (value, is_reported) in [("true", false), ("\"on\"", true)] {
        let mut site = Site::new(
            "[rule.p]\ninputs.x = { topic = 'sensors/a', field = 'x' }\nfields.p = 'x * 5'\npublish = 'out/p'",
        );
        for _ in 0..21 {
            send(&mut site, 1, &reading(value));
            site.world.pass(MINUTE);
        }
        assert_eq!(problems(&site).concat().contains("x is a text, not a number"), is_reported);
        assert_eq!(site.published().is_empty(), is_reported);
    }
}

#[test]
fn two_fields_that_come_in_separate_readings_can_be_equal() {
    let mut site = Site::new(&rule("stuck", "raise = 'wanted != actual'"));
    send(&mut site, 25, r#"{"wanted":1}"#);
    send(&mut site, 1, r#"{"actual":1}"#);
    send(&mut site, 25, r#"{"wanted":0}"#);
    assert_eq!((site.open_alarms().len(), problems(&site)), (1, vec![]));
}

#[test]
fn the_advice_for_a_text_offers_both_fixes() {
    let mut site = Site::new(&rule("hot", "raise = 'x > 80'"));
    send(&mut site, 20, &reading("\"21 C\""));
    assert!(problems(&site)[0].ends_with("the device sends, as in `x = 'ON'`, or have it send a number"));
}

#[test]
fn a_guard_excuses_a_wrong_type_until_a_reading_passes_it() {
    for (condition, excluding, passing) in [
        ("g and x > 80", "false", "true"),
        ("x > 80 and g = 1", "0", "1"),
        ("not g or x > 80", "false", "true"),
        ("not (g != 1 or x < 80)", "0", "1"),
        ("temp > 80 and g and x = 1", "false", "true"),
        ("temp > 80 or (g = 'a' or g = 'b') and x > 5", "\"c\"", "\"b\""),
    ] {
        for wrong in ["null", "\"error\"", "true"] {
            for (last, is_reported) in [("1", false), (wrong, true)] {
                let mut site = Site::new(&rule("hot", &format!("raise = {condition:?}")));
                send(&mut site, 25, &format!(r#"{{"temp":40,"g":{excluding},"x":{wrong}}}"#));
                assert_eq!(
                    (problems(&site), notice(&site, condition)),
                    (vec![], None),
                    "{condition}: {wrong}"
                );

                send(&mut site, 1, &format!(r#"{{"temp":40,"g":{passing},"x":{last}}}"#));
                assert_eq!(problems(&site).len(), usize::from(is_reported), "{condition}: {last}");
            }
        }
    }
}

#[test]
fn a_test_is_no_guard_if_it_decides_nothing_or_has_the_wrong_type_itself() {
    for condition in ["kw = 6 or x = 1", "kw = true and x = 1", "(kw = 6 or temp > 80) and x = 1"] {
        let mut site = Site::new(&rule("hot", &format!("raise = {condition:?}")));
        send(&mut site, 20, &reading("true"));
        assert!(problems(&site).concat().contains("wrong type"), "{condition}");
    }
}

#[test]
fn a_query_looks_past_the_numbers_that_a_guard_excludes() {
    let mut site = Site::new("");
    for x in ["0", "1", "0"] {
        send(&mut site, 1, &reading(x));
    }
    assert!(notice(&site, "x = 1 and kw = true").is_some());
}
