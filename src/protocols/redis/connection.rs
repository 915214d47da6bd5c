//! One Redis connection: its state, and the way from its input to the command that is carried out.

use std::time::Duration;

use gatewayd_auth::{Acl, Denials, Rights, Users, WriteFault};
use gatewayd_base::greeting::Greeting;
use gatewayd_base::limits;
use gatewayd_base::random::Random;
use gatewayd_base::time::{Mono, Now};
use gatewayd_broker::{Broker, HoldsGates};

use super::codec::{self, Arguments, Bounds, Command, Decoded, ProtocolError, Version};
use super::commands::{Verb, is_word, refused_write};
use super::end::End;
use super::lag::Lag;
use super::login::{Login, parse_integer};
use super::publish::Publication;
use super::replies::OwedReplies;
use super::shared::Shared;
use super::subscriptions::Subscriptions;
use super::transaction::{Execution, Transaction};
use crate::endpoint::Peer;

/// The largest command of a client that has yet to log in, as in Redis.
const LOGIN_BYTES_MAX: usize = 16 * 1024;
/// A `PUBLISH` without its channel and payload is smaller than this.
const FRAMING_BYTES: usize = 64;
/// The time that the check of a password may take.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(60);

/// What a connection borrows from the gateway for one call.
pub struct Context<'a> {
    pub now: Now,
    pub broker: &'a mut Broker,
    pub shared: &'a mut Shared,
    pub random: &'a mut Random,
    pub users: Option<&'a Users>,
    pub acl: Option<&'a Acl>,
    pub denials: &'a Denials,
    /// Whether a user's password was verified before.
    pub verified: &'a dyn Fn(&str, &[u8]) -> bool,
    pub message_bytes_max: usize,
    pub memory_max: u64,
}

/// What the gateway must do after a step of a connection.
#[derive(Debug)]
pub enum Next {
    Continue,
    /// Deliver the message, and then call [`Connection::acknowledge`].
    Published(Publication),
    /// The connection has new subscriptions.
    Subscribed,
    /// The client has joined by its first command, which needs no login and is yet to be handled.
    Admitted,
    LoggedIn,
    /// The client has to log in again, and has a deadline for that.
    LoggedOut,
    /// The client, which has joined, has another name.
    Renamed,
    /// Have this password checked; nothing is handled until [`Connection::verified`].
    Verify {
        password: Box<[u8]>,
    },
    /// The input must have at least `needed` bytes.
    Incomplete {
        needed: usize,
    },
    /// Nothing is handled until some replies have left.
    AwaitReplies,
    /// Nothing is handled until the store has caught up.
    Congested,
    End(End),
}

impl Next {
    /// False when the command is to be handled again.
    pub(super) const fn takes_command(&self) -> bool {
        !matches!(self, Self::Admitted | Self::Incomplete { .. } | Self::AwaitReplies | Self::Congested)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    AwaitLogin,
    /// The peer's user name is a claim, and its password is being checked.
    Verifying(Login),
    Joined,
    Ended,
}

/// The server's end of a Redis connection.
#[derive(Debug)]
pub struct Connection {
    pub peer: Peer,
    pub(super) state: State,
    pub(super) version: Version,
    /// The client has chosen its identifier.
    pub(super) is_named: bool,
    pub(super) subscriptions: Subscriptions,
    pub(super) lag: Lag,
    pub(super) owed: OwedReplies,
    pub(super) transaction: Option<Box<Transaction>>,
    pub(super) execution: Option<Box<Execution>>,
    /// The client has closed its side, and may still read the replies that it is owed.
    is_half_closed: bool,
}

impl HoldsGates for Connection {
    fn free_settled_messages(&mut self) {
        self.owed.free_settled_messages();
    }
}

impl Connection {
    #[must_use]
    pub fn new(peer: Peer) -> Self {
        Self {
            peer,
            state: State::AwaitLogin,
            version: Version::Resp2,
            is_named: false,
            subscriptions: Subscriptions::default(),
            lag: Lag::default(),
            owed: OwedReplies::default(),
            transaction: None,
            execution: None,
            is_half_closed: false,
        }
    }

    /// Takes one step with the command at the front of `input`. Returns how many bytes are done with.
    ///
    /// `EXEC` stays in the input until its last step, so the gateway comes back for the rest as for any input.
    #[inline]
    pub fn handle(&mut self, context: &mut Context<'_>, input: &[u8]) -> (usize, Next) {
        if self.owed.is_full() {
            return (0, Next::AwaitReplies);
        }
        if !self.is_joined() && self.speaks_another_protocol(input) {
            return (0, Next::End(End::Foreign));
        }
        let (bytes, next) = match codec::decode(input, self.bounds(context)) {
            Ok(Decoded::Command(command)) => (command.bytes.len(), self.step(context, &command)),
            Ok(Decoded::Inline(line)) => (line.len(), self.step_inline(context, line)),
            Ok(Decoded::Nothing { consumed }) => (consumed, Next::Continue),
            Ok(Decoded::Incomplete { needed }) => (0, Next::Incomplete { needed }),
            Err(error) => (0, self.unreadable(error)),
        };
        let is_done = next.takes_command() && self.execution.is_none();
        (if is_done { bytes } else { 0 }, next)
    }

    #[inline]
    fn bounds(&self, context: &Context<'_>) -> Bounds {
        if !self.is_joined() && !self.needs_no_password() {
            return Bounds { string_bytes_max: LOGIN_BYTES_MAX, command_bytes_max: LOGIN_BYTES_MAX };
        }
        let command_bytes_max = context.message_bytes_max + limits::TOPIC_BYTES_MAX + FRAMING_BYTES;
        Bounds { string_bytes_max: context.message_bytes_max, command_bytes_max }
    }

    /// An HTTP request begins like the inline command `GET`, so it is known only by [`is_of_http`].
    fn speaks_another_protocol(&mut self, input: &[u8]) -> bool {
        let is_foreign = !matches!(Greeting::of(input), None | Some(Greeting::Redis | Greeting::Http));
        if is_foreign {
            self.peer.explain_greeting(input, Greeting::Redis);
        }
        is_foreign
    }

    #[cold]
    fn step_inline(&mut self, context: &mut Context<'_>, line: &[u8]) -> Next {
        let array = match codec::inline_as_array(line) {
            Ok(array) => array,
            Err(error) => return self.unreadable(error),
        };
        match codec::decode(&array, self.bounds(context)) {
            Ok(Decoded::Command(command)) if is_of_http(&command) => {
                self.peer.explain(Greeting::Http.advice());
                Next::End(End::Foreign)
            }
            Ok(Decoded::Command(command)) => self.step(context, &command),
            Ok(_) => Next::Continue,
            Err(error) => self.unreadable(error),
        }
    }

    #[cold]
    fn unreadable(&mut self, error: ProtocolError) -> Next {
        if !self.owed.is_empty() {
            return Next::AwaitReplies;
        }
        let end = End::Protocol(error);
        self.refuse(&format!("ERR {end}"));
        Next::End(end)
    }

    #[inline]
    fn step(&mut self, context: &mut Context<'_>, command: &Command<'_>) -> Next {
        if self.execution.is_some() {
            self.execute_next(context)
        } else {
            self.handle_command(context, command)
        }
    }

    /// Checks that the command may come now, in the order in which Redis does.
    #[inline]
    pub(super) fn handle_command(&mut self, context: &mut Context<'_>, command: &Command<'_>) -> Next {
        if self.is_joined() {
            // Before the login, commands do not put off the deadline.
            self.peer.last_received = context.now.mono;
        }
        let (verb, arguments) = match Verb::of(command) {
            Ok(found) => found,
            Err(_) if !self.is_joined() && self.needs_no_password() => return self.admit(),
            Err(error) => {
                if let Some(reason) = refused_write(command).filter(|_| self.is_joined()) {
                    context.denials.note_refused_write(WriteFault::Invalid, Some(reason));
                }
                self.reject_command(command, &error);
                return Next::Continue;
            }
        };
        if !self.is_joined() && verb.needs_login() {
            if self.needs_no_password() {
                return self.admit();
            }
            self.reject_command(command, b"NOAUTH Authentication required.");
        } else if self.is_only_subscriber() && !verb.is_for_subscribers() {
            let error = format!(
                "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are \
                 allowed in this context",
                verb.name()
            );
            self.reject_command(command, error.as_bytes());
        } else if self.transaction.is_some() && !verb.controls_transaction() {
            self.queue(context, verb, command);
        } else if verb.awaits_replies() && !self.owed.is_empty() {
            return Next::AwaitReplies;
        } else {
            return self.carry_out(context, verb, arguments);
        }
        Next::Continue
    }

    const fn admit(&mut self) -> Next {
        self.state = State::Joined;
        Next::Admitted
    }

    #[inline]
    fn carry_out(&mut self, context: &mut Context<'_>, verb: Verb, mut arguments: Arguments<'_>) -> Next {
        match verb {
            Verb::Publish if context.broker.is_congested() => return Next::Congested,
            Verb::Publish => return self.publish(context, arguments),
            Verb::Subscribe(kind) => {
                self.subscribe(context, kind, arguments);
                return Next::Subscribed;
            }
            Verb::Unsubscribe(kind) => self.unsubscribe(context, kind, arguments),
            Verb::Ping => self.pong(arguments.pop()),
            Verb::Echo => self.reply(|out| codec::put_bulk(out, arguments.pop().unwrap_or_default())),
            // Channels belong to no database.
            Verb::Select => match arguments.pop().and_then(parse_integer) {
                Some(_) => self.reply_ok(),
                None => self.refuse("ERR value is not an integer or out of range"),
            },
            Verb::Info => self.info(),
            Verb::Hello => return self.hello(context, arguments),
            Verb::Auth => return self.auth(context, arguments),
            Verb::Reset => return self.reset(context),
            Verb::Quit => {
                self.reply_ok();
                return Next::End(End::Quit);
            }
            Verb::Multi => self.multi(context),
            Verb::Exec => self.exec(),
            Verb::Discard => self.discard(),
            Verb::SetName => return self.set_name(arguments.pop().unwrap_or_default()),
            Verb::GetName => self.tell_name(),
            Verb::SetInfo => self.reply_ok(),
            Verb::Id => self.tell_id(),
            Verb::Channels => self.list_channels(context, arguments.pop()),
            Verb::NumSub => self.count_subscribers(context, arguments),
            Verb::NumPat => self.count_patterns(context),
        }
        Next::Continue
    }

    /// In RESP2 a connection with subscriptions can do nothing else.
    #[inline]
    fn is_only_subscriber(&self) -> bool {
        self.version == Version::Resp2 && self.subscriptions.session().is_some()
    }

    fn pong(&mut self, text: Option<&[u8]>) {
        let is_only_subscriber = self.is_only_subscriber();
        self.reply(|out| match text {
            _ if is_only_subscriber => codec::put_command(out, &[b"pong", text.unwrap_or_default()]),
            Some(text) => codec::put_bulk(out, text),
            None => codec::put_simple(out, "PONG"),
        });
    }

    fn tell_name(&mut self) {
        let version = self.version;
        let name = self.is_named.then(|| self.peer.client_identifier.clone());
        self.reply(|out| codec::put_optional_bulk(out, version, name.as_deref().map(str::as_bytes)));
    }

    fn tell_id(&mut self) {
        let id = self.peer.id.0;
        self.reply(|out| codec::put_integer(out, id));
    }

    /// Appends a reply behind all earlier ones.
    #[inline]
    pub(super) fn reply(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        match &mut self.execution {
            Some(execution) => write(&mut execution.replies),
            None => self.owed.append(&mut self.peer.output, write),
        }
    }

    pub(super) fn reply_ok(&mut self) {
        self.reply(|out| codec::put_simple(out, "OK"));
    }

    /// Answers with an error. The connection stays.
    pub(super) fn refuse(&mut self, error: &str) {
        self.reply(|out| codec::put_error(out, error.as_bytes()));
    }

    /// Answers with an error that also aborts the transaction, if there is one.
    pub(super) fn reject(&mut self, error: &[u8]) {
        if let Some(transaction) = &mut self.transaction {
            transaction.is_aborted = true;
        }
        self.reply(|out| codec::put_error(out, error));
    }

    /// The client's own name identifies nothing, so the rules know only its user.
    #[inline]
    pub(super) fn rights<'a, 'c: 'a>(&'a self, context: &Context<'c>) -> Rights<'a> {
        Rights {
            acl: context.acl,
            denials: context.denials,
            at: context.now.wall,
            client: self.peer.account(),
        }
    }

    /// Lets the replies leave whose gates are due. After the last one for a client that has closed its side, the
    /// connection is to end.
    pub fn release_replies(&mut self, broker: &Broker) -> Option<End> {
        self.owed.release(broker.acknowledged_batch(), &mut self.peer.output);
        (self.is_half_closed && self.owed.is_empty()).then_some(End::Quit)
    }

    /// The client sends no more. True when the connection stays for replies that wait, as a script expects that
    /// pipes its commands into the socket. A second call means that the socket has failed.
    pub fn outlives_peer(&mut self) -> bool {
        let was_half_closed = std::mem::replace(&mut self.is_half_closed, true);
        !was_half_closed && self.owes_replies()
    }

    /// True while replies wait for the flash.
    #[must_use]
    pub fn owes_replies(&self) -> bool {
        !self.owed.is_empty()
    }

    /// True when commands wait because too many replies wait for the flash.
    #[must_use]
    pub fn owes_too_much(&self) -> bool {
        self.owed.is_full()
    }

    /// Tells the client why its incomplete command is not taken, unless it would take that for an earlier reply.
    pub fn refuse_input(&mut self, why: &str) {
        if self.owed.is_empty() && self.execution.is_none() {
            self.refuse(&format!("OOM {why}"));
        }
    }

    /// The connection is over: it gives up all that it holds, and no further reply leaves.
    pub fn end(&mut self, context: &mut Context<'_>) {
        self.state = State::Ended;
        self.drop_waiting(context);
        self.unsubscribe_all(context);
        self.owed = OwedReplies::default();
        self.transaction = None;
        self.execution = None;
    }

    /// True once the client may publish and subscribe.
    #[inline]
    #[must_use]
    pub const fn is_joined(&self) -> bool {
        matches!(self.state, State::Joined)
    }

    /// The end of the time for the login. After that a client may be silent for ever.
    #[must_use]
    pub fn deadline(&self) -> Option<Mono> {
        match self.state {
            State::AwaitLogin => Some(self.peer.last_received + self.peer.connect_timeout()),
            State::Verifying(_) => Some(self.peer.last_received + VERIFY_TIMEOUT),
            State::Joined | State::Ended => None,
        }
    }

    /// Protocol and version, for people.
    #[must_use]
    pub const fn version_name(&self) -> &'static str {
        match self.version {
            Version::Resp2 => "Redis RESP2",
            Version::Resp3 => "Redis RESP3",
        }
    }
}

/// Whether a line is one that a browser sends before a request's body. A web page could otherwise publish by
/// putting commands there.
const fn is_of_http(command: &Command<'_>) -> bool {
    is_word(command.name, "post") || is_word(command.name, "host:")
}
