//! The readings that rules miss when a collection is full during an outage.

use gatewayd_base::time::Now;
use gatewayd_broker::{Broker, LossReason};

use crate::Rules;
use crate::turn::receipt_name;

/// True when the rules of a collection have evaluated all its readings before this offset.
#[must_use]
pub fn has_evaluated(rules: &Rules, collection: &str, offset: u64) -> bool {
    !rules.readers.iter().any(|reader| *reader.collection == *collection && reader.is_before(offset))
}

/// A collection has refused a message. Each rule that takes its topic gets a receipt.
pub fn report_refused(rules: &Rules, now: Now, broker: &mut Broker, collection: &str, topic: &str) {
    for (reader, rule) in rules.rules() {
        if *reader.collection == *collection && rule.plan.takes_topic(topic) {
            broker.report_service_loss(now, &receipt_name(&rule.plan.name), LossReason::QueueBound, 0);
        }
    }
}
