//! The filters of a stream reader, put together as one condition for the evaluator of `--where`. A collection
//! is filtered by the fields and tags of its readings, a declared stream by the properties of its messages.

use gatewayd_base::message::swap_separators;
use gatewayd_base::time::{Now, Wall};
use gatewayd_broker::Broker;
use gatewayd_series::condition::{Condition, Field, FieldRef, Node, Operand, Operator, PatternBudget};

use super::sql;

/// The header in which a publisher gives a value for stream filters, and the tag that a reading keeps it as.
pub const FILTER_VALUE: &str = "x-stream-filter-value";

/// The priority of a message without one, in AMQP 1.0.
pub(crate) const DEFAULT_PRIORITY: u8 = 4;

/// Filters and fields of property filters, of one reader.
const PARTS_MAX: usize = 16;
const VALUES_MAX: usize = 256;
/// Bytes of the texts of one reader's filters, and of its compiled patterns.
const TEXT_BYTES_MAX: usize = 16 << 10;
const PATTERNS_BYTES_MAX: usize = 64 << 10;

/// The fields of AMQP 1.0's section of properties, in their order.
const PROPERTIES: [&str; 13] = [
    "message_id",
    "user_id",
    "to",
    "subject",
    "reply_to",
    "correlation_id",
    "content_type",
    "content_encoding",
    "absolute_expiry_time",
    "creation_time",
    "group_id",
    "group_sequence",
    "reply_to_group_id",
];

/// A set of filters that must all hold. The error of each method says what is wrong with its filter.
#[derive(Debug, Default)]
pub struct Selector {
    /// The stream filter also takes readings that have no filter value.
    pub matches_unfiltered: bool,
    /// The alternatives of the stream filter; `None` without such a filter.
    choices: Option<Vec<Node>>,
    /// The number of values that the stream filter was given.
    values: usize,
    parts: Vec<Node>,
    field_refs: FieldRefs,
    budget: Budget,
}

/// The memory that a reader's filters may still take.
#[derive(Debug)]
struct Budget {
    text_bytes: usize,
    patterns: PatternBudget,
}

impl Default for Budget {
    fn default() -> Self {
        Self { text_bytes: TEXT_BYTES_MAX, patterns: PatternBudget::new(PATTERNS_BYTES_MAX) }
    }
}

impl Budget {
    fn charge(&mut self, text: &str) -> Result<(), String> {
        let left = self.text_bytes.checked_sub(text.len());
        self.text_bytes =
            left.ok_or_else(|| format!("a reader's filters have at most {TEXT_BYTES_MAX} bytes"))?;
        Ok(())
    }
}

impl Selector {
    /// A selector for the declared stream of this name, or else for a collection.
    pub(crate) fn for_stream(broker: &Broker, name: &str) -> Self {
        if broker.declared_stream(name).is_some() { Self::for_messages() } else { Self::default() }
    }

    pub(super) fn for_messages() -> Self {
        Self { field_refs: FieldRefs::Messages(Vec::new()), ..Self::default() }
    }

    /// A stream filter: one of the values is the filter value. For a reading it may also be its topic, its
    /// routing key, or one of its tags as `name=value`. The store decides this for whole series, without
    /// reading their chunks.
    pub fn any_of<'a>(&mut self, values: impl Iterator<Item = Option<&'a str>>) -> Result<(), String> {
        let choices = self.choices.get_or_insert_default();
        let form = || format!("expected a string, or 1 to {VALUES_MAX} strings");
        for value in values {
            self.values += 1;
            if self.values > VALUES_MAX {
                return Err(form());
            }
            let value = value.ok_or_else(form)?;
            self.budget.charge(value)?;
            choices.push(is_text(self.field_refs.filter_value(), value.into()));
            if let FieldRefs::Readings(known) = &mut self.field_refs {
                choices.push(is_text(place(known, FieldRef::Topic), value.into()));
                choices.push(is_text(place(known, FieldRef::Topic), swap_separators(value)));
                if let Some((name, text)) = value.split_once('=') {
                    choices.push(is_text(place(known, FieldRef::Tag(name.into())), text.into()));
                }
            }
        }
        if choices.is_empty() { Err(form()) } else { Ok(()) }
    }

    /// One field of a property filter, named as in SQL. A text may begin with `&p:` for a prefix or `&s:` for
    /// a suffix; `&&` stands for `&`.
    pub fn equal(&mut self, name: &str, value: Operand) -> Result<(), String> {
        self.budget.charge(name)?;
        if let Operand::Text(text) = &value {
            self.budget.charge(text)?;
        }
        let is_exact = true;
        let field = self.field_refs.field(name, is_exact)?;
        let modified = if let Operand::Text(text) = &value { text.strip_prefix('&') } else { None };
        let node = match modified.map(|text| (text, text.split_once(':'))) {
            Some((_, Some(("p", prefix)))) => {
                Node::Matches(field, self.budget.patterns.compile(&format!("^{}", regex::escape(prefix)))?)
            }
            Some((_, Some(("s", suffix)))) => {
                Node::Matches(field, self.budget.patterns.compile(&format!("{}$", regex::escape(suffix)))?)
            }
            Some((text, _)) if text.starts_with('&') => {
                Node::Compare(field, Operator::Equal, Operand::Text(text.into()))
            }
            _ => Node::Compare(field, Operator::Equal, value),
        };
        self.require(node)
    }

    /// A SQL filter expression.
    pub fn sql(&mut self, text: &str, now: Now) -> Result<(), String> {
        let node = sql::parse(text, &mut self.field_refs, &mut self.budget.patterns, now.wall)?;
        self.budget.charge(text)?;
        self.require(node)
    }

    fn require(&mut self, node: Node) -> Result<(), String> {
        self.parts.push(node);
        if self.parts.len() > PARTS_MAX {
            Err(format!("a reader filters by at most {PARTS_MAX} fields"))
        } else {
            Ok(())
        }
    }

    /// `None` when every reading is wanted.
    #[must_use]
    pub fn into_condition(self) -> Option<Condition> {
        let (root, FieldRefs::Readings(field_refs)) = self.into_root()? else { return None };
        Some(Condition::of(root, field_refs))
    }

    /// `None` when every message is wanted.
    pub(super) fn into_message_filter(self) -> Option<MessageFilter> {
        let (root, FieldRefs::Messages(parts)) = self.into_root()? else { return None };
        Some(MessageFilter { condition: Condition::of(root, Vec::new()), parts })
    }

    fn into_root(mut self) -> Option<(Node, FieldRefs)> {
        if let Some(mut choices) = self.choices {
            if self.matches_unfiltered {
                // A filter value that is missing is empty.
                choices.push(is_text(self.field_refs.filter_value(), String::new()));
            }
            self.parts.push(Node::Any(choices));
        }
        (!self.parts.is_empty()).then_some((Node::All(self.parts), self.field_refs))
    }
}

const fn is_text(value: Operand, text: String) -> Node {
    Node::Compare(value, Operator::Equal, Operand::Text(text))
}

/// The filters of a declared stream's reader.
#[derive(Debug)]
pub struct MessageFilter {
    condition: Condition,
    /// The parts of a message that the condition names by their position, and whether it needs them exactly.
    parts: Vec<(MessagePart, bool)>,
}

impl MessageFilter {
    /// Whether the filter takes a message. `value` returns a part of it; its flag says that the part is
    /// compared for equality only, so that a number must not be rounded.
    pub(crate) fn holds<'f>(&'f self, value: &dyn Fn(&MessagePart, bool) -> Option<Field<'f>>) -> bool {
        self.condition.holds(&|at| self.parts.get(at).and_then(|(part, is_exact)| value(part, *is_exact)))
    }
}

/// A part of a message as AMQP 1.0 shows it, or the time at which the message is filtered.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum MessagePart {
    FilterValue,
    Priority,
    /// A field of the section of properties, by its position.
    Property(usize),
    ApplicationProperty(Box<str>),
    Now,
}

/// The parts of a reading or of a message that a condition looks at.
#[derive(Debug)]
pub(super) enum FieldRefs {
    Readings(Vec<FieldRef>),
    Messages(Vec<(MessagePart, bool)>),
}

impl Default for FieldRefs {
    fn default() -> Self {
        Self::Readings(Vec::new())
    }
}

impl FieldRefs {
    /// The value of a name in SQL.
    pub fn named(&mut self, name: &str) -> Result<Operand, String> {
        let is_exact = false;
        self.field(name, is_exact)
    }

    /// The value of `UTC()`. The store that filters a collection has no clock, so there it is `attached_at`.
    pub fn now(&mut self, attached_at: Wall) -> Operand {
        match self {
            Self::Readings(_) => Operand::Number(attached_at.0 as f64),
            Self::Messages(known) => place(known, (MessagePart::Now, false)),
        }
    }

    fn filter_value(&mut self) -> Operand {
        match self {
            Self::Readings(known) => place(known, FieldRef::Tag(FILTER_VALUE.into())),
            Self::Messages(known) => place(known, (MessagePart::FilterValue, true)),
        }
    }

    fn field(&mut self, name: &str, is_exact: bool) -> Result<Operand, String> {
        let part = match (name.split_once('.'), &*self) {
            (Some(("p" | "properties", field)), _) => {
                let position = PROPERTIES.iter().position(|known| *known == field.replace('-', "_"));
                MessagePart::Property(position.ok_or_else(|| format!("a message has no property '{field}'"))?)
            }
            (Some(("h" | "header", "priority")), _) => MessagePart::Priority,
            (Some(("h" | "header", _)), _) => {
                return Err("of the header only priority can be filtered".into());
            }
            (Some(("a" | "application_properties", field)), _) => {
                MessagePart::ApplicationProperty(field.into())
            }
            (
                Some(("d" | "delivery_annotations" | "m" | "message_annotations" | "f" | "footer", _)),
                Self::Messages(_),
            ) => return Err(format!("'{name}': annotations and footers cannot be filtered")),
            _ => MessagePart::ApplicationProperty(name.into()),
        };
        match self {
            Self::Readings(known) => of_reading(known, &part),
            Self::Messages(known) => Ok(place(known, (part, is_exact))),
        }
    }
}

/// A reading has two properties, subject and creation time. Its fields and tags count as application
/// properties.
fn of_reading(known: &mut Vec<FieldRef>, part: &MessagePart) -> Result<Operand, String> {
    let field_ref = match part {
        MessagePart::Property(position) => match PROPERTIES[*position] {
            "subject" => FieldRef::Topic,
            "creation_time" => FieldRef::ReceivedAt,
            name => {
                return Err(format!(
                    "a collection does not keep '{name}': filter by subject, creation_time, a field or a tag, \
                     or declare a stream"
                ));
            }
        },
        MessagePart::ApplicationProperty(name) => {
            FieldRef::parse(name).ok_or_else(|| format!("'{name}' is not the name of a field"))?
        }
        MessagePart::Priority => return Ok(Operand::Number(DEFAULT_PRIORITY.into())),
        MessagePart::FilterValue | MessagePart::Now => return Ok(Operand::Null),
    };
    Ok(place(known, field_ref))
}

/// The operand for a part, which is added unless it is known.
fn place<T: PartialEq>(known: &mut Vec<T>, part: T) -> Operand {
    Operand::Place(known.iter().position(|other| *other == part).unwrap_or_else(|| {
        known.push(part);
        known.len() - 1
    }))
}
