//! The memory of the values of one series of an answer, which are computed before the first is written.

use gatewayd_series::{Charge, ExactTime, Value};

use super::windows::Row;
use super::{Error, refuse};

/// Memory of these values, texts included.
const BYTES_MAX: usize = 32 << 20;

/// Counts the memory that the values of one series take, and charges it to the query.
pub(super) struct MemoryBudget {
    bytes: usize,
    /// What is held beside the values. It is charged, but the limit of a series does not count it.
    overhead_bytes: usize,
    charge: Charge,
    /// Why the charge was refused. Callers stop at the first refusal, and ask again for the reason.
    refusal: Option<String>,
}

impl MemoryBudget {
    pub const fn new(charge: Charge) -> Self {
        Self { bytes: 0, overhead_bytes: 0, charge, refusal: None }
    }

    pub fn take(&mut self, row: &[Option<Value>]) {
        self.bytes += row_bytes(row);
    }

    /// Counts a value with its time.
    pub fn take_point(&mut self, value: &Value) {
        self.bytes += size_of::<ExactTime>() + value.bytes();
    }

    pub const fn set_overhead(&mut self, bytes: usize) {
        self.overhead_bytes = bytes;
    }

    /// Charges what was counted, which may mean waiting for other queries.
    pub fn check(&mut self) -> Result<(), Error> {
        if self.bytes > BYTES_MAX {
            return refuse(format!("a series has more than {} MiB; ask for fewer rows", BYTES_MAX >> 20));
        }
        if self.refusal.is_none() {
            self.refusal = self.charge.set(self.bytes + self.overhead_bytes).err().map(|why| why.to_string());
        }
        self.refusal.clone().map_or(Ok(()), refuse)
    }
}

fn row_bytes(row: &[Option<Value>]) -> usize {
    size_of::<Row>()
        + row.iter().map(|value| value.as_ref().map_or(size_of::<Value>(), Value::bytes)).sum::<usize>()
}
