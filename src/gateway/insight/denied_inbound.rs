//! Finds the inbound filters of bridges and downlinks of which the ACL allows no topic.

use std::collections::BTreeMap;

use gatewayd_auth::{Acl, Identity};
use gatewayd_base::sort::CollectTree;
use gatewayd_config::Config;
use gatewayd_config::uplink::Uplink;

/// The local filters on which each enabled uplink and bridge publishes what it receives, by its user name.
#[must_use]
pub fn inbound_filters(config: &Config) -> BTreeMap<String, Vec<String>> {
    let enabled = config.all_uplinks().filter(|uplink| uplink.enabled);
    let all = enabled.map(|uplink| (uplink.path(), filters_of(uplink)));
    all.filter(|(_, filters)| !filters.is_empty()).collect_tree()
}

fn filters_of(uplink: &Uplink) -> Vec<String> {
    let of_bridge =
        uplink.topics.iter().filter(|topic| topic.inbound).map(|topic| topic.local.filter.clone());
    // A prefix may end within a level.
    let prefix =
        uplink.downlink.as_ref().map(|downlink| downlink.topic_prefix.trim_end_matches(|c| c != '/'));
    of_bridge.chain(prefix.map(|levels| format!("{levels}#"))).collect()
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
        let Some(acl) = acl else { return Vec::new() };
        let mut found = Vec::new();
        for uplink in config.all_uplinks().filter(|uplink| uplink.enabled) {
            let (user, filters) = (uplink.path(), filters_of(uplink));
            let client = Identity { username: Some(&user), client_identifier: &user };
            for filter in filters.into_iter().filter(|filter| !acl.may_publish_within(client, filter)) {
                let has_own_deny = acl.denies_all_within(client, &filter);
                found.push(Self { user: user.clone(), filter, has_own_deny });
            }
        }
        found
    }

    /// The edit of the ACL file that lets the messages in.
    #[must_use]
    pub fn advice(&self) -> String {
        let Self { user, filter, has_own_deny } = self;
        let addition = format!("add the lines `user {user}` and `topic write {filter}` to auth.acl_file");
        if *has_own_deny {
            format!("remove the `topic deny` for {filter} below `user {user}`, and {addition}")
        } else {
            addition
        }
    }
}
