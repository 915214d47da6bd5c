//! What the demo does and in which order: the start, the failures, the wait for the last readings, the count.

use std::fs::File;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::gateways::{FREE_PORTS, Gateway, USUAL_PORTS};
use super::interruption::Interruption;
use super::line::Line;
use super::meter::Meter;
use super::sensors::{self, Readings};
use super::tally::{Event, Stage, Tally};
use super::threads::{POLL_INTERVAL, Threads};
use super::{Stop, report, worker};
use gatewayd_base::units::show_duration;
use gatewayd_host::terminal::Exit;

/// The longest wait for a start, for the history, and for the readings that are under way at the end.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The time between two questions to a gateway that is starting.
const START_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Another program may take a port in the moment before the gateway does, so a first start is tried this
/// often.
const START_ATTEMPTS: u32 = 3;
/// In a run with failures, the spool holds about four seconds of readings.
const SPOOL_MESSAGES_MAX: u32 = 40;

/// The running demo. Its fields are dropped in this order, so the clients end before their gateways.
pub(super) struct Scenario<'a> {
    sensors: Threads,
    workers: Vec<Threads>,
    site: Gateway,
    meter: Meter,
    line: Line,
    cloud: Gateway,
    folder: &'a Path,
    events: Receiver<Event>,
    sender: Sender<Event>,
    /// The stages whose worker has been consuming.
    consuming: Vec<Stage>,
    /// It ignores every reading until a run with failures begins, so that an endless demo does not grow.
    tally: Tally,
    /// The zero of the times that are printed.
    began: Instant,
    interruption: Interruption,
    out: &'a mut dyn Write,
}

/// When the failures happen, counted from the first live reading.
struct Schedule {
    cut: Duration,
    kill: Duration,
    restart: Duration,
    restore: Duration,
}

impl Schedule {
    /// The gateway is killed while the line is cut, when it alone holds readings that it has acknowledged.
    /// However long the run is, the line is cut for 30 seconds at most.
    fn of(duration: Duration) -> Self {
        let step = (duration / 10).min(Duration::from_secs(6));
        let middle = duration / 2;
        Self { cut: middle - 3 * step, kill: middle - step, restart: middle, restore: middle + 2 * step }
    }
}

impl<'a> Scenario<'a> {
    /// Starts gateways, line, meter and workers, and has the sensors publish their history.
    pub fn start(
        folder: &'a Path,
        mut interruption: Interruption,
        out: &'a mut dyn Write,
    ) -> Result<Self, Stop> {
        print(out, "Starting two gateways and loading a day of readings...\n")?;
        let cloud = start_gateway("cloud", folder, FREE_PORTS, None, "", &mut interruption)?;
        let line = Line::open(cloud.addresses.amqp)?;
        let meter = Meter::start()?;
        let polls = meter.settings();
        let site =
            start_gateway("site", folder, USUAL_PORTS, Some(line.address()), &polls, &mut interruption)?;
        let (sender, events) = channel();
        let mut scenario = Self {
            sensors: sensors::start(site.addresses.mqtt, Readings::History, &sender)?,
            workers: Vec::new(),
            site,
            meter,
            line,
            cloud,
            folder,
            events,
            sender,
            consuming: Vec::new(),
            tally: Tally::new(u64::MAX),
            began: Instant::now(),
            interruption,
            out,
        };
        if !scenario.wait_for(|scenario| scenario.sensors.running() == 0)? {
            return Err(scenario.site.error("does not acknowledge the history").into());
        }
        scenario.start_workers()?;
        scenario.site.set_freezer_limits()?;
        Ok(scenario)
    }

    fn start_workers(&mut self) -> Result<(), Stop> {
        self.workers.push(worker::start(self.site.addresses.amqp, Stage::Worker, &self.sender)?);
        self.workers.push(worker::start(self.cloud.addresses.amqp, Stage::Cloud, &self.sender)?);
        if self.wait_for(|scenario| scenario.consuming.len() == scenario.workers.len())? {
            return Ok(());
        }
        let gateway = if self.consuming.contains(&Stage::Worker) { &self.cloud } else { &self.site };
        Err(gateway.error("does not admit its worker").into())
    }

    pub fn introduce(&mut self, program: &Path) -> Result<(), Stop> {
        let (site, cloud) = (&self.site.addresses, &self.cloud.addresses);
        let text = report::introduction(program, self.folder, site, cloud, self.meter.address());
        print(self.out, &text)
    }

    pub fn run_until_interrupted(&mut self) -> Result<Exit, Stop> {
        self.start_measuring(Duration::MAX)?;
        print(
            self.out,
            "\nWith --for 30s the demo cuts the WAN link, kills the gateway and counts what arrives.\n",
        )?;
        print(self.out, "Ctrl-C ends it and removes its files.\n")?;
        loop {
            self.poll()?;
        }
    }

    pub fn run_with_failures(&mut self, duration: Duration) -> Result<Exit, Stop> {
        // The history would not fit into the small spool.
        if !self.wait_for(|scenario| scenario.site.is_spool_empty())? {
            return Err(self.site.error("does not forward the history").into());
        }
        self.site.limit_spool(SPOOL_MESSAGES_MAX)?;

        let schedule = Schedule::of(duration);
        self.tally = Tally::new(sensors::wall_ms());
        self.start_measuring(duration)?;
        print(self.out, "\n")?;
        self.say(&format!("the sensors measure for {}", show_duration(duration)))?;

        self.wait_until(schedule.cut)?;
        self.line.cut();
        self.say("cut the line to the cloud")?;

        self.wait_until(schedule.kill)?;
        self.site.kill();
        let held = self.missing_at(Stage::Cloud);
        self.say(&format!("killed the site gateway with SIGKILL while it held {held} for the cloud"))?;

        self.wait_until(schedule.restart)?;
        start_and_wait(&mut self.site, &mut self.interruption)?;
        let held = self.missing_at(Stage::Acknowledged);
        self.say(&format!("restarted the site gateway; the sensors have kept {held} for it"))?;

        self.wait_until(schedule.restore)?;
        let dropped = self.site.dropped_messages()?;
        if dropped > 0 {
            self.say(&format!("the spool of {SPOOL_MESSAGES_MAX} messages has dropped {dropped}; the backfill will send them"))?;
        }
        self.line.restore();
        let held = self.missing_at(Stage::Cloud);
        self.say(&format!("restored the line; the uplink has {held} to send"))?;

        self.wait_until(duration)?;
        self.say("the sensors have stopped; waiting for the last readings")?;
        self.count()
    }

    /// How many readings have yet to reach `stage`, in words.
    fn missing_at(&self, stage: Stage) -> String {
        match self.tally.count(stage).missing.len() {
            1 => "1 reading".to_owned(),
            count => format!("{count} readings"),
        }
    }

    fn start_measuring(&mut self, duration: Duration) -> io::Result<()> {
        self.began = Instant::now();
        self.sensors = sensors::start(self.site.addresses.mqtt, Readings::Live(duration), &self.sender)?;
        Ok(())
    }

    /// Waits for what is under way, asks the site gateway what it has stored, and prints the result.
    fn count(&mut self) -> Result<Exit, Stop> {
        if !self.wait_for(Self::has_drained)? {
            self.say(&format!("gave up after {}", show_duration(TIMEOUT)))?;
        }
        for id in self.site.stored_readings(self.tally.since_ms())? {
            self.tally.record(Stage::Stored, id);
        }
        let (text, exit) = report::result(&self.tally);
        print(self.out, &text)?;
        if exit != Exit::Ok {
            print(self.out, &format!("{}\n{}\n", self.site.log_end(), self.cloud.log_end()))?;
        }
        Ok(exit)
    }

    fn has_drained(&mut self) -> bool {
        if self.sensors.running() > 0 {
            return false;
        }
        // The sensors have ended, so this takes the last of their events.
        self.take_events();
        self.tally.count(Stage::Worker).missing.is_empty()
            && self.tally.count(Stage::Cloud).missing.is_empty()
    }

    fn wait_until(&mut self, time: Duration) -> Result<(), Stop> {
        while self.began.elapsed() < time {
            self.poll()?;
        }
        self.take_events();
        Ok(())
    }

    /// Waits until `is_done`. False means that the time ran out.
    fn wait_for(&mut self, is_done: fn(&mut Self) -> bool) -> Result<bool, Stop> {
        let began = Instant::now();
        while !is_done(self) {
            if began.elapsed() > TIMEOUT {
                return Ok(false);
            }
            self.poll()?;
        }
        Ok(true)
    }

    /// Lets a moment pass, then takes the events and looks after the gateways.
    fn poll(&mut self) -> Result<(), Stop> {
        self.interruption.sleep(POLL_INTERVAL)?;
        self.take_events();
        if restart_if_ended(&mut self.site, &mut self.interruption)? {
            self.say("somebody ended the site gateway; restarted it")?;
        }
        if restart_if_ended(&mut self.cloud, &mut self.interruption)? {
            self.say("somebody ended the cloud gateway; restarted it")?;
        }
        Ok(())
    }

    fn take_events(&mut self) {
        while let Ok(event) = self.events.try_recv() {
            match event {
                Event::Reached(stage, id) => self.tally.record(stage, id),
                Event::Consuming(stage) if self.consuming.contains(&stage) => {}
                Event::Consuming(stage) => self.consuming.push(stage),
            }
        }
    }

    /// Prints what has just happened, with its time.
    fn say(&mut self, what: &str) -> Result<(), Stop> {
        print(self.out, &format!("{:6.1}s  {what}\n", self.began.elapsed().as_secs_f64()))
    }
}

/// A failure to write means that nobody reads any more.
fn print(out: &mut dyn Write, text: &str) -> Result<(), Stop> {
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(|_| Stop::Interrupted)
}

fn start_gateway(
    name: &'static str,
    folder: &Path,
    ports: [u16; 3],
    uplink: Option<SocketAddr>,
    more_settings: &str,
    interruption: &mut Interruption,
) -> Result<Gateway, Stop> {
    let mut attempt = 1;
    loop {
        let ports = if attempt == 1 { ports } else { FREE_PORTS };
        let mut gateway = Gateway::configure(name, folder, ports, uplink)?;
        let mut file = File::options().append(true).open(folder.join(name).with_extension("toml"))?;
        file.write_all(more_settings.as_bytes())?;
        match start_and_wait(&mut gateway, interruption) {
            Ok(()) => return Ok(gateway),
            Err(Stop::Failed(_)) if attempt < START_ATTEMPTS && gateway.exit_status().is_some() => {
                attempt += 1
            }
            Err(stop) => return Err(stop),
        }
    }
}

fn start_and_wait(gateway: &mut Gateway, interruption: &mut Interruption) -> Result<(), Stop> {
    let began = Instant::now();
    gateway.start()?;
    while !gateway.is_ready() {
        if let Some(status) = gateway.exit_status() {
            return Err(gateway.error(&format!("does not start ({status})")).into());
        }
        if began.elapsed() > TIMEOUT {
            return Err(gateway.error(&format!("is not ready after {}", show_duration(TIMEOUT))).into());
        }
        interruption.sleep(START_POLL_INTERVAL)?;
    }
    Ok(())
}

/// Restarts a gateway that the user has stopped or killed, and says whether it did. A crash fails the demo.
fn restart_if_ended(gateway: &mut Gateway, interruption: &mut Interruption) -> Result<bool, Stop> {
    let Some(status) = gateway.exit_status() else { return Ok(false) };
    if !status.success() && status.signal() != Some(Signal::KILL.as_raw()) {
        return Err(gateway.error(&format!("has failed ({status})")).into());
    }
    start_and_wait(gateway, interruption)?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_failures_keep_their_order_and_end_within_a_run_of_any_length() {
        for duration in [1, 2, 30, 61, 3600, 86_400].map(Duration::from_secs) {
            let Schedule { cut, kill, restart, restore } = Schedule::of(duration);
            let times = [Duration::ZERO, cut, kill, restart, restore, duration];
            assert!(times.is_sorted_by(|earlier, later| earlier < later), "{times:?}");
            assert!(restore - cut <= Duration::from_secs(30), "{times:?}");
        }
    }
}
