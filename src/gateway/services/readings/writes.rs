//! Writes of line protocol: each is a message on `influx/DATABASE`, which the collection of that name takes.

use gatewayd_auth::Identity;
use gatewayd_base::message::Assurance;
use gatewayd_base::time::Now;
use gatewayd_ingest::DATABASE_TOPICS;
use gatewayd_series::UNCONFIGURED_MAX;

use super::collections::bounds;
use crate::{DirectPublish, Gateway, PublishRefused, Ticket};

/// Bytes of lines that wait for a flush. In memory their readings take several times as much.
const WAITING_BYTES_MAX: u64 = 1 << 20;
/// The most bytes that a message is charged beyond its body.
const OVERHEAD_BYTES: u64 = 1 << 10;

impl Gateway {
    /// Checks the right to write to a database, before the write creates its collection.
    ///
    /// # Errors
    /// The ACL does not let the user publish to the database's topic.
    pub fn may_write_lines(
        &mut self,
        now: Now,
        database: &str,
        user_name: Option<&str>,
    ) -> Result<(), PublishRefused> {
        let client = Identity { username: user_name, client_identifier: "" };
        if self.rights(now, client).may_publish(&format!("{DATABASE_TOPICS}{database}")) {
            Ok(())
        } else {
            Err(PublishRefused::NotAllowed)
        }
    }

    /// Bytes of a message of lines that fits any collection.
    #[must_use]
    pub fn lines_bytes_max(&self) -> usize {
        let collections = self.broker.collections().count().max(UNCONFIGURED_MAX);
        let half = bounds(self.broker.flash_quota_bytes(), collections).bytes_max / 2;
        usize::try_from(half).unwrap_or(usize::MAX).min(self.message_bytes_max())
    }

    /// Publishes lines for a collection, as [`Gateway::publish`] does.
    ///
    /// # Errors
    /// Also [`PublishRefused::Congested`] while the collection has no room: a write never pushes out what was
    /// acknowledged.
    pub fn write_lines(
        &mut self,
        now: Now,
        database: &str,
        user_name: Option<&str>,
        lines: &str,
    ) -> Result<Ticket, PublishRefused> {
        let topic = format!("{DATABASE_TOPICS}{database}");
        self.services.readings.retain(&self.broker);
        let unconfigured = bounds(self.broker.flash_quota_bytes(), UNCONFIGURED_MAX);
        let (index, bounds) = self.broker.bind_collection(now, database, &topic, unconfigured);
        let (messages, bytes, _) = self.broker.unsettled_readings(index);
        let fits =
            messages < bounds.messages_max && bytes + lines.len() as u64 + OVERHEAD_BYTES <= bounds.bytes_max;
        if !fits || bytes > WAITING_BYTES_MAX {
            let readings = &mut self.services.readings;
            readings.wanted |= readings.flushing.is_none();
            return Err(PublishRefused::Congested);
        }
        let body = lines.as_bytes();
        let assurance = Assurance::AtLeastOnce;
        self.publish(
            now,
            DirectPublish { user_name, topic: &topic, body, assurance, ..DirectPublish::default() },
        )
    }
}
