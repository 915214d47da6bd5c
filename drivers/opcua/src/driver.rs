//! Answers the gateway's lines, one at a time. docs/reference/drivers.md describes them.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, timeout_at};

use crate::failure::{Failure, excerpt};
use crate::link::Link;
use crate::poll::{self, Field, Outcome};
use crate::protection::ProtectionCheck;
use crate::reading;
use crate::settings::Settings;
use crate::stdio::{self, Line};
use crate::units::UnitSearch;
use crate::write::{EXPIRED, Write};

/// Serves until the input ends or a signal comes, and then closes the session.
pub async fn run() -> Result<(), String> {
    let listen = |kind| signal(kind).map_err(|error| format!("cannot handle signals: {error}"));
    let (mut terminate, mut interrupt) = (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);

    let mut driver = Driver {
        device: Err("the driver has no settings: add the table that `gatewayd-opcua browse` prints".into()),
        first_read_by: Some(Instant::now() + FIRST_READ_TIMEOUT),
        problem: None,
        answered_at: None,
    };
    let outcome = tokio::select! {
        outcome = driver.serve() => outcome,
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
    };

    driver.close().await;
    outcome
}

struct Driver {
    /// With wrong settings the driver stays, and names the mistake in every answer.
    device: Result<Device, String>,
    first_read_by: Option<Instant>,
    /// The problem that was logged last, until a reading ends it.
    problem: Option<String>,
    /// When the answer to the last request was ready.
    answered_at: Option<Instant>,
}

impl Driver {
    async fn serve(&mut self) -> Result<(), String> {
        let mut lines = stdio::lines();
        loop {
            let keep_alive_at = self.device.as_ref().ok().and_then(|device| device.link.keep_alive_at());
            let line = match keep_alive_at.or(self.first_read_by) {
                Some(deadline) => timeout_at(deadline, lines.recv()).await,
                None => Ok(lines.recv().await),
            };

            match (line, &mut self.device) {
                (Ok(None), _) => return Ok(()),
                (Ok(Some((line, arrived))), _) => self.handle(line, arrived).await?,
                (Err(_), Ok(device)) if keep_alive_at.is_some() => device.link.keep_alive().await,
                (Err(_), _) => self.report(Err(
                    "the gateway asks for no readings: set `every`, such as \"5s\", in the driver's table"
                        .into(),
                ))?,
            }
        }
    }

    async fn handle(&mut self, line: Line, arrived: Instant) -> Result<(), String> {
        let Line::Whole(line) = line else {
            if let Err(why) = &mut self.device {
                *why = "the settings are longer than 1 MiB: divide the nodes among several drivers".into();
            }
            return Ok(());
        };
        let request: Value = serde_json::from_slice(&line).unwrap_or_default();

        if let Some(settings) = request.get("settings") {
            self.close().await;
            let accepts_warning =
                request["accepts"].as_array().is_some_and(|names| names.contains(&"_test_warning".into()));
            self.device = Settings::parse(settings).map(|settings| Device::new(settings, accepts_warning));
        } else if request.get("read").is_some() {
            let reading = match &mut self.device {
                Ok(device) => device.read(arrived).await,
                Err(why) => Err(why.clone()),
            };
            self.answered_at = Some(Instant::now());
            self.report(reading)?;
        } else if let Some(number) = request["write"].as_u64() {
            let reply = match &mut self.device {
                Ok(device) => {
                    device.write(&request, arrived, expiry(&request, arrived, self.answered_at)).await
                }
                Err(why) => Err(why.clone()),
            };
            let mut reply = reply.unwrap_or_else(|why| json!({ "refused": why }));
            reply["_reply"] = number.into();
            self.answered_at = Some(Instant::now());
            stdio::print(&reply.to_string())?;
        }
        Ok(())
    }

    fn report(&mut self, reading: Result<String, String>) -> Result<(), String> {
        self.first_read_by = None;
        let problem = reading.as_ref().err();
        if problem != self.problem.as_ref() {
            stdio::log(problem.map_or("readings have resumed", String::as_str));
            self.problem = problem.cloned();
        }
        stdio::print(&reading.unwrap_or_else(|why| json!({ "_problem": why }).to_string()))
    }

    async fn close(&mut self) {
        if let Ok(device) = &mut self.device {
            device.link.close().await;
        }
    }
}

/// When a write expires, if the gateway says so.
fn expiry(request: &Value, arrived: Instant, answered_at: Option<Instant>) -> Option<Instant> {
    let duration = |key| request[key].as_u64().map(Duration::from_millis);

    // The line may have waited in the socket while this process stood still. It left `idle_ms` after our last answer.
    let sent = answered_at.zip(duration("idle_ms")).and_then(|(at, idle)| at.checked_add(idle));
    sent.unwrap_or(arrived).min(arrived).checked_add(duration("expires_in_ms")?)
}

struct Device {
    link: Link,
    fields: Vec<Field>,
    units: UnitSearch,
    protection: ProtectionCheck,
    /// A gateway that does not know `_test_warning` would store it as a field.
    accepts_warning: bool,
}

impl Device {
    fn new(settings: Settings, accepts_warning: bool) -> Self {
        let fields: Vec<_> =
            settings.nodes.into_iter().map(|(name, address)| Field::new(name, address)).collect();
        let protection = ProtectionCheck::new(&fields);
        Self {
            link: Link::new(settings.access),
            fields,
            units: UnitSearch::new(),
            protection,
            accepts_warning,
        }
    }

    async fn read(&mut self, arrived: Instant) -> Result<String, String> {
        let why = match timeout_at(arrived + READ_TIMEOUT, self.poll()).await {
            Ok(Ok(outcomes)) => {
                return reading::line(
                    &self.fields,
                    outcomes,
                    &mut self.protection.warning,
                    &mut self.units.found,
                );
            }
            Ok(Err(failure)) => failure.to_string(),
            Err(_) => "a reading takes more than 25 s: check the server, or read fewer nodes".into(),
        };

        // Whatever went wrong, the next session starts from nothing.
        self.link.close().await;
        Err(format!("{}: {why}", self.link.access.target.host_and_port))
    }

    async fn poll(&mut self) -> Result<Vec<Outcome>, Failure> {
        let session = self.link.session().await?;
        let outcomes = poll::read(session, &mut self.fields).await?;

        if self.accepts_warning {
            self.protection.advance(session, &self.fields, &outcomes).await;
        }

        // A PLC that has not loaded its program yet has no units either.
        if outcomes.iter().any(Result::is_ok) {
            self.units.advance(session, &self.fields).await;
        }
        Ok(outcomes)
    }

    /// The members of the reply, or why nothing was sent.
    async fn write(
        &mut self,
        request: &Value,
        arrived: Instant,
        expires_at: Option<Instant>,
    ) -> Result<Value, String> {
        const LATE: &str = "the server was not ready for the write within `timeout`";

        let name = request["field"].as_str().unwrap_or_default();
        let field = self.fields.iter().find(|field| field.name == name);
        let field =
            field.ok_or_else(|| format!("there is no `nodes.{}` in the driver's settings", excerpt(name)))?;
        if request["topic"].as_str().is_some_and(|topic| !topic.is_empty()) {
            return Err("this driver has no topics below `publish`: correct the set-point's `topic`".into());
        }

        // A command is carried out soon or never, however long it takes to connect.
        let deadline = arrived + self.link.access.target.timeout;
        let session = timeout_at(deadline, self.link.session()).await.map_err(|_| LATE)??;

        // An earlier expiry does not cancel the connecting, since that would leave a session behind on the server.
        let (deadline, why) = match expires_at {
            Some(at) if at < deadline => (at, EXPIRED),
            _ => (deadline, LATE),
        };
        let write = timeout_at(deadline, Write::prepare(session, &field.address, &request["value"]))
            .await
            .map_err(|_| why)??;
        if Instant::now() >= deadline {
            return Err(why.into());
        }
        Ok(write.send(session, expires_at).await)
    }
}

/// The gateway gives up after 30 s at the earliest, and should hear the reason before that.
const READ_TIMEOUT: Duration = Duration::from_secs(25);
/// With `every`, the gateway asks right after it connects.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(5);
