//! Admission of connections: their limit, each address's share of those that have not logged in, and bans.

use std::collections::BTreeMap;
use std::time::Duration;

use gatewayd_auth::{Banned, Bans, Denials, Login, address_of};
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::time::Now;

use super::Gateway;
use super::connections::Endpoint;

/// A full gateway evicts a connection that has not logged in when its address has at least this many more
/// such connections than the new client's address.
const UNFAIR_LEAD: usize = 4;

/// The listener, address and identity of a connection.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionInfo<'a> {
    /// The listener's number.
    pub listener: u16,
    pub peer: &'a str,
    pub client: &'a str,
    /// The user name. Until the login has succeeded, it is only the client's claim.
    pub user: Option<&'a str>,
}

impl<'a> ConnectionInfo<'a> {
    pub(super) fn of(endpoint: &'a Endpoint) -> Self {
        let identity = endpoint.protocol.identity();
        let client = identity.client_identifier;
        let user = identity.username;
        Self { listener: endpoint.listener, peer: &endpoint.peer, client, user }
    }

    /// The login that the connection attempts or has made.
    #[must_use]
    pub fn login(self) -> Login<'a> {
        Login { user: self.user.unwrap_or_default(), peer: self.peer, client: self.client }
    }
}

impl Gateway {
    /// Describes a connection. Returns `None` when it is gone.
    #[must_use]
    pub fn connection_info(&self, id: ConnectionId) -> Option<ConnectionInfo<'_>> {
        self.connections.get(id).map(ConnectionInfo::of)
    }

    /// Why a connection ended, if there is more to say than its [`crate::CloseReason`] does.
    #[must_use]
    pub fn explanation_of_end(&self, id: ConnectionId) -> Option<&str> {
        self.connections.get(id)?.protocol.peer().explanation()
    }

    /// All connections that have not ended.
    pub fn connection_infos(&self) -> impl Iterator<Item = (ConnectionId, ConnectionInfo<'_>)> {
        let open = self.connections.iter().filter(|(_, endpoint)| !endpoint.ended);
        open.map(|(id, endpoint)| (id, ConnectionInfo::of(endpoint)))
    }

    /// The number of connections, and `limits.connections_max`.
    #[must_use]
    pub const fn occupancy(&self) -> (usize, usize) {
        (self.connections.len(), self.policy.connections_max)
    }

    /// Ends a connection that has not logged in, if its address has far more such connections than the
    /// address of `peer`. Returns true if it ended one.
    pub fn evict_unauthenticated(&mut self, now: Now, peer: &str) -> bool {
        let mut unauthenticated = BTreeMap::new();
        for (id, endpoint) in self.connections.iter() {
            if !endpoint.ended && !endpoint.protocol.is_joined() {
                unauthenticated.entry(address_of(&endpoint.peer)).or_insert((0, id)).0 += 1;
            }
        }
        let own = unauthenticated.get(address_of(peer)).map_or(0, |(count, _)| *count);
        let most = unauthenticated.into_values().max_by_key(|(count, _)| *count);
        let Some((_, id)) = most.filter(|(count, _)| *count >= own + UNFAIR_LEAD) else { return false };
        self.peer_closed(now, id);
        true
    }

    /// Counts a connection that its driver turned away for want of room.
    pub const fn count_turned_away(&mut self) {
        self.insight.counters.refused += 1;
    }

    /// The bans.
    #[must_use]
    pub const fn bans(&self) -> &Bans {
        &self.logins.bans
    }

    /// Adds a ban and ends the connections that it covers. Returns how many, or `None` when there are too
    /// many bans.
    pub fn ban(&mut self, now: Now, banned: Banned, duration: Duration) -> Option<usize> {
        let mut alone = Bans::default();
        alone.add(now.mono, banned.clone(), duration);
        let is_added = self.logins.bans.add(now.mono, banned, duration);
        if !is_added {
            return None;
        }
        let covered =
            self.connection_infos().filter(|(_, info)| alone.keep_out(now.mono, info.peer, info.user));
        let ids: Vec<_> = covered.map(|(id, _)| id).collect();
        for id in &ids {
            self.revoke(now, *id);
        }
        Some(ids.len())
    }

    /// Lifts a ban. False when there was none.
    pub fn lift_ban(&mut self, now: Now, banned: &Banned) -> bool {
        self.logins.bans.remove(now.mono, banned)
    }

    /// The refused rights, for the audit log.
    #[must_use]
    pub const fn denied_rights(&self) -> &Denials {
        &self.insight.denials
    }
}
