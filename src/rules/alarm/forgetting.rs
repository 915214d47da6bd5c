//! The last message on the topic of an open alarm that is no longer watched there.

use bytes::Bytes;
use gatewayd_documents::json::Object;
use gatewayd_series::Origin;

use super::watch::Watch;
use crate::step::{Moment, Output};

impl Watch {
    /// The messages with which a series ends.
    pub(crate) fn last_messages(
        &self,
        rule: &str,
        origin: &Origin,
        now: Moment,
    ) -> impl Iterator<Item = Output> + use<> {
        self.forgotten(rule, origin, now, "").into_iter().chain(self.deletion(rule, origin, now))
    }

    /// The message `forgotten`, if subscribers believe the alarm to be open. It goes before the deletion of the
    /// retained message, which a pager never sees. `remark` ends its sentence.
    pub(super) fn forgotten(&self, rule: &str, origin: &Origin, now: Moment, remark: &str) -> Option<Output> {
        let change = self.deletion(rule, origin, now).filter(|_| self.told.is_open)?.change?;
        let mut object = Object::default();
        object.string("rule", rule);
        object.string("topic", &origin.topic);
        if !origin.tags.is_empty() {
            crate::put_tags(object.member("tags"), origin);
        }
        object.string("state", &change.state);
        object.string("was", &change.was);
        object.integer("since", change.since_ms);
        object.integer("time", change.time_ms);
        if change.estimated {
            object.raw("estimated", "true");
        }
        object.integer("sequence", self.change.sequence + 1);
        object.string("text", &format!("{}{remark}", change.text));
        Some(Output { payload: Bytes::from(object.end()), time_ms: change.time_ms, ..self.empty_message() })
    }
}
