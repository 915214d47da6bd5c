//! The oracle's own tests: messages vanish or change places behind its back, and it must notice.

use crate::books::{End, Place};
use crate::finding::{Check, Findings};
use crate::pairs::{Coverage, Feature};
use crate::settings::{Queue, Settings};
use crate::site::Site;
use crate::story::{Class, Settlement, Story, Traffic, Via};

const WITH_QUEUE: Settings = Settings {
    queue: Some(Queue { messages_max: 100, rejects: false }),
    has_priorities: true,
    ..Settings::PLAIN
};

fn site(settings: Settings) -> Site {
    Site::new(&Story { seed: 0, settings, steps: Vec::new() })
}

#[track_caller]
fn assert_lacks(site: &Site, place: Place, count: usize) {
    let mut findings = Findings::default();
    site.books.balance_place(place, &mut findings);
    let start = format!("missing: {place:?} lacks {count} messages");
    assert!(findings.0.iter().any(|one| one.to_string().starts_with(&start)), "{:?}", findings.0);
    assert_eq!(site.findings.0, []);
}

#[test]
fn a_loss_between_any_publisher_and_any_worker_is_noticed() {
    let mut site = site(WITH_QUEUE);
    let paths = Via::ALL.into_iter().flat_map(|via| Via::WORKERS.map(|worker| (via, worker)));
    for (earlier, (via, worker)) in paths.enumerate() {
        // One message arrives. One is lost after its requeue, and one before any delivery.
        site.publish(Traffic { via, ..Traffic::readings(3) });
        assert!(site.work_on_batch(End::Near, worker, 1, Settlement::Acknowledge));
        assert!(site.work_on_batch(End::Near, worker, 1, Settlement::Requeue));
        site.near.gateway.purge(site.near.now, "work", None);

        site.work(End::Near, worker);
        assert_lacks(&site, Place::Queue(End::Near), 2 * (earlier + 1));
    }

    // No requeued message has arrived, so only publishers and workers have met.
    let mut coverage = Coverage::default();
    coverage.add(&site.pairs);
    assert_eq!(site.pairs.met().len(), Via::ALL.len() * Via::WORKERS.len());
    assert!(coverage.never_met().contains(&(Feature::Publisher(Via::Redis), Feature::Requeue)));
}

#[test]
fn a_message_that_misses_the_redis_subscriber_is_noticed() {
    let mut site = site(Settings { has_subscriber: true, ..Settings::PLAIN });
    site.publish(Traffic::readings(1));
    site.connect_subscriber();
    site.publish(Traffic::readings(2));
    assert_lacks(&site, Place::Subscriber, 1);
}

#[test]
fn a_lost_point_is_noticed() {
    let mut site = site(Settings::PLAIN);
    let write = |site: &mut Site, count| {
        site.publish(Traffic { via: Via::Http, class: Class::Point, ..Traffic::readings(count) });
        site.near.gateway.want_series_flush();
        site.settle();
    };

    write(&mut site, 1);
    site.near.workers.series_mut().delete(&crate::audit::query("readings")).unwrap();
    write(&mut site, 2);
    site.read_collections();
    assert_lacks(&site, Place::Readings(End::Near), 1);
}

#[test]
fn a_lost_secret_is_noticed() {
    let mut site = site(WITH_QUEUE);
    site.publish(Traffic { class: Class::Secret, ..Traffic::readings(1) });
    site.near.gateway.purge(site.near.now, "work", None);
    site.work(End::Near, Via::Http);
    assert_lacks(&site, Place::Queue(End::Near), 1);
}

#[test]
fn an_ignored_priority_is_noticed() {
    for batch_messages in [1, 2] {
        let mut site = site(WITH_QUEUE);
        site.publish(Traffic { via: Via::Amqp10, ..Traffic::readings(2) });
        site.books.sent[1].priority = 1;
        while site.work_on_batch(End::Near, Via::Amqp091, batch_messages, Settlement::Acknowledge) {}
        assert_eq!(Vec::from_iter(site.findings.0.iter().map(|one| one.check)), [Check::Order]);
    }
}

#[cfg(debug_assertions)]
#[test]
fn a_requeue_to_the_wrong_place_is_noticed() {
    use gatewayd_broker::mutation::{Mutation, inject};
    inject(Some(Mutation::RequeueBehind));
    for worker in Via::WORKERS {
        let mut site = site(Settings { has_priorities: false, ..WITH_QUEUE });
        site.publish(Traffic::readings(2));
        site.work_on_batch(End::Near, worker, 1, Settlement::Requeue);
        site.work(End::Near, worker);
        assert_eq!(Vec::from_iter(site.findings.0.iter().map(|one| one.check)), [Check::Order], "{worker:?}");
    }
}
