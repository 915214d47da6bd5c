//! Reads a list of nodes in as few requests as the server allows. A node that fails costs only its own field.

use std::time::{Duration, Instant};

use opcua_types::{DataValue, NodeId, StatusCode, Variant};

use crate::address::Address;
use crate::failure::{Failure, status_name};
use crate::locate::{self, Located};
use crate::session::Session;
use crate::value::{self, TOO_LARGE};

/// A node, and what earlier reads have shown about it. This outlasts a session, since a bad node may end one.
pub struct Field {
    pub name: String,
    pub address: Address,
    /// The node is the first of its request, because a longer request has failed.
    starts_request: bool,
    /// The same, but only until the search for a malformed value has ended.
    divides_search: bool,
    /// The node's last value was malformed, so it is read alone.
    is_malformed: bool,
    /// The node fails even alone: until when it is left out, and why.
    pause: Option<(Instant, String)>,
}

/// A field's value as JSON text, or its entry in `_errors`.
pub type Outcome = Result<String, String>;

impl Field {
    pub fn new(name: String, address: Address) -> Self {
        Self { name, address, starts_request: false, divides_search: false, is_malformed: false, pause: None }
    }
}

/// The outcome of each field, in their order.
pub async fn read(session: &mut Session, fields: &mut [Field]) -> Result<Vec<Outcome>, Failure> {
    for _ in 0..locate::ATTEMPTS {
        let nodes = locate::nodes(session, &addresses(fields)).await?;
        let outcomes = read_once(session, fields, &nodes).await?;
        if locate::are_unchanged(session, &addresses(fields), &nodes).await? {
            return Ok(outcomes);
        }
    }
    Err(locate::keeps_changing())
}

pub fn addresses(fields: &[Field]) -> Vec<&Address> {
    fields.iter().map(|field| &field.address).collect()
}

async fn read_once(
    session: &mut Session,
    fields: &mut [Field],
    nodes: &[Located],
) -> Result<Vec<Outcome>, Failure> {
    let now = Instant::now();
    let mut outcomes = vec![Err(String::new()); fields.len()];
    let mut slots = Vec::new();
    for ((field, node), outcome) in fields.iter_mut().zip(nodes).zip(&mut outcomes) {
        match (node, &field.pause) {
            (Err(why), _) => *outcome = Err(why.clone()),
            (_, Some((until, why))) if now < *until => *outcome = Err(why.clone()),
            (Ok(node), _) => slots.push(Slot { field, node, outcome }),
        }
    }
    // Malformed values come last, so that the others stay together.
    slots.sort_by_key(|slot| slot.field.is_malformed);

    let mut room_bytes = LONG_VALUES_BYTES_MAX;
    let mut rest = slots.as_mut_slice();
    while !rest.is_empty() {
        let followers = rest
            .iter()
            .take(session.nodes_per_read)
            .skip(1)
            .take_while(|Slot { field, .. }| {
                !(field.starts_request || field.divides_search || field.is_malformed)
            })
            .count();
        let batch = &mut rest[..=followers];
        let done = match session.read(batch.iter().map(|slot| slot.node.clone().into()).collect()).await {
            Ok(values) => store(batch, values, &mut room_bytes),
            Err(failure) => narrow(session, batch, failure)?,
        };
        rest = &mut rest[done..];
    }

    for field in fields {
        field.divides_search = false;
    }
    Ok(outcomes)
}

struct Slot<'a> {
    field: &'a mut Field,
    node: &'a NodeId,
    outcome: &'a mut Outcome,
}

/// Returns how many of the batch's fields are done.
fn store(batch: &mut [Slot<'_>], mut values: Vec<DataValue>, room_bytes: &mut usize) -> usize {
    // The library does not consume the dimensions of an empty array, and would take them for the next nodes'
    // values. So those are read again, and from now on in a request of their own.
    let is_empty_array =
        |data: &DataValue| matches!(&data.value, Some(Variant::Array(array)) if array.values.is_empty());
    if let Some(index) = values.iter().position(is_empty_array)
        && let Some(next) = batch.get_mut(index + 1)
    {
        next.field.starts_request = true;
        values.truncate(index + 1);
    }

    let done = values.len();
    for (slot, data) in batch.iter_mut().zip(values) {
        slot.field.is_malformed = false;
        *slot.outcome = value::of_field(data).and_then(|value| {
            let text = value.to_string();
            if text.len() > SHORT_VALUE_BYTES_MAX {
                *room_bytes = room_bytes.checked_sub(text.len()).ok_or(TOO_LARGE)?;
            }
            Ok(text)
        });
    }
    done
}

/// Halves a batch that has failed for its size or content, and returns how many of its fields are done.
fn narrow(session: &mut Session, batch: &mut [Slot<'_>], failure: Failure) -> Result<usize, Failure> {
    let why = match failure.status {
        StatusCode::BadTooManyOperations if batch.len() > 1 => {
            session.nodes_per_read = batch.len() / 2;
            return Ok(0);
        }
        _ if failure.is_too_large() => TOO_LARGE.to_owned(),
        _ if failure.is_malformed() => status_name(failure.status),
        _ => return Err(failure),
    };

    // A text may be valid again in the next cycle, and trying costs only a small request.
    let is_cheap = failure.is_malformed() && session.channel.is_open();
    let done = if let [slot] = batch {
        slot.field.is_malformed = is_cheap;
        slot.field.pause = (!is_cheap).then(|| (Instant::now() + PAUSE, why.clone()));
        *slot.outcome = Err(why);
        1
    } else {
        let middle = &mut batch[batch.len() / 2].field;
        if is_cheap {
            middle.divides_search = true;
        } else {
            middle.starts_request = true;
        }
        0
    };

    // If the node has cost the connection, the search goes on in the next session.
    if session.channel.is_open() { Ok(done) } else { Err(failure) }
}

/// Long values share this much memory, and never crowd out short ones.
const LONG_VALUES_BYTES_MAX: usize = 1 << 20;
const SHORT_VALUE_BYTES_MAX: usize = 256;
const PAUSE: Duration = Duration::from_secs(300);
