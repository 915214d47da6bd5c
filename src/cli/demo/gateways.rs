//! The site and the cloud gateway: their ports, their configuration and their child processes.

use std::env;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};
use serde_json::Value;

use super::plant::ReadingId;
use gatewayd_host::client::{Client, refusal};

/// The ports for MQTT, AMQP and HTTP that a gateway without a configuration has.
pub(super) const USUAL_PORTS: [u16; 3] = [1883, 5672, 8380];
/// Port 0 asks the system for a free one.
pub(super) const FREE_PORTS: [u16; 3] = [0; 3];

/// The variable in which a demo gives its gateways its process ID.
const DEMO_PID: &str = "GATEWAYD_DEMO_PID";
/// What a service manager or an update tells the demo's own process, and its gateways must not obey.
const NOT_INHERITED: [&str; 5] =
    ["NOTIFY_SOCKET", "WATCHDOG_USEC", "LISTEN_FDS", "JOURNAL_STREAM", "GATEWAYD_MIGRATE_AFTER"];

/// How many of a log's last lines an error shows.
const LOG_LINES_SHOWN: usize = 5;

/// A freezer that is too warm, or says nothing, raises an alarm. A real store would wait for minutes.
const FREEZER_LIMITS: &str = "field=celsius&high=-10&hysteresis=5&delay=3s&no_data=12s&remind=1m";

/// In a gateway that a demo has started, has the kernel kill this process when the demo ends, in whatever
/// way. In any other gateway it does nothing.
///
/// # Errors
/// The demo has ended already.
pub fn end_with_demo() -> io::Result<()> {
    let Ok(demo) = env::var(DEMO_PID) else { return Ok(()) };
    set_parent_process_death_signal(Some(Signal::KILL))?;
    if demo.parse() == Ok(Pid::as_raw(getppid())) {
        Ok(())
    } else {
        Err(io::Error::other(format!("the demo that {DEMO_PID} names has ended")))
    }
}

/// Where a gateway listens.
#[derive(Clone, Copy)]
pub(super) struct Addresses {
    pub mqtt: SocketAddr,
    pub amqp: SocketAddr,
    pub http: SocketAddr,
}

/// One gateway, running or not. Dropping it kills its process.
pub(super) struct Gateway {
    /// `site` or `cloud`: its identifier, and the name of its files in the demo's folder.
    pub name: &'static str,
    pub addresses: Addresses,
    program: PathBuf,
    state: PathBuf,
    process: Option<Child>,
    /// While no process runs, the demo holds the ports, so that its clients reach no other program there.
    reserved: Vec<TcpListener>,
}

impl Gateway {
    /// Reserves `ports`, or free ones for those that are taken, and writes the configuration into `folder`.
    pub fn configure(
        name: &'static str,
        folder: &Path,
        ports: [u16; 3],
        uplink: Option<SocketAddr>,
    ) -> io::Result<Self> {
        let mut reserved = Vec::new();
        let mut reserve = |port: u16| {
            let listener = listen(port).or_else(|_| listen(0))?;
            let address = listener.local_addr();
            reserved.push(listener);
            address
        };
        let [mqtt, amqp, http] = ports;
        let addresses = Addresses { mqtt: reserve(mqtt)?, amqp: reserve(amqp)?, http: reserve(http)? };
        let state = folder.join(name);
        fs::write(state.with_extension("toml"), configuration(name, &addresses, uplink))?;
        Ok(Self { name, addresses, program: env::current_exe()?, state, process: None, reserved })
    }

    /// Starts the process and does not wait for it.
    pub fn start(&mut self) -> io::Result<()> {
        let log = File::options().create(true).append(true).open(self.state.with_extension("log"))?;
        let mut command = Command::new(&self.program);
        command.arg("run").arg("--config").arg(self.state.with_extension("toml"));
        command.env("GATEWAYD_CLOCK", "trusted").env(DEMO_PID, std::process::id().to_string());
        for variable in NOT_INHERITED {
            command.env_remove(variable);
        }
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        // In a group of its own the gateway gets no signal from the terminal: the demo ends it.
        command.process_group(0);
        self.reserved.clear();
        let process = command
            .spawn()
            .map_err(|error| io::Error::other(format!("cannot run {}: {error}", self.program.display())))?;
        self.process = Some(process);
        Ok(())
    }

    /// Ends the process with SIGKILL, if it runs.
    pub fn kill(&mut self) {
        let Some(mut process) = self.process.take() else { return };
        drop(process.kill());
        drop(process.wait());
        let Addresses { mqtt, amqp, http } = self.addresses;
        for address in [mqtt, amqp, http] {
            // A port that is lost makes the next start fail, which says so.
            self.reserved.extend(listen(address.port()).ok());
        }
    }

    /// How the process has ended, when the demo did not end it.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.process.as_mut()?.try_wait().ok()?
    }

    /// Whether it listens. It is asked on its control socket, where no other gateway can answer.
    pub fn is_ready(&self) -> bool {
        matches!(self.client().get("/readyz"), Ok((200, _)))
    }

    /// The plant's readings that a query of its collection returns, from `since_ms` on.
    pub fn stored_readings(&self, since_ms: u64) -> io::Result<Vec<ReadingId>> {
        let target = format!("/api/v1/collections/readings/query?format=jsonl&since=@{since_ms}ms");
        let (status, body) = self.client().send("GET", &target, &[])?;
        if status != 200 {
            return Err(self.error(&format!("refuses the query: {}", refusal(status, &body.text()?))));
        }
        let mut readings = Vec::new();
        for line in BufReader::new(body).lines() {
            let reading: Value = serde_json::from_str(&line?).unwrap_or_default();
            readings.extend(ReadingId::of(reading["_topic"].as_str().unwrap_or_default(), &reading));
        }
        Ok(readings)
    }

    /// True when the cloud has confirmed all that was spooled.
    pub fn is_spool_empty(&self) -> bool {
        self.uplinks().is_ok_and(|uplinks| uplinks.iter().all(|uplink| uplink["waiting_messages"] == 0))
    }

    /// The messages that the spool has dropped and the backfill is to make up for.
    pub fn dropped_messages(&self) -> io::Result<u64> {
        Ok(self.uplinks()?.iter().filter_map(|uplink| uplink["backfill"]["messages"].as_u64()).sum())
    }

    /// Gives the uplink another `messages_max`, by a reload.
    pub fn limit_spool(&self, messages_max: u32) -> io::Result<()> {
        const TABLE: &str = "[uplink.cloud]\n";
        let path = self.state.with_extension("toml");
        let text =
            fs::read_to_string(&path)?.replace(TABLE, &format!("{TABLE}messages_max = {messages_max}\n"));
        fs::write(path, text)?;
        self.post("/api/v1/reload", "the reload")
    }

    /// Sets the limits as an operator would, since the console cannot remove those of a file.
    pub fn set_freezer_limits(&self) -> io::Result<()> {
        for topic in ["sensors/freezer1", "sensors/freezer2", "sensors/freezer3"] {
            self.post(&format!("/api/v1/captions?topic={topic}&{FREEZER_LIMITS}"), "a limit")?;
        }
        Ok(())
    }

    fn post(&self, target: &str, what: &str) -> io::Result<()> {
        match self.client().send("POST", target, &[])? {
            (200, _) => Ok(()),
            (status, body) => Err(self.error(&format!("refuses {what}: {}", refusal(status, &body.text()?)))),
        }
    }

    fn uplinks(&self) -> io::Result<Vec<Value>> {
        let (_, body) = self.client().send("GET", "/api/v1/uplinks", &[])?;
        Ok(serde_json::from_reader(BufReader::new(body))?)
    }

    /// An error that says what the gateway did and shows the end of its log, which is about to be removed.
    pub fn error(&self, what: &str) -> io::Error {
        io::Error::other(format!("the {} gateway {what}\n{}", self.name, self.log_end()))
    }

    pub fn log_end(&self) -> String {
        let log = fs::read_to_string(self.state.with_extension("log")).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        let last = &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..];
        format!("The {} gateway's log ends:\n  {}", self.name, last.join("\n  "))
    }

    fn client(&self) -> Client {
        Client::local(self.state.join("control.sock"))
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        self.kill();
    }
}

fn listen(port: u16) -> io::Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))
}

fn configuration(name: &str, addresses: &Addresses, uplink: Option<SocketAddr>) -> String {
    let Addresses { mqtt, amqp, http } = addresses;
    let mut text = format!(
        r#"# The {name} gateway of `gatewayd demo`. This folder is removed when the demo ends.

[gateway]
id = "{name}"

[listener]
mqtt.bind = "{mqtt}"
amqp.bind = "{amqp}"
http.bind = "{http}"

[storage]
path = "{name}"
gateway_bytes_max = "32MiB"
# The demo's temporary folder may be in memory. Leave this out on a real gateway.
allow_volatile = true

# Only serious losses need an acknowledgement.
[health]
minor_losses = "warning"

# Messages on these topics become readings, at the time that their field "time" gives.
[ingest.readings]
topics = ["sensors/#"]
time = "time"
"#
    );
    text += include_str!("captions.toml");
    if let Some(line) = uplink {
        text += &format!(
            r#"
# They also wait on flash until the cloud has confirmed them.
[uplink.cloud]
url = "amqp://{line}"
source = ["sensors/#"]
backfill = true
backoff = {{ first = "200ms", max = "1s" }}

# The mean, the minimum and the maximum of each hour stay for ten years.
[rule.hourly]
every = "1h"
keep = "3650d"
"#
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::folder::Folder;
    use super::*;

    #[test]
    fn only_a_port_that_is_taken_is_replaced() {
        let taken = listen(0).unwrap();
        let taken_port = taken.local_addr().unwrap().port();
        // This range lies below the ports that the system hands out, so no other test takes one meanwhile.
        let free_port = (9000..10_000).find(|port| listen(*port).is_ok()).unwrap();
        let folder = Folder::create().unwrap();
        let gateway = Gateway::configure("site", folder.path(), [taken_port, free_port, 0], None).unwrap();
        assert_ne!(gateway.addresses.mqtt.port(), taken_port);
        assert_eq!(gateway.addresses.amqp.port(), free_port);
    }
}
