//! Chooses the virtual hosts to import. They become further names of the gateway's only one, so they are taken
//! together only if that changes nobody's rights and no message's way.

use std::collections::{BTreeMap, BTreeSet};

use super::definitions::Definitions;
use super::patterns::Patterns;
use super::permissions::{BUILT_IN, Grant};
use crate::import::draft::Draft;
use gatewayd_auth::DEFAULT_EXCHANGE;
use gatewayd_base::sort::CollectTree;
use gatewayd_base::text::replace_controls;

/// The most obstacles that a refusal lists.
const OBSTACLES_SHOWN_MAX: usize = 10;

/// Keeps the `wanted` virtual hosts, or all if none is named.
pub(super) fn choose(
    definitions: &mut Definitions,
    wanted: &[String],
    draft: &mut Draft,
) -> Result<(), String> {
    let all = definitions.virtual_hosts();
    if let Some(missing) = wanted.iter().find(|name| !all.contains(name)) {
        return Err(replace_controls(
            &format!("there is no virtual host {missing}, only {}", all.join(", ")),
            ' ',
        )
        .into());
    }
    let (mut kept, others): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|name| wanted.is_empty() || wanted.contains(name));
    for name in others {
        draft.not_mapped(format!("virtual host {name}: --vhost does not name it"));
    }
    definitions.keep_virtual_hosts(&kept);
    let obstacles = [collisions(definitions), exposures(definitions, &kept)].concat();
    if !obstacles.is_empty() {
        let shown = obstacles.iter().take(OBSTACLES_SHOWN_MAX);
        let lines: String =
            shown.map(|obstacle| format!("\n  {}", replace_controls(obstacle, ' '))).collect();
        return Err(format!(
            "gatewayd has one virtual host, and these cannot be merged into it:{lines}\n\
             Choose with --vhost NAME, and run another gateway for the others."
        ));
    }
    kept.retain(|name| name != "/");
    if !kept.is_empty() {
        draft.table("gateway");
        draft.list("virtual_hosts", &kept);
    }
    Ok(())
}

/// The queues and exchanges of each virtual host, as kind, name and host. A built-in exchange counts where it
/// is bound.
fn objects(definitions: &Definitions) -> BTreeSet<(&str, &str, &str)> {
    let queues = definitions.queues.iter().map(|queue| ("queue", &*queue.name, &*queue.vhost));
    let declared = definitions.exchanges.iter().filter(|exchange| !BUILT_IN.contains(&&*exchange.name));
    let exchanges = declared.map(|exchange| ("exchange", &*exchange.name, &*exchange.vhost));
    let bound = definitions.bindings.iter().flat_map(|binding| {
        let ends = [&*binding.source, &*binding.destination].into_iter();
        ends.filter(|name| BUILT_IN.contains(name)).map(|name| ("exchange", name, &*binding.vhost))
    });
    queues.chain(exchanges).chain(bound).collect_tree()
}

fn collisions(definitions: &Definitions) -> Vec<String> {
    let mut hosts: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (kind, name, host) in objects(definitions) {
        hosts.entry((kind, name)).or_default().push(host);
    }
    hosts.retain(|_, hosts| hosts.len() > 1);
    hosts
        .iter()
        .map(|((kind, name), hosts)| format!("{kind} {name} is used in {}", hosts.join(" and ")))
        .collect()
}

/// The users who would reach into another virtual host, with one example each.
fn exposures(definitions: &Definitions, hosts: &[String]) -> Vec<String> {
    let grants = Grant::all(definitions);
    let objects = objects(definitions);
    let mut found = Vec::new();
    for grant in &grants {
        let (user, home) = (&grant.permission.user, &grant.permission.vhost);
        for host in hosts.iter().filter(|host| *host != home) {
            let there = || grants.iter().filter(|other| other.permission.vhost == *host);
            let own = there().find(|other| other.permission.user == *user);
            let is_at_home = |other: &&Grant<'_>| {
                grants
                    .iter()
                    .any(|any| any.permission.user == other.permission.user && any.permission.vhost == *home)
            };
            // Clients declare more than the definitions hold, so what the host's own users may name counts too.
            let patterns = there().filter(|other| !is_at_home(other)).flat_map(Grant::rights);
            let names = objects.iter().filter(|(.., of)| of == host).map(|(_, name, _)| *name);
            let mut names =
                names.chain(patterns.flat_map(|(.., patterns)| patterns.globs.iter().map(String::as_str)));
            if let Some((right, name)) = names.find_map(|name| Some((gained_right(grant, own, name)?, name)))
            {
                found.push(format!("user {user} of {home} could {right} {name} of {host}"));
            }
        }
    }
    found
}

/// A right that `grant` gives on `name`, and that the user's `own` grant in that name's host does not.
fn gained_right(grant: &Grant<'_>, own: Option<&Grant<'_>>, name: &str) -> Option<&'static str> {
    let covers = |wider: &Patterns, patterns: &Patterns| wider == patterns || wider.matches(name);
    let topics = |grant: &Grant<'_>| -> Vec<_> {
        grant
            .topics
            .iter()
            .map(|topics| [&topics.exchange, &topics.write, &topics.read].map(String::clone))
            .collect()
    };
    let own = own.filter(|own| own.topics.is_empty() || topics(own) == topics(grant));
    // The default exchange leads to every queue.
    if grant.write.matches(DEFAULT_EXCHANGE) && !own.is_some_and(|own| own.write.matches(DEFAULT_EXCHANGE)) {
        return Some("write");
    }
    let mut rights = grant.rights().into_iter().enumerate();
    rights.find_map(|(at, (right, _, patterns))| {
        let has_it = own.is_some_and(|own| covers(own.rights()[at].2, patterns));
        (patterns.overlaps(name) && !has_it).then_some(right)
    })
}
