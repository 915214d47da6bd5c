//! A year of a gateway that nobody visits: no one acknowledges a loss or removes a session.
//!
//! A seed draws harmless episodes, and perhaps a few true faults. The oracle knows only what the clients have
//! experienced, and what a pager has received.
//!
//! ```text
//! SEEDS=100 cargo test --test site unvisited::a_year
//! ```

mod cases;
mod episodes;
mod oracle;
mod site;

use gatewayd_base::random::Random;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

use crate::story::Via;
use episodes::Episode;
use site::{DAY, SMALL_QUEUES, Site};

const YEAR_DAYS: u64 = 365;

#[test]
fn a_year_without_faults_ends_healthy() {
    Seeds::new(0..effort(1, 5)).run(|seed| play(seed, false));
}

#[test]
fn a_year_with_faults_pages_for_each_and_for_nothing_else() {
    Seeds::new(0..effort(1, 5)).run(|seed| play(seed, true));
}

fn play(seed: u64, has_faults: bool) {
    let random = &mut Random::new(seed);
    let mut episodes = Vec::new();
    for episode in Episode::HARMLESS {
        episodes.extend((0..=random.below(3)).map(|_| episode));
    }
    if has_faults {
        episodes.extend((0..2 + random.below(10)).map(|_| Episode::Overflow(random.below(SMALL_QUEUES))));
        let via = [Via::Mqtt, Via::Amqp091, Via::Amqp10][usize::try_from(random.below(3)).unwrap()];
        episodes.push(Episode::HungWorker { via, has_power_cuts: random.below(2) == 0 });
        episodes.extend([Episode::BadMessage, Episode::Damage, Episode::SessionsFull, Episode::AclTypo]);
    }

    // The last month has no episode, so that all that ends by itself can do so.
    let mut dated: Vec<_> = episodes.into_iter().map(|one| (5 + random.below(YEAR_DAYS - 35), one)).collect();
    dated.sort_by_key(|(day, _)| *day);

    let mut site = Site::new(seed);
    for (day, episode) in dated {
        // Two days keep incidents apart.
        site.live(day.saturating_sub(site.age().as_secs() / DAY.as_secs()).max(2));
        site.play(episode, random);
    }
    site.live(YEAR_DAYS.saturating_sub(site.age().as_secs() / DAY.as_secs()).max(20));
    site.check();
}
