//! Finds whose rules concern some topics, so that a suggested right gives away no topic of another client.

use super::{Acl, Line, Whose};
use crate::Identity;
use crate::rule::{Access, Level};

/// What a rule does to its topics.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RuleEffect {
    Denies,
    /// The rule allows publishing, and may allow reading too.
    Writes,
    Reads,
}

/// A rule that [`rules_near`] has found.
#[derive(Clone, Debug)]
pub struct NearbyRule<'a> {
    pub whose: Whose<'a>,
    pub effect: RuleEffect,
    /// The rule's filter, with `+` for each level that names the client.
    pub filter: String,
}

/// The rules of all clients that match a topic of `filter`, whose only wildcard may be a final `#`.
#[must_use]
pub fn rules_near<'a>(acl: &'a Acl, filter: &str) -> Vec<NearbyRule<'a>> {
    let wanted: Vec<&str> = filter.split('/').collect();
    let mut found = Vec::new();
    for (whose, set) in acl.sets() {
        for line in set.list.iter().filter(|line| overlaps(&line.filter, &wanted)) {
            let levels = line.filter.iter().map(|level| match level {
                Level::Literal(text) => &**text,
                Level::One | Level::Client(_) => "+",
                Level::Rest => "#",
            });
            let effect = match line.access {
                access if access.includes(Access::DENY) => RuleEffect::Denies,
                access if access.includes(Access::WRITE) => RuleEffect::Writes,
                _ => RuleEffect::Reads,
            };
            found.push(NearbyRule { whose, effect, filter: levels.collect::<Vec<_>>().join("/") });
        }
    }
    found
}

/// Whether a rule matches a topic of the filter with the levels `wanted`, for some client.
fn overlaps(rule: &[Level], wanted: &[&str]) -> bool {
    let mut wanted = wanted.iter();
    for level in rule {
        match (level, wanted.next()) {
            (Level::Rest, _) | (_, Some(&"#")) => return true,
            (Level::Literal(text), Some(other)) if **text != **other => return false,
            (_, Some(_)) => {}
            (_, None) => return false,
        }
    }
    wanted.next().is_none_or(|level| *level == "#")
}

impl Acl {
    /// Whether a rule may give `topic` to a client that cannot read every topic. In doubt the answer is true: it does
    /// not ask whether a `deny` takes this very topic, or whether a client with a fitting name exists.
    #[must_use]
    pub fn has_restricted_reader(&self, topic: &str) -> bool {
        let levels: Vec<&str> = topic.split('/').collect();
        let gives_topic = |line: &Line| line.access.includes(Access::READ) && overlaps(&line.filter, &levels);
        let is_restricted = |whose| {
            let username = match whose {
                Whose::User(name) => Some(name),
                Whose::Nameless => None,
                // This stands for the users who have no rules of their own.
                Whose::Everybody => Some(""),
            };
            !self.gives_everything(Identity { username, client_identifier: "" }, Access::READ)
        };
        let is_given_to_all = self.patterns.list.iter().any(gives_topic);
        self.sets()
            .any(|(whose, set)| (is_given_to_all || set.list.iter().any(gives_topic)) && is_restricted(whose))
    }
}

/// Whether the file has a rule below `user NAME`.
#[must_use]
pub fn has_rules_for(acl: &Acl, name: &str) -> bool {
    acl.users.contains_key(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restricted_reader_may_read_the_topic_and_not_all_others() {
        for (rules, expected) in [
            ("", false),
            ("topic #\nuser ann\ntopic read #\nuser pump\ntopic sensors/pump/#", false),
            ("user bob\ntopic write alarms/#", false),
            ("pattern read #", false),
            ("pattern read commands/%c/#", false),
            ("topic read alarms/+/x", true),
            ("user bob\ntopic read alarms/#", true),
            ("user bob\ntopic read #\ntopic deny sensors/vault", true),
            ("pattern read #\nuser bob\ntopic deny sensors/vault", true),
            ("pattern read alarms/#\ntopic #", true),
            ("pattern read %c/#", true),
        ] {
            let acl = Acl::parse(rules.as_bytes()).unwrap();
            assert_eq!(acl.has_restricted_reader("alarms/gateway/x"), expected, "{rules}");
        }
    }
}
