//! Settings of queues that would lose messages: `check-config` warns of them, and the gateway still starts.

use crate::daemon::Daemon;
use crate::released::amqp::Channel;
use crate::support::http::Request;
use crate::support::verbs::done;

#[track_caller]
fn assert_warnings(text: &str, expected: &[&str]) {
    let said = done(&Daemon::new("queue-warnings", text), &["check-config"]);
    let warnings: Vec<_> = said.lines().filter(|line| line.starts_with("warning: ")).collect();
    assert_eq!(warnings.len(), expected.len(), "{said}");
    assert!(warnings.iter().zip(expected).all(|(line, part)| line.contains(part)), "{said}");
}

#[test]
fn a_stream_does_not_reject() {
    let stream = "[queue.log]\nmessages_max = 100\narguments = { x-queue-type = 'stream' }\n";
    let warning = "queue.log.overflow: \"reject\" has no effect on a stream";
    assert_warnings(&format!("{stream}overflow = 'reject'"), &[warning]);
    assert_warnings(stream, &[]);
    assert_warnings("[queue.work]\noverflow = 'reject'", &[]);
}

#[test]
fn a_dead_letter_exchange_that_no_table_declares_is_named_once() {
    let with = |line| format!("[exchange.failed]\ntype = 'fanout'\n[queue.work]\n{line}");
    let warning = "queue.work.dead_letter: no table declares the exchange \"faild\", so dead letters are lost \
                   until a client does; did you mean \"failed\"?";
    assert_warnings(&with("dead_letter = 'faild'"), &[warning]);
    assert_warnings(&with("arguments = { x-dead-letter-exchange = 'faild' }"), &["work.arguments: no table"]);
    assert_warnings(&with("[queue.default]\ndead_letter = 'faild'"), &["default.dead_letter: no table"]);
    assert_warnings(&with("[queue.session]\ndead_letter = 'faild'"), &["session.dead_letter: no table"]);
    assert_warnings(&with("dead_letter = 'failed'"), &[]);
    assert_warnings(&with("dead_letter = 'amq.default'"), &[]);
}

#[test]
fn a_long_dead_letter_key_is_a_warning_in_the_file_and_refused_over_http() {
    let key = "k".repeat(256);
    let text =
        format!("[queue.work.arguments]\nx-dead-letter-exchange = ''\nx-dead-letter-routing-key = '{key}'");
    assert_warnings(&text, &["x-dead-letter-routing-key is longer than 255 bytes"]);

    let daemon = Daemon::started("long-key", &text);
    assert!(Channel::open(&daemon).take("work").is_none(), "the queue is declared");
    let request = Request::new("PUT", &format!("/api/v1/queues/other?dead_letter={key}"));
    let answer = request.send(&daemon);
    assert!(answer.status == 400 && answer.body.contains("255 bytes"), "{}", answer.body);
}
