//! Status reports: when an uplink sends one, and how long an uplink has listened for those of other gateways.
//!
//! A report is never spooled. When one is due, the uplink lets its window drain and asks the gateway for the body.
//! The report then travels alone, so that a far end which hangs up at it does not get a reading blamed.

use std::time::Duration;

use gatewayd_base::message::{Assurance, Message};
use gatewayd_base::time::Mono;
use gatewayd_codec::batch::PATH_HEADER;
use gatewayd_config::UplinkSettings;
use gatewayd_documents::{Completeness, ConfirmedMessages};

use super::connector::Connection;
use super::link::{HeaderValue, Offer, Outcome, Outgoing, Token};
use super::machine::Machine;
use super::packing::short_id;
use super::parcel::find_key;
use super::{Context, Reason, UplinkContext, Uplinks};

/// Changes and reconnections cause at most one report in this time.
const EARLY_REPORT_GAP: Duration = Duration::from_secs(10);
/// When so many connections in a row have ended at a report, the far end is taken to refuse reports.
const CUTS_MAX: u8 = 2;
/// The spool then has the next connection to itself for at least this long.
const PAUSE_AFTER_CUTS: Duration = Duration::from_secs(60);

/// The schedule of one uplink's reports.
#[derive(Debug, Default)]
pub(super) struct Reporter {
    stage: Stage,
    due: Mono,
    early_not_before: Mono,
    /// The status has changed since the last report was made.
    is_outdated: bool,
    /// The connections in a row that have ended at a report.
    cuts: u8,
    /// Why the far end did not take the last report.
    refusal: Option<Reason>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Stage {
    #[default]
    Idle,
    /// The next connection begins without a report.
    Yielding,
    AwaitingBody,
    InFlight {
        token: Token,
        since: Mono,
    },
}

impl Reporter {
    /// When the next report is due, if the uplink sends any.
    pub fn due_at(&self, config: &UplinkSettings) -> Option<Mono> {
        config.report?;
        let may_be_early = self.is_outdated && self.cuts < CUTS_MAX;
        Some(if may_be_early { self.due.min(self.early_not_before) } else { self.due })
    }

    /// True while a report needs the connection.
    pub const fn is_busy(&self) -> bool {
        matches!(self.stage, Stage::AwaitingBody | Stage::InFlight { .. })
    }

    pub fn has_token(&self, answered: Token) -> bool {
        matches!(self.stage, Stage::InFlight { token, .. } if token == answered)
    }

    /// When a report without an answer makes the link count as stalled.
    pub fn stalls_at(&self, config: &UplinkSettings) -> Option<Mono> {
        let Stage::InFlight { since, .. } = self.stage else { return None };
        Some(since + config.stall)
    }

    /// Keeps the time until `now` from counting as a stall.
    pub const fn reset_watchdog(&mut self, now: Mono) {
        if let Stage::InFlight { since, .. } = &mut self.stage {
            *since = now;
        }
    }

    pub const fn mark_outdated(&mut self) {
        self.is_outdated = true;
    }

    /// Starts anew under other settings. A report in flight still gets its answer.
    pub fn reconfigured(&mut self) {
        let stage = if matches!(self.stage, Stage::InFlight { .. }) { self.stage } else { Stage::Idle };
        *self = Self { stage, ..Self::default() };
    }

    /// A refused report is not repeated, since the next one replaces it.
    fn answered(
        &mut self,
        context: &UplinkContext<'_>,
        outcome: &Outcome,
        is_last: bool,
        line_free_at: Mono,
    ) {
        self.refusal = match outcome {
            Outcome::Confirmed => None,
            Outcome::Unroutable(why) | Outcome::Refused(why) | Outcome::Throttled(why, _) => {
                Some(Reason::new(why, context.config, []))
            }
        };
        if is_last && self.refusal.is_some() {
            self.cuts = CUTS_MAX;
            self.stage = Stage::Yielding;
            return;
        }

        // Counting from when the line is free leaves the spool its turn, however low the rate or the bandwidth.
        let from = context.now.mono.max(line_free_at);
        self.stage = Stage::Idle;
        self.cuts = 0;
        self.due = from + context.config.report.unwrap_or_default();
        self.early_not_before = from + EARLY_REPORT_GAP;
    }

    /// The connection has failed.
    pub fn failed(&mut self, reason: &Reason) {
        if matches!(self.stage, Stage::InFlight { .. }) {
            self.cuts = self.cuts.saturating_add(1);
            if self.cuts >= CUTS_MAX {
                self.refusal = Some(reason.clone());
                self.stage = Stage::Yielding;
            }
        }
        self.disconnected();
    }

    /// A report that had no answer is made anew on the next connection.
    pub const fn disconnected(&mut self) {
        if self.is_busy() {
            self.stage = Stage::Idle;
            self.due = Mono::ZERO;
        }
    }
}

impl Machine {
    /// Begins a report if one is due. True while the spool has to wait for it.
    pub(super) fn poll_report(&mut self, context: &mut UplinkContext<'_>, interval: Duration) -> bool {
        let now = context.now.mono;
        match self.reporter.stage {
            Stage::InFlight { .. } => return true,
            Stage::Yielding => {
                // The pause counts from this connection on, or the back-off could use it up.
                self.reporter.due = now + interval.max(PAUSE_AFTER_CUTS);
            }
            Stage::Idle | Stage::AwaitingBody => {}
        }
        self.reporter.stage = Stage::Idle;
        if !self.is_due_or_wake(now, self.report_at(context.config)) {
            return false;
        }
        if !self.sender.has_in_flight() {
            self.reporter.stage = Stage::AwaitingBody;
            context.shared.awaits_report = true;
        }
        true
    }

    /// When the next report may leave. It keeps to the uplink's rate, and to a pause that the far end has asked for.
    pub(super) fn report_at(&self, config: &UplinkSettings) -> Option<Mono> {
        self.reporter.due_at(config).map(|due| due.max(self.sender.not_before()))
    }

    fn send_report(&mut self, context: &UplinkContext<'_>, report: ReportBody) {
        let UplinkContext { now, config, .. } = *context;
        let gateway_id = context.shared.gateway_id.as_str();
        self.reporter.stage = Stage::Idle;
        let Some(connection) = self.connector.ready() else { return };

        let topic = format!("gateway/{gateway_id}/status");
        let message = Message {
            assurance: Assurance::AtLeastOnce,
            ..Message::received(now, &topic, report.json.as_bytes())
        };
        let headers = config.headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let headers = headers.chain(config.gateway_headers.then_some((PATH_HEADER, gateway_id)));
        let outgoing = Outgoing {
            message: &message,
            key: &report_key(&topic, config),
            id: short_id(report.message_id),
            headers: headers.map(|(name, value)| (name, HeaderValue::Text(value.into()))).collect(),
            content_type: Some("application/json"),
            time_to_live_ms: None,
            redelivered: false,
        };

        let token = self.sender.take_token();
        if connection.link.offer(now, token, &outgoing, &mut connection.wire) == Offer::Taken {
            self.sender.count_against_rate(now.mono, config, report.json.len());
            self.reporter.stage = Stage::InFlight { token, since: now.mono };
            self.reporter.is_outdated = false;
        } else {
            // The link has no credit yet.
            self.reporter.due = now.mono + Duration::from_secs(1);
            self.reporter.early_not_before = self.reporter.due;
        }
    }

    /// `is_last` says that the far end has ended the connection together with this answer.
    pub(super) fn report_answered(&mut self, context: &UplinkContext<'_>, outcome: &Outcome, is_last: bool) {
        self.reporter.answered(context, outcome, is_last, self.sender.not_before());
        self.sender.reset_watchdog(context.now.mono);
        if *outcome == Outcome::Confirmed {
            self.sender.confirmations.report_confirmed();
        }
    }

    /// The connection, if messages from the far end can arrive on it.
    fn listening_connection(&self) -> Option<&Connection> {
        let is_deaf = self.connector.inbound_refusal().is_some() || self.receiver.retry_at.is_some();
        self.connector.connection.as_ref().filter(|connection| connection.is_ready() && !is_deaf)
    }

    /// The time on such a connection since the far end was last heard.
    fn unproven_listening(&self, now: Mono) -> Option<Duration> {
        Some(now.since(self.heard_at.max(self.listening_connection()?.step_began)))
    }

    /// Bytes from the far end prove that the line has worked until now.
    pub(super) fn note_heard(&mut self, now: Mono) {
        self.listened += self.unproven_listening(now).unwrap_or_default();
        self.heard_at = now;
    }
}

/// The routing key or remote topic. A bridge that has no line for the topic gives it the prefix of its first outbound
/// line, since its rights at the far end are likely to end there.
fn report_key(topic: &str, config: &UplinkSettings) -> String {
    let has_line = config.topics.iter().any(|line| line.to_remote(topic).is_some());
    let first = config.topics.iter().find(|line| line.outbound).filter(|_| !has_line);
    match first.map(gatewayd_config::uplink::remote_prefix).filter(|prefix| prefix.ends_with('/')) {
        Some(prefix) => format!("{prefix}{topic}"),
        None => find_key(topic, config, &[]),
    }
}

/// A report that the gateway has made.
#[derive(Debug)]
pub struct ReportBody {
    pub message_id: String,
    pub json: String,
}

/// How an uplink that receives has been able to do so.
#[derive(Clone, Copy, Debug)]
pub struct Listening {
    /// The time since the start in which messages could arrive.
    pub total: Duration,
    pub is_up: bool,
}

/// The calls of [`Uplinks`] that concern status reports. It is a trait so that the frozen library does not gain them.
pub trait UplinkReports {
    /// True when an uplink waits for [`UplinkReports::send_reports`].
    fn awaits_report(&self) -> bool;

    /// Gives each uplink that waits for one the report that `make` returns for the uplink's interval and its account.
    fn send_reports(
        &mut self,
        context: &mut Context<'_>,
        make: &mut dyn FnMut(Duration, Completeness, ConfirmedMessages) -> ReportBody,
    );

    /// True when any uplink has the key `report`.
    fn sends_reports(&self) -> bool;

    /// The status has changed, so the next reports are sent early.
    fn report_soon(&mut self, now: Mono);

    /// The uplinks whose last report was not taken, each with the report's key and the reason.
    fn refused_reports(&self) -> Vec<(&str, String, &Reason)>;

    /// `None` unless an enabled uplink of this name receives.
    fn listening(&self, now: Mono, name: &str) -> Option<Listening>;
}

impl UplinkReports for Uplinks {
    #[inline]
    fn awaits_report(&self) -> bool {
        self.shared.awaits_report
    }

    fn send_reports(
        &mut self,
        context: &mut Context<'_>,
        make: &mut dyn FnMut(Duration, Completeness, ConfirmedMessages) -> ReportBody,
    ) {
        self.shared.awaits_report = false;
        for entry in self.entries.values_mut() {
            let (machine, context) = &mut entry.machine_and_context(context, &mut self.shared);
            if let (Stage::AwaitingBody, Some(interval)) = (machine.reporter.stage, context.config.report) {
                let completeness =
                    machine.completeness(context.now, context.broker, context.spool, context.config);
                let mut confirmed = machine.sender.confirmations.report(context, completeness.until_ms);
                let missed = machine.missed(context.broker, context.spool, context.config);
                confirmed.backfill_from_ms =
                    missed.iter().filter(|span| span.backfilled).map(|span| span.from_ms).min();
                machine.send_report(context, make(interval, completeness, confirmed));
                machine.poll(context);
            }
        }
    }

    fn sends_reports(&self) -> bool {
        self.entries.values().any(|entry| entry.config.report.is_some())
    }

    fn report_soon(&mut self, now: Mono) {
        for entry in self.entries.values_mut().filter(|entry| entry.config.report.is_some()) {
            entry.machine.reporter.mark_outdated();
            entry.machine.wake(Some(now));
        }
    }

    fn refused_reports(&self) -> Vec<(&str, String, &Reason)> {
        let refusals = self.entries.iter().filter_map(|(name, entry)| {
            let reason = entry.config.report.and(entry.machine.reporter.refusal.as_ref())?;
            let topic = format!("gateway/{}/status", self.shared.gateway_id);
            Some((name.as_str(), report_key(&topic, &entry.config), reason))
        });
        refusals.collect()
    }

    fn listening(&self, now: Mono, name: &str) -> Option<Listening> {
        let entry = self.entries.get(name).filter(|entry| entry.config.enabled && entry.config.receives())?;
        let unproven = entry.machine.unproven_listening(now);
        // Without heartbeats a quiet line gives no proof, so it is believed.
        let believed = unproven.filter(|_| entry.config.heartbeat.is_zero()).unwrap_or_default();
        Some(Listening { total: entry.machine.listened + believed, is_up: unproven.is_some() })
    }
}
