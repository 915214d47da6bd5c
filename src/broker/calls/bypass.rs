//! The calls of a bridge about the messages that it forwards only while it is connected.

use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::time::Now;

use crate::Broker;
use crate::ledger::held::Held;
use crate::queue::spool::SpoolIndex;

/// Leads some of a spool's topics past it. It is a trait so that the frozen library does not gain these calls.
pub trait SpoolBypass {
    /// Messages that match one of `filters` do not enter the spool from now on.
    fn set_bypass_filters(&mut self, spool: SpoolIndex, filters: Vec<Box<str>>);

    /// A closed bypass takes no messages, and closing it drops those that wait.
    fn set_bypass_open(&mut self, spool: SpoolIndex, is_open: bool);

    /// Takes the next message that has waited no longer than `age_max`. It has a serial number, and needs no settlement.
    fn take_from_bypass(&mut self, now: Now, spool: SpoolIndex, age_max: Duration) -> Option<Rc<Held>>;

    /// The number of messages that have matched since the start and no longer wait, whether taken or dropped.
    fn passed_bypass(&self, spool: SpoolIndex) -> u64;
}

impl SpoolBypass for Broker {
    fn set_bypass_filters(&mut self, spool: SpoolIndex, filters: Vec<Box<str>>) {
        self.queues.spool_mut(spool).bypass.filters = filters;
    }

    fn set_bypass_open(&mut self, spool: SpoolIndex, is_open: bool) {
        let bypass = &mut self.queues.spool_mut(spool).bypass;
        if is_open {
            bypass.is_open = true;
        } else {
            bypass.close();
        }
    }

    fn take_from_bypass(&mut self, now: Now, spool: SpoolIndex, age_max: Duration) -> Option<Rc<Held>> {
        self.queues.spool_mut(spool).bypass.take(now.mono, age_max)
    }

    fn passed_bypass(&self, spool: SpoolIndex) -> u64 {
        let bypass = &self.queues.spool(spool).bypass;
        bypass.offered - bypass.waiting()
    }
}
