//! Serves the broker as the daemon does: timers fire only when it asks for them, and publishers wait while
//! it is congested.

use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_broker::{Got, Policy, QueueIndex};

use super::failure::{Outcome, ensure, fail};
use crate::backlog::world::World;

/// More turns than this at one instant count as an endless loop.
const TURNS_MAX: usize = 20_000;

pub trait Daemon {
    fn world(&mut self) -> &mut World;

    /// Hands the events to the clients. That happens in every turn, since an event keeps its message in memory.
    fn take_events(&mut self) -> Outcome;

    /// One timer, batch and request of the backlog. False when nothing is left to do.
    fn turn(&mut self) -> Outcome<bool> {
        self.take_events()?;
        let world = self.world();
        let is_due = world.broker.poll_timeout().is_some_and(|at| at <= world.now.mono);
        if is_due {
            world.broker.handle_timeout(world.now);
        }

        let batch = world.broker.close_batch(world.now);
        let has_written = batch.is_some();
        match batch.map(|batch| world.store.append(batch)) {
            Some(Ok(persisted)) => world.broker.persisted(world.now, persisted),
            Some(Err(error)) => {
                let (counted, overhead) =
                    (world.broker.status().flash_bytes_live, world.store.overhead_bytes());
                fail!(
                    Exit,
                    "{error:?} for {counted} live bytes and {overhead} of overhead: {:?}",
                    world.store.usage()
                )
            }
            None => {}
        }

        let has_served = world.serve().unwrap();
        self.take_events()?;
        Ok(is_due || has_written || has_served)
    }

    /// Runs until nothing is left to do at this instant.
    fn rest(&mut self) -> Outcome {
        self.run_for(Duration::ZERO)
    }

    fn run_for(&mut self, time: Duration) -> Outcome {
        self.run_until(time, |_| false).map(drop)
    }

    /// Waits until a persistent message may be published. False if that takes too long.
    fn await_room(&mut self, patience: Duration) -> Outcome<bool> {
        self.run_until(patience, |world| !world.broker.is_congested())
    }

    /// Asks `is_done` before each turn. False if the time ran out.
    fn run_until(
        &mut self,
        time_max: Duration,
        mut is_done: impl FnMut(&mut World) -> bool,
    ) -> Outcome<bool> {
        let end = self.world().now.mono + time_max;
        let mut turns = 0;
        while !is_done(self.world()) {
            let has_worked = self.turn()?;
            let world = self.world();
            let (now, deadline) = (world.now.mono, world.broker.poll_timeout());
            if has_worked || deadline.is_some_and(|at| at <= now) {
                turns += 1;
                ensure!(turns < TURNS_MAX, Spin, "no rest at {now:?}, with the deadline {deadline:?}");
            } else if now < end {
                turns = 0;
                set_clocks(world, deadline.map_or(end, |at| at.min(end)));
            } else {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// `basic.get`; `None` is `get-empty`.
    fn poll(&mut self, queue: QueueIndex, settled: bool, is_restricted: bool) -> Outcome<Option<Got>> {
        let mut got = None;
        let is_answered = self.run_until(Duration::from_secs(2), |World { broker, now, .. }| {
            got = if is_restricted {
                broker.get_as(*now, queue, settled, Some("user"))
            } else {
                broker.get(*now, queue, settled)
            };
            got.is_some() || !broker.awaits_rows(queue)
        })?;
        ensure!(is_answered, StalledQueue, "a get waits for rows that do not come");
        Ok(got)
    }

    /// Writes everything, stops with the clients still connected, and starts again after a time.
    fn stop_and_start(&mut self, down: Duration, configure: impl FnOnce(&mut Policy)) -> Outcome {
        let world = self.world();
        world.broker.save_time_at_stop(world.now);
        if let Err(error) = world.keep() {
            fail!(Exit, "at the stop the store answers {error:?}");
        }
        world.disk.cut_power();
        set_clocks(world, world.now.mono + down);

        let disk = world.disk.reboot();
        *world = World::start_with(disk, world.now, world.bounds, world.options.clone(), configure).unwrap();
        world.broker.set_overhead(world.store.overhead_bytes());
        assert_eq!(world.damage, [""; 0]);
        Ok(())
    }
}

/// Moves both clocks by whole milliseconds, so that they do not drift apart.
fn set_clocks(world: &mut World, to: Mono) {
    let step_ms = (to.0 - world.now.mono.0).div_ceil(1000);
    world.now.mono.0 += step_ms * 1000;
    world.now.wall.0 += step_ms;
}
