//! The verbs that ask a running gateway, this machine's or another: each sends its request and shows the
//! answer.

use std::env;
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::time::Duration;

use jiff::tz::TimeZone;
use serde_json::{Map, Value};

use crate::control::no_answer;
use crate::import::readings::{Failure, ReadingsImport};
use crate::printer::{Printer, unreadable_answer};
use crate::reload::render_reload;
use crate::request::ApiRequest;
use crate::status::status_screen;
use crate::support::{Subject, support};
use crate::{local_time, remote, screen, selection, storage};
use gatewayd_base::time::zone::Zone;
use gatewayd_config::Config;
use gatewayd_documents::{Finding, Incomplete, Problem, ReloadRefused, Report, Status};
use gatewayd_gateway::ProblemKind;
use gatewayd_host::admin::AdminRequest;
use gatewayd_host::client::{Client, Omissions, pause, refusal};
use gatewayd_host::clock::Clock;
use gatewayd_host::display::printable;
use gatewayd_host::doctor::{self, Examples, Grouping};
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_http::routes::{Operation, Route};

/// How often a part of an import is sent again, and after which pause.
const BUSY_RETRIES: u32 = 5;
const BUSY_PAUSE: Duration = Duration::from_secs(1);

/// The gateway that a verb is for.
pub(crate) struct Target {
    pub client: Client,
    /// The gateway's configuration, if it is on this machine. Some verbs then also work while it is stopped.
    pub config: Option<Config>,
    /// Whether answers may be shown in colour.
    pub has_colour: bool,
}

/// Status and body of an answer, or why there is none.
type Answer = io::Result<(u16, String)>;

/// The options of `status` that decide its exit status.
#[derive(Clone, Copy)]
pub(crate) struct StatusCheck {
    pub check: bool,
    pub strict: bool,
    pub ignore_losses: bool,
}

impl StatusCheck {
    fn passes(self, status: &Status) -> bool {
        let keeps_data = status.healthy && (self.ignore_losses || status.lost.unacknowledged == 0);
        let is_excused =
            |problem: &Problem| self.ignore_losses && problem.subject == ProblemKind::Loss.subject();
        if self.strict {
            keeps_data && status.problems.iter().all(is_excused)
        } else {
            !self.check || keeps_data
        }
    }
}

impl Target {
    /// A gateway whose answers go to standard output.
    pub fn new(client: Client, config: Option<Config>) -> Self {
        Self { client, config, has_colour: io::stdout().is_terminal() && env::var_os("NO_COLOR").is_none() }
    }

    /// Has the gateway run a verb on its own files, and prints what that printed.
    ///
    /// # Errors
    /// Writing to the terminal failed.
    pub fn run_on_files(&self, request: &AdminRequest, io: &mut Io<'_>) -> io::Result<Exit> {
        let answer = self.send(request.method, &request.target, &request.body);
        let Ok((200 | 422, body)) = &answer else { return self.failed(answer, io) };
        let Ok(report) = serde_json::from_str::<Report>(body) else { return self.failed(answer, io) };
        io.out.write_all(report.output.as_bytes())?;
        io.err.write_all(report.error.as_bytes())?;
        Ok(remote::exit_of(report.exit))
    }

    /// Whether a gateway answers, and says that the configuration at `named` is its own and is wrong.
    #[must_use]
    pub fn runs_despite_mistakes(&self, named: Option<&Path>) -> bool {
        let Ok((200, body)) = self.client.get(path(Operation::Status)) else { return false };
        let Some(named) = named else { return true };
        let status = serde_json::from_str::<Status>(&body).unwrap_or_default();
        status.problems.iter().any(|problem| problem.what.starts_with(&doctor::wrong_settings(Some(named))))
    }

    /// Whether a gateway answers, and says that its clock is trusted.
    #[must_use]
    pub fn trusts_clock(&self) -> bool {
        let Ok((200, body)) = self.client.get(path(Operation::Status)) else { return false };
        serde_json::from_str::<Status>(&body).is_ok_and(|status| status.clock.trusted)
    }

    /// Returns the time on the gateway's clock, which may differ from this machine's clock if the gateway is
    /// remote.
    fn now_ms(&self) -> Option<i64> {
        if self.client.socket().is_some() {
            return Some(Clock::start().now().wall.0.cast_signed());
        }
        self.client.document(path(Operation::Status)).ok()?["clock"]["now_ms"].as_i64()
    }

    /// The zone in which times are shown: the one that was asked for, or else the gateway's. Scripts that read a table
    /// rely on UTC, except for readings.
    pub fn shown_zone(&self, asked: Option<TimeZone>, is_about_readings: bool) -> TimeZone {
        self.shown_zone_with(asked, is_about_readings, || {
            self.client.get(path(Operation::Status)).ok().map(|(_, body)| body)
        })
    }

    /// As [`Target::shown_zone`], where `status` gets the body of the gateway's status. Only the gateway knows its zone:
    /// this process may have another variable `TZ`, and the files may have changed since the last reload.
    fn shown_zone_with(
        &self,
        asked: Option<TimeZone>,
        is_about_readings: bool,
        status: impl FnOnce() -> Option<String>,
    ) -> TimeZone {
        // A script asks for UTC with `TZ=UTC`, unless the configuration names a zone.
        let is_shell_in_utc = self.config.as_ref().is_some_and(|config| {
            let zone = config.zone();
            zone.is_local() && matches!(zone.actual_name.as_str(), "UTC" | "Etc/UTC")
        });
        match asked {
            Some(zone) if !zone.is_unknown() => zone,
            None if (!is_about_readings || is_shell_in_utc) && !io::stdout().is_terminal() => TimeZone::UTC,
            _ => status()
                .and_then(|body| local_time::zone_in_status(&body))
                .or_else(|| Some(self.config.as_ref()?.zone().rules.clone()))
                .unwrap_or_else(|| Zone::system().rules),
        }
    }

    pub fn status(
        &self,
        json: bool,
        zone: Option<&TimeZone>,
        check: StatusCheck,
        io: &mut Io<'_>,
    ) -> io::Result<Exit> {
        let answer = self.client.get(path(Operation::Status));
        let Ok((200, body)) = &answer else { return self.failed(answer, io) };
        let Ok(status) = serde_json::from_str::<Status>(body) else { return self.failed(answer, io) };
        let zone = &self.shown_zone_with(zone.cloned(), false, || Some(body.clone()));
        let text = if json { body } else { &status_screen(&status, grouping_of_output(), Some(zone)) };
        io.out.write_all(text.as_bytes())?;
        Ok(if check.passes(&status) { Exit::Ok } else { Exit::Failed })
    }

    /// A gateway that runs examines itself, since this process may have other rights and another environment.
    pub fn doctor(
        &self,
        file: Option<&Path>,
        json: bool,
        examples: Examples,
        io: &mut Io<'_>,
    ) -> io::Result<Exit> {
        let show = if json { doctor::show_findings_as_json } else { show_findings };
        let grouping = if json { Grouping::Problems } else { grouping_of_output() };
        let mut parameters = Vec::new();
        parameters.extend((examples == Examples::Withheld).then(|| ("no_payloads", true.to_string())));
        parameters.extend((grouping == Grouping::Incidents).then(|| ("incidents", true.to_string())));
        let answer = self.send("GET", &Route::of(Operation::Doctor).target(&[], &parameters), &[]);

        if let Some(config) = &self.config
            && !matches!(answer, Ok((200, _)))
        {
            let ask = |path: &str| self.client.document(path);
            return show(
                &doctor::findings(examples, grouping, config, file, Clock::start().now(), &ask, io.files),
                io,
            );
        }
        let Ok((200, body)) = &answer else { return self.failed(answer, io) };
        let Ok(findings) = serde_json::from_str::<Vec<Finding>>(body) else { return self.failed(answer, io) };
        show(&findings, io)
    }

    pub fn reload(&self, json: bool, io: &mut Io<'_>) -> io::Result<Exit> {
        match self.send("POST", path(Operation::Reload), &[]) {
            Ok((200, body)) => match serde_json::from_str::<Map<String, Value>>(&body) {
                Ok(answer) => {
                    let text = if json { body } else { render_reload(body.as_bytes()) };
                    io.out.write_all(text.as_bytes())?;
                    let notes = answer.get("overridden").and_then(Value::as_array).into_iter().flatten();
                    for note in notes.filter_map(Value::as_str) {
                        writeln!(io.err, "note: {}", printable(note))?;
                    }
                    Ok(Exit::Ok)
                }
                Err(error) => writeln!(io.err, "{}", unreadable_answer(&error)).map(|()| Exit::Failed),
            },
            Ok((422, body)) => {
                let errors = match serde_json::from_str::<ReloadRefused>(&body) {
                    Ok(refused) => refused.errors,
                    Err(error) => vec![unreadable_answer(&error)],
                };
                for line in errors {
                    writeln!(io.err, "{line}")?;
                }
                writeln!(io.err, "nothing has changed").map(|()| Exit::BadConfiguration)
            }
            answer => self.failed(answer, io),
        }
    }

    pub fn ask(&self, request: &ApiRequest, io: &mut Io<'_>) -> io::Result<Exit> {
        let get = |target: &str| {
            self.client.get(target).ok().and_then(|(status, body)| (status == 200).then_some(body))
        };
        let now = Clock::start().now().wall;
        let request = &match request.with_offsets(now) {
            Ok(request) => request,
            Err(why) => return writeln!(io.err, "{why}").map(|()| Exit::Failed),
        };
        let zone = self.shown_zone(request.asked_zone(), request.is_about_readings());
        if !selection::print_notes(request, now, &zone, &get, io)? {
            return Ok(Exit::Failed);
        }
        let shows_ages = screen::is_brief() && request.layout.shows_times() && request.asked_zone().is_none();
        screen::count_ages_from(shows_ages.then(|| self.now_ms()).flatten());
        let terminals = (io::stdout().is_terminal(), io::stderr().is_terminal());
        let mut printer = Printer::of(request.layout, io.out, io.err, terminals)
            .with_colour(self.has_colour)
            .with_field(request.parameter("field"))
            .with_zone(zone.clone());
        let mut began = false;
        let mut is_output_broken = false;
        let mut piece = |bytes: &[u8]| {
            began = true;
            printer.piece(bytes).inspect_err(|_| is_output_broken = true)
        };
        match self.client.stream_page(request.method, &request.target, &mut piece) {
            Ok((200, _, Omissions { total, hidden, incomplete, notices })) => {
                // The words for an empty list would say that there is nothing.
                let is_empty = total.map_or_else(|| printer.has_empty_list(), |total| total == 0);
                let is_all_hidden = hidden > 0 && is_empty && request.prints_text();
                let exit = if is_all_hidden { Exit::Ok } else { printer.end()? };
                if hidden > 0 {
                    let out: &mut dyn Write = if request.prints_text() { io.out } else { io.err };
                    match total {
                        Some(_) => writeln!(out, "{hidden} hidden from you by the access rules")?,
                        // A peek has no total, because it does not read the whole queue.
                        None => {
                            writeln!(out, "the access rules hide {hidden} of the oldest messages from you")?
                        }
                    }
                }
                if let Some(note) = total.and_then(|total| request.note_on_rest(total)) {
                    writeln!(io.err, "{note}")?;
                }
                for notice in notices.iter().flat_map(|all| &all.notices) {
                    let text = notice.describe(&|time_ms| local_time::show(time_ms, Some(&zone)));
                    writeln!(io.err, "note: {}", printable(&text))?;
                }
                let Some(incomplete) = incomplete else { return Ok(exit) };
                warn_of_gaps(&incomplete, &zone, io.err)?;
                // Only queries fail. A replay has taken effect, and a script that saw it fail would repeat it.
                Ok(if request.is_about_readings() { Exit::Failed } else { exit })
            }
            Ok((status, body, _)) if request.prints_failure(status, &body) => {
                printer.piece(body.as_bytes())?;
                printer.end()?;
                self.failed(Ok((status, body)), io)
            }
            Ok((400, body, _)) => writeln!(io.err, "{}", request.in_words_of_options(&refusal(400, &body)))
                .map(|()| Exit::Failed),
            Err(error) if is_output_broken => Err(error),
            Err(error) if began => writeln!(io.err, "the answer broke off: {error}").map(|()| Exit::Failed),
            answer => self.failed(answer.map(|(status, body, _)| (status, body)), io),
        }
    }

    pub fn support(&self, config: Option<&Path>, file: &str, io: &mut Io<'_>) -> io::Result<Exit> {
        let subject = self.client.socket().map_or(Subject::Remote, |_| Subject::Local(config));
        support(&subject, file, Clock::start().now(), &|path| self.client.document(path), io)
    }

    pub fn import_readings(&self, import: &ReadingsImport, io: &mut Io<'_>) -> io::Result<Exit> {
        import.run(Clock::start().now().wall, &|method, target, body| self.insist(method, target, body), io)
    }

    /// Passes a backup of the running gateway to `piece` as it arrives.
    pub fn stream_backup(&self, piece: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> Answer {
        self.client.stream("GET", path(Operation::Backup), piece)
    }

    pub fn verify(&self, io: &mut Io<'_>) -> io::Result<Exit> {
        match (self.client.send("GET", path(Operation::Backup), &[]), &self.config) {
            (Ok((200, body)), _) => storage::verify_running(Box::new(body), io),
            (Err(_), Some(config)) => storage::verify(config, io),
            (answer, _) => self.failed(answer.and_then(|(status, body)| Ok((status, body.text()?))), io),
        }
    }

    pub fn send(&self, method: &str, target: &str, body: &[u8]) -> Answer {
        self.client.send(method, target, body).and_then(|(status, body)| Ok((status, body.text()?)))
    }

    /// The body of a good answer. A gateway whose flash is behind is asked again.
    fn insist(&self, method: &str, target: &str, body: &[u8]) -> Result<String, Failure> {
        let mut answer = self.send(method, target, body);
        for _ in 0..BUSY_RETRIES {
            if matches!(answer, Ok((503, _))) {
                pause(BUSY_PAUSE);
                answer = self.send(method, target, body);
            }
        }
        match answer {
            Ok((200, body)) => Ok(body),
            answer => Err(self.failure(answer)),
        }
    }

    /// Prints why an answer is not the one that the verb needs, and returns the exit status for that.
    pub fn failed(&self, answer: Answer, io: &mut Io<'_>) -> io::Result<Exit> {
        let (why, exit) = self.failure(answer);
        writeln!(io.err, "{why}").map(|()| exit)
    }

    pub fn failure(&self, answer: Answer) -> Failure {
        match (answer, self.config.as_ref().zip(self.client.socket())) {
            (Ok((status, body)), _) => (refusal(status, &body), Exit::Failed),
            (Err(error), Some((config, socket))) => (no_answer(config, socket, &error), Exit::Unreachable),
            (Err(error), None) => {
                (format!("no gateway answers at {}: {error}", self.client), Exit::Unreachable)
            }
        }
    }
}

/// Prints the findings of `doctor`, wrapped to the terminal's width.
fn show_findings(findings: &[Finding], io: &mut Io<'_>) -> io::Result<Exit> {
    let mut text = Vec::new();
    let mut captured =
        Io { out: &mut text, err: &mut *io.err, input: &mut *io.input, ask: None, files: io.files };
    let exit = doctor::show_findings(findings, &mut captured)?;
    io.out.write_all(screen::fold(&String::from_utf8_lossy(&text)).as_bytes()).map(|()| exit)
}

fn warn_of_gaps(incomplete: &Incomplete, zone: &TimeZone, err: &mut dyn Write) -> io::Result<()> {
    for gap in &incomplete.gaps {
        let text = gap.describe(&|time_ms| local_time::show(time_ms, Some(zone)));
        writeln!(err, "warning: {}", printable(&text))?;
    }
    writeln!(err, "the result is incomplete: it covers only the readings that are left")
}

/// A pipe gets a line for each problem, which scripts may count.
fn grouping_of_output() -> Grouping {
    if io::stdout().is_terminal() { Grouping::Incidents } else { Grouping::Problems }
}

/// Whether this process runs under `sudo`. The person at the terminal then has fewer rights than the process.
pub(crate) fn runs_under_sudo() -> bool {
    env::var_os("SUDO_USER").is_some()
}

fn path(operation: Operation) -> &'static str {
    Route::of(operation).path
}
