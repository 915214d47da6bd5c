//! Reads the arguments of declarations, bindings and consumers, and compares a declaration with an existing
//! one.
//!
//! An argument that asks for an unsupported feature is refused by name. One that only tunes how another
//! server stores a queue is ignored. So is an unknown one, since clients keep notes of their own in
//! arguments.

use bytes::Bytes;
use gatewayd_base::limits::SHARED_ADDRESS_BYTES_MAX;
use gatewayd_base::message::{Value, swap_separators};
use gatewayd_base::sort::CompactSort;
use gatewayd_broker::{
    BindingArguments, DeadLetter, ExchangeKind, ExchangeOptions, HashOn, HeaderMatch, QueueOptions,
    QueueSettings, ReadyOverflow,
};

use super::codec::{FieldTable, FieldTableBuilder, FieldValue, ShortString};
use super::fault::{Fault, INEQUIVALENT};

/// The longest time to live of messages and queues, as in RabbitMQ: ten years of 365 days.
pub(super) const MILLISECONDS_MAX: u64 = 315_360_000_000;

/// Arguments that classic and quorum queues do not have here.
const QUEUE_UNSUPPORTED: [&str; 4] =
    ["x-max-age", "x-stream-max-segment-size-bytes", "x-message-deduplication", "x-delayed-retry-type"];

const STRATEGY: &str = "x-dead-letter-strategy";
const CONSUMER_TIMEOUT: &str = "x-consumer-timeout";

const PRIORITY_MAX: i64 = 255;

/// Reads one declaration's arguments, so that each refusal names queue and argument.
pub(super) struct QueueArguments<'a> {
    pub queue: &'a str,
    pub arguments: FieldTable<'a>,
}

impl<'a> QueueArguments<'a> {
    pub fn refuse(&self, name: &str, why: &str) -> Fault {
        Fault::precondition(format!("invalid arg '{name}' for queue '{}' in vhost '/': {why}", self.queue))
    }

    pub fn number(&self, name: &str, max: u64) -> Result<Option<u64>, Fault> {
        let Some(value) = self.arguments.find(name) else { return Ok(None) };
        let number = value.as_integer().ok_or_else(|| self.refuse(name, "expected an integer"))?;
        match u64::try_from(number) {
            Ok(number) if number <= max => Ok(Some(number)),
            Ok(number) => Err(self.refuse(name, &format!("{number} is larger than {max}"))),
            Err(_) => Err(self.refuse(name, &format!("{number} is less than 0"))),
        }
    }

    pub fn text(&self, name: &str) -> Result<Option<&'a str>, Fault> {
        let Some(value) = self.arguments.find(name) else { return Ok(None) };
        value.as_text().map(Some).ok_or_else(|| self.refuse(name, "expected a string"))
    }

    fn flag(&self, name: &str) -> Result<bool, Fault> {
        let Some(value) = self.arguments.find(name) else { return Ok(false) };
        value.as_bool().ok_or_else(|| self.refuse(name, "expected a boolean"))
    }

    fn settings(&self) -> Result<QueueSettings, Fault> {
        for name in QUEUE_UNSUPPORTED {
            if self.arguments.find(name).is_some() {
                return Err(self.refuse(name, "not supported"));
            }
        }
        if let Some(kind) = self.text("x-queue-type")?
            && !matches!(kind, "classic" | "quorum")
        {
            return Err(self.refuse("x-queue-type", &format!("type '{kind}' is not supported")));
        }
        let expires_ms = self.number("x-expires", MILLISECONDS_MAX)?;
        if expires_ms == Some(0) {
            return Err(self.refuse("x-expires", "0 is not larger than 0"));
        }
        let overflow = match self.text("x-overflow")? {
            None => None,
            Some("drop-head") => Some(ReadyOverflow::DropOldest),
            Some("reject-publish") => Some(ReadyOverflow::Reject),
            Some("reject-publish-dlx") => Some(ReadyOverflow::RejectDeadLetter),
            Some(other) => return Err(self.refuse("x-overflow", &format!("'{other}' is unknown"))),
        };
        let exchange = self.text("x-dead-letter-exchange")?;
        let routing_key = self.text("x-dead-letter-routing-key")?;
        if exchange.is_none() && routing_key.is_some() {
            let why = "routing_key_but_no_dlx_defined";
            return Err(self.refuse("x-dead-letter-routing-key", why));
        }
        let dead_letter = exchange.map(|exchange| DeadLetter {
            exchange: exchange.into(),
            address: routing_key.map(|key| swap_separators(key).into()),
        });
        let quorum = self.text("x-queue-type")? == Some("quorum");
        // A negative limit is none, as in RabbitMQ 4.
        let is_unlimited =
            matches!(self.arguments.find("x-delivery-limit").and_then(FieldValue::as_integer), Some(..0));
        let limit = if is_unlimited { None } else { self.number("x-delivery-limit", u64::from(u32::MAX))? };
        let at_least_once = match self.text(STRATEGY)? {
            None | Some("at-most-once") => false,
            Some("at-least-once") => true,
            Some(other) => return Err(self.refuse(STRATEGY, &format!("'{other}' is unknown"))),
        };
        let priority_max = self.number("x-max-priority", PRIORITY_MAX.cast_unsigned())?.unwrap_or(0);
        Ok(QueueSettings {
            time_to_live_ms: self.number("x-message-ttl", MILLISECONDS_MAX)?,
            expires_ms,
            ready_max: self.number("x-max-length", u64::from(u32::MAX))?,
            ready_bytes_max: self.number("x-max-length-bytes", i64::MAX.cast_unsigned())?,
            overflow,
            dead_letter,
            returns_max: limit.map(|limit| u32::try_from(limit).unwrap_or(u32::MAX)),
            priority_max: u8::try_from(priority_max).unwrap_or(u8::MAX),
            single_active: self.flag("x-single-active-consumer")?,
            quorum,
            returns_unlimited: quorum && is_unlimited,
            at_least_once,
            consumer_timeout_ms: self.number(CONSUMER_TIMEOUT, MILLISECONDS_MAX)?,
        })
    }
}

/// The settings that a queue's arguments ask for.
pub(super) fn queue_settings(queue: &str, arguments: FieldTable<'_>) -> Result<QueueSettings, Fault> {
    QueueArguments { queue, arguments }.settings()
}

/// Refuses a dead-letter exchange that cannot exist, and a routing key that no queue takes.
pub(super) fn check_dead_letter_names(queue: &str, arguments: FieldTable<'_>) -> Result<(), Fault> {
    let arguments = QueueArguments { queue, arguments };
    for name in ["x-dead-letter-exchange", "x-dead-letter-routing-key"] {
        if arguments.text(name)?.is_some_and(|text| text.len() > SHARED_ADDRESS_BYTES_MAX) {
            return Err(arguments.refuse(name, "longer than 255 bytes"));
        }
    }
    Ok(())
}

/// Refuses to make a queue that could not keep its dead letters. RabbitMQ makes it and loses them.
pub(super) fn check_new_queue(queue: &str, settings: &QueueSettings) -> Result<(), Fault> {
    if settings.at_least_once && !(settings.quorum && settings.overflow == Some(ReadyOverflow::Reject)) {
        let why = "at-least-once needs x-queue-type quorum and x-overflow reject-publish";
        return Err(QueueArguments { queue, arguments: FieldTable::default() }.refuse(STRATEGY, why));
    }
    Ok(())
}

/// Compares a declaration with the existing queue. The widths of numbers and ignored arguments do not matter.
pub(super) fn check_queue(name: &str, wanted: &QueueOptions, existing: &QueueOptions) -> Result<(), Fault> {
    let compare = |argument: &str, wanted: Option<String>, existing: Option<String>| {
        require_same("queue", name, argument, wanted, existing)
    };
    compare("durable", shown(wanted.durable), shown(existing.durable))?;
    compare("auto_delete", shown(wanted.auto_delete), shown(existing.auto_delete))?;
    let a = &wanted.settings;
    let b = &existing.settings;
    compare("x-message-ttl", number(a.time_to_live_ms), number(b.time_to_live_ms))?;
    compare("x-expires", number(a.expires_ms), number(b.expires_ms))?;
    compare("x-max-length", number(a.ready_max), number(b.ready_max))?;
    compare("x-max-length-bytes", number(a.ready_bytes_max), number(b.ready_bytes_max))?;
    let overflow = |settings: &QueueSettings| settings.overflow.map(overflow_name).and_then(shown);
    compare("x-overflow", overflow(a), overflow(b))?;
    let exchange =
        |settings: &QueueSettings| settings.dead_letter.as_ref().and_then(|to| shown(&to.exchange));
    compare("x-dead-letter-exchange", exchange(a), exchange(b))?;
    let key = |settings: &QueueSettings| {
        let address = settings.dead_letter.as_ref().and_then(|to| to.address.as_deref());
        address.map(swap_separators).and_then(shown)
    };
    compare("x-dead-letter-routing-key", key(a), key(b))?;
    compare("x-delivery-limit", number(a.returns_max.map(u64::from)), number(b.returns_max.map(u64::from)))?;
    let priority =
        |settings: &QueueSettings| Some(settings.priority_max).filter(|max| *max > 0).and_then(shown);
    compare("x-max-priority", priority(a), priority(b))?;
    compare(CONSUMER_TIMEOUT, number(a.consumer_timeout_ms), number(b.consumer_timeout_ms))?;
    // Earlier versions accepted any strategy and kept none, and made a classic queue of every type.
    if b.quorum {
        let strategy = |settings: &QueueSettings| settings.at_least_once.then(|| "at-least-once".to_owned());
        compare(STRATEGY, strategy(a), strategy(b))?;
    }
    let single = |settings: &QueueSettings| if settings.single_active { shown(true) } else { None };
    compare("x-single-active-consumer", single(a), single(b))
}

/// Refuses the declaration in RabbitMQ's words unless the argument has its existing value.
pub(super) fn require_same(
    what: &str,
    name: &str,
    argument: &str,
    wanted: Option<String>,
    existing: Option<String>,
) -> Result<(), Fault> {
    if wanted == existing {
        return Ok(());
    }
    let (wanted, existing) = match (wanted, existing) {
        (Some(wanted), Some(existing)) => (format!("'{wanted}'"), format!("'{existing}'")),
        (wanted, existing) => {
            let alone = |value: Option<String>| {
                value.map_or_else(|| "none".into(), |value| format!("the value '{value}'"))
            };
            (alone(wanted), alone(existing))
        }
    };
    Err(Fault::precondition(format!(
        "{INEQUIVALENT} arg '{argument}' for {what} '{name}' in vhost '/': received {wanted} but \
         current is {existing}"
    )))
}

#[expect(clippy::unnecessary_wraps, reason = "it stands beside arguments that may be absent")]
fn shown(value: impl std::fmt::Display) -> Option<String> {
    Some(value.to_string())
}

fn number(value: Option<u64>) -> Option<String> {
    value.and_then(shown)
}

const fn overflow_name(overflow: ReadyOverflow) -> &'static str {
    match overflow {
        ReadyOverflow::DropOldest => "drop-head",
        ReadyOverflow::Reject => "reject-publish",
        ReadyOverflow::RejectDeadLetter => "reject-publish-dlx",
    }
}

/// The options that an exchange's type and arguments ask for.
pub(super) fn exchange_options(
    name: &str,
    kind: &str,
    arguments: FieldTable<'_>,
) -> Result<ExchangeOptions, Fault> {
    let refuse = |argument: &str, why: &str| {
        Fault::precondition(format!("invalid arg '{argument}' for exchange '{name}' in vhost '/': {why}"))
    };
    let string = |argument: &str| match arguments.find(argument) {
        None => Ok(None),
        Some(value) => value.as_text().map(Some).ok_or_else(|| refuse(argument, "expected a string")),
    };
    let delayed = kind == "x-delayed-message";
    let kind = if delayed {
        string("x-delayed-type")?.ok_or_else(|| refuse("x-delayed-type", "it must name an exchange type"))?
    } else {
        kind
    };
    let known = ExchangeKind::ALL.into_iter().find(|known| known.name() == kind);
    let kind = known.ok_or_else(|| Fault::precondition(format!("unknown exchange type '{kind}'")))?;
    let hash_on = match (string("hash-header")?, string("hash-property")?) {
        (None, None) => HashOn::Address,
        _ if kind == ExchangeKind::Random => {
            return Err(refuse("hash-header", "a random exchange hashes on nothing"));
        }
        (Some(header), None) => HashOn::Header(header.into()),
        (None, Some(property @ ("correlation_id" | "message_id" | "timestamp"))) => {
            HashOn::Property(property.into())
        }
        (None, Some(property)) => {
            return Err(refuse("hash-property", &format!("unsupported property '{property}'")));
        }
        (Some(_), Some(_)) => return Err(refuse("hash-property", "hash-header is given too")),
    };
    Ok(ExchangeOptions {
        delayed,
        alternate: string("alternate-exchange")?.map(Into::into),
        hash_on,
        arguments: Bytes::copy_from_slice(arguments.as_bytes()),
        ..ExchangeOptions::new(kind)
    })
}

fn kind_name(options: &ExchangeOptions) -> &'static str {
    if options.delayed { "x-delayed-message" } else { options.kind.name() }
}

/// Compares a declaration with the existing exchange.
pub(super) fn check_exchange(
    name: &str,
    wanted: &ExchangeOptions,
    existing: &ExchangeOptions,
) -> Result<(), Fault> {
    let compare = |argument: &str, wanted: Option<String>, existing: Option<String>| {
        require_same("exchange", name, argument, wanted, existing)
    };
    compare("type", shown(kind_name(wanted)), shown(kind_name(existing)))?;
    compare("durable", shown(wanted.durable), shown(existing.durable))?;
    compare("auto_delete", shown(wanted.auto_delete), shown(existing.auto_delete))?;
    compare("internal", shown(wanted.internal), shown(existing.internal))?;
    let alternate = |options: &ExchangeOptions| options.alternate.as_deref().and_then(shown);
    compare("alternate-exchange", alternate(wanted), alternate(existing))?;
    let header = |options: &ExchangeOptions| match &options.hash_on {
        HashOn::Header(name) => shown(name),
        HashOn::Address | HashOn::Property(_) => None,
    };
    compare("hash-header", header(wanted), header(existing))?;
    let property = |options: &ExchangeOptions| match &options.hash_on {
        HashOn::Property(name) => shown(name),
        HashOn::Address | HashOn::Header(_) => None,
    };
    compare("hash-property", property(wanted), property(existing))?;
    compare("x-delayed-type", shown(wanted.kind.name()), shown(existing.kind.name()))
}

/// Reads the arguments of a binding. `of_headers` is true when its source is a headers exchange.
pub(super) fn binding_arguments(
    arguments: FieldTable<'_>,
    of_headers: bool,
) -> Result<BindingArguments, Fault> {
    let mut binding = BindingArguments { encoded: in_order(arguments), headers: HeaderMatch::default() };
    if !of_headers {
        return Ok(binding);
    }
    let (any, with_x) = match arguments.find("x-match").map(|value| (value, value.as_text())) {
        None | Some((_, Some("all"))) => (false, false),
        Some((_, Some("any"))) => (true, false),
        Some((_, Some("all-with-x"))) => (false, true),
        Some((_, Some("any-with-x"))) => (true, true),
        Some((value, _)) => {
            return Err(Fault::precondition(format!(
                "Invalid x-match field value {}; expected all, any, all-with-x, or any-with-x",
                value.as_text().map_or_else(|| "that is no string".into(), |text| format!("'{text}'"))
            )));
        }
    };
    binding.headers.any = any;
    for (name, value) in arguments.iter() {
        let Some(name) = name.as_str().filter(|name| *name != "x-match") else { continue };
        if with_x || !name.starts_with("x-") {
            binding.headers.entries.push((name.into(), neutral(value)));
        }
    }
    Ok(binding)
}

/// Encodes a table with its entries sorted by name. Bindings are told apart by their arguments, whose order
/// must not matter.
pub(super) fn in_order(arguments: FieldTable<'_>) -> Bytes {
    let as_it_came = || Bytes::copy_from_slice(arguments.as_bytes());
    let named = |(name, value): (ShortString<'_>, _)| Some((name.as_str()?.to_owned(), value));
    let Some(mut entries) = arguments.iter().map(named).collect::<Option<Vec<_>>>() else {
        return as_it_came();
    };
    entries.compact_sort_by(|(a, _), (b, _)| a.cmp(b));
    let mut ordered = FieldTableBuilder::new();
    for (name, value) in entries {
        if ordered.push(&name, value).is_err() {
            return as_it_came();
        }
    }
    Bytes::copy_from_slice(ordered.table().as_bytes())
}

/// A value as exchanges compare it.
#[must_use]
pub fn neutral(value: FieldValue<'_>) -> Value {
    match value {
        FieldValue::Void => Value::Void,
        FieldValue::Boolean(value) => Value::Bool(value),
        FieldValue::Float(value) => Value::Float(f64::from(value)),
        FieldValue::Double(value) => Value::Float(value),
        FieldValue::LongString(bytes) | FieldValue::ByteArray(bytes) => Value::Bytes(bytes.into()),
        FieldValue::Timestamp(seconds) => Value::Other(seconds.to_be_bytes().into()),
        FieldValue::Decimal { scale, value } => {
            let [a, b, c, d] = value.to_be_bytes();
            Value::Other([scale, a, b, c, d].into())
        }
        FieldValue::Array(array) => Value::Other(array.as_bytes().into()),
        FieldValue::Table(table) => Value::Other(table.as_bytes().into()),
        FieldValue::ShortShortInt(_)
        | FieldValue::ShortShortUint(_)
        | FieldValue::ShortInt(_)
        | FieldValue::ShortUint(_)
        | FieldValue::LongInt(_)
        | FieldValue::LongUint(_)
        | FieldValue::LongLongInt(_) => Value::Integer(value.as_integer().unwrap_or_default()),
    }
}

/// A consumer's priority, which is the only argument that a consumer of a queue can have.
pub(super) fn consumer_priority(arguments: FieldTable<'_>) -> Result<i32, Fault> {
    if arguments.find(CONSUMER_TIMEOUT).is_some() {
        return Err(Fault::precondition(format!(
            "invalid arg '{CONSUMER_TIMEOUT}' of a consumer: declare the queue with it"
        )));
    }
    let Some(value) = arguments.find("x-priority") else { return Ok(0) };
    let malformed = || Fault::precondition("invalid arg 'x-priority' of a consumer: expected an integer");
    value.as_integer().and_then(|priority| i32::try_from(priority).ok()).ok_or_else(malformed)
}
