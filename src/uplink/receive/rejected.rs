//! Counts the inbound messages that this gateway rejects.

use std::collections::BTreeMap;

use gatewayd_base::time::Mono;

use super::Rejection;
use crate::context::UplinkContext;
use crate::context::discards::{Cases, DiscardKind, Discards};

/// The inbound messages that were rejected lately.
#[derive(Debug, Default)]
pub(crate) struct Rejected(BTreeMap<Rejection, Cases>);

impl Rejected {
    pub fn add(&mut self, context: &mut UplinkContext<'_>, rejection: Rejection) {
        let cases = self.0.entry(rejection).or_default();
        cases.add(context.now.mono, 1);
        if cases.count == 1
            && let Some(discards) = self.explain(context.now.mono)
        {
            discards.log(context);
        }
    }

    pub fn explain(&self, now: Mono) -> Option<Discards> {
        let mut reasons = Vec::new();
        let mut advice = Vec::new();
        for (rejection, cases) in self.0.iter().filter(|(_, cases)| now < cases.until) {
            let (reason, remedy) = rejection.explain();
            reasons.push(format!("{} {reason}", cases.count));
            advice.push(remedy);
        }
        (!reasons.is_empty()).then(|| Discards {
            kind: DiscardKind::Rejected,
            reason: format!("inbound messages were rejected: {}", reasons.join(", ")),
            advice: advice.join("; "),
        })
    }
}
