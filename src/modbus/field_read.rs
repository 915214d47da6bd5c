//! The two ways in which a write reads its field: alone, or as the poll does. Some devices give their coils or
//! registers only together.

use std::rc::Rc;

use crate::plan::{Plan, Slot};
use crate::poll::{Poll, Unit};
use crate::requests::Requests;
use crate::visit::{Liveness, Visit};

#[derive(Debug)]
pub(crate) struct FieldRead {
    pub plan: Rc<Plan>,
    /// The position of the field in the plan.
    pub slot: usize,
    requests: Requests,
}

impl FieldRead {
    /// Reads the field, and those that its `when` and the table's `expect` need.
    pub fn alone(poll: &Poll, field: &str) -> Option<Self> {
        let plan = Rc::new(Plan::for_field(&poll.config, field)?);
        let slot = plan.slots.iter().position(|slot| slot.name == field)?;
        Some(Self { requests: Requests::new(&plan), plan, slot })
    }

    /// Reads the same fields with the poll's requests. `None` if those cover nothing else.
    pub fn as_polled(&self, poll: &Poll, unit: &Unit) -> Option<Self> {
        let plan = Rc::clone(&poll.plan);
        let is_needed = |slot: &Slot| self.plan.slots.iter().any(|own| own.name == slot.name);
        let mut requests = unit.requests.clone();
        requests.reads.retain(|read| plan.slots[read.span.clone()].iter().any(is_needed));

        let covered: usize = requests.reads.iter().map(|read| read.span.len()).sum();
        let slot = plan.slots.iter().position(|slot| slot.name == self.slot().name)?;
        (covered > self.plan.slots.len()).then_some(Self { plan, slot, requests })
    }

    pub fn slot(&self) -> &Slot {
        &self.plan.slots[self.slot]
    }

    pub fn begin(&self, unit: u8) -> Visit {
        Visit::new(&self.plan, unit, &self.requests, Liveness::default())
    }
}
