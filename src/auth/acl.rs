//! Access rules: Mosquitto's ACL file and its decisions.
//!
//! ```text
//! # rules above the first user are for clients without a user name
//! topic [read|write|readwrite|deny] FILTER
//! user NAME
//! topic ...              # for that user
//! pattern [...] FILTER   # for everybody; %u is the user name, %c the client identifier
//! queue ...              # for that user, in AMQP: see `resource`
//! exchange ...
//! ```
//!
//! As in Mosquitto 2 a client's own rules come first: a `deny` that matches refuses, else a rule that gives
//! the access allows, else the patterns decide in the same way, else it is refused. So a `pattern deny` does
//! not take what a `topic` rule of the user gives. No file allows everything; an empty one nothing.
//!
//! Stricter than Mosquitto: SUBSCRIBE is checked, too; a client identifier or user name with `/` in it stands
//! for no level; `$` at the start of a topic must be written in the rule.
#![cfg_attr(not(test), deny(clippy::indexing_slicing, clippy::arithmetic_side_effects))]

mod filters;
pub(super) mod nearby;

use std::collections::BTreeMap;

use gatewayd_base::message::Message;
use gatewayd_base::sort::CompactSort;
use gatewayd_base::topic::{TopicFilter, covers, filters_overlap, is_related};

use super::Shown;
use super::added::AddedLogins;
use super::identity::Identity;
use super::measurements;
use super::resource::{Resource, ResourceRules, Right};
use super::rule::{Access, Level, MatchFlag, Part, Tree, for_client, parse_filter};
use super::words::take_word;
use super::{LineError, LineProblem, lines, text_of};

/// The rules of an ACL file. The default is an empty file.
#[derive(Clone, Debug, Default)]
pub struct Acl {
    anonymous: RuleSet,
    users: BTreeMap<String, RuleSet>,
    patterns: RuleSet,
    /// A `pattern deny` names the client identifier, or the user name.
    denies_client_identifier: bool,
    denies_username: bool,
    added: AddedLogins,
}

/// Rules that are asked together.
#[derive(Clone, Debug, Default)]
struct RuleSet {
    /// The rules as a tree, to check topics.
    tree: Tree,
    /// The rules as a list, to check the filters of SUBSCRIBE, which is rare.
    list: Vec<Line>,
    resources: ResourceRules,
}

/// A rule about topics as it stands in the file.
#[derive(Clone, Debug)]
struct Line {
    number: usize,
    filter: Vec<Level>,
    access: Access,
    /// Set when a check of a filter matched the line. The tree notes the matches of topics.
    met: MatchFlag,
}

/// The clients that a line applies to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Whose<'a> {
    /// Clients without a user name.
    Nameless,
    User(&'a str),
    /// All clients: the line is a `pattern`.
    Everybody,
}

/// A line of the file that gives or takes something.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct AclLine<'a> {
    /// Counted from 1.
    pub number: usize,
    pub whose: Whose<'a>,
    /// The line has matched a check since the file was read.
    pub met: bool,
}

/// The answer of one set of rules; `Silent` when none of them matches.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Verdict {
    Allow,
    Refuse,
    Silent,
}

impl Acl {
    /// The rules of an ACL file.
    ///
    /// # Errors
    /// Every line that is wrong; then there are no rules at all.
    pub fn parse(file: &[u8]) -> Result<Self, Vec<LineError>> {
        let mut rules = Self::default();
        let mut user: Option<String> = None;
        let mut errors = Vec::new();
        let file = text_of(file)?;
        for (number, line) in lines(&file) {
            if let Err((column, problem)) = parse_line(number, line, &mut user, &mut rules) {
                errors.push(LineError { line: number, column, problem });
            }
        }
        rules.added = AddedLogins::find(lines(&file), |name| {
            let client = Identity { username: Some(name), client_identifier: "" };
            let own = rules.users.get(name).into_iter().flat_map(|own| &own.list);
            let writable = own.filter(|line| line.access.includes(Access::WRITE));
            writable.filter_map(|line| for_client(&line.filter, client)).collect()
        });
        if errors.is_empty() { Ok(rules) } else { Err(errors) }
    }

    /// The lines that give or take something, in their order.
    #[must_use]
    pub fn lines(&self) -> Vec<AclLine<'_>> {
        let mut lines: Vec<AclLine<'_>> = self.sets().flat_map(|(whose, set)| set.lines(whose)).collect();
        lines.compact_sort();
        lines
    }

    fn sets(&self) -> impl Iterator<Item = (Whose<'_>, &RuleSet)> {
        let of_users = self.users.iter().map(|(name, set)| (Whose::User(name), set));
        of_users.chain([(Whose::Nameless, &self.anonymous), (Whose::Everybody, &self.patterns)])
    }

    /// Whether `client` may publish to `topic`.
    #[must_use]
    pub fn may_publish(&self, client: Identity<'_>, topic: &str) -> bool {
        self.decide(client, |rules| rules.verdict(client, topic, Access::WRITE))
    }

    /// Whether the rules give `client` every topic to publish to but those that begin with `$`.
    #[must_use]
    pub fn may_publish_everything(&self, client: Identity<'_>) -> bool {
        self.gives_everything(client, Access::WRITE)
    }

    fn gives_everything(&self, client: Identity<'_>, access: Access) -> bool {
        let own = self.of_user(client);
        if own.is_some_and(RuleSet::denies) {
            return false;
        }
        own.is_some_and(|own| own.gives_everything(client, access))
            || self.patterns_apply(client)
                && !self.patterns.denies()
                && self.patterns.gives_everything(client, access)
    }

    /// Whether `client` may see something. Every way of showing a message asks this, and asks it each time,
    /// since the rules may have changed after the client subscribed (CVE-2021-34434, CVE-2018-12546).
    #[must_use]
    pub fn may_see(&self, client: Identity<'_>, shown: Shown<'_>) -> bool {
        let reads = |topic: &str, message: &Message| self.reads_body(client, topic, &message.body);
        let reads_shared = |message: &Message| message.shared_addresses().all(|topic| reads(topic, message));
        match shown {
            Shown::Topic(topic) => {
                self.gives_read(client, topic) && !self.denies_lines(client, topic, None, Access::READ)
            }
            Shown::Subscribed(message) => reads(&message.address, message) && reads_shared(message),
            Shown::Consumed(message) => reads_shared(message),
            Shown::Queued { queue, message } => {
                self.may_use(client, Resource::Queue, Right::Read, queue) && reads_shared(message)
            }
            Shown::Apart(provenance) => match (&provenance.topics[..], &provenance.queue) {
                ([], Some(queue)) => self.may_use(client, Resource::Queue, Right::Read, queue),
                ([], None) => self
                    .of_user(client)
                    .is_some_and(|own| own.resources.allow_every(Resource::Queue, Right::Read)),
                (topics, _) => topics.iter().all(|topic| self.may_see(client, Shown::Topic(topic))),
            },
        }
    }

    /// Lines for an InfluxDB database are refused only if one of them is of a denied measurement.
    pub(crate) fn reads_body(&self, client: Identity<'_>, topic: &str, body: &[u8]) -> bool {
        self.gives_read(client, topic) && !self.denies_lines(client, topic, Some(body), Access::READ)
    }

    /// The same for publishing.
    pub(crate) fn writes_body(&self, client: Identity<'_>, topic: &str, body: Option<&[u8]>) -> bool {
        self.may_publish(client, topic) && !self.denies_lines(client, topic, body, Access::WRITE)
    }

    /// Whether a message for a database has a denied measurement. An unknown body may have any.
    fn denies_lines(&self, client: Identity<'_>, topic: &str, body: Option<&[u8]>, access: Access) -> bool {
        let has_denied_line = |body| {
            // The collector decodes the body in the same way.
            let lines = gatewayd_base::text::Charset::UTF_8.decode(body).text;
            measurements::topics(topic, &lines)
                .any(|measurement| self.is_denied(client, &measurement, access))
        };
        self.denies_some_measurement(client, topic, access) && body.is_none_or(has_denied_line)
    }

    fn gives_read(&self, client: Identity<'_>, topic: &str) -> bool {
        self.decide(client, |rules| rules.verdict(client, topic, Access::READ))
    }

    /// Whether a `deny` decides about this access to `topic`.
    fn is_denied(&self, client: Identity<'_>, topic: &str, access: Access) -> bool {
        match self.of_user(client).map(|own| own.verdict(client, topic, access)) {
            None | Some(Verdict::Silent) => self.patterns.verdict(client, topic, access) == Verdict::Refuse,
            Some(own) => own == Verdict::Refuse,
        }
    }

    /// Whether `topic` is that of a database, and a `deny` may decide about one of its measurements.
    fn denies_some_measurement(&self, client: Identity<'_>, topic: &str, access: Access) -> bool {
        if !measurements::is_database(topic) {
            return false;
        }
        let all = format!("{topic}/+");
        let has =
            |rules: &RuleSet, access: Access, relation: fn(TopicFilter<'_>, TopicFilter<'_>) -> bool| {
                let lines = rules.list.iter().filter(|line| line.access.includes(access));
                lines
                    .filter_map(|line| for_client(&line.filter, client))
                    .any(|rule| is_related(relation, &rule, &all))
            };
        let own = self.of_user(client);
        own.is_some_and(|own| has(own, Access::DENY, filters_overlap))
            || has(&self.patterns, Access::DENY, filters_overlap)
                && !own.is_some_and(|own| has(own, access, covers))
    }

    /// Whether `client` may do this with the queue or exchange `name`.
    #[must_use]
    pub fn may_use(&self, client: Identity<'_>, resource: Resource, right: Right, name: &str) -> bool {
        self.of_user(client).is_some_and(|own| own.resources.allow(resource, right, name))
    }

    /// Whether a `deny` keeps `client` from the queue `name`, and so also from what a role would allow there.
    #[must_use]
    pub fn denies_queue(&self, client: Identity<'_>, name: &str) -> bool {
        self.of_user(client).is_some_and(|own| own.resources.deny(Resource::Queue, name))
    }

    /// Whether the rules let `client` write every queue, whatever its name.
    #[must_use]
    pub fn may_write_every_queue(&self, client: Identity<'_>) -> bool {
        self.of_user(client).is_some_and(|own| own.resources.allow_every(Resource::Queue, Right::Write))
    }

    /// Whether a subscription of `client` to `filter` could ever be given a message. False for an invalid
    /// filter.
    #[must_use]
    pub fn may_subscribe(&self, client: Identity<'_>, filter: &str) -> bool {
        TopicFilter::parse(filter)
            .is_ok_and(|filter| self.decide(client, |rules| rules.verdict_on_filter(client, filter)))
    }

    /// Asks the client's own rules, then the patterns.
    fn decide(&self, client: Identity<'_>, verdict: impl Fn(&RuleSet) -> Verdict) -> bool {
        if let Some(own) = self.of_user(client) {
            match verdict(own) {
                Verdict::Allow => return true,
                Verdict::Refuse => return false,
                Verdict::Silent => {}
            }
        }
        self.patterns_apply(client) && verdict(&self.patterns) == Verdict::Allow
    }

    fn of_user(&self, client: Identity<'_>) -> Option<&RuleSet> {
        match client.username {
            Some(username) => self.users.get(username),
            None => Some(&self.anonymous),
        }
    }

    /// Whether the patterns apply to a client of this name. With `+` or `#` in the name they never do, as in
    /// Mosquitto. With `/` in it or `$` in front, a pattern that uses the name may match nothing; if that
    /// pattern is a `deny`, the others would allow too much.
    fn patterns_apply(&self, client: Identity<'_>) -> bool {
        let username = client.username.unwrap_or("");
        let names =
            [(client.client_identifier, self.denies_client_identifier), (username, self.denies_username)];
        !names.iter().any(|(name, is_denied)| {
            name.contains(['+', '#']) || *is_denied && (name.contains('/') || name.starts_with('$'))
        })
    }

    fn add_pattern(&mut self, number: usize, filter: Vec<Level>, access: Access) {
        if access == Access::DENY {
            let uses = |wanted: &Part| {
                filter.iter().any(|level| matches!(level, Level::Client(parts) if parts.contains(wanted)))
            };
            self.denies_client_identifier |= uses(&Part::ClientIdentifier);
            self.denies_username |= uses(&Part::Username);
        }
        self.patterns.add(number, filter, access);
    }
}

/// The logins whose rules a command has written.
#[must_use]
pub const fn added_logins(acl: &Acl) -> &AddedLogins {
    &acl.added
}

/// Whether the rules let `client` read every topic but those that begin with `$`.
#[must_use]
pub fn may_read_everything(acl: &Acl, client: Identity<'_>) -> bool {
    acl.gives_everything(client, Access::READ)
}

/// Whether the user's own ACL lines are those of a worker or a subscriber. That is so if the lines allow
/// reading a queue, or allow reading topics without allowing any publish.
#[must_use]
pub fn is_consumer(acl: &Acl, user: &str) -> bool {
    let gives = |rules: &RuleSet, access| rules.list.iter().any(|line| line.access.includes(access));
    acl.users.get(user).is_some_and(|own| {
        own.resources.allow_reading_a_queue() || !gives(own, Access::WRITE) && gives(own, Access::READ)
    })
}

impl RuleSet {
    fn add(&mut self, number: usize, filter: Vec<Level>, access: Access) {
        self.tree.insert(&filter, access);
        self.list.push(Line { number, filter, access, met: MatchFlag::default() });
    }

    fn lines<'a>(&'a self, whose: Whose<'a>) -> impl Iterator<Item = AclLine<'a>> {
        let topics = self.list.iter().map(move |line| {
            let met = line.met.is_noted() || self.tree.was_met(&line.filter);
            AclLine { number: line.number, whose, met }
        });
        let resources = self.resources.lines().map(move |(number, met)| AclLine { number, whose, met });
        topics.chain(resources)
    }

    fn verdict(&self, client: Identity<'_>, topic: &str, access: Access) -> Verdict {
        let given = self.tree.access(topic, client);
        if given.includes(Access::DENY) {
            Verdict::Refuse
        } else if given.includes(access) {
            Verdict::Allow
        } else {
            Verdict::Silent
        }
    }

    fn denies(&self) -> bool {
        self.list.iter().any(|line| line.access.includes(Access::DENY))
    }

    /// Whether one rule gives this access to all topics.
    fn gives_everything(&self, client: Identity<'_>, access: Access) -> bool {
        let gives = |line: &&Line| {
            line.access.includes(access)
                && for_client(&line.filter, client).is_some_and(|filter| is_related(covers, &filter, "#"))
        };
        let given = self.list.iter().find(gives);
        if let Some(line) = given {
            line.met.note();
        }
        given.is_some()
    }

    /// Refused when a `deny` covers the whole filter. Allowed when a rule that gives `read` overlaps it and
    /// no one `deny` covers that rule.
    fn verdict_on_filter(&self, client: Identity<'_>, filter: TopicFilter<'_>) -> Verdict {
        let filter = filter.as_str();
        let resolved = |wanted: Access| {
            let rules = self.list.iter().filter(move |line| line.access.includes(wanted));
            rules.filter_map(move |line| Some((&line.met, for_client(&line.filter, client)?)))
        };
        let denied: Vec<(&MatchFlag, String)> = resolved(Access::DENY).collect();
        if let Some((met, _)) = denied.iter().find(|(_, deny)| is_related(covers, deny, filter)) {
            met.note();
            return Verdict::Refuse;
        }
        let mut is_given = false;
        for (met, rule) in
            resolved(Access::READ).filter(|(_, rule)| is_related(filters_overlap, rule, filter))
        {
            met.note();
            is_given |= !denied.iter().any(|(_, deny)| is_related(covers, deny, &rule));
        }
        if is_given { Verdict::Allow } else { Verdict::Silent }
    }
}

/// Reads one line into `rules`. An error comes with its column.
fn parse_line(
    number: usize,
    line: &str,
    user: &mut Option<String>,
    rules: &mut Acl,
) -> Result<(), (usize, LineProblem)> {
    if line.starts_with('#') {
        return Ok(());
    }
    let line_end = line.trim_end();
    let Some((word, rest)) = take_word(line_end) else { return Ok(()) };
    let column = |part: &str| column_of(line_end, part);
    match word {
        "user" => {
            if rest.is_empty() {
                return Err((column(rest), LineProblem::Missing("the user name")));
            }
            if rest.contains(char::is_control) {
                return Err((column(rest), LineProblem::BadUserName));
            }
            *user = Some(rest.to_owned());
            Ok(())
        }
        "topic" | "pattern" => {
            let (access, text) = parse_access(rest).map_err(|(part, problem)| (column(part), problem))?;
            let filter = parse_filter(text, word == "pattern").map_err(|(at, reason)| {
                (column(text).saturating_add(at).saturating_sub(1), LineProblem::BadFilter(reason))
            })?;
            match (word, user) {
                ("pattern", _) => rules.add_pattern(number, filter, access),
                (_, None) => rules.anonymous.add(number, filter, access),
                (_, Some(user)) => rules.users.entry(user.clone()).or_default().add(number, filter, access),
            }
            Ok(())
        }
        "queue" | "exchange" => {
            let resource = if word == "queue" { Resource::Queue } else { Resource::Exchange };
            let set = match user {
                None => &mut rules.anonymous,
                Some(user) => rules.users.entry(user.clone()).or_default(),
            };
            set.resources.add(number, resource, rest).map_err(|(part, problem)| (column(part), problem))
        }
        _ => Err((column(word), LineProblem::UnknownWord(word.to_owned()))),
    }
}

/// The access word, by default `readwrite`, and the filter. Only behind an access word may a filter hold
/// spaces.
fn parse_access(rest: &str) -> Result<(Access, &str), (&str, LineProblem)> {
    let Some((first, filter)) = take_word(rest) else {
        return Err((rest, LineProblem::Missing("the topic filter")));
    };
    let access = match first {
        "read" => Access::READ,
        "write" => Access::WRITE,
        "readwrite" => Access::READ_WRITE,
        "deny" => Access::DENY,
        _ if filter.is_empty() => return Ok((Access::READ_WRITE, first)),
        _ => return Err((first, LineProblem::UnknownAccess(first.to_owned()))),
    };
    if filter.is_empty() {
        return Err((filter, LineProblem::Missing("the topic filter")));
    }
    Ok((access, filter))
}

/// Where `part`, the end or the middle of `line`, starts.
fn column_of(line: &str, part: &str) -> usize {
    // Both are pieces of one text, so the distance of their addresses is the distance in it.
    let offset = (part.as_ptr() as usize).saturating_sub(line.as_ptr() as usize);
    line.get(..offset).map_or(1, |before| before.chars().count().saturating_add(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acl(text: &str) -> Acl {
        Acl::parse(text.as_bytes()).unwrap()
    }

    fn client<'a>(username: Option<&'a str>, client_identifier: &'a str) -> Identity<'a> {
        Identity { username, client_identifier }
    }

    const ADA: Identity<'_> = Identity { username: Some("ada"), client_identifier: "c1" };
    const ANYONE: Identity<'_> = Identity { username: None, client_identifier: "c2" };

    #[test]
    fn an_empty_file_allows_nothing() {
        for text in ["", "# nothing\n\n", "user ada\n"] {
            let acl = acl(text);
            assert!(
                !acl.may_publish(ADA, "a")
                    && !acl.may_see(ANYONE, Shown::Topic("a"))
                    && !acl.may_subscribe(ADA, "a")
            );
        }
    }

    #[test]
    fn rules_belong_to_the_user_above_them() {
        let acl = acl(
            "topic read news/#\nuser ada\ntopic write in/+\ntopic out\nuser bob x\ntopic #\nuser ada\ntopic deny in/9\n",
        );
        assert!(acl.may_see(ANYONE, Shown::Topic("news")) && !acl.may_publish(ANYONE, "news/a"));
        assert!(!acl.may_see(ADA, Shown::Topic("news")));
        assert!(acl.may_publish(ADA, "in/1") && !acl.may_see(ADA, Shown::Topic("in/1")));
        assert!(!acl.may_publish(ADA, "in/9"));
        assert!(acl.may_publish(ADA, "out") && acl.may_see(ADA, Shown::Topic("out")));
        let bob = client(Some("bob x"), "c");
        assert!(acl.may_publish(bob, "a/b") && !acl.may_publish(bob, "$SYS/a"));
    }

    #[test]
    fn everything_may_be_published_where_one_rule_gives_it_and_none_takes_of_it() {
        for (text, expected) in [
            ("user ada\ntopic #\n", true),
            ("user ada\ntopic write +/#\n", true),
            ("user ada\ntopic read #\ntopic write a/#\n", false),
            ("user ada\ntopic #\ntopic deny secret/#\n", false),
            ("user ada\ntopic read a\npattern write #\n", true),
            ("user ada\ntopic deny a\npattern write #\n", false),
            ("pattern write #\npattern deny a/%c\n", false),
            ("user ada\ntopic #\npattern deny a/%c\n", true),
            ("topic #\nuser bob\ntopic #\n", false),
            ("pattern write %u/#\n", false),
        ] {
            let acl = acl(text);
            assert_eq!(acl.may_publish_everything(ADA), expected, "{text}");
            let everything = ["a", "a/c1", "secret/b", "x/y", ""].map(|topic| acl.may_publish(ADA, topic));
            assert!(!expected || everything.iter().all(|may| *may), "{text}");
        }
        assert!(!acl("pattern write #\n").may_publish_everything(client(Some("+"), "c")));
    }

    #[test]
    fn own_rules_decide_before_patterns() {
        let acl =
            acl("user ada\ntopic a/x\ntopic deny b/x\npattern deny a/#\npattern b/#\npattern read %u/%c\n");
        assert!(acl.may_see(ADA, Shown::Topic("a/x")));
        assert!(!acl.may_see(ADA, Shown::Topic("a/y")));
        assert!(!acl.may_see(ADA, Shown::Topic("b/x")));
        assert!(acl.may_see(ADA, Shown::Topic("b/y")));
        assert!(acl.may_see(ADA, Shown::Topic("ada/c1")) && !acl.may_publish(ADA, "ada/c1"));
        assert!(!acl.may_see(ANYONE, Shown::Topic("ada/c2")));
    }

    /// CVE-2017-7650 and its relatives: a name never widens a rule.
    #[test]
    fn a_name_with_a_wildcard_or_a_slash_gets_nothing_from_patterns() {
        let acl = acl("pattern %u/%c/#\npattern read plain/#\n");
        assert!(acl.may_see(client(Some("u"), "c"), Shown::Topic("u/c/x")));
        for (username, client_identifier) in
            [("+", "c"), ("u", "+"), ("#", "c"), ("u", "#"), ("u", "c+"), ("a#b", "c"), ("u", "x/#")]
        {
            let client = client(Some(username), client_identifier);
            for topic in ["u/c/x", "+/c/x", "u/+/x", "plain/x"] {
                assert!(!acl.may_see(client, Shown::Topic(topic)), "{client:?} {topic}");
                assert!(!acl.may_subscribe(client, topic), "{client:?} {topic}");
            }
            assert!(!acl.may_subscribe(client, "#"), "{client:?}");
        }
        let slashed = client(Some("u/c"), "c");
        assert!(!acl.may_see(slashed, Shown::Topic("u/c/c/x")) && !acl.may_subscribe(slashed, "u/c/c/x"));
        assert!(acl.may_see(slashed, Shown::Topic("plain/x")));
    }

    #[test]
    fn a_pattern_deny_that_cannot_be_applied_refuses() {
        let acl = acl("pattern deny secret/%c/#\npattern read #\n");
        assert!(acl.may_see(client(None, "a"), Shown::Topic("secret/b/x")));
        assert!(!acl.may_see(client(None, "a"), Shown::Topic("secret/a/x")));
        assert!(!acl.may_see(client(None, "a/b"), Shown::Topic("secret/a/b/x")));
    }

    #[test]
    fn a_subscription_needs_something_that_it_could_be_given() {
        let acl = acl(
            "user ada\ntopic read a/+/c\ntopic write w/#\ntopic deny a/b/#\ntopic read p/q\ntopic deny p/+\n\
                       pattern read mine/%c/#\npattern deny mine/c1/secret/#\n",
        );
        for (filter, is_allowed) in [
            ("a/x/c", true),
            ("a/#", true),
            ("#", true),
            ("+/+/+", true),
            ("a/b/c", false),
            ("a/b/#", false),
            ("w/x", false),
            ("p/q", false),
            ("p/#", false),
            ("mine/c1/x", true),
            ("mine/+/x", true),
            ("mine/c2/x", false),
            ("mine/c1/secret/+", false),
            ("$SYS/#", false),
            ("a/#/c", false),
            ("", false),
        ] {
            assert_eq!(acl.may_subscribe(ADA, filter), is_allowed, "{filter}");
        }
    }

    /// What `may_subscribe` refuses, no delivery would have passed: it is a service to the client, not the
    /// guard.
    #[test]
    fn a_refused_subscription_would_have_been_given_nothing() {
        let filters = ["#", "a/#", "a/+", "+/b", "a/b", "a", "+", "+/+/c", "a/c1", "$s/#"];
        let topics = ["a", "b", "a/b", "a/c", "c/b", "a/b/c", "c/c/c", "a/c1", "$s/a", "a/b/c/d"];
        let mut state = 7_u64;
        let mut random = |below: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            usize::try_from(state >> 33).unwrap() % below
        };
        for _ in 0..500 {
            let mut text = String::new();
            for _ in 0..random(6) {
                let rule = ["topic", "user ada\ntopic", "pattern"][random(3)];
                let access = ["read", "write", "deny", "readwrite"][random(4)];
                let filter = ["#", "a/#", "a/+", "+/b", "a/b", "a/%c", "%u/#", "$s/a", "+/+/c"][random(9)];
                text.push_str(&format!("{rule} {access} {filter}\n"));
            }
            let acl = acl(&text);
            for client in [ADA, ANYONE, client(Some("a"), "b")] {
                for filter in filters {
                    let subscription = parse_filter(filter, false).unwrap();
                    let mut tree = Tree::default();
                    tree.insert(&subscription, Access::READ);
                    let is_of = |topic: &str| tree.access(topic, client).includes(Access::READ);
                    let given = topics
                        .iter()
                        .filter(|topic| is_of(topic) && acl.may_see(client, Shown::Topic(topic)))
                        .count();
                    assert!(given == 0 || acl.may_subscribe(client, filter), "{text}{client:?} {filter}");
                }
            }
        }
    }

    #[test]
    fn a_line_that_was_met_is_known() {
        let acl =
            acl("topic read news/#\n# comment\nuser ada\ntopic write in/+\ntopic in/9\ntopic read out/#\n\
             queue read tasks*\nexchange write x\npattern read mine/%c/+\npattern deny secret/#\n");
        let met = |acl: &Acl| -> Vec<usize> {
            acl.lines().into_iter().filter(|line| line.met).map(|line| line.number).collect()
        };
        let numbers: Vec<usize> = acl.lines().iter().map(|line| line.number).collect();
        assert_eq!(numbers, [1, 4, 5, 6, 7, 8, 9, 10]);
        assert_eq!(acl.lines()[1].whose, Whose::User("ada"));
        assert_eq!(met(&acl), Vec::<usize>::new());
        assert!(acl.may_publish(ADA, "in/1") && !acl.may_publish(ADA, "else"));
        assert_eq!(met(&acl), [4]);
        assert!(
            acl.may_subscribe(ADA, "out/a/b") && acl.may_use(ADA, Resource::Queue, Right::Read, "tasks.1")
        );
        assert!(acl.may_see(ADA, Shown::Topic("mine/c1/x")) && acl.may_see(ANYONE, Shown::Topic("news")));
        assert_eq!(met(&acl), [1, 4, 6, 7, 9]);
        assert!(acl.may_publish(ADA, "in/9"));
        // Of a clone it is known, too: the file is the same.
        assert_eq!(met(&acl), [1, 4, 5, 6, 7, 9]);
        assert!(!acl.may_see(ADA, Shown::Topic("secret/a")));
        assert_eq!(met(&acl), [1, 4, 5, 6, 7, 9, 10]);
    }

    #[test]
    fn every_wrong_line_is_named_with_its_column() {
        let text = "topic read a\n  usr ada\nuser\nuser   \ntopic\ntopic  deny \ntopic reed a/b\ntopic a/#/b\n\
                    pattern read x/%u+\n # comment\nqueue fly x\ntopic\tread\tq\r\nuser a\u{7}b\n";
        let errors = Acl::parse(text.as_bytes()).unwrap_err();
        let shown: Vec<String> = errors.iter().map(ToString::to_string).collect();
        assert_eq!(
            shown,
            [
                "2:3: unknown word \"usr\": a line starts with user, topic, pattern, queue, exchange or #",
                "3:5: the user name is missing",
                "4:5: the user name is missing",
                "5:6: the topic filter is missing",
                "6:12: the topic filter is missing",
                "7:7: unknown access \"reed\": it is read, write, readwrite or deny",
                "8:9: not a topic filter: it has `#` before its last level, so it matches nothing: + stands for one level",
                "9:16: not a topic filter: it has a wildcard inside the level `%u+`: + and # fill a level, as in a/+/b/#",
                "10:2: not a rule: a line starts with user, topic, pattern, queue, exchange or #",
                "11:7: unknown right \"fly\": it is configure, write, read or deny, or several joined by |",
                "13:6: the user name is empty or holds a control character",
            ]
        );
    }
}
