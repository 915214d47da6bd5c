//! Charges the memory that a query holds to an account, which the query's [`Source`](super::Source) keeps.

use std::rc::Rc;

use crate::query::QueryError;

/// The memory account of one query.
pub trait Account {
    /// Adds bytes without which the query cannot go on. It may wait until other queries have room to give.
    ///
    /// # Errors
    /// Why the query is to end.
    fn take(&self, bytes: usize) -> Result<(), QueryError>;

    /// Adds bytes that only make the query faster, if they are to spare.
    fn take_spare(&self, bytes: usize) -> bool;

    fn give_back(&self, bytes: usize);
}

/// The bytes of one structure of a query. Dropping the charge gives them back. The default has no account and
/// no limit.
#[derive(Default)]
pub struct Charge {
    account: Option<Rc<dyn Account>>,
    bytes: usize,
}

impl Charge {
    /// A charge of no bytes so far.
    #[must_use]
    pub fn to(account: Rc<dyn Account>) -> Self {
        Self { account: Some(account), bytes: 0 }
    }

    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Says how large the structure is now.
    ///
    /// # Errors
    /// See [`Account::take`].
    pub fn set(&mut self, bytes: usize) -> Result<(), QueryError> {
        if bytes > self.bytes
            && let Some(account) = &self.account
        {
            account.take(bytes - self.bytes)?;
        }
        self.record(bytes);
        Ok(())
    }

    /// Asks whether the structure may be this large, which it need not be.
    pub fn try_set(&mut self, bytes: usize) -> bool {
        let is_granted = bytes <= self.bytes
            || self.account.as_ref().is_none_or(|account| account.take_spare(bytes - self.bytes));
        if is_granted {
            self.record(bytes);
        }
        is_granted
    }

    fn record(&mut self, bytes: usize) {
        if bytes < self.bytes
            && let Some(account) = &self.account
        {
            account.give_back(self.bytes - bytes);
        }
        self.bytes = bytes;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.record(0);
    }
}
