//! A queue that has ended may still have messages for others that must be read first: dead letters, or those of a
//! shared subscription. It then stays until they have left, also across a restart. Its name is free at once.

use gatewayd_base::ids::QueueId;

use super::Queue;

/// Why a queue has ended, which decides whether its messages count as lost.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Ending {
    /// At the wish of a client or of an operator.
    Discarded,
    Expired,
}

impl Queue {
    pub const fn has_ended(&self) -> bool {
        self.ending.is_some()
    }

    /// The name in the queue's record. That of an ended queue is made of a zero byte, `d` or `e`
    /// for its [`Ending`], its id, a slash, and its own name.
    pub fn recorded_name(&self) -> Box<str> {
        self.ending.map_or_else(
            || self.name.clone(),
            |ending| format!("{}{}", mark(ending, self.id), self.name).into(),
        )
    }
}

/// The name of the queue `id` in its recorded name, and how that queue has ended.
pub(crate) fn read_name(name: &str, id: QueueId) -> (&str, Option<Ending>) {
    let marked = |ending| Some((name.strip_prefix(&mark(ending, id))?, Some(ending)));
    marked(Ending::Discarded).or_else(|| marked(Ending::Expired)).unwrap_or((name, None))
}

fn mark(ending: Ending, id: QueueId) -> String {
    format!("\0{}{}/", if ending == Ending::Expired { 'e' } else { 'd' }, id.0)
}
