//! Many gateways into a RabbitMQ cluster of three with a quorum queue, as docs/guides/many-gateways.md has it.

use std::collections::BTreeSet;

use super::far_ends::RabbitMq;
use super::{cloud, drain, sense, wait_until};
use crate::daemon::Daemon;

const GATEWAYS: usize = 20;
/// The readings of each gateway before the node dies, and again afterwards.
const READINGS: u64 = 250;

#[test]
#[ignore = "release tier: twenty gateways and three nodes of RabbitMQ"]
fn twenty_gateways_lose_nothing_when_the_node_with_the_queues_leader_is_killed() {
    let mut nodes = RabbitMq::cluster();
    let host = Daemon::new("uplink-cluster", "");
    cloud(&host, nodes[0].address, &["bind", "readings", "#", r#"{"x-queue-type": "quorum"}"#]);
    let start = |number: usize| {
        let urls: Vec<_> = (0..3).map(|at| format!("amqp://{}", nodes[(number + at) % 3].address)).collect();
        let keys = "routing_key = '{id}.{topic}'\nrate = 100\nstall = '10s'\nbackoff.max = '2s'";
        Daemon::started(
            "uplink-many",
            &format!("[gateway]\nid = 'gw-{number}'\n[uplink.cloud]\nurl = {urls:?}\n{keys}"),
        )
    };
    let edges: Vec<Daemon> = (0..GATEWAYS).map(start).collect();
    let sense_everywhere = |numbers: std::ops::Range<u64>| {
        std::thread::scope(|scope| {
            for edge in &edges {
                scope.spawn(|| sense(edge, "sensors/a", numbers.clone()));
            }
        });
    };

    sense_everywhere(0..READINGS);
    wait_until(&edges[0], |uplink| uplink["confirmed"].as_u64() > Some(0));
    nodes[0].kill();
    sense_everywhere(READINGS..2 * READINGS);
    for edge in &edges {
        let uplink = wait_until(edge, |uplink| uplink["waiting_messages"] == 0);
        assert_eq!(uplink["confirmed"], 2 * READINGS);
    }

    let arrived = drain(&host, nodes[1].address, "readings");
    let [readings, ids] = [["key", "body"], ["id", "id"]].map(|names| {
        arrived.iter().map(|one| names.map(|name| one[name].to_string())).collect::<BTreeSet<_>>().len()
    });
    println!("{readings} readings arrived, and {} repeats", arrived.len() - readings);
    assert_eq!([readings as u64, ids as u64], [GATEWAYS as u64 * 2 * READINGS; 2]);
}
