//! Applies new limits, bounds, routes, users and rules to a running gateway, and decides which connections
//! may stay. Listeners and certificates are left to the driver.

use gatewayd_auth::{Acl, Users};
use gatewayd_base::ids::ConnectionId;
use gatewayd_base::time::Now;
use gatewayd_config::Config;
use gatewayd_protocols::endpoint::Cause;

use super::services::Service;
use super::{Gateway, GatewayPolicy, broker_policy};

impl Gateway {
    /// Applies new settings. `anonymous` says for each listener's number whether clients without a name may
    /// log in; a listener that is gone allows none.
    ///
    /// A connection is ended if its user is gone or has another password, or if it has no name and that is no
    /// longer allowed. Returns the number of these. All others stay, and the new rules hold from their next
    /// message on.
    pub fn reconfigure(
        &mut self,
        now: Now,
        config: &Config,
        access: (Option<Users>, Option<Acl>),
        anonymous: &[bool],
    ) -> usize {
        let (users, acl) = access;
        // The rules come first, because new bounds may cause deliveries.
        self.set_acl(now, acl);
        self.policy = GatewayPolicy::new(config, self.policy.id.clone());
        let quota = self.broker.flash_quota_bytes();
        // The quotas of the files do not change until the next start.
        self.broker.set_policy(now, broker_policy(config, quota, 0));
        self.insight.facts.flash_bytes_per_day = config.storage.bytes_per_day_budget;
        let before = std::mem::replace(&mut self.users, users);
        for (users, other) in [(&before, &self.users), (&self.users, &before)] {
            for user in users.iter().flat_map(|users| users.differing(other.as_ref())) {
                self.logins.history.password_changed(now.mono, user);
            }
        }
        let mut revoked = 0;
        for id in self.connections.ids() {
            let Some(endpoint) = self.connections.live(id) else { continue };
            let anonymous = anonymous.get(usize::from(endpoint.listener)).copied().unwrap_or(false);
            endpoint.protocol.set_allow_anonymous(anonymous);
            // A name is there from the start of its check, also while an AMQP handshake is half done.
            let known = endpoint.protocol.is_joined() || endpoint.protocol.identity().username.is_some();
            let stays = match (endpoint.protocol.identity().username, &before, &self.users) {
                _ if !known || endpoint.protocol.is_vouched_for() => true,
                (Some(name), Some(before), Some(after)) => {
                    after.entry(name).is_some() && after.entry(name) == before.entry(name)
                }
                // Without a password file, AMQP's default user counts as anonymous.
                (None, _, _) | (Some(_), None, None) => anonymous,
                (Some(_), _, _) => false,
            };
            if !stays {
                revoked += 1;
                self.revoke(now, id);
            }
        }
        self.configure_access(now, config);
        self.declare_topology(now, config);
        self.with_services(now, |services, context| {
            services.readings.configure(context, config);
            services.rules.configure(context, config);
        });
        revoked
    }

    /// Ends a connection whose right to be there is gone.
    pub fn revoke(&mut self, now: Now, id: ConnectionId) {
        self.end_for(now, id, Cause::Kicked);
    }
}
