//! The table of commands, and Redis' errors for what is not in it.

use std::ops::RangeInclusive;

use super::codec::{Arguments, Command};
use super::subscriptions::Kind;

/// An error repeats so many bytes of a client's command.
const SHOWN_BYTES_MAX: usize = 128;
const ANY: usize = usize::MAX;

/// A command, or a subcommand, that is served.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Verb {
    Publish,
    Subscribe(Kind),
    Unsubscribe(Kind),
    Ping,
    Echo,
    Select,
    Info,
    Hello,
    Auth,
    Reset,
    Quit,
    Multi,
    Exec,
    Discard,
    SetName,
    GetName,
    SetInfo,
    Id,
    Channels,
    NumSub,
    NumPat,
}

/// A command's name, the name of its subcommand or none, its verb, and how many arguments follow these names.
struct Row(&'static str, &'static str, Verb, RangeInclusive<usize>);

/// The table is searched from the top.
static ROWS: [Row; 23] = [
    Row("publish", "", Verb::Publish, 2..=2),
    Row("ping", "", Verb::Ping, 0..=1),
    Row("subscribe", "", Verb::Subscribe(Kind::Channel), 1..=ANY),
    Row("psubscribe", "", Verb::Subscribe(Kind::Pattern), 1..=ANY),
    Row("unsubscribe", "", Verb::Unsubscribe(Kind::Channel), 0..=ANY),
    Row("punsubscribe", "", Verb::Unsubscribe(Kind::Pattern), 0..=ANY),
    Row("multi", "", Verb::Multi, 0..=0),
    Row("exec", "", Verb::Exec, 0..=0),
    Row("discard", "", Verb::Discard, 0..=0),
    Row("echo", "", Verb::Echo, 1..=1),
    Row("select", "", Verb::Select, 1..=1),
    Row("info", "", Verb::Info, 0..=ANY),
    Row("hello", "", Verb::Hello, 0..=ANY),
    Row("auth", "", Verb::Auth, 1..=2),
    Row("reset", "", Verb::Reset, 0..=0),
    Row("quit", "", Verb::Quit, 0..=ANY),
    Row("client", "setname", Verb::SetName, 1..=1),
    Row("client", "getname", Verb::GetName, 0..=0),
    Row("client", "setinfo", Verb::SetInfo, 2..=2),
    Row("client", "id", Verb::Id, 0..=0),
    Row("pubsub", "channels", Verb::Channels, 0..=1),
    Row("pubsub", "numsub", Verb::NumSub, 0..=ANY),
    Row("pubsub", "numpat", Verb::NumPat, 0..=0),
];

impl Verb {
    /// The verb of a command with its arguments, or the error that answers it.
    #[inline]
    pub fn of<'a>(command: &Command<'a>) -> Result<(Self, Arguments<'a>), Vec<u8>> {
        let mut arguments = command.arguments;
        let is_named = |row: &&Row| is_word(command.name, row.0);
        let mut row = ROWS.iter().find(is_named).ok_or_else(|| unknown_command(command))?;
        if !row.1.is_empty() {
            let name = row.0;
            let subcommand = arguments.pop().ok_or_else(|| wrong_arity(name))?;
            let found = ROWS.iter().filter(is_named).find(|row| is_word(subcommand, row.1));
            row = found.ok_or_else(|| unknown_subcommand(name, subcommand))?;
        }
        if row.3.contains(&arguments.len()) {
            Ok((row.2, arguments))
        } else {
            Err(wrong_arity(&row.2.name()))
        }
    }

    /// The name in errors and confirmations, such as `psubscribe` or `client|id`.
    pub fn name(self) -> String {
        match ROWS.iter().find(|row| row.2 == self) {
            Some(Row(name, "", ..)) => (*name).to_owned(),
            Some(Row(name, subcommand, ..)) => format!("{name}|{subcommand}"),
            None => String::new(),
        }
    }

    pub const fn needs_login(self) -> bool {
        !matches!(self, Self::Hello | Self::Auth | Self::Reset | Self::Quit)
    }

    /// Whether a subscriber may send it in RESP2, where replies look like messages.
    pub const fn is_for_subscribers(self) -> bool {
        matches!(self, Self::Subscribe(_) | Self::Unsubscribe(_) | Self::Ping | Self::Reset | Self::Quit)
    }

    /// Whether it waits until all earlier replies have left. Messages do not wait behind replies, so a command that
    /// changes which messages come, or their form, must not take effect before its own reply can leave.
    pub const fn awaits_replies(self) -> bool {
        matches!(self, Self::Subscribe(_) | Self::Unsubscribe(_)) || !self.needs_login()
    }

    /// Whether it is carried out at once between `MULTI` and `EXEC`.
    pub const fn controls_transaction(self) -> bool {
        matches!(self, Self::Multi | Self::Exec | Self::Discard | Self::Reset | Self::Quit)
    }

    /// Whether a transaction may hold it. These change nothing in the connection, and have short replies.
    pub const fn may_be_queued(self) -> bool {
        matches!(self, Self::Publish | Self::Ping | Self::Echo | Self::Select)
    }
}

/// The commands with which programs hand readings to a Redis server. Only a well-formed `PUBLISH` is served.
const WRITES: [&str; 12] = [
    "publish", "spublish", "set", "setex", "mset", "hset", "hmset", "lpush", "rpush", "xadd", "zadd",
    "ts.add",
];

/// The text for `client errors`, if a command that is not served was meant to write. It quotes no argument.
#[cold]
pub(super) fn refused_write(command: &Command<'_>) -> Option<String> {
    let name = WRITES.iter().find(|name| is_word(command.name, name))?;
    Some(format!("the command '{name}' was refused: the only way to write is PUBLISH CHANNEL MESSAGE"))
}

/// Whether the client's bytes are this word, in either case.
#[inline]
pub(super) const fn is_word(bytes: &[u8], word: &str) -> bool {
    bytes.eq_ignore_ascii_case(word.as_bytes())
}

/// As much of a client's bytes as an error repeats.
pub(super) fn shown(bytes: &[u8]) -> &[u8] {
    bytes.get(..SHOWN_BYTES_MAX).unwrap_or(bytes)
}

#[cold]
fn unknown_command(command: &Command<'_>) -> Vec<u8> {
    let mut list = Vec::new();
    for argument in command.arguments.iter() {
        let room = SHOWN_BYTES_MAX.saturating_sub(list.len());
        if room == 0 {
            break;
        }
        list.push(b'\'');
        list.extend(argument.iter().take(room));
        list.extend_from_slice(b"' ");
    }
    [b"ERR unknown command '", shown(command.name), b"', with args beginning with: ", &list].concat()
}

#[cold]
fn unknown_subcommand(name: &str, subcommand: &[u8]) -> Vec<u8> {
    let known: Vec<_> = ROWS.iter().filter(|row| row.0 == name).map(|row| row.1).collect();
    let advice = format!("'. {name} has {}", known.join(", "));
    [b"ERR unknown subcommand '", shown(subcommand), advice.as_bytes()].concat()
}

#[cold]
fn wrong_arity(name: &str) -> Vec<u8> {
    format!("ERR wrong number of arguments for '{name}' command").into_bytes()
}
