//! What a burst leaves on the heap. A story shows that only with hundreds of sessions.

use std::time::Duration;

use gatewayd_test_support::driver::World;

/// The heap of a gateway whose sessions have each missed 100 messages, and then taken them.
fn heap_bytes_after_burst(sessions: u64) -> u64 {
    let mut world = World::default();
    let names: Vec<_> = (0..sessions).map(|number| format!("s{number}")).collect();
    let connect = |name| format!("CONNECT client={name} clean=0 keep_alive=0");
    for name in &names {
        world.send(name, &connect(name));
        world.send(name, "SUBSCRIBE id=1 filter=all qos=1");
        world.send(name, "DISCONNECT");
    }
    world.send("p", "CONNECT client=p keep_alive=0");
    for _ in 0..100 {
        world.send("p", "PUBLISH topic=all qos=1 id=1 payload=x");
    }
    for name in &names {
        world.send(name, &connect(name));
        for id in 1..=100 {
            world.send(name, &format!("PUBACK id={id}"));
        }
    }
    world.pass(Duration::from_secs(60));
    assert!(world.gateway.broker().queue_status().all(|queue| queue.messages == 0));
    world.gateway.review_problems(world.now);
    let gateway = std::mem::replace(&mut world.gateway, World::default().gateway);
    allocation_counter::measure(|| drop(gateway)).bytes_current.unsigned_abs()
}

#[test]
fn a_drained_session_gives_its_room_back() {
    let session_bytes = (heap_bytes_after_burst(32) - heap_bytes_after_burst(16)) / 16;
    assert!(session_bytes <= crate::audit::SESSION_BYTES, "a session takes {session_bytes} bytes");
}
