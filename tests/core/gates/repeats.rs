//! A PUBLISH that a client sends again on the same connection, because its PUBACK waits for the flash.

use std::collections::VecDeque;

use gatewayd_test_support::disk::Random;
use gatewayd_test_support::driver::World;
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;

/// The oracle follows the wire alone: a packet is a new message unless it has DUP, and its identifier, topic and payload
/// are those of one that is still without its PUBACK.
#[test]
fn only_a_repeat_whose_puback_is_pending_is_the_same_message() {
    Seeds::new(0..effort(20, 300)).run(|seed| {
        let mut random = Random::new(seed);
        let mut world = World::default();
        world.send("away", "CONNECT client=away clean=0");
        world.send("away", "SUBSCRIBE id=1 filter=t/# qos=1");
        world.send("away", "DISCONNECT");
        world.send("live", "CONNECT client=live");
        world.send("live", "SUBSCRIBE id=1 filter=t/# qos=0");
        world.send("pub", "CONNECT client=pub");
        world.lines();

        for _ in 0..5 {
            world.hold();
            let mut pending = VecDeque::new();
            for _ in 0..random.below(12) {
                let packet @ (id, topic, payload) = (1 + random.below(3), random.below(2), random.below(2));
                let dup = random.below(4).min(1);
                world.send(
                    "pub",
                    &format!("PUBLISH topic=t/{topic} qos=1 dup={dup} id={id} payload={payload}"),
                );

                let is_repeat =
                    dup == 1 && pending.iter().rfind(|(other, _, _)| *other == id) == Some(&packet);
                assert_eq!(
                    world.lines_of("live").len(),
                    usize::from(!is_repeat),
                    "{packet:?} after {pending:?}"
                );
                if !is_repeat {
                    pending.push_back(packet);
                }
            }
            world.release();
            let pubacks = world.lines_of("pub");
            assert_eq!(pubacks.len(), pending.len(), "{pubacks:?}");
            for (puback, (id, _, _)) in pubacks.iter().zip(pending) {
                assert!(puback.ends_with(&format!("PUBACK id={id}")), "{pubacks:?}");
            }
        }
    });
}
