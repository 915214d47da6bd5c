//! Finds the inbound filters of bridges and downlinks of which no topic may be published.

use std::collections::BTreeMap;

use gatewayd_auth::{Acl, Identity};
use gatewayd_base::message::is_reserved;
use gatewayd_base::sort::CollectTree;
use gatewayd_config::Config;

/// The local filters on which each enabled uplink and bridge publishes what it receives, by its user name.
#[must_use]
pub fn inbound_filters(config: &Config) -> BTreeMap<String, Vec<String>> {
    let enabled = config.all_uplinks().filter(|uplink| uplink.enabled);
    let all = enabled.map(|uplink| (uplink.path(), uplink.inbound_filters()));
    all.filter(|(_, filters)| !filters.is_empty()).collect_tree()
}

/// An inbound filter whose messages would all be discarded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeniedInbound {
    /// `uplink.NAME` or `bridge.NAME`.
    pub user: String,
    pub filter: String,
    /// A `deny` of that user covers the filter, so a further line would not help.
    has_own_deny: bool,
}

impl DeniedInbound {
    /// All such filters of a configuration.
    #[must_use]
    pub fn find(config: &Config, acl: Option<&Acl>) -> Vec<Self> {
        let mut found = Vec::new();
        for uplink in config.all_uplinks().filter(|uplink| uplink.enabled) {
            let (user, filters) = (uplink.path(), uplink.inbound_filters());
            let client = Identity { username: Some(&user), client_identifier: &user };
            let is_denied = |filter: &String| {
                is_reserved(filter) || acl.is_some_and(|acl| !acl.may_publish_within(client, filter))
            };
            for filter in filters.into_iter().filter(is_denied) {
                let has_own_deny = acl.is_some_and(|acl| acl.denies_all_within(client, &filter));
                found.push(Self { user: user.clone(), filter, has_own_deny });
            }
        }
        found
    }

    /// The edit that lets the messages in.
    #[must_use]
    pub fn advice(&self) -> String {
        let Self { user, filter, has_own_deny } = self;
        if is_reserved(filter) {
            return format!("only the gateway may publish below $SYS, so give {filter} another local prefix");
        }
        let addition = format!("add the lines `user {user}` and `topic write {filter}` to auth.acl_file");
        if *has_own_deny {
            format!("remove the `topic deny` for {filter} below `user {user}`, and {addition}")
        } else {
            addition
        }
    }
}
