//! Clients that poll a queue whose messages are in the backlog.

use std::time::Duration;

use gatewayd::amqp091::codec::BasicProperties;

use crate::daemon::Daemon;
use crate::released::amqp::Channel;
use crate::support::http;

const SETTINGS: &str = "gateway_bytes_max = '17MiB'\nbacklog_bytes_max = '16MiB'\nbytes_per_day_budget = ''\n\
                        [limits]\nretained_bytes_max = '1MiB'\nmemory_max = '32MiB'\n\
                        [queue.work]\ndead_letter = 'amq.fanout'\n";

fn publish(channel: &mut Channel, queue: &str, count: usize, expiration: Option<&str>) {
    let expiration = expiration.map(|text| text.try_into().unwrap());
    let properties = BasicProperties { delivery_mode: Some(2), expiration, ..BasicProperties::default() };
    let body = vec![b'x'; 40_000];
    (0..count).for_each(|_| channel.publish("", queue, &properties, &body));
}

/// A gateway whose queue `work` has so many messages.
fn with_work(name: &str, count: usize) -> (Daemon, Channel) {
    let daemon = Daemon::started(name, SETTINGS);
    let mut channel = Channel::open(&daemon);
    channel.declare_queue("work", None);
    publish(&mut channel, "work", count, None);
    (daemon, channel)
}

#[test]
fn a_get_is_not_answered_empty_before_expired_rows() {
    let (_daemon, mut channel) = with_work("poll-expired", 1);
    publish(&mut channel, "work", 5, Some("8000"));
    publish(&mut channel, "work", 60, None);
    std::thread::sleep(Duration::from_secs(8));
    assert_eq!(channel.get_at_once("work", 61), Ok(61));
}

#[test]
fn a_client_that_polls_and_never_acknowledges_loses_its_channel() {
    let (_daemon, mut channel) = with_work("poll-greedy", 0);
    let mut answers = (0..40).map(|_| {
        publish(&mut channel, "work", 10, None);
        channel.get_at_once("work", 10)
    });
    assert_eq!(answers.find(|answer| *answer != Ok(10)), Some(Err(406)));
}

#[test]
fn a_take_gets_as_many_from_the_backlog_as_it_asks_for() {
    let (daemon, _channel) = with_work("poll-take", 60);
    let take = http::Request::new("POST", "/api/v1/queues/work/take?limit=5");
    let answer = take.header("Content-Type: application/json").send(&daemon).json();
    assert_eq!(answer.as_array().map(Vec::len), Some(5));
}

#[test]
fn a_stop_does_not_undo_the_rejection_of_messages_in_the_backlog() {
    let (mut daemon, mut channel) = with_work("poll-stop", 100);
    channel.declare_queue("dead", None);
    channel.bind("dead", "amq.fanout", "");
    // Transient messages take a quarter of memory, so that the deliveries give up their bodies.
    channel.declare_queue("ballast", None);
    (0..200).for_each(|_| channel.publish("", "ballast", &BasicProperties::default(), &[0; 50_000]));
    assert_eq!(channel.get_at_once("work", 100), Ok(100));
    channel.reject_all();
    channel.close();

    daemon.terminate();
    daemon.start_listening();
    let mut channel = Channel::open(&daemon);
    assert_eq!(["work", "dead"].map(|queue| channel.drain(queue).len()), [0, 100]);
}
