//! Authentication and authorization with Mosquitto's password and ACL files. Owns their grammar and the
//! decisions; reading the files, running slow checks on a worker and answering the wire are for `daemon`, `cli`
//! and `gateway`.
//!
//! Both files fail closed: a line that is not understood makes the whole file an error, never a rule that is
//! missing (CVE-2018-12551), and an empty ACL file allows nothing (CVE-2018-12550).

mod acl;
mod added;
mod address;
mod bans;
mod denials;
mod history;
mod identity;
mod measurements;
mod password_file;
mod password_hash;
mod resource;
mod rights;
mod role;
mod rule;
mod shown;
mod users;
mod words;

use std::borrow::Cow;
use std::fmt;

use gatewayd_base::text::{self, TextError, TextProblem};

pub use acl::nearby::{NearbyRule, RuleEffect, has_rules_for, rules_near};
pub use acl::{Acl, AclLine, Whose, added_logins, is_consumer, may_read_everything};
pub use added::{AddedKind, AddedLogin, AddedLogins, BRIDGE_LINE, ONE_DEVICE_LINE};
pub use address::{Network, address_of, is_local_peer};
pub use bans::{BANS_MAX, Banned, Bans};
pub use denials::{
    CommandOrigin, Denial, Denials, Denied, RefusedWrite, Report, SharedLimit, Unlisted, WriteFault,
};
pub use history::{Lockout, Login, LoginHistory};
pub use identity::Identity;
pub use password_file::{
    PasswordFile, check_user_name, login_comment, replace_private, with_harmless_comments,
};
pub use password_hash::{ITERATIONS_DEFAULT, PasswordHash, SALT_BYTES, hash_password};
pub use resource::{Resource, Right};
pub use rights::{DEFAULT_EXCHANGE, DELAY_EXCHANGE, REPLY_PREFIX, Rights, may_publish_body};
pub use role::Role;
pub use shown::{Provenance, Shown};
pub use users::{Challenge, Users};

/// A line of a password or ACL file that is wrong. Lines and columns (characters) count from 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LineError {
    pub line: usize,
    pub column: usize,
    pub problem: LineProblem,
}

/// Why a line is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LineProblem {
    /// The file is not plain text here.
    Text(TextProblem),
    /// A password line without `:`.
    NoColon,
    /// A user name that is empty or holds a control character.
    BadUserName,
    /// A second line for one user; the first is on the given line.
    DuplicateUser { name: String, first_line: usize },
    /// What follows the colon is not a hash that is understood; the reason.
    BadHash(String),
    /// No rule starts with this word.
    UnknownWord(String),
    /// Not one of `read`, `write`, `readwrite`, `deny`.
    UnknownAccess(String),
    /// The rest of the rule is missing; what it should be.
    Missing(&'static str),
    /// Not a topic filter; the reason.
    BadFilter(String),
    /// Not made of `configure`, `write`, `read` and `deny`.
    UnknownRight(String),
}

impl fmt::Display for LineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.line, self.column, self.problem)
    }
}

impl std::error::Error for LineError {}

impl fmt::Display for LineProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(problem) => problem.fmt(f),
            Self::NoColon => f.write_str("not a line of the form NAME:HASH"),
            Self::BadUserName => f.write_str("the user name is empty or holds a control character"),
            Self::DuplicateUser { name, first_line } => {
                write!(f, "user {name} is on line {first_line} already")
            }
            Self::BadHash(reason) => write!(f, "not a password hash: {reason}"),
            // The file may be a password file or a key: only what looks like a misspelt keyword is repeated.
            Self::UnknownWord(word) if word.len() > 10 || !word.chars().all(char::is_alphabetic) => {
                f.write_str("not a rule: a line starts with user, topic, pattern, queue, exchange or #")
            }
            Self::UnknownWord(word) => {
                write!(
                    f,
                    "unknown word {word:?}: a line starts with user, topic, pattern, queue, exchange or #"
                )
            }
            Self::UnknownAccess(word) => {
                write!(f, "unknown access {word:?}: it is read, write, readwrite or deny")
            }
            Self::Missing(what) => write!(f, "{what} is missing"),
            Self::BadFilter(reason) => write!(f, "not a topic filter: {reason}"),
            Self::UnknownRight(word) => {
                write!(
                    f,
                    "unknown right {word:?}: it is configure, write, read or deny, or several joined by |"
                )
            }
        }
    }
}

/// The text of a password or ACL file.
fn text_of(file: &[u8]) -> Result<Cow<'_, str>, Vec<LineError>> {
    text::of_file(file).map_err(|TextError { line, column, problem, .. }| {
        vec![LineError { line, column, problem: LineProblem::Text(problem) }]
    })
}

/// The lines of `text` with their numbers.
fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.split('\n').enumerate().map(|(index, line)| (index.saturating_add(1), line))
}
