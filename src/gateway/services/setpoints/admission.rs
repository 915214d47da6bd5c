//! The checks of a command on its arrival: its sender, its value, whether it is a repeat, and its age.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use gatewayd_auth::{CommandOrigin, WriteFault};
use gatewayd_base::text::shortened;
use gatewayd_base::time::{Mono, Wall};
use gatewayd_base::units::{SECOND, show_duration};
use gatewayd_base::write::{WriteResult, WriteTerms};
use gatewayd_broker::{MemoOwner, Sent};
use gatewayd_config::setpoints::{COMMAND_PREFIX, NAME_BYTES_MAX, Setpoint};
use gatewayd_documents::SetpointResult;

use super::command::{Command, CommandSender, json_of};
use super::execution::Pending;
use super::history::Record;
use super::queue::DEVICES_MAX;
use super::replies::CommandRejection::{self, Forbidden, Invalid, NotFound, TooMany, Untimely};
use super::replies::ReplyAddress;
use super::writer::Order;
use super::{Run, table_of};

/// Those of rules do not count, so that they cannot shut out a person.
const PENDING_MAX: usize = 1024;
/// For one sender, or for the rules of one device.
pub(super) const COMMANDS_PER_SECOND_MAX: u32 = 20;
/// So many repeats of a command can wait for its result.
const REPEATS_MAX: usize = 8;

/// Why a command is turned away.
pub(crate) struct Rejected {
    pub kind: CommandRejection,
    result: WriteResult,
    reason: String,
}

impl Rejected {
    pub fn into_document(self, command: SetpointResult) -> SetpointResult {
        SetpointResult { result: self.result.name().to_owned(), reason: Some(self.reason), ..command }
    }
}

fn refused(kind: CommandRejection, reason: impl Into<String>) -> Rejected {
    Rejected { kind, result: WriteResult::Refused, reason: reason.into() }
}

fn expired(reason: impl Into<String>) -> Rejected {
    Rejected { kind: Untimely, result: WriteResult::Expired, reason: reason.into() }
}

fn check_age(age: Duration, expire: Duration) -> Result<(), Rejected> {
    if age >= expire {
        return Err(expired(format!(
            "it is {} s old, and expire is {}",
            age.as_secs(),
            show_duration(expire)
        )));
    }
    Ok(())
}

/// What follows from the time of a command.
struct Timing {
    /// The span in which it was sent.
    sent: Range<Mono>,
    expires_at: Mono,
    /// See [`Record::valid`].
    valid: Range<Wall>,
}

impl Run<'_, '_> {
    /// Takes a command. It gets exactly one result, now or later.
    pub(crate) fn submit(&mut self, mut command: Command) {
        let mut document = command.document(self.context.now);
        if let Err(rejected) = self.admit(&mut command, &mut document) {
            if let Some(rule) = command.sender.rule().filter(|_| command.is_live) {
                let id = self.state.history.next_id();
                self.raise_failure(&document.setpoint, id, rule, rejected.result, &rejected.reason);
            }
            let kind = rejected.kind;
            if command.sender.rule().is_none() {
                self.note_refusal(&command, kind);
            }
            self.announce(rejected.into_document(document), command.reply, Some(kind));
        }
    }

    /// Counts a command among the refused writes. Its own reason may quote its value, so the list gets only the kind.
    fn note_refusal(&self, command: &Command, kind: CommandRejection) {
        let why = match kind {
            NotFound => Some("there is no such set-point"),
            Forbidden => Some("its sender may not set it"),
            Invalid => Some("its payload is invalid"),
            TooMany | Untimely => None,
        };
        let setpoint = shortened(&command.name, NAME_BYTES_MAX);
        let reason = why.map(|why| format!("a command to set-point '{setpoint}' was refused: {why}"));
        let is_proven = matches!(command.sender, CommandSender::Login(_) | CommandSender::Internal(_));
        let origin = CommandOrigin {
            protocol: command.reply.way,
            user_name: command.sender.name().filter(|_| is_proven).map(Into::into),
            client_identifier: shortened(&command.reply.client, NAME_BYTES_MAX).into(),
            setpoint: setpoint.into(),
        };
        let fault = if reason.is_some() { WriteFault::Command } else { WriteFault::Unavailable };
        self.context.denials.note_refused_command(fault, reason, origin);
    }

    /// What a command would send, without asking the device.
    pub(crate) fn dry_run(&mut self, command: &Command) -> Result<String, Rejected> {
        let (setpoint, topic) = self.authorize(command)?;
        let order = order_of(command, setpoint, topic)?;
        self.timing(command, order.setpoint.expire)?;
        self.check_daily_limit(&order, command.force).map_err(|reason| refused(TooMany, reason))?;
        self.check_writable(&order)
    }

    /// It takes the command's reply, unless it fails.
    fn admit(&mut self, command: &mut Command, document: &mut SetpointResult) -> Result<(), Rejected> {
        let (setpoint, topic) = self.authorize(command)?;
        let mut order = order_of(command, setpoint, topic)?;
        document.wanted = json_of(Some(&order.value));

        // This goes before the checks that depend on the moment: "expired" would be a false answer to the late repeat
        // of a command that was carried out.
        if self.answer_repeat(command, document)? {
            return Ok(());
        }
        let is_safe = order.setpoint.safe_value.as_ref().is_some_and(|safe| safe.means(&order.value));
        if self.state.senders.note_repeat(self.context.now, self.context.broker, command, &order) && !is_safe
        {
            let reason = "it was sent again with DUP, and another command has come since its first copy";
            return Err(refused(Untimely, reason));
        }
        let Timing { sent, expires_at, valid } = self.timing(command, order.setpoint.expire)?;
        order.terms.expires_at = expires_at;

        // Only now is it counted, so that a backlog of old commands does not shut out the fresh one behind it.
        if order.rule.is_none() {
            self.count_command(&command.sender)?;
        }
        self.state.senders.remember(self.context.now, self.context.broker, command, &order);
        self.check_writable(&order)?;
        self.check_room(&order)?;
        if !self.make_room_on_flash(command) {
            let reason = "there is no room to record it: run gatewayd setpoint ack, or raise storage.gateway_bytes_max and limits.memory_max";
            return Err(refused(TooMany, reason));
        }

        self.state.senders.overrule(self.context.now, self.context.broker, command, &order);
        let record = Record { document: document.clone(), valid };
        let pending = Pending::new(order, record, std::mem::take(&mut command.reply));
        self.enqueue(pending, &sent, command.arrival);
        Ok(())
    }

    /// Forgets what is no longer needed. Returns whether the command can be recorded.
    fn make_room_on_flash(&mut self, command: &Command) -> bool {
        let (now, broker) = (self.context.now, &mut *self.context.broker);
        // This looks at every record, which is too much for each reading of a rule.
        if command.sender.rule().is_some() && command.payload.id.is_none() && now.mono < self.state.tidy_at {
            return broker.has_memo_room(MemoOwner::Setpoints);
        }
        self.state.tidy_at = now.mono + SECOND;
        self.state.devices.prune(now, broker, &|_| true);
        self.state.history.make_room(now, broker, command.sender.name())
    }

    fn check_room(&mut self, order: &Order) -> Result<(), Rejected> {
        let has_room_for_device = self.make_room_for_device(&order.name);
        if order.rule.is_some() && !has_room_for_device {
            return Err(refused(TooMany, format!("{DEVICES_MAX} devices have commands under way")));
        }
        let of_others = self.state.pending.values().filter(|pending| pending.order.rule.is_none());
        if order.rule.is_none() && of_others.count() >= PENDING_MAX {
            return Err(refused(TooMany, format!("{PENDING_MAX} commands are waiting")));
        }
        Ok(())
    }

    /// The set-point of a command and the topic of its device, if the sender may set it.
    fn authorize(&self, command: &Command) -> Result<(Rc<Setpoint>, String), Rejected> {
        let table = table_of(&command.name);
        let setpoint = self
            .state
            .tables
            .get(table)
            .ok_or_else(|| refused(NotFound, "there is no set-point of this name"))?;
        let topic = setpoint
            .topic_of(&command.name)
            .filter(|_| command.name.len() <= NAME_BYTES_MAX)
            .ok_or_else(|| {
                let form = setpoint
                    .wildcards()
                    .fold(table.to_owned(), |form, wildcard| form + "/" + &wildcard.to_uppercase());
                refused(
                    NotFound,
                    format!("the name must have the form {form}, and at most {NAME_BYTES_MAX} bytes"),
                )
            })?;

        // A message out of a queue has no sender, and its age is the better reason.
        command
            .sender
            .check(setpoint)
            .map_err(|reason| refused(Forbidden, command.staleness.unwrap_or(&reason)))?;

        // The broker has applied the ACL to a message.
        let is_request = matches!(command.reply.address, Some(ReplyAddress::Request(_)));
        if is_request && command.sender != CommandSender::ControlSocket {
            let user = command.sender.name().filter(|_| command.sender != CommandSender::LoopbackAdmin);
            let command_topic = format!("{COMMAND_PREFIX}{}", command.name);
            if !self.context.rights(user).may_publish(&command_topic) {
                return Err(refused(
                    Forbidden,
                    format!("the ACL does not allow publishing to {command_topic}"),
                ));
            }
        }
        Ok((Rc::clone(setpoint), topic))
    }

    /// Gives a command whose `id` is known the result of the first one. Returns whether it is such a repeat.
    fn answer_repeat(&mut self, command: &mut Command, new: &SetpointResult) -> Result<bool, Rejected> {
        if new.id.is_none() {
            return Ok(false);
        }
        // A script may give one id to the commands for several devices.
        let is_same =
            |old: &SetpointResult| (&old.id, &old.user, &old.setpoint) == (&new.id, &new.user, &new.setpoint);
        let check_value = |old: &SetpointResult| {
            if old.wanted == new.wanted {
                Ok(())
            } else {
                Err(refused(Invalid, "this id was used for another value"))
            }
        };

        if let Some(first) = self.state.pending.values_mut().find(|pending| is_same(&pending.record.document))
        {
            check_value(&first.record.document)?;
            if first.replies.len() > REPEATS_MAX {
                return Err(refused(
                    TooMany,
                    "too many repeats: the first command with this id is still under way",
                ));
            }
            first.replies.push(std::mem::take(&mut command.reply));
            return Ok(true);
        }

        let Some(first) = self.state.history.documents().find(|old| is_same(old)) else { return Ok(false) };
        check_value(first)?;
        self.announce(
            SetpointResult { repeated: true, ..first.clone() },
            std::mem::take(&mut command.reply),
            None,
        );
        Ok(true)
    }

    fn timing(&self, command: &Command, expire: Duration) -> Result<Timing, Rejected> {
        let now = self.context.now;
        if let Some(reason) = command.staleness {
            return Err(refused(Untimely, reason));
        }
        let own_life = command.time_to_live_ms.map_or(expire, Duration::from_millis);

        // What has come straight from a local sender needs no wall clock.
        let local_at = if command.sent == Sent::Now { Some(now.mono) } else { command.arrival.local_at };
        if let (None, Some(at)) = (command.payload.time, local_at) {
            check_age(now.mono.since(at), expire)?;
            return Ok(Timing {
                sent: at..at,
                expires_at: at + own_life.min(expire),
                valid: Range::default(),
            });
        }

        let time = match (command.payload.time, command.sent) {
            _ if !now.wall_trusted => {
                return Err(refused(
                    Untimely,
                    "its age is unknown, because the gateway's clock is not synchronised",
                ));
            }
            (Some(time), _) | (None, Sent::At(time)) => time,
            (None, _) => {
                return Err(refused(
                    Untimely,
                    "its age is unknown: it may have waited on its way, so it needs a time",
                ));
            }
        };

        let expire_ms = u64::try_from(expire.as_millis()).unwrap_or(u64::MAX);
        let valid = Wall(time.0.saturating_sub(expire_ms))..Wall(time.0.saturating_add(expire_ms));
        if now.wall < valid.start {
            let reason =
                format!("its time is more than {} ahead of the gateway's clock", show_duration(expire));
            return Err(refused(Untimely, reason));
        }
        let age = Duration::from_millis(now.wall.0.saturating_sub(time.0));
        check_age(age, expire)?;

        // An AMQP timestamp has whole seconds, and the gateway's two clocks are rounded differently.
        let precision = if time.0.is_multiple_of(1000) { SECOND } else { Duration::from_millis(2) };
        let least_age = age.saturating_sub(precision);
        // The last run may have carried it out without a record: its flash may have failed, or a backup was restored.
        if least_age > now.mono.since(self.state.started_at) {
            return Err(expired("it was sent before the gateway started"));
        }
        Ok(Timing {
            sent: now.mono - age..now.mono - least_age,
            expires_at: now.mono + own_life.min(expire - age),
            valid,
        })
    }

    fn count_command(&mut self, sender: &CommandSender) -> Result<(), Rejected> {
        let now = self.context.now.mono;
        self.state.rates.retain(|_, (began, _)| now < *began + SECOND);
        let (_, count) = self.state.rates.entry(sender.name().map(str::to_owned)).or_insert((now, 0));
        if *count >= COMMANDS_PER_SECOND_MAX {
            return Err(refused(
                TooMany,
                format!("a user may send {COMMANDS_PER_SECOND_MAX} commands a second"),
            ));
        }
        *count += 1;
        Ok(())
    }

    /// Returns what would be sent.
    fn check_writable(&mut self, order: &Order) -> Result<String, Rejected> {
        if self.state.is_stopping {
            return Err(refused(Untimely, "the gateway is stopping"));
        }
        let poll = self.buses.poll_of(order.for_register());
        if self.state.polls_on_trial.iter().any(|name| Some(name.as_str()) == poll) {
            return Err(refused(
                Untimely,
                "its poll has changed in a configuration that is on trial: confirm or revert that first",
            ));
        }
        if order.setpoint.driver.as_ref().is_some_and(|name| self.state.drivers_on_trial.contains(name)) {
            return Err(refused(
                Untimely,
                "its driver has changed in a configuration that is on trial: confirm or revert that first",
            ));
        }
        self.writer(order.writer()).0.describe(order).map_err(|reason| refused(Invalid, reason))
    }
}

/// What a command wants written. Its time of expiry is not set yet.
fn order_of(command: &Command, setpoint: Rc<Setpoint>, topic: String) -> Result<Order, Rejected> {
    let payload = &command.payload;
    if let Some(mistake) = &payload.mistake {
        return Err(refused(Invalid, mistake));
    }
    let value = payload.value.as_ref().ok_or_else(|| refused(Invalid, "the command has no value"))?;
    let value = setpoint.permitted(value).map_err(|reason| refused(Invalid, reason))?;
    if command.arrival.is_invalid && !setpoint.safe_value.as_ref().is_some_and(|safe| safe.means(&value)) {
        return Err(refused(
            Invalid,
            "its reading is outside the valid range, so it may only set safe_value",
        ));
    }

    // Nothing stores or repeats a request on the control socket.
    let has_both = payload.id.is_some() && (payload.time.is_some() || matches!(command.sent, Sent::At(_)));
    if setpoint.require_id_and_time && !has_both && command.sender != CommandSender::ControlSocket {
        return Err(refused(Invalid, "this set-point requires id and time"));
    }

    let terms = WriteTerms {
        expires_at: Mono::ZERO,
        verify: setpoint.verify,
        always: setpoint.always,
        waiting_since: Mono::ZERO,
        // Otherwise a value that changes with each reading would have polls and writes chase each other.
        polls_after: command.arrival.reread_of.is_none(),
    };
    let rule = command.sender.rule().map(str::to_owned);
    Ok(Order { setpoint, name: command.name.clone(), topic, value, terms, rule })
}
