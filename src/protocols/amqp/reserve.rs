//! The memory that connections may hold outside the broker, each and all together: incomplete messages,
//! transactions, unread responses, consumers.

use std::cell::Cell;
use std::rc::Rc;

/// The bound of one connection, unless the largest message needs more.
const RESERVE_BYTES_MAX: usize = 32 << 20;
/// Room beside the body of the largest message.
const SPARE_BYTES: usize = 1 << 20;
/// A connection may hold so much whatever the others hold, so that they cannot keep it from ordinary work.
const ASSURED_BYTES: usize = 64 << 10;

/// The bytes that all connections hold, and the bounds.
#[derive(Debug)]
pub struct ReservePool {
    bytes: Cell<usize>,
    bytes_max: Cell<usize>,
    connection_bytes_max: Cell<usize>,
}

impl Default for ReservePool {
    fn default() -> Self {
        Self {
            bytes: Cell::new(0),
            bytes_max: Cell::new(RESERVE_BYTES_MAX),
            connection_bytes_max: Cell::new(RESERVE_BYTES_MAX),
        }
    }
}

impl ReservePool {
    /// All together may hold `memory_max`, and at least what one may.
    pub fn set_bounds(&self, memory_max: u64, message_bytes_max: u64) {
        let size = |bytes| usize::try_from(bytes).unwrap_or(usize::MAX);
        let connection_bytes_max = RESERVE_BYTES_MAX.max(size(message_bytes_max).saturating_add(SPARE_BYTES));
        self.connection_bytes_max.set(connection_bytes_max);
        self.bytes_max.set(connection_bytes_max.max(size(memory_max)));
    }
}

#[derive(Debug, Default)]
struct Account {
    bytes: Cell<usize>,
    pool: Rc<ReservePool>,
}

/// The bytes that a connection holds.
#[derive(Debug, Default)]
pub struct Reserve(Rc<Account>);

impl Reserve {
    pub(crate) fn in_pool(pool: &Rc<ReservePool>) -> Self {
        Self(Rc::new(Account { bytes: Cell::new(0), pool: Rc::clone(pool) }))
    }

    /// Reserves `bytes`. Returns `None` when the connection, or all together, would hold too much.
    #[must_use]
    pub fn take(&self, bytes: usize) -> Option<Reserved> {
        let mut reserved = Reserved { bytes: 0, account: Rc::clone(&self.0) };
        reserved.grow(bytes).map(|()| reserved)
    }
}

/// A share of a [`Reserve`]; given back when it is dropped.
#[derive(Debug)]
pub struct Reserved {
    bytes: usize,
    account: Rc<Account>,
}

impl Reserved {
    /// Reserves `bytes` more. Returns `None` when the connection, or all together, would hold too much.
    pub fn grow(&mut self, bytes: usize) -> Option<()> {
        let pool = &self.account.pool;
        let own = self.account.bytes.get().checked_add(bytes)?;
        let all = pool.bytes.get().checked_add(bytes)?;
        if own > ASSURED_BYTES && (own > pool.connection_bytes_max.get() || all > pool.bytes_max.get()) {
            return None;
        }
        self.account.bytes.set(own);
        pool.bytes.set(all);
        self.bytes += bytes;
        Some(())
    }
}

impl Drop for Reserved {
    fn drop(&mut self) {
        for total in [&self.account.bytes, &self.account.pool.bytes] {
            total.set(total.get() - self.bytes);
        }
    }
}
