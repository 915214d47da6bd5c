//! The table of verbs. The parser, the help, the completions and the manual pages are made from it. A verb
//! that names a route takes its summary and its options from that route. The rows of each subject are in a
//! file of their own.

mod access;
mod gateway;
mod import;
mod inventory;
mod messaging;
mod readings;
mod setup;
mod state;

use super::Command;
use super::parser::Given;
use super::printer::Layout;
use gatewayd_http::routes::{self, Operation, Parameter, Route};

/// A verb or, inside another, its second word.
pub(super) struct Verb {
    pub name: &'static str,
    /// Empty for the summary of the route.
    summary: &'static str,
    /// Whole command lines for `--help`, each beginning with `gatewayd`.
    pub examples: &'static [&'static str],
    operation: Option<Operation>,
    arguments: Arguments,
    pub action: Action,
}

/// What a verb does.
#[derive(Clone, Copy)]
pub(super) enum Action {
    /// One of these verbs follows it.
    Group(&'static [Verb]),
    /// It sends its arguments to its route, and prints the answer in this layout.
    Ask(Layout),
    /// This function makes a command of its arguments.
    Read(fn(Given<'_>) -> Command),
}

/// How a row states the arguments of its verb. [`Verb::arguments`] adds those that all verbs share.
#[derive(Clone, Copy)]
enum Arguments {
    /// All parameters of the route, and these. One of these that has the name of a parameter takes its place.
    With(&'static [Argument]),
    /// These and no others.
    Only(&'static [Argument]),
}

/// What may follow a verb.
#[derive(Clone, Copy)]
pub(super) struct Argument {
    /// Its long option, or the name of its place.
    pub name: &'static str,
    pub kind: Kind,
    /// An older spelling, which still works and is the name of the route's parameter.
    pub alias: Option<&'static str>,
    /// Empty for the summary of the route's parameter of this name.
    pub summary: &'static str,
}

/// What an argument takes.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    /// `--name`, which takes what the route's parameter of this name takes.
    OfRoute,
    /// `--name`
    Flag,
    /// `--name PATH`
    Path,
    /// `--name FOLDER`
    Folder,
    /// `--name TEXT`, any number of times or between commas.
    List,
    /// One or more words at the end.
    Words,
    /// `--name N`
    Number { min: i64, max: i64 },
    /// `--name TEXT`
    Text,
    /// `--name ZONE`
    Zone,
    /// `--name TEXT`, which must be there.
    Required,
    /// `--name`, one of these words.
    Choice(&'static [&'static str]),
    /// A word at its place, which must be there.
    Word,
    /// A word at its place, which may be left out.
    OptionalWord,
    /// One of these words at its place.
    OneOf(&'static [&'static str]),
}

/// A verb that only leads to others.
pub(super) const fn group(name: &'static str, summary: &'static str, verbs: &'static [Verb]) -> Verb {
    Verb::new(name, None, Action::Group(verbs)).summary(summary)
}

/// A verb that asks a route and prints the answer. It needs no other code.
pub(super) const fn ask(name: &'static str, operation: Operation, layout: Layout) -> Verb {
    Verb::new(name, Some(operation), Action::Ask(layout))
}

/// A verb that stands for a route, and has code of its own.
pub(super) const fn routed(name: &'static str, operation: Operation, read: fn(Given<'_>) -> Command) -> Verb {
    Verb::new(name, Some(operation), Action::Read(read))
}

/// A verb without a route.
pub(super) const fn local(name: &'static str, summary: &'static str, read: fn(Given<'_>) -> Command) -> Verb {
    Verb::new(name, None, Action::Read(read)).summary(summary)
}

impl Verb {
    const fn new(name: &'static str, operation: Option<Operation>, action: Action) -> Self {
        Self { name, summary: "", examples: &[], operation, arguments: Arguments::With(&[]), action }
    }

    pub const fn summary(self, summary: &'static str) -> Self {
        Self { summary, ..self }
    }

    pub const fn examples(self, examples: &'static [&'static str]) -> Self {
        Self { examples, ..self }
    }

    /// Adds arguments to those of the route.
    pub const fn with(self, arguments: &'static [Argument]) -> Self {
        Self { arguments: Arguments::With(arguments), ..self }
    }

    /// Names all arguments, for a verb that offers only some parameters of its route.
    pub const fn only(self, arguments: &'static [Argument]) -> Self {
        Self { arguments: Arguments::Only(arguments), ..self }
    }

    pub fn route(&self) -> Option<&'static Route> {
        self.operation.map(Route::of)
    }

    /// The verbs that may follow this one.
    pub const fn verbs(&self) -> &'static [Self] {
        if let Action::Group(verbs) = self.action { verbs } else { &[] }
    }

    /// The sentence of the help.
    pub fn about(&self) -> &'static str {
        match self.route() {
            Some(route) if self.summary.is_empty() => route.summary,
            _ => self.summary,
        }
    }

    /// All arguments in the order of the help, with what they take from the route filled in.
    pub fn arguments(&self) -> Vec<Argument> {
        let parameters = self.route().map(|route| route.parameters).unwrap_or_default();
        let mut listed = match self.arguments {
            Arguments::Only(own) => own.to_vec(),
            Arguments::With(own) => {
                let mut all: Vec<_> = parameters.iter().map(|one| parameter(option_name(one))).collect();

                for argument in own {
                    match all.iter_mut().find(|known| known.name.eq_ignore_ascii_case(argument.name)) {
                        Some(known) => *known = *argument,
                        None => all.push(*argument),
                    }
                }
                all
            }
        };
        self.add_shared(&mut listed);
        listed.into_iter().map(|argument| argument.completed(parameters)).collect()
    }

    /// Gives a span of time its usual spelling, `--zone` to a verb that reads or shows times, and `--json` to one
    /// whose route answers with JSON.
    fn add_shared(&self, arguments: &mut Vec<Argument>) {
        let has = |arguments: &[Argument], name| arguments.iter().any(|argument| argument.name == name);
        if has(arguments, "from") {
            for argument in arguments.iter_mut() {
                if let Some([name, alias]) = SPAN_ENDS.into_iter().find(|[_, alias]| *alias == argument.name)
                {
                    *argument = Argument { name, alias: Some(alias), ..*argument };
                }
            }
        }
        if has(arguments, "since") && !has(arguments, "zone") {
            arguments.push(ZONE_OF_SPAN);
        } else if matches!(self.action, Action::Ask(layout) if layout.shows_times())
            && !has(arguments, "zone")
        {
            arguments.push(ZONE);
        }
        if self.operation.is_some_and(|one| !matches!(one, Operation::Backup | Operation::Description)) {
            arguments.push(JSON);
        }
    }
}

impl Argument {
    /// The same argument, taking something else.
    pub const fn of(self, kind: Kind) -> Self {
        Self { kind, ..self }
    }

    /// The parameter that this argument fills, if there is one of its name.
    pub fn parameter(&self, parameters: &'static [Parameter]) -> Option<&'static Parameter> {
        let name = self.alias.unwrap_or(self.name).to_lowercase().replace('-', "_");
        parameters.iter().find(|parameter| parameter.name == name)
    }

    fn completed(mut self, parameters: &'static [Parameter]) -> Self {
        let Some(parameter) = self.parameter(parameters) else { return self };
        if self.summary.is_empty() {
            self.summary = parameter.summary;
        }
        if matches!(self.kind, Kind::OfRoute) {
            let bound = |number: u64| u32::try_from(number).unwrap_or(u32::MAX).into();
            self.kind = match parameter.kind {
                routes::Kind::Flag => Kind::Flag,
                routes::Kind::Integer { min, max } => Kind::Number { min: bound(min), max: bound(max) },
                routes::Kind::OneOf(words) => Kind::Choice(words),
                routes::Kind::Text | routes::Kind::Duration { .. } if parameter.required => Kind::Required,
                routes::Kind::Text | routes::Kind::Duration { .. } => Kind::Text,
            };
        }
        self
    }
}

/// The argument for the route's parameter of this name.
pub(super) const fn parameter(name: &'static str) -> Argument {
    option(name, Kind::OfRoute, "")
}

/// A word at its place, which must be there.
pub(super) const fn word(name: &'static str, summary: &'static str) -> Argument {
    option(name, Kind::Word, summary)
}

pub(super) const fn option(name: &'static str, kind: Kind, summary: &'static str) -> Argument {
    Argument { name, kind, alias: None, summary }
}

/// An option has hyphens where its parameter has underscores. clap takes only names that live for ever.
fn option_name(parameter: &Parameter) -> &'static str {
    if parameter.name.contains('_') { parameter.name.replace('_', "-").leak() } else { parameter.name }
}

pub(super) const SHELLS: [&str; 3] = ["bash", "zsh", "fish"];

/// The options for the ends of a span of time, each with the name that the routes of replays have for it.
pub(super) const SPAN_ENDS: [[&str; 2]; 2] = [["since", "from"], ["until", "to"]];

const ZONE: Argument = option(
    "zone",
    Kind::Zone,
    "Show times in this zone, such as Europe/Berlin or UTC [default: local on a terminal]",
);
const ZONE_OF_SPAN: Argument = option(
    "zone",
    Kind::Zone,
    "Zone of times, such as Europe/Berlin [default: read as UTC, shown in local time on a terminal]",
);
const JSON: Argument = option("json", Kind::Flag, "Print JSON");
pub(super) const COLLECTION: Argument = word("COLLECTION", "Name of the collection");
const WATCH: Argument = option("watch", Kind::Flag, "Show it again every two seconds");

/// All verbs, in the order of the help.
pub(super) static VERBS: &[Verb] = &[
    gateway::RUN,
    gateway::DEMO,
    setup::SETUP,
    setup::CERT,
    gateway::CHECK_CONFIG,
    gateway::STATUS,
    gateway::DOCTOR,
    gateway::SUPPORT,
    messaging::QUEUES,
    super::rule::ALARM,
    super::rule::RULE,
    super::poll::POLL,
    super::uplink::UPLINK,
    super::uplink::REPLAY,
    messaging::LOSSES,
    messaging::TRACE,
    messaging::CLIENT,
    inventory::SESSION,
    inventory::SUBSCRIPTION,
    inventory::TOPIC,
    inventory::RETAINED,
    inventory::EXCHANGE,
    inventory::BINDING,
    gateway::RELOAD,
    super::plant::TILE,
    super::plant::CAPTION,
    super::plant::DISPLAY,
    readings::COLLECTIONS,
    readings::QUERY,
    readings::TAIL,
    readings::EXPORT,
    readings::DELETE,
    state::STORAGE,
    state::BACKUP,
    state::RESTORE,
    state::TRANSFER,
    readings::INGEST,
    access::ACL,
    access::DENIAL,
    import::IMPORT,
    access::BAN,
    access::USER,
    gateway::MANUAL,
    gateway::OPENAPI,
    gateway::COMPLETIONS,
];
