//! Named queues, as AMQP has them: declarations and their records, consumers, dead letters.

pub(crate) mod consumers;
pub(crate) mod dead_letters;
pub(crate) mod delivery;
pub(crate) mod records;
pub(crate) mod spool;
mod sweep;
pub(crate) mod topology;
