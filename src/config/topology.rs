//! The keys that declare AMQP objects: `[exchange.NAME]`, and the arguments and bindings that exchanges and
//! queues share. The AMQP endpoint judges their meaning, as it does a client's declaration.

use std::collections::BTreeMap;

use toml::de::DeValue;

use super::form::{Description, Flag, Form, List, Nested, TEXT, Words, all, inline, quoted};
use super::reader::{Reader, Written};
use super::table::{Shape, table};

table! {
    /// `[exchange.NAME]`.
    pub struct Exchange(name) {
        /// Exchange type, which decides how messages are routed.
        kind as "type": &'static str = "topic", Words(&KINDS);
        /// Deletes the exchange when its last binding is removed.
        auto_delete: bool = false, Flag;
        /// Only other exchanges may publish to it.
        internal: bool = false, Flag;
        /// As in `exchange.declare`, such as `{ alternate-exchange = "rest" }`.
        arguments: Arguments = Arguments::new(), ArgumentTable;
        /// The exchanges that feed it, such as `[{ exchange = "amq.topic", key = "sensors.#" }]`.
        bind: Vec<Binding> = Vec::new(), BINDINGS;
    }
}

table! {
    /// One binding of a queue or an exchange.
    pub struct Binding {
        /// The exchange to bind to.
        exchange: String = "amq.topic".to_owned(), TEXT;
        /// The binding key, with dots as in AMQP.
        key: String = String::new(), TEXT;
        /// As in `queue.bind`; a headers exchange matches them.
        arguments: Arguments = Arguments::new(), ArgumentTable;
    }
}

const KINDS: [(&str, &str); 7] = [
    ("direct", "direct"),
    ("fanout", "fanout"),
    ("topic", "topic"),
    ("headers", "headers"),
    ("x-consistent-hash", "x-consistent-hash"),
    ("x-local-random", "x-local-random"),
    ("x-delayed-message", "x-delayed-message"),
];

/// The type of exchange that has this name, if there is one.
#[must_use]
pub fn exchange_kind(name: &str) -> Option<&'static str> {
    KINDS.iter().find(|(known, _)| *known == name).map(|(_, kind)| *kind)
}

pub(super) const BINDINGS: List<Nested> = List(Nested);

/// The arguments of a declaration or a binding, by name.
pub type Arguments = BTreeMap<String, Argument>;

/// The value of an argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Argument {
    Flag(bool),
    Integer(i64),
    Text(String),
}

/// A table of flags, whole numbers and texts.
pub(super) struct ArgumentTable;

impl Form<Arguments> for ArgumentTable {
    fn read(&self, written: &mut Written<'_>) -> Option<Arguments> {
        if !written.value().is_table() {
            return written.wrong_type("a table such as { x-max-priority = 5 }");
        }
        all(written.members().map(|(name, value)| {
            Some((name.get_ref().to_string(), read_argument(&mut written.member(name.get_ref(), value))?))
        }))
    }

    fn show(&self, arguments: &Arguments) -> Option<String> {
        Some(show_arguments(arguments))
    }

    fn describe(&self) -> Description {
        Description::of("a table of texts, whole numbers and flags")
    }

    fn harmless_part(&self, shown: &str) -> Option<String> {
        Some(shown.to_owned())
    }
}

fn read_argument(written: &mut Written<'_>) -> Option<Argument> {
    let argument = match written.value() {
        DeValue::Boolean(flag) => Some(Argument::Flag(*flag)),
        DeValue::Integer(number) => {
            i64::from_str_radix(number.as_str(), number.radix()).ok().map(Argument::Integer)
        }
        DeValue::String(text) => Some(Argument::Text(text.to_string())),
        _ => None,
    };
    argument.or_else(|| written.wrong_type("text in quotes, a whole number, true or false"))
}

/// Arguments as an inline table of TOML.
#[must_use]
pub fn show_arguments(arguments: &Arguments) -> String {
    let show = |argument: &Argument| match argument {
        Argument::Flag(flag) => flag.to_string(),
        Argument::Integer(number) => number.to_string(),
        Argument::Text(text) => quoted(text),
    };
    inline(arguments.iter().map(|(name, argument)| (name.as_str(), show(argument))))
}

impl Shape for Vec<Exchange> {
    type Table = Exchange;
    const IS_NAMED: bool = true;

    fn read(reader: &mut Reader<'_>) -> Self {
        let names = reader.names(|name| match name.len() {
            1..=255 => Ok(()),
            _ => Err("is not a name of 1 to 255 bytes".to_owned()),
        });
        let read = |name: String| reader.named(&name, Exchange { name: name.clone(), ..Exchange::default() });
        names.into_iter().map(read).collect()
    }

    fn tables(&self) -> Vec<(&str, &Exchange)> {
        self.iter().map(|exchange| (exchange.name.as_str(), exchange)).collect()
    }
}
