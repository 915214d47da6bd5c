//! A declared stream is written with confirms and then read from its first offset: what each costs the server.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::thread;

use super::{AmqpPlan, PREFETCH, QUEUE, Sending, Wire, cpu_time, long_long, method, short, version10};
use crate::process::{self, CpuTime};

const OFFSET: &str = "x-stream-offset";

/// The costs of a stream. All are `None` without the server's process.
#[derive(Debug)]
pub struct StreamReport {
    pub writing_cpu: Option<CpuTime>,
    pub reading_cpu: Option<CpuTime>,
    /// The most memory that the server has had resident since its start.
    pub resident_bytes_max: Option<u64>,
}

/// Writes `plan.warm_up` and `plan.count` messages, and reads them all. The stream is deleted at the end.
/// `plan.row` must be [`Row::Persistent`](super::Row::Persistent).
pub fn run(plan: &AmqpPlan) -> io::Result<StreamReport> {
    let total = plan.warm_up + plan.count;
    let mut wire = Wire::open(plan.address)?;
    wire.delete_queue()?;
    wire.call(50, 10, &[&[0, 0], &*short(QUEUE), &[2], &table("x-queue-type", "stream")])?;
    wire.call(85, 10, &[&[0]])?;
    let link = plan.version10.then(|| version10::Link::open(plan.address, false, true)).transpose()?;
    // Nobody reads yet, so the publisher waits for its confirms alone.
    let delivered = Arc::new(AtomicU64::new(u64::MAX));
    let mut sending =
        Sending { plan, wire, link, delivered, next: 1, open: BTreeSet::new(), burst: Vec::new() };
    sending.send(plan.warm_up)?;
    let begun = cpu_time(plan.pid)?;
    sending.send(total)?;
    let written = cpu_time(plan.pid)?;
    if plan.version10 {
        let reader = version10::Link::open_from_first(plan.address)?;
        reader.consume(total, &AtomicU64::new(0), &thread::current())?;
    } else {
        read(Wire::open(plan.address)?, total)?;
    }
    let read = cpu_time(plan.pid)?;
    let resident_bytes_max = plan.pid.map(process::resident_bytes_max).transpose()?;
    sending.wire.delete_queue()?;
    let between = |from: Option<CpuTime>, to: Option<CpuTime>| Some(to?.since(from?));
    Ok(StreamReport {
        writing_cpu: between(begun, written),
        reading_cpu: between(written, read),
        resident_bytes_max,
    })
}

/// Takes `total` deliveries over 0-9-1, whose offsets must count up from 0, and acknowledges each.
fn read(mut wire: Wire, total: u64) -> io::Result<()> {
    wire.call(60, 10, &[&[0; 4], &PREFETCH.to_be_bytes(), &[0]])?;
    let consume = method(1, 60, 20, &[&[0, 0], &*short(QUEUE), &short("c"), &[8], &table(OFFSET, "first")]);
    io::Write::write_all(&mut wire.stream, &consume)?;
    let mut next = 0;
    while next < total {
        wire.read_some(|kind, payload, out| {
            match (kind, payload) {
                (1, [0, 60, 0, 60, ..]) | (3 | 8, _) => {}
                (2, _) if offset_in(payload) == Some(next) => {
                    next += 1;
                    out.extend_from_slice(&method(1, 60, 80, &[&next.to_be_bytes(), &[0]]));
                }
                _ => return Err(io::Error::other(format!("instead of offset {next} came {payload:?}"))),
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// The offset in a content header: behind its name stand a type and eight bytes.
fn offset_in(header: &[u8]) -> Option<u64> {
    let at = header.windows(OFFSET.len()).position(|name| name == OFFSET.as_bytes())?;
    header.get(at + OFFSET.len() + 1..).map(long_long)
}

/// A field table with one text.
fn table(name: &str, text: &str) -> Vec<u8> {
    let long = |bytes: &[u8]| [&u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_be_bytes(), bytes].concat();
    long(&[&*short(name), b"S", &long(text.as_bytes())].concat())
}
