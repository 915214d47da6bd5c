//! Renders the gateway's status document as one screen of text.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;

use crate::fit::keep;
use crate::local_time;
use crate::screen;
use crate::table::render_table;
use gatewayd_base::sort::CompactSort;
use gatewayd_documents::{
    Certificate, Connections, Document, Drops, Incident, Listener, Problem, Recovery, Sessions, Status,
    Traffic, TrialStatus,
};
use gatewayd_gateway::MINOR_LOSSES_HINT;
use gatewayd_host::display::{about_bytes, about_time, printable};
use gatewayd_host::doctor::Grouping;

/// Rows of a table that are shown on the screen.
const ROWS_MAX: usize = 10;

/// The open alarms that the status names, unless they are hidden.
const NEWEST_ALARMS: usize = 5;

const UNAPPLIED_EDITS: &str = "differs from the configuration; gatewayd doctor says what to run";

/// The columns of queues on the screen.
const QUEUE_COLUMNS: [&str; 7] =
    ["name", "kind", "fill_percent", "messages", "bytes", "oldest_ms", "full_in_s"];
const COLLECTION_COLUMNS: [&str; 6] = ["name", "readings", "bytes", "series_count", "unflushed", "last"];

/// A trial in one line.
pub(crate) fn trial_summary(trial: &TrialStatus) -> String {
    let TrialStatus { hash, state, .. } = trial;
    match (trial.reverts_in_s, &trial.reason) {
        (Some(left_s), _) => {
            format!("{hash} {state}, reverts in {}", about_time(left_s.saturating_mul(1000)))
        }
        (None, Some(reason)) => format!("{hash} {state}: {reason}"),
        (None, None) => format!("{hash} {state}"),
    }
}

/// The screen for `status`.
#[must_use]
pub(crate) fn status_screen(status: &Status, grouping: Grouping, zone: Option<&TimeZone>) -> String {
    let mut out = String::new();
    let health = match status.judge() {
        "healthy" => "healthy".to_owned(),
        trouble => trouble.to_ascii_uppercase(),
    };
    let clock = if status.clock.trusted { "" } else { "   clock not trusted" };
    let up = about_time(status.uptime_s.saturating_mul(1000));
    push_line(&mut out, &format!("{}   gatewayd {}   {health}   up {up}{clock}", status.id, status.version));
    push_problems(&mut out, status, grouping, zone);
    out.push('\n');
    for (name, text) in [
        ("recovery", recovery(&status.recovery, status.discarded_at_stop)),
        ("listeners", listeners(&status.listeners)),
        ("certificates", certificates(&status.certificates)),
        ("connections", connections(status)),
        ("denied", counted(&status.denied)),
        ("turned away", turned_away(&status.turned_away)),
        ("refused", refused_writes(&status.refused_writes)),
        ("sessions", sessions(&status.sessions)),
        ("messages", messages(status)),
        ("alarms", alarms(status)),
        ("flash", flash(status)),
        ("lost", losses(status)),
        ("memory", format!("{} in messages", about_bytes(status.memory_bytes))),
        ("settings", settings(status)),
        ("topology", if status.unapplied_edits.is_empty() { "" } else { UNAPPLIED_EDITS }.to_owned()),
        ("trial", status.configuration.trial.as_ref().map(trial_summary).unwrap_or_default()),
    ] {
        if !text.is_empty() {
            push_labelled(&mut out, name, &text);
        }
    }
    for uplink in &status.uplinks {
        push_labelled(&mut out, "uplink", &uplink.line);
        if grouping == Grouping::Incidents {
            push_labelled(&mut out, "", &crate::completeness::summary(&uplink.completeness, zone));
            if let Some(scope) = &uplink.scope {
                push_labelled(&mut out, "", scope);
            }
        }
    }
    if !status.alarms.newest.is_empty() {
        out.push_str("\nNEWEST OPEN ALARMS\n");
        out.push_str(&crate::rule::alarm_table(&status.alarms.newest, zone));
    }
    push_table(&mut out, "FULLEST QUEUES", &status.fullest, &QUEUE_COLUMNS, zone);
    push_table(&mut out, "COLLECTIONS", &status.collections, &COLLECTION_COLUMNS, zone);
    out
}

fn settings(status: &Status) -> String {
    let (hash, zone) = (&status.configuration.hash, &status.clock.time_zone);
    if zone.is_empty() { hash.clone() } else { format!("{hash}; time zone {zone}") }
}

/// Returns the text of the line on losses. The reasons count all dropped messages, backfilled ones included.
/// So they are labelled `dropped:` whenever their sum may differ from the number of lost messages.
fn losses(status: &Status) -> String {
    let reasons = counted(&status.lost.by_reason);
    let Some(Drops { backfilled, to_backfill, lost, .. }) = status
        .drops
        .clone()
        .filter(|drops| drops.backfilled > 0 || drops.to_backfill > 0 || drops.lost != status.lost.messages)
    else {
        return format!("{} messages; {reasons}", status.lost.messages);
    };
    let figures = format!("{lost} messages; {backfilled} backfilled, {to_backfill} still to backfill");
    if status.lost.by_reason.is_empty() { figures } else { format!("{figures}; dropped: {reasons}") }
}

fn push_problems(out: &mut String, status: &Status, grouping: Grouping, zone: Option<&TimeZone>) {
    let problem_of = |warning: &String| status.problems.iter().find(|problem| problem.what == *warning);
    let mut warnings: Vec<_> = status.warnings.iter().map(|warning| (warning, problem_of(warning))).collect();
    if grouping == Grouping::Incidents {
        warnings.compact_sort_by_key(|(_, problem)| problem.map(urgency_rank));
    }

    let mut shown_uplinks = Vec::new();
    for &(warning, problem) in &warnings {
        let uplink = problem.and_then(|problem| problem.incident.as_ref());
        let incident = status.incidents.iter().find(|incident| Some(&incident.uplink) == uplink);
        let Some(incident) = incident.filter(|_| grouping == Grouping::Incidents) else {
            let grade = grade_label(problem.filter(|_| grouping == Grouping::Incidents).into_iter());
            push_line(out, &format!("! {warning}{grade}"));
            if let Some(problem) = problem {
                push_advice(out, &problem.advice, grouping);
            }
            continue;
        };

        // An incident takes the place of its most severe problem.
        if !shown_uplinks.contains(&uplink) {
            shown_uplinks.push(uplink);
            let problems = warnings.iter().filter_map(|(_, problem)| *problem);
            let grade = grade_label(problems.filter(|problem| problem.incident.as_ref() == uplink));
            push_incident(out, incident, &grade, status.clock.now_ms, zone);
        }
    }
}

/// For people, a loss that is not serious comes after the other problems of its severity.
fn urgency_rank(problem: &Problem) -> (bool, u8) {
    let grade = match problem.grade.as_deref() {
        Some("asked_for") => 2,
        Some("minor") => 1,
        _ => 0,
    };
    (!problem.critical, grade)
}

/// On a terminal the hint gets a line of its own. A pipe keeps its two lines for each problem.
fn push_advice(out: &mut String, advice: &str, grouping: Grouping) {
    let steps = advice.strip_suffix(MINOR_LOSSES_HINT).and_then(|steps| steps.strip_suffix("; "));
    push_line(out, &format!("  {}", steps.unwrap_or(advice)));
    if steps.is_some() && grouping == Grouping::Incidents {
        push_line(out, &format!("  {MINOR_LOSSES_HINT}"));
    }
}

/// The grade of the first loss among these problems, which is the worst.
fn grade_label<'a>(mut problems: impl Iterator<Item = &'a Problem>) -> String {
    let grade = problems.find_map(|problem| problem.grade.as_ref());
    grade.map(|grade| format!(" [{}]", grade.replace('_', " "))).unwrap_or_default()
}

fn push_incident(out: &mut String, incident: &Incident, grade: &str, now_ms: u64, zone: Option<&TimeZone>) {
    let since = local_time::show((incident.since_ms / 1000 * 1000).cast_signed(), zone);
    let age = about_time(now_ms.saturating_sub(incident.since_ms));
    push_line(out, &format!("! {}{grade}", incident.what));
    push_line(out, &format!("  since {since}, {age} ago"));
    if !incident.spool.is_empty() {
        push_line(out, &format!("  {}", incident.spool));
    }
    for step in &incident.advice {
        push_line(out, &format!("  - {step}"));
    }
}

fn recovery(recovery: &Recovery, discarded_at_stop: Option<u64>) -> String {
    let Recovery { last_stop, sessions, queues, queued, retained, .. } = recovery;
    let took = about_time(recovery.took_ms);
    let discarded = discarded_at_stop
        .map(|count| format!("; the stop discarded {count} transient messages, see gatewayd losses ls"))
        .unwrap_or_default();
    format!(
        "took {took}; last stop: {last_stop}; {sessions} sessions, {queues} queues, {queued} messages, {retained} retained{discarded}"
    )
}

fn listeners(listeners: &[Listener]) -> String {
    let shown = listeners.iter().map(|Listener { name, address, tls, .. }| {
        format!("{name} {address}{}", if *tls { " tls" } else { "" })
    });
    if listeners.is_empty() { "none".to_owned() } else { shown.collect::<Vec<_>>().join(", ") }
}

fn certificates(certificates: &[Certificate]) -> String {
    let shown = certificates.iter().map(|Certificate { name, days_left, .. }| match days_left {
        ..0 => format!("{name} has ended"),
        days => format!("{name} ends in {days} days"),
    });
    shown.collect::<Vec<_>>().join(", ")
}

/// The counts that are not zero, of the protocols that a line does not always show.
fn further<'a>(
    counts: &'a BTreeMap<String, u64>,
    shown: &'a [&str],
) -> impl Iterator<Item = (&'a String, &'a u64)> {
    counts.iter().filter(|(name, count)| **count > 0 && !shown.contains(&name.as_str()))
}

fn connections(Status { connections, connected_by_protocol, .. }: &Status) -> String {
    let further = further(connected_by_protocol, &["mqtt", "amqp"]);
    let further: String = further.map(|(name, count)| format!(", {count} {name}")).collect();
    let Connections { mqtt, amqp, max, accepted, refused, held_back, protocol_errors, .. } = connections;
    format!(
        "{mqtt} mqtt, {amqp} amqp{further} of at most {max}; {accepted} accepted, {refused} refused, \
         {held_back} held back{}, {protocol_errors} protocol errors",
        explained("slowed until the flash or the client catches up")
    )
}

fn sessions(Sessions { total, connected, subscriptions, queued }: &Sessions) -> String {
    format!("{total}, {connected} connected; {subscriptions} subscriptions, {queued} messages queued")
}

fn messages(status: &Status) -> String {
    let Traffic { published, published_mqtt, published_amqp, published_http, .. } = status.traffic;
    let Traffic { delivered, settled, unrouted, .. } = status.traffic;
    let further = further(&status.published_by_protocol, &["mqtt", "amqp", "http"]);
    let further: String = further.map(|(name, count)| format!(", {name} {count}")).collect();
    format!(
        "{published} in (mqtt {published_mqtt}, amqp {published_amqp}, http {published_http}{further}), \
         {delivered} out, {settled} acknowledged, {unrouted} unrouted; {} retained ({})",
        status.retained.count,
        about_bytes(status.retained.bytes),
    )
}

fn alarms(Status { rules, alarms, .. }: &Status) -> String {
    let has_alarms = rules.iter().any(|rule| rule.kind == "alarm");
    if !has_alarms {
        return String::new();
    }
    let has_hidden = alarms.newest.len() < (alarms.raised + alarms.silent).min(NEWEST_ALARMS);
    let hidden = if has_hidden { "; the access rules hide some from you" } else { "" };
    format!("{} raised, {} silent{hidden}", alarms.raised, alarms.silent)
}

fn flash(Status { flash, traffic, .. }: &Status) -> String {
    let of_budget = flash.budget_bytes_per_day.filter(|budget| *budget > 0).map(|budget| {
        let percent = u128::from(flash.bytes_today) * 100 / u128::from(budget);
        format!(" of {} ({percent} %)", about_bytes(budget))
    });
    format!(
        "{}; {} today{}; {} a message; {} commits, {} elided{}; log {} of {}",
        flash.store,
        about_bytes(flash.bytes_today),
        of_budget.unwrap_or_default(),
        about_bytes(flash.bytes_written / traffic.published.max(1)),
        flash.batches,
        flash.elided,
        explained("messages delivered before they needed a write"),
        about_bytes(flash.bytes_live),
        about_bytes(flash.quota_bytes),
    )
}

fn turned_away(counts: &BTreeMap<String, u64>) -> String {
    if counts.is_empty() {
        return String::new();
    }
    format!("{}; gatewayd client errors says who and why", counted(counts))
}

fn refused_writes(counts: &BTreeMap<String, u64>) -> String {
    if counts.is_empty() {
        return String::new();
    }
    format!("writes: {}; gatewayd client errors says who and why", counted(counts))
}

/// `2 login, 1 publish`: the counts that are not zero.
fn counted(counts: &BTreeMap<String, u64>) -> String {
    let counts = counts.iter().filter(|(_, count)| **count > 0);
    let shown: Vec<_> = counts.map(|(name, count)| format!("{count} {}", name.replace('_', " "))).collect();
    if shown.is_empty() { "nothing".to_owned() } else { shown.join(", ") }
}

fn push_table(
    out: &mut String,
    title: &str,
    rows: &[impl Document],
    columns: &[&str],
    zone: Option<&TimeZone>,
) {
    if !rows.is_empty() {
        out.push('\n');
        push_line(out, title);
        let shown: Vec<_> = rows.iter().take(ROWS_MAX).map(Document::to_value).collect();
        render_table(
            &shown,
            columns,
            keep(&["name"], &["fill percent", "messages", "readings", "last"]),
            zone,
            out,
        );
        if rows.len() > ROWS_MAX {
            push_line(out, &format!("and {} more", rows.len() - ROWS_MAX));
        }
    }
}

fn push_line(out: &mut String, line: &str) {
    out.push_str(&screen::fold(&(printable(line.trim_end()) + "\n")));
}

/// Appends a line that begins with a label. On a terminal, a long text is wrapped and indented past the
/// label.
fn push_labelled(out: &mut String, label: &str, text: &str) {
    let Some(columns) = screen::columns() else { return push_line(out, &format!("{label:12} {text}")) };
    let lines = screen::wrap(&printable(text), columns.saturating_sub(13));
    out.push_str(&format!("{label:12} {}\n", lines.join(&format!("\n{:13}", ""))));
}

/// Returns the explanation of a term in parentheses on a terminal, and an empty string for other output.
fn explained(explanation: &str) -> String {
    if screen::is_terminal() { format!(" ({explanation})") } else { String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_screen_for_a_reader() {
        let status: Status = serde_json::from_str(
            r#"{"id": "gw-1", "version": "0.1.0", "healthy": true, "uptime_s": 187200, "clock": {"trusted": true},
                "warnings": ["session other\u001b[2J is 100 % full, then the oldest are dropped"],
                "recovery": {"took_ms": 159, "last_stop": "clean", "sessions": 1, "queued": 11},
                "listeners": [{"name": "mqtt", "address": "127.0.0.1:1883", "tls": false},
                {"name": "mqtts", "address": "[::]:8883", "tls": true}],
                "connections": {"mqtt": 2, "max": 4096}, "denied": {"login": 2, "publish": 0},
                "traffic": {"published": 10, "published_mqtt": 10},
                "flash": {"store": "working", "bytes_today": 1073741824, "budget_bytes_per_day": 8589934592,
                "bytes_written": 30720, "batches": 3, "bytes_live": 1536, "quota_bytes": 53477376},
                "lost": {"messages": 3, "by_reason": {"queue_bound": 3}},
                "fullest": [{"name": "c1", "kind": "session", "fill_percent": 100, "messages": 12, "bytes": 900,
                "oldest_ms": 4200, "full_in_s": null}], "collections": []}"#,
        )
        .unwrap();
        let expected = "\
gw-1   gatewayd 0.1.0   NEEDS ATTENTION   up 2d4h
! session other\u{fffd}[2J is 100 % full, then the oldest are dropped

recovery     took 159ms; last stop: clean; 1 sessions, 0 queues, 11 messages, 0 retained
listeners    mqtt 127.0.0.1:1883, mqtts [::]:8883 tls
connections  2 mqtt, 0 amqp of at most 4096; 0 accepted, 0 refused, 0 held back, 0 protocol errors
denied       2 login
sessions     0, 0 connected; 0 subscriptions, 0 messages queued
messages     10 in (mqtt 10, amqp 0, http 0), 0 out, 0 acknowledged, 0 unrouted; 0 retained (0B)
flash        working; 1GiB today of 8GiB (12 %); 3KiB a message; 3 commits, 0 elided; log 1.5KiB of 51MiB
lost         3 messages; 3 queue bound
memory       0B in messages

FULLEST QUEUES
name  kind     fill percent  messages  bytes  oldest  full in
c1    session  100%          12        900B   4s      -
";
        assert_eq!(status_screen(&status, Grouping::Problems, None), expected);
    }

    #[test]
    fn backfilled_messages_are_not_lost() {
        let status = r#"{"lost": {"messages": 700, "by_reason": {"queue_bound": 700}},
                         "drops": {"backfilled": 280, "to_backfill": 20, "lost": 400}}"#;
        assert_eq!(
            losses(&serde_json::from_str(status).unwrap()),
            "400 messages; 280 backfilled, 20 still to backfill; dropped: 700 queue bound"
        );
    }

    #[test]
    fn the_headline_calls_nothing_lost_that_the_backfill_will_send() {
        for (unacknowledged, lost, headline) in
            [(30, 0, "BACKFILL PENDING"), (31, 0, "MESSAGES LOST"), (30, 1, "MESSAGES LOST")]
        {
            let status = serde_json::json!({
                "healthy": true, "lost": { "unacknowledged": unacknowledged },
                "drops": { "to_backfill": 500, "unacknowledged_to_backfill": 30, "lost": lost },
            });
            let screen = status_screen(&serde_json::from_value(status).unwrap(), Grouping::Problems, None);
            assert!(screen.contains(headline), "{screen}");
        }
    }

    #[test]
    fn only_a_terminal_puts_serious_losses_first() {
        let loss = |what: &str, grade: &str| Problem {
            what: what.to_owned(),
            grade: Some(grade.to_owned()),
            critical: true,
            ..Problem::default()
        };
        let problems = vec![loss("laptop", "minor"), loss("jobs", "serious")];
        let warnings = problems.iter().map(|problem| problem.what.clone()).collect();
        let status = Status { problems, warnings, ..Status::default() };
        for (grouping, first) in [(Grouping::Incidents, "! jobs [serious]"), (Grouping::Problems, "! laptop")]
        {
            assert_eq!(status_screen(&status, grouping, None).lines().nth(1), Some(first));
        }
    }

    #[test]
    fn anything_is_rendered_and_long_tables_end() {
        assert!(status_screen(&Status::default(), Grouping::Problems, None).contains("NOT HEALTHY"));
        let text = status_screen(
            &Status { fullest: vec![Default::default(); 25], ..Status::default() },
            Grouping::Problems,
            None,
        );
        assert!(text.ends_with("and 15 more\n"), "{text}");
    }
}
