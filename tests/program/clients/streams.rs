//! A long declared stream. `STREAM_MESSAGES=1000000` makes it as long as the manual says.

use gateway_bench::amqp::{AmqpPlan, Row, stream};
use gateway_bench::process::resident_bytes;

use crate::daemon::{Daemon, number_from};

/// The memory that the process may gain, however long the stream is. By default its messages are twice that.
const GROWTH_BYTES_MAX: u64 = 40 << 20;

#[test]
fn a_long_stream_is_written_and_read_in_bounded_memory() {
    let daemon = Daemon::started("long-stream", "bytes_per_day_budget = \"\"");
    let (count, payload_bytes) = number_from("STREAM_MESSAGES").map_or((10_000, 8000), |count| (count, 100));
    let plan = AmqpPlan {
        address: daemon.amqp(),
        mqtt: daemon.mqtt(),
        row: Row::Persistent,
        version10: false,
        window: 100,
        count: count as u64,
        warm_up: 0,
        payload_bytes,
        pid: Some(daemon.pid()),
    };
    let idle_bytes = resident_bytes(daemon.pid()).unwrap();
    // The reader checks that every offset comes, in order.
    let report = stream::run(&plan).unwrap();
    let growth = report.resident_bytes_max.unwrap().saturating_sub(idle_bytes);
    assert!(growth < GROWTH_BYTES_MAX, "{growth} bytes");
}
