//! Logins by password in every protocol: when a slow check is needed, and the delay before a refusal.
//!
//! Counting wrong passwords is [`LoginHistory`]'s job; computing hashes is the driver's.

use std::time::Duration;

use gatewayd_auth::{Bans, Challenge, Denied, Identity, Lockout, Login, LoginHistory};
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::time::{Mono, Now};
use gatewayd_config::Auth;

use super::deadlines::Deadlines;
use super::{
    ConnectionInfo, Gateway, GatewayOutput, Pause, Refusal, RefusalKind, RefusalList, RefusedClient,
};

pub(crate) const WRONG_LOGIN: &str = "the user name or the password is wrong";

/// The delay and the lockout that slow down the guessing of passwords.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LoginPolicy {
    /// A wrong password is answered after this time.
    pub failed_delay: Duration,
    /// The number of failures after which a user is locked out at an address; 0 means never.
    pub lockout_failures: u32,
    pub lockout_for: Duration,
}

/// The way in which a password is to be checked.
#[derive(Debug)]
pub enum LoginCheck {
    /// The password was verified before.
    Known,
    Verify(Challenge),
    /// To be refused after [`Gateway::failed_delay`], for this reason.
    Refused(&'static str),
}

impl LoginPolicy {
    /// From `[auth]`.
    #[must_use]
    pub const fn new(auth: &Auth) -> Self {
        Self {
            failed_delay: auth.failed_delay,
            lockout_failures: auth.lockout_failures,
            lockout_for: auth.lockout_for,
        }
    }

    const fn lockout(self) -> Lockout {
        Lockout { failures: self.lockout_failures, duration: self.lockout_for }
    }
}

/// The state of password logins: their history, the bans, and refusals that wait for their delay.
#[derive(Debug)]
pub(super) struct Logins {
    pub history: LoginHistory,
    pub bans: Bans,
    failed_delay: Duration,
    /// Connections whose refusal waits.
    refused: Deadlines,
}

impl Logins {
    pub fn new(policy: LoginPolicy, seed: u64) -> Self {
        Self {
            history: LoginHistory::new(policy.lockout(), seed),
            bans: Bans::default(),
            failed_delay: policy.failed_delay,
            refused: Deadlines::default(),
        }
    }

    pub const fn set_policy(&mut self, policy: LoginPolicy) {
        self.failed_delay = policy.failed_delay;
        self.history.lockout = policy.lockout();
    }

    /// The password was verified before, and nothing bars the user at this address.
    pub fn was_verified(&self, now: Mono, user: &str, peer: &str, password: &[u8]) -> bool {
        self.barred(now, Login { user, peer, client: "" }).is_none() && self.history.knows(user, password)
    }

    pub fn next(&self) -> Option<Mono> {
        self.refused.next()
    }

    pub fn barred(&self, now: Mono, login: Login<'_>) -> Option<&'static str> {
        if self.bans.keep_out(now, login.peer, Some(login.user)) {
            return Some(Refusal::Banned.text());
        }
        self.history.is_locked(now, login).then_some("the user is locked out at this address")
    }

    /// Records the result of a password check. Returns true when it locks the login out.
    fn checked(&mut self, now: Mono, login: Login<'_>, password: &[u8], genuine: bool) -> bool {
        if genuine {
            self.history.succeeded(login.user, password);
            return false;
        }
        self.history.failed(now, login, password)
    }
}

impl Gateway {
    /// Pauses a connection and asks the driver to check its password, unless the login is barred anyway.
    pub(super) fn check_password(&mut self, now: Now, id: ConnectionId, password: Box<[u8]>) {
        let Some(endpoint) = self.connections.live(id) else { return };
        endpoint.pause = Pause::Verifying;
        if self.logins.barred(now.mono, ConnectionInfo::of(endpoint).login()).is_some() {
            self.logins.refused.push(now.mono + self.logins.failed_delay, id);
        } else {
            self.outputs.push_back(GatewayOutput::VerifyPassword { connection: id, password });
        }
    }

    /// Takes the result of the check that [`GatewayOutput::VerifyPassword`] asked for.
    pub fn verified(&mut self, now: Now, id: ConnectionId, genuine: bool, password: &[u8]) {
        let Some(endpoint) = self.connections.get_mut(id) else { return };
        if endpoint.pause != Pause::Verifying {
            return;
        }
        let is_locked_out =
            self.logins.checked(now.mono, ConnectionInfo::of(endpoint).login(), password, genuine);
        if is_locked_out {
            self.outputs.push_back(GatewayOutput::LockedOut { connection: id });
        }
        if genuine || self.logins.failed_delay.is_zero() {
            self.finish_login(now, id, genuine);
        } else {
            self.logins.refused.push(now.mono + self.logins.failed_delay, id);
        }
    }

    /// Refuses the logins whose delay has passed.
    pub(super) fn refuse_logins(&mut self, now: Now) {
        while let Some((_, id)) = self.logins.refused.pop_due(now.mono) {
            self.finish_login(now, id, false);
        }
    }

    fn finish_login(&mut self, now: Now, id: ConnectionId, genuine: bool) {
        let Some(endpoint) = self.connections.get_mut(id) else { return };
        if endpoint.pause != Pause::Verifying {
            return;
        }
        endpoint.pause = Pause::None;
        self.answer_login(now, id, genuine);
        self.handle_kept(now, id);
        self.resume_reading(id);
    }

    /// Decides how the password of a login is to be checked.
    pub fn password_challenge(&self, now: Now, login: Login<'_>, password: &[u8]) -> LoginCheck {
        if let Some(reason) = self.login_barred(now, login) {
            return LoginCheck::Refused(reason);
        }
        if self.logins.history.knows(login.user, password) {
            return LoginCheck::Known;
        }
        let challenge = self.users.as_ref().and_then(|users| users.challenge(login.user));
        challenge.map_or(LoginCheck::Refused("there are no users"), LoginCheck::Verify)
    }

    /// Why a login is refused whatever its password.
    pub fn login_barred(&self, now: Now, login: Login<'_>) -> Option<&'static str> {
        self.logins.barred(now.mono, login)
    }

    /// The password of an HTTP request was checked. True when that locks the login out.
    pub fn password_checked(&mut self, now: Now, login: Login<'_>, password: &[u8], genuine: bool) -> bool {
        self.logins.checked(now.mono, login, password, genuine)
    }

    /// A login by HTTP was refused: it counts among the denials.
    pub fn login_refused(&mut self, now: Now, login: Login<'_>) {
        let Login { user, peer, client: identifier } = login;
        let identity = Identity { username: Some(user), client_identifier: identifier };
        self.insight.denials.note(now.wall, Denied::Login, identity, peer);

        let client =
            RefusedClient { protocol: "http", peer, user: Some(user), identifier, is_logged_in: false };
        let reason = self.login_barred(now, login).unwrap_or(WRONG_LOGIN);
        self.list_refusal(now, RefusalKind::LOGIN, client, reason);
    }

    /// Records the successful login of a connection, so that its device counts as known from now on.
    pub fn connection_entered(&mut self, now: Now, id: ConnectionId) {
        let info = self.connections.get(id).map(ConnectionInfo::of);
        if let Some(info) = info.filter(|info| info.user.is_some() && self.users.is_some()) {
            self.logins.history.entered(now.mono, info.login());
        }
    }

    /// Records the successful login of an HTTP request. Returns the time of the previous one by this user
    /// from this address.
    pub fn request_entered(&mut self, now: Now, user: &str, peer: &str) -> Option<Mono> {
        self.logins.history.entered(now.mono, Login { user, peer, client: "" })
    }

    /// Lifts a user's locks at every address. Returns how many there were.
    pub fn unlock(&mut self, now: Now, user: &str) -> usize {
        self.logins.history.unlock(now.mono, user)
    }

    /// A wrong password is answered after this time.
    #[must_use]
    pub const fn failed_delay(&self) -> Duration {
        self.logins.failed_delay
    }
}
