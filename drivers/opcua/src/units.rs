//! Finds the units of fields in their nodes' property `EngineeringUnits` (OPC 10000-8).

use std::time::{Duration, Instant};

use opcua_types::{EUInformation, StatusCode, Variant};

use crate::failure::{Failure, excerpt};
use crate::poll::{self, Field};
use crate::session::Session;
use crate::{locate, value};

/// One pass over the fields, spread over several readings if the server is slow.
pub struct UnitSearch {
    next_field: usize,
    nodes_per_request: usize,
    /// Fields and their units that the gateway has not been told yet.
    pub found: Vec<(String, String)>,
}

impl UnitSearch {
    pub fn new() -> Self {
        Self { next_field: 0, nodes_per_request: NODES_PER_REQUEST_MAX, found: Vec::new() }
    }

    pub async fn advance(&mut self, session: &mut Session, fields: &[Field]) {
        let started = Instant::now();
        while self.next_field < fields.len() && started.elapsed() < TURN && session.channel.is_open() {
            let rest = &fields[self.next_field..];
            let batch = &rest[..rest.len().min(self.nodes_per_request).min(session.nodes_per_read)];
            match look_up(session, batch).await {
                // A program was loaded meanwhile.
                Ok(None) => return,
                Err(failure)
                    if (failure.status == StatusCode::BadTooManyOperations || failure.is_malformed())
                        && batch.len() > 1 =>
                {
                    self.nodes_per_request = batch.len() / 2;
                }
                // Readings matter more than units, so a request that has failed is not repeated.
                units => {
                    self.found.extend(units.ok().flatten().unwrap_or_default());
                    self.next_field += batch.len();
                    self.nodes_per_request = NODES_PER_REQUEST_MAX.min(2 * batch.len());
                }
            }
        }
    }
}

async fn look_up(session: &mut Session, fields: &[Field]) -> Result<Option<Vec<(String, String)>>, Failure> {
    let (addresses, property) = (poll::addresses(fields), ["EngineeringUnits".into()]);
    let located = locate::descendants(session, &addresses, &property).await?;

    let (mut names, mut properties) = (Vec::new(), Vec::new());
    for (field, node) in fields.iter().zip(&located) {
        if let Ok(node) = node {
            names.push(field.name.clone());
            properties.push(node.clone().into());
        }
    }
    if properties.is_empty() {
        return Ok(Some(Vec::new()));
    }

    let values = session.read(properties).await?;
    if locate::descendants(session, &addresses, &property).await? != located {
        return Ok(None);
    }

    let units = names.into_iter().zip(values).filter_map(|(name, data)| {
        let Ok(Variant::ExtensionObject(unit)) = value::good(data) else { return None };
        let unit = excerpt(unit.inner_as::<EUInformation>()?.display_name.text.as_ref());
        (1..=UNIT_CHARACTERS_MAX).contains(&unit.chars().count()).then_some((name, unit))
    });
    Ok(Some(units.collect()))
}

const NODES_PER_REQUEST_MAX: usize = 100;
/// The gateway would report a longer unit as a fault of the driver.
const UNIT_CHARACTERS_MAX: usize = 16;
/// No further request starts once a reading has waited this long.
const TURN: Duration = Duration::from_millis(250);
