//! `MULTI`, `EXEC` and `DISCARD`, which libraries put around their pipelines.
//!
//! `EXEC` carries out the commands in order, one in each step, so that turns and congestion hold as for any
//! others. It is not atomic.

use gatewayd_base::invariant::broken;

use super::codec::{self, Bounds, Command, Decoded};
use super::commands::{Verb, is_word};
use super::connection::{Connection, Context, Next};
use super::shared::Charge;

/// A transaction may hold one largest command, and so many bytes more.
const SPARE_BYTES: usize = 8 << 20;
/// The most that the reply to a queued command is longer than the command.
const REPLY_BYTES: usize = 100;
const UNBOUNDED: Bounds = Bounds { string_bytes_max: usize::MAX, command_bytes_max: usize::MAX };

/// The commands since `MULTI`.
#[derive(Debug)]
pub(super) struct Transaction {
    commands: Vec<u8>,
    count: usize,
    /// A command was refused, so `EXEC` will be.
    pub is_aborted: bool,
    charge: Charge,
}

/// A transaction whose `EXEC` is under way.
#[derive(Debug)]
pub(super) struct Execution {
    transaction: Box<Transaction>,
    /// The bytes of the commands that are done.
    done_bytes: usize,
    /// The reply to `EXEC` so far. It leaves in one piece, since no message may come in between.
    pub replies: Vec<u8>,
}

impl Connection {
    pub(super) fn multi(&mut self, context: &Context<'_>) {
        if self.transaction.is_some() {
            return self.refuse("ERR MULTI calls can not be nested");
        }
        let charge = context.shared.transactions.charge(0);
        let transaction = Transaction { commands: Vec::new(), count: 0, is_aborted: false, charge };
        self.transaction = Some(Box::new(transaction));
        self.reply_ok();
    }

    pub(super) fn discard(&mut self) {
        match self.transaction.take() {
            Some(_) => self.reply_ok(),
            None => self.refuse("ERR DISCARD without MULTI"),
        }
    }

    pub(super) fn queue(&mut self, context: &Context<'_>, verb: Verb, command: &Command<'_>) {
        let Some(transaction) = &mut self.transaction else { return broken("MULTI came first") };
        if !verb.may_be_queued() {
            return self.reject(b"ERR Command not allowed inside a transaction");
        }
        let bytes = command.bytes.len();
        let has_room = transaction.commands.len() + bytes <= context.message_bytes_max + SPARE_BYTES
            && context.shared.transactions.has_room(bytes + REPLY_BYTES, context.memory_max);
        if !has_room {
            return self.reject(b"OOM there is no room for a longer transaction");
        }
        if !transaction.is_aborted {
            transaction.charge.add(bytes + REPLY_BYTES);
            transaction.commands.extend_from_slice(command.bytes);
            transaction.count += 1;
        }
        self.reply(|out| codec::put_simple(out, "QUEUED"));
    }

    /// Refuses a command that may not come now, or in this form. If that is `EXEC`, the transaction is over.
    #[cold]
    pub(super) fn reject_command(&mut self, command: &Command<'_>, error: &[u8]) {
        if !is_word(command.name, "exec") {
            return self.reject(error);
        }
        self.transaction = None;
        let reason = error.strip_prefix(b"ERR ").unwrap_or(error);
        self.reject(&[b"EXECABORT Transaction discarded because of: ", reason].concat());
    }

    pub(super) fn exec(&mut self) {
        match self.transaction.take() {
            None => self.refuse("ERR EXEC without MULTI"),
            Some(transaction) if transaction.is_aborted => {
                self.refuse("EXECABORT Transaction discarded because of previous errors.");
            }
            Some(transaction) => {
                let mut replies = Vec::new();
                codec::put_array_head(&mut replies, transaction.count);
                self.execution = Some(Box::new(Execution { transaction, done_bytes: 0, replies }));
            }
        }
    }

    /// Carries out the next command of the transaction, or answers `EXEC` when none is left.
    pub(super) fn execute_next(&mut self, context: &mut Context<'_>) -> Next {
        let Some(execution) = &mut self.execution else { return Next::Continue };
        let commands = std::mem::take(&mut execution.transaction.commands);
        let Ok(Decoded::Command(command)) = codec::decode(&commands[execution.done_bytes..], UNBOUNDED)
        else {
            let replies = std::mem::take(&mut execution.replies);
            self.execution = None;
            self.reply(|out| out.extend_from_slice(&replies));
            return Next::Continue;
        };
        let next = self.handle_command(context, &command);
        if let Some(execution) = &mut self.execution {
            execution.done_bytes += if next.takes_command() { command.bytes.len() } else { 0 };
            execution.transaction.commands = commands;
        }
        next
    }
}
