//! `AUTH`, `HELLO`, `RESET` and a client's name. A connection may log in again, as another user too.

use gatewayd_base::invariant::broken;
use gatewayd_base::limits;

use super::codec::{self, Arguments, Version};
use super::commands::{is_word, shown};
use super::connection::{Connection, Context, Next, State};
use super::end::End;

/// The version of Redis whose publish and subscribe this is. Clients decide by it which commands they send.
const REDIS_VERSION: &str = "7.0.0";
/// The user of `AUTH password`.
const DEFAULT_USER: &[u8] = b"default";

const WRONG_PASSWORD: &str = "WRONGPASS invalid username-password pair or user is disabled.";
const HELLO_WITHOUT_LOGIN: &str = "NOAUTH HELLO must be called with the client already authenticated, otherwise \
    the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol \
    version at the same time";
const BAD_NAME: &str = "ERR Client names cannot contain spaces, newlines or special characters.";

/// The command that is answered once its login has succeeded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Login {
    Auth,
    Hello(Version),
}

/// The arguments of `HELLO`.
struct Hello<'a> {
    version: Version,
    /// The user name and the password.
    credentials: Option<(&'a [u8], &'a [u8])>,
    name: Option<&'a str>,
}

impl<'a> Hello<'a> {
    fn parse(mut arguments: Arguments<'a>, present: Version) -> Result<Self, Vec<u8>> {
        let version = match arguments.pop().map(parse_integer) {
            None => present,
            Some(Some(2)) => Version::Resp2,
            Some(Some(3)) => Version::Resp3,
            Some(Some(_)) => return Err("NOPROTO unsupported protocol version".into()),
            Some(None) => return Err("ERR Protocol version is not an integer or out of range".into()),
        };
        let mut hello = Self { version, credentials: None, name: None };
        while let Some(option) = arguments.pop() {
            if is_word(option, "auth") && arguments.len() >= 2 {
                hello.credentials = arguments.pop().zip(arguments.pop());
            } else if is_word(option, "setname") && !arguments.is_empty() {
                hello.name = Some(arguments.pop().and_then(client_name).ok_or(BAD_NAME)?);
            } else {
                return Err([b"ERR Syntax error in HELLO option '", shown(option), b"'"].concat());
            }
        }
        Ok(hello)
    }
}

impl Connection {
    pub(super) fn auth(&mut self, context: &Context<'_>, mut arguments: Arguments<'_>) -> Next {
        let user = if arguments.len() == 2 { arguments.pop().unwrap_or_default() } else { DEFAULT_USER };
        self.log_in(context, Login::Auth, user, arguments.pop().unwrap_or_default())
    }

    pub(super) fn hello(&mut self, context: &Context<'_>, arguments: Arguments<'_>) -> Next {
        let hello = match Hello::parse(arguments, self.version) {
            Ok(hello) => hello,
            Err(error) => {
                self.reject(&error);
                return Next::Continue;
            }
        };
        if hello.credentials.is_none() && !self.is_joined() && !self.needs_no_password() {
            self.refuse(HELLO_WITHOUT_LOGIN);
            return Next::Continue;
        }
        let renamed = hello.name.map_or(Next::Continue, |name| self.rename(name));
        let next = match hello.credentials {
            Some((user, password)) => self.log_in(context, Login::Hello(hello.version), user, password),
            None => self.finish_login(Login::Hello(hello.version)),
        };
        if matches!(next, Next::Continue) { renamed } else { next }
    }

    /// Whether the client may send every command without a login.
    pub(super) const fn needs_no_password(&self) -> bool {
        self.peer.is_vouched_for || self.peer.allow_anonymous
    }

    fn log_in(&mut self, context: &Context<'_>, login: Login, user: &[u8], password: &[u8]) -> Next {
        // As in MQTT, a certificate goes before a name, and without a password file a client is anonymous.
        let Some(users) = context.users.filter(|_| !self.peer.is_vouched_for) else {
            return if self.needs_no_password() { self.finish_login(login) } else { self.refuse_login() };
        };
        let user = String::from_utf8_lossy(user);
        let is_verified = (context.verified)(&user, password);
        if is_verified && self.is_joined() && self.peer.user.as_deref() == Some(&*user) {
            return self.finish_login(login);
        }
        if self.subscriptions.session().is_some() {
            // Deliveries would be judged by a name that is only claimed.
            self.refuse("ERR a subscriber cannot log in anew: unsubscribe first");
            return Next::Continue;
        }
        self.state = State::AwaitLogin;
        self.peer.last_received = context.now.mono;
        let is_possible = !users.is_empty() && user.len() <= limits::CLIENT_IDENTIFIER_BYTES_MAX;
        self.peer.user = Some(user.chars().take(limits::CLIENT_IDENTIFIER_BYTES_MAX).collect());
        if is_verified {
            return self.finish_login(login);
        }
        if !is_possible {
            return self.refuse_login();
        }
        self.state = State::Verifying(login);
        Next::Verify { password: password.into() }
    }

    /// The password that [`Next::Verify`] asked about was checked.
    pub fn verified(&mut self, genuine: bool) -> Next {
        let State::Verifying(login) = self.state else {
            broken("a password was asked about");
            return Next::Continue;
        };
        if genuine { self.finish_login(login) } else { self.refuse_login() }
    }

    fn refuse_login(&mut self) -> Next {
        self.refuse(WRONG_PASSWORD);
        Next::End(End::LoginRefused)
    }

    fn finish_login(&mut self, login: Login) -> Next {
        match login {
            Login::Auth => self.reply_ok(),
            Login::Hello(version) => self.greet(version),
        }
        let before = std::mem::replace(&mut self.state, State::Joined);
        if before == State::Joined { Next::Continue } else { Next::LoggedIn }
    }

    fn greet(&mut self, version: Version) {
        self.version = version;
        let id = self.peer.id.0;
        let put_texts = |out: &mut Vec<u8>, texts: &[&str]| {
            texts.iter().for_each(|text| codec::put_bulk(out, text.as_bytes()));
        };
        self.reply(|out| {
            codec::put_map_head(out, version, 7);
            put_texts(out, &["server", "gatewayd", "version", REDIS_VERSION, "proto"]);
            codec::put_integer(out, if version == Version::Resp2 { 2 } else { 3 });
            put_texts(out, &["id"]);
            codec::put_integer(out, id);
            put_texts(out, &["mode", "standalone", "role", "master", "modules"]);
            codec::put_array_head(out, 0);
        });
    }

    /// `INFO` has what clients look for before they call a server ready.
    pub(super) fn info(&mut self) {
        let text = format!(
            "# Server\r\nserver_name:gatewayd\r\nredis_version:{REDIS_VERSION}\r\nredis_mode:standalone\r\n\r\n\
             # Persistence\r\nloading:0\r\n\r\n# Replication\r\nrole:master\r\n"
        );
        self.reply(|out| codec::put_bulk(out, text.as_bytes()));
    }

    /// Makes the connection as it was before its first command.
    pub(super) fn reset(&mut self, context: &mut Context<'_>) -> Next {
        self.unsubscribe_all(context);
        self.transaction = None;
        self.version = Version::Resp2;
        let renamed = self.rename("");
        self.reply(|out| codec::put_simple(out, "RESET"));
        if self.peer.is_vouched_for || self.peer.user.is_none() {
            return renamed;
        }
        self.peer.user = None;
        if self.peer.allow_anonymous {
            return Next::LoggedIn;
        }
        self.state = State::AwaitLogin;
        Next::LoggedOut
    }

    pub(super) fn set_name(&mut self, name: &[u8]) -> Next {
        let Some(name) = client_name(name) else {
            self.refuse(BAD_NAME);
            return Next::Continue;
        };
        self.reply_ok();
        self.rename(name)
    }

    fn rename(&mut self, name: &str) -> Next {
        let old = if self.is_named { &*self.peer.client_identifier } else { "" };
        if old == name {
            return Next::Continue;
        }
        self.is_named = !name.is_empty();
        self.peer.client_identifier = name.into();
        if self.is_joined() { Next::Renamed } else { Next::Continue }
    }
}

/// The name, if it is short and of visible ASCII.
fn client_name(name: &[u8]) -> Option<&str> {
    let is_valid = name.len() <= limits::CLIENT_IDENTIFIER_BYTES_MAX && name.iter().all(u8::is_ascii_graphic);
    str::from_utf8(name).ok().filter(|_| is_valid)
}

pub(super) fn parse_integer(text: &[u8]) -> Option<i64> {
    str::from_utf8(text).ok()?.parse().ok()
}
