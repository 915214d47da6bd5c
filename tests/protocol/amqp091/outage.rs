//! While the flash fails, no publisher is held back.

use gatewayd_codec::amqp091::method::confirm;
use gatewayd_gateway::StoreCondition;

use super::{Bench, declare};

#[test]
fn persistent_messages_hold_nobody_back() {
    for has_confirms in [false, true] {
        let mut bench = Bench::new();
        let [publisher, other] = [(); 2].map(|()| bench.open());
        declare(&mut bench, publisher, "q", true);
        bench.keep();
        if has_confirms {
            bench.send(publisher, 1, &confirm::Select { no_wait: false });
        }
        bench.gateway.store_condition(StoreCondition::Failing("read-only".to_owned()));

        // That is more than may wait for a flash that works.
        let body = vec![0; 100_000];
        (0..100).for_each(|_| bench.publish(publisher, "q", &body, true));
        assert!(bench.gateway.wants_read(publisher));
        bench.publish(other, "q", b"transient", false);
        assert_eq!(bench.ready(other, "q"), Some(101));
    }
}
