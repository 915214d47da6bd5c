//! The table of verbs: name, arguments and words of each, and the row of the table of HTTP routes that it
//! asks. The parser, the help, the completions and the manual pages are made from it. The rows of each subject
//! are in a file of their own.

mod access;
mod gateway;
mod import;
mod inventory;
mod messaging;
mod readings;
mod setup;
mod state;

use clap::builder::{Resettable, StyledStr};
use clap::{Arg, ArgAction, Command, value_parser};

use super::request::Show;
use gatewayd_http::routes::Operation;

/// A verb or, inside another, its second word.
pub(super) struct Verb {
    pub name: &'static str,
    pub summary: &'static str,
    /// Whole command lines for `--help`, each beginning with `gatewayd`.
    pub examples: &'static [&'static str],
    pub arguments: &'static [Argument],
    pub verbs: &'static [Self],
    /// What it asks of the running gateway; a method and a path of the table of routes.
    pub asks: Option<Operation>,
    /// How the answer is shown. A verb that says so needs no code: see [`super::Request::of_verb`].
    pub show: Option<Show>,
}

/// What may follow a verb.
pub(super) struct Argument {
    /// Its long option, or the name of its place.
    pub name: &'static str,
    pub kind: Kind,
    pub summary: &'static str,
}

/// What an argument takes.
pub(super) enum Kind {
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

/// What most verbs have in common.
pub(super) const VERB: Verb =
    Verb { name: "", summary: "", examples: &[], arguments: &[], verbs: &[], asks: None, show: None };

pub(super) const SHELLS: [&str; 3] = ["bash", "zsh", "fish"];

pub(super) const JSON: Argument = Argument { name: "json", kind: Kind::Flag, summary: "Print JSON" };
pub(super) const SEARCH: Argument =
    Argument { name: "search", kind: Kind::Text, summary: "Only names that contain these words" };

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
    readings::QUERY,
    readings::TAIL,
    readings::EXPORT,
    readings::DELETE,
    state::STORAGE,
    state::BACKUP,
    state::RESTORE,
    readings::INGEST,
    access::ACL,
    inventory::DENIAL,
    import::IMPORT,
    super::admission::BAN,
    access::USER,
    gateway::MANUAL,
    gateway::OPENAPI,
    gateway::COMPLETIONS,
];

/// The names of values, each with the options that take such a value. An option with a verb before it is an
/// exception.
const VALUE_NAMES: &[(&str, &[&str])] = &[
    ("ADDRESS", &["address"]),
    ("AGGREGATES", &["agg"]),
    ("CHARACTER", &["separator", "decimal"]),
    ("CLIENT_ID", &["client"]),
    ("COLLECTION", &["collection"]),
    ("CONDITION", &["where"]),
    ("DURATION", &["for", "every", "timeout"]),
    ("EXCHANGE", &["exchange"]),
    ("FIELD", &["field"]),
    ("FORMAT", &["format"]),
    ("GROUPS", &["by"]),
    ("KIND", &["kind"]),
    ("N", &["newest"]),
    ("NAME", &["name"]),
    ("ORDER", &["order"]),
    ("PAYLOAD", &["payload"]),
    ("QUEUE", &["queue"]),
    ("RULE", &["rule"]),
    ("STATE", &["state"]),
    ("TAGS", &["tags"]),
    ("TIME", &["since", "until", "from", "to"]),
    ("TOPIC", &["topic"]),
    ("UPLINK", &["uplink", "move --to"]),
    ("USER", &["user", "admin"]),
    ("VHOST", &["vhost"]),
    ("WORDS", &["search"]),
    ("ZONE", &["zone"]),
];

const EXIT_CODES: &str = "Exit codes: 0 ok, 1 failed, 2 usage, 3 daemon unreachable, 78 bad configuration";

/// The parser of the command line.
pub(super) fn command() -> Command {
    let config = Arg::new("config")
        .long("config")
        .value_name("FILE")
        .value_parser(value_parser!(std::path::PathBuf))
        .global(true)
        .help("Configuration file [default: /etc/gateway.toml, which need not exist]");
    let url = Arg::new("url")
        .long("url")
        .value_name("URL")
        .action(ArgAction::Append)
        .value_delimiter(',')
        .help("Run the verb against the gateway at https://HOST:PORT; repeat it for several");
    let remote = super::remote::OPTIONS.iter().map(|option| argument("", option).requires("url"));
    Command::new("gatewayd")
        .version(env!("CARGO_PKG_VERSION"))
        .about("Edge IoT gateway: durable MQTT and AMQP broker with time series for embedded Linux boards")
        .after_help(EXIT_CODES)
        .disable_help_subcommand(true)
        .arg(config)
        .args([url].into_iter().chain(remote).map(|arg| arg.help_heading("Other gateways (before the verb)")))
        .subcommands(VERBS.iter().map(subcommand))
}

fn subcommand(verb: &Verb) -> Command {
    let examples =
        (!verb.examples.is_empty()).then(|| format!("Examples:\n  {}", verb.examples.join("\n  ")));
    Command::new(verb.name)
        .about(verb.summary)
        .after_help(Resettable::from(examples.map(StyledStr::from)))
        .disable_help_subcommand(true)
        .subcommand_required(!verb.verbs.is_empty())
        .arg_required_else_help(!verb.verbs.is_empty())
        .args(verb.arguments.iter().map(|one| argument(verb.name, one)))
        .subcommands(verb.verbs.iter().map(subcommand))
}

/// What the help calls the value of an option.
fn value_name(verb: &str, option: &str) -> &'static str {
    let find = |key: &str| VALUE_NAMES.iter().find(|(_, options)| options.contains(&key));
    find(&format!("{verb} --{option}")).or_else(|| find(option)).map_or("TEXT", |(name, _)| name)
}

fn argument(verb: &str, argument: &Argument) -> Arg {
    let arg = Arg::new(argument.name).help(argument.summary);
    let named = || arg.clone().long(argument.name).value_name(value_name(verb, argument.name));
    match argument.kind {
        Kind::Flag => arg.long(argument.name).action(ArgAction::SetTrue),
        Kind::Path => {
            arg.long(argument.name).value_name("FILE").value_parser(value_parser!(std::path::PathBuf))
        }
        Kind::Folder => {
            arg.long(argument.name).value_name("FOLDER").value_parser(value_parser!(std::path::PathBuf))
        }
        Kind::List => named().action(ArgAction::Append).value_delimiter(','),
        Kind::Words => arg.required(true).num_args(1..),
        Kind::Number { min, max } => {
            arg.long(argument.name).value_name("N").value_parser(value_parser!(u32).range(min..=max))
        }
        Kind::Text => named().allow_hyphen_values(true),
        Kind::Required => named().allow_hyphen_values(true).required(true),
        Kind::Choice(words) => named().value_parser(words.to_vec()),
        Kind::Word => arg.required(true),
        Kind::OptionalWord => arg,
        Kind::OneOf(words) => arg.required(true).value_parser(words.to_vec()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Invocation, parse};

    #[test]
    fn the_table_makes_a_sound_parser() {
        command().debug_assert();
    }

    /// The verbs that do something, each with all its words.
    fn leaves(before: &[&'static str], verbs: &'static [Verb]) -> Vec<(Vec<&'static str>, &'static Verb)> {
        let below = |verb: &'static Verb| {
            let words = [before, &[verb.name]].concat();
            if verb.verbs.is_empty() { vec![(words, verb)] } else { leaves(&words, verb.verbs) }
        };
        verbs.iter().flat_map(below).collect()
    }

    /// The words that a shell would give to the first program of a line.
    fn shell_words(line: &str) -> Vec<&str> {
        let parts = line.split('\'').enumerate();
        let words = parts
            .flat_map(|(at, part)| if at % 2 == 1 { vec![part] } else { part.split_whitespace().collect() });
        words.take_while(|word| !matches!(*word, "|" | "<" | ">")).collect()
    }

    #[test]
    fn every_verb_has_an_example_that_works_and_names_its_values() {
        let mut complaints = Vec::new();
        for (words, verb) in leaves(&[], VERBS) {
            let name = words.join(" ");
            let asked = command().try_get_matches_from([&["gatewayd"], &words[..], &["--help"]].concat());
            let help = asked.unwrap_err().to_string();
            if verb.examples.is_empty() {
                complaints.push(format!("give `{name}` an example"));
            }
            if help.contains("<TEXT>") {
                complaints.push(format!("add the options of `{name}` to VALUE_NAMES"));
            }
            for example in verb.examples {
                assert!(help.contains(example) && example.contains(&name), "{name}: {example}");
                if let (Invocation::Usage(why), _) = parse(shell_words(example).into_iter().map(Into::into)) {
                    complaints.push(format!("{example}: {why}"));
                }
            }
        }
        assert!(complaints.is_empty(), "{}", complaints.join("\n"));
    }

    #[test]
    fn the_default_in_the_help_is_the_default() {
        let shown = format!("[default: {}]", gatewayd_auth::ITERATIONS_DEFAULT);
        assert!(access::ITERATIONS.summary.ends_with(&shown));
        assert_eq!(gatewayd_config::DEFAULT_PATH, "/etc/gateway.toml");
    }
}
