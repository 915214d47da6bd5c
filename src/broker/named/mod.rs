//! Named queues, as AMQP has them: declarations and their records, consumers, dead letters.

pub(super) mod consumers;
pub(super) mod dead_letters;
pub(super) mod records;
pub(super) mod spool;
pub(super) mod topology;
