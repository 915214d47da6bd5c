//! Takes the points out of a write whose measurement has another retention policy.

use super::error::ApiError;
use crate::core::Core;
use crate::spawn::spawn_blocking;
use crate::stores::running_query::JobOwner;
use gatewayd_gateway::policy_key;
use gatewayd_influx::stored_measurements;
use gatewayd_influx::write::Batch;

/// Claims the batch's measurements for `policy`. Returns the points that may be stored, and why the others may not.
pub(super) async fn without_conflicts(
    core: &Core,
    database: &str,
    policy: &str,
    batch: Batch,
) -> Result<(Batch, Option<String>), ApiError> {
    if batch.messages.is_empty()
        || core.with_gateway(|gateway, now| gateway.claim_database(now, database, policy))
    {
        return Ok((batch, None));
    }
    let listed = spawn_blocking(move || (batch.measurements(policy_key), batch));
    let (measurements, batch) = listed.await.map_err(ApiError::unavailable)?;
    let foreign = core.gateway().foreign_measurements(database, policy, &measurements);
    if foreign.is_empty() {
        return Ok((batch, None));
    }

    let name = database.to_owned();
    let stored =
        core.series().compute(JobOwner::Client, move |source| stored_measurements(source, &name, policy_key));
    if let Some(stored) = stored.await? {
        core.with_gateway(|gateway, now| {
            gateway.claim_measurements(now, (database, policy), &foreign, &stored)
        });
    }
    let conflicts = core.gateway().foreign_measurements(database, policy, &measurements);
    let Some((measurement, known)) = conflicts.first_key_value() else { return Ok((batch, None)) };

    let why = format!(
        "measurement '{measurement}' of database '{database}' has the retention policy '{known}', whose points those of \
         '{}' would overwrite; write to '{known}', or to another database",
        policy_key(policy)
    );
    let filtered = spawn_blocking(move || {
        (batch.without_measurements(&why, |name| conflicts.contains_key(policy_key(name))), Some(why))
    });
    filtered.await.map_err(ApiError::unavailable)
}
