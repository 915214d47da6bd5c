//! The cause and the fix of each verdict, in words.

use gatewayd_base::text::shell_command;
use gatewayd_documents::{ClientError, Device, Problem};
use gatewayd_gateway::{misreading_problem, unwatched_problem};

use super::DeviceFacts;
use super::clients::Refusal;
use super::grouping::Group;
use super::verdict::{Cause, Verdict};

const RELOAD: &str = "run gatewayd reload, since the users or their rights have changed";

impl DeviceFacts<'_> {
    /// The document of a device, without its value.
    pub(super) fn document(&self, group: Group<'_>, cause: Cause<'_>) -> Device {
        let last_at_ms = self.readable(group).filter_map(|topic| self.last_ms(topic)).max();
        let (since_ms, text, fix) = match cause {
            Cause::Refused(refusal) => {
                // A row of the list also counts the refusals from before the device's last message.
                let first_ms = refusal.error.first_at_ms.cast_signed();
                let since_ms = if Some(first_ms) >= last_at_ms { first_ms } else { refusal.at_ms() };
                (Some(since_ms), self.refusal_text(&refusal), Some(self.refusal_fix(&refusal)))
            }
            Cause::SourceFails(failure) => (last_at_ms, failure.cause.clone(), Some(failure.fix.clone())),
            Cause::Undecoded(topic, fault) => {
                let test =
                    shell_command(&["gatewayd", "ingest", "test", "--topic", topic, "--payload", "TEXT"]);
                let fix = format!(
                    "correct the device's payload, or the format of its route; to try a payload, run {test}"
                );
                (
                    Some(fault.since_ms),
                    format!("its payload on {topic} cannot be read: {}", fault.why),
                    Some(fix),
                )
            }
            Cause::Misread(one) => {
                let Problem { what, advice, .. } = misreading_problem(one);
                (Some(one.since_ms), what, Some(advice))
            }
            Cause::Text(tile) => {
                let Problem { what, advice, .. } = unwatched_problem(tile);
                (None, what, Some(advice))
            }
            Cause::Unrouted(topic) => {
                let fix = "correct the device's topic, or add the route that gatewayd topic unstored prints, and reload";
                (None, format!("it publishes to {topic}, which no route stores"), Some(fix.to_owned()))
            }
            Cause::StoringFails(why) => {
                let fix = "gatewayd status says what the flash needs";
                (None, format!("no collection can be written: {why}"), Some(fix.to_owned()))
            }
            Cause::Silent(alarm) => {
                let alarm = alarm.document();
                let fix = "check the device's power and network, and that it still sends the watched value";
                (Some(alarm.since_ms), alarm.text, Some(fix.to_owned()))
            }
            Cause::NeverSeen => {
                let fix = "check that the device runs, and has the gateway's address and port";
                (None, "no message of it has arrived".to_owned(), Some(fix.to_owned()))
            }
            Cause::Quiet => {
                let text =
                    "it has been quiet for longer than usual, which is no fault if it reports only changes";
                let topic = self.readable(group).next().map_or("", |topic| topic.topic);
                let limit = shell_command(&["gatewayd", "point", "set", "--topic", topic, "--no-data", "1h"]);
                let fix = format!(
                    "if it should have reported, check its power and network; for an alarm, run {limit}"
                );
                (last_at_ms, text.to_owned(), Some(fix))
            }
            Cause::AwaitsReading(topic) => (
                None,
                format!("a message has arrived on {topic}, and no stored reading of it is known yet"),
                None,
            ),
            Cause::NotHeardSinceStart => {
                let text = "it has sent nothing since the gateway started, and is not overdue yet";
                (Some(self.evidence.started_ms()), text.to_owned(), None)
            }
            Cause::Reports => (None, "its readings arrive and are stored".to_owned(), None),
        };
        Device {
            name: group.name.to_owned(),
            verdict: cause.verdict().name().to_owned(),
            fault: cause.verdict().is_fault(),
            since_ms,
            cause: text,
            fix,
            topic: self.readable(group).next().map(|topic| topic.topic.to_owned()),
            point: None,
            value: None,
            last_at_ms,
        }
    }

    /// The reason of a refusal, without a topic that the ACL hides.
    pub(super) fn reason<'r>(&self, refusal: &Refusal<'r>) -> &'r str {
        let is_hidden = !refusal.topic.is_empty() && !self.may_read(refusal.topic);
        if is_hidden { "the ACL denies a topic that you may not read" } else { &refusal.error.reason }
    }

    pub(super) fn refusal_text(&self, refusal: &Refusal<'_>) -> String {
        let ClientError { address, count, .. } = refusal.error;
        let who = refusal.user().map_or_else(|| "a client".to_owned(), |user| format!("user {user}"));
        let place = if address.is_empty() { String::new() } else { format!(" at {address}") };
        let what = match refusal.verdict {
            Verdict::IdentifierShared => return refusal.error.reason.clone(),
            Verdict::HandshakeFailed => "failed the TLS handshake",
            Verdict::LoginRefused => "could not log in",
            Verdict::TopicDenied => "was denied",
            _ => "was refused",
        };
        let times = if *count > 1 { format!(" {count} times") } else { String::new() };
        let reload = if self.may_await_reload(refusal) { ", by the files of the last reload" } else { "" };
        format!("{who}{place} {what}{times}: {}{reload}", self.reason(refusal))
    }

    pub(super) fn refusal_fix(&self, refusal: &Refusal<'_>) -> String {
        let fix = self.fix_without_reload(refusal);
        if self.may_await_reload(refusal) { format!("{RELOAD}; if that does not help, {fix}") } else { fix }
    }

    fn may_await_reload(&self, refusal: &Refusal<'_>) -> bool {
        matches!(refusal.verdict, Verdict::LoginRefused | Verdict::TopicDenied)
            && self.evidence.is_reload_due()
    }

    fn fix_without_reload(&self, refusal: &Refusal<'_>) -> String {
        let (evidence, reason) = (&self.evidence, &refusal.error.reason);
        let user_command =
            |verb: &str| shell_command(&["gatewayd", "user", verb, refusal.user().unwrap_or_default()]);
        match refusal.verdict {
            Verdict::LoginRefused if reason.contains("locked out") => {
                format!("correct the password in the device, and run {}", user_command("unlock"))
            }
            Verdict::LoginRefused if reason.contains("banned") => {
                "lift the ban that gatewayd ban ls shows".to_owned()
            }
            Verdict::LoginRefused => match refusal.user() {
                None => "give the device a user name and a password; gatewayd user add makes them".to_owned(),
                Some(_) if !reason.contains("password") => "correct what the reason names".to_owned(),
                Some(user) if evidence.is_admin() && !evidence.has_user(user) => format!(
                    "correct the user name in the device, since no user has it, or run {} and gatewayd reload",
                    user_command("add")
                ),
                Some(_) => format!(
                    "correct the login in the device, or set a new password with {} and gatewayd reload",
                    user_command("passwd")
                ),
            },
            Verdict::TopicDenied if self.may_read(refusal.topic) => {
                let place = refusal
                    .user()
                    .map_or_else(|| "at the top".to_owned(), |user| format!("below `user {user}`"));
                format!(
                    "correct the device's topic, or add `topic write {}` {place} in the ACL file and run gatewayd reload",
                    refusal.topic
                )
            }
            Verdict::TopicDenied => "correct the device's topic, or allow it in the ACL file".to_owned(),
            Verdict::HandshakeFailed => "correct the device's TLS settings as the reason says".to_owned(),
            Verdict::IdentifierShared => "change the client identifier in one of the two devices".to_owned(),
            Verdict::MessageTooLarge => {
                "have the device send less at once, or raise limits.message_bytes_max and run gatewayd reload"
                    .to_owned()
            }
            Verdict::ProtocolError => "correct what the reason names in the device's program".to_owned(),
            _ if refusal.error.kind == "limit_reached" => "raise the limit that the reason names".to_owned(),
            _ => "check the device's port and protocol against the gateway's listeners".to_owned(),
        }
    }
}
