//! Finds the units of fields in their nodes' property `EngineeringUnits` (OPC 10000-8).

use std::time::{Duration, Instant};

use opcua_core::ResponseMessage;
use opcua_types::{
    BrowsePath, EUInformation, NodeId, ReferenceTypeId, RelativePath, RelativePathElement, StatusCode,
    TranslateBrowsePathsToNodeIdsRequest, Variant,
};

use crate::failure::{Failure, excerpt};
use crate::poll::Field;
use crate::session::Session;
use crate::value;

/// One pass over the fields, spread over several readings if the server is slow.
pub struct UnitSearch {
    next_field: usize,
    nodes_per_request: usize,
    /// Fields and their units that the gateway has not been told yet.
    pub found: Vec<(String, String)>,
}

impl UnitSearch {
    pub fn new() -> Self {
        Self { next_field: 0, nodes_per_request: 100, found: Vec::new() }
    }

    pub async fn advance(&mut self, session: &mut Session, fields: &[Field]) {
        let started = Instant::now();
        while self.next_field < fields.len() && started.elapsed() < TURN && session.channel.is_open() {
            let rest = &fields[self.next_field..];
            let batch = &rest[..rest.len().min(self.nodes_per_request).min(session.nodes_per_read)];
            match look_up(session, batch).await {
                Err(failure) if failure.status == StatusCode::BadTooManyOperations && batch.len() > 1 => {
                    self.nodes_per_request = batch.len() / 2;
                }
                // Readings matter more than units, so a request that has failed is not repeated.
                units => {
                    self.found.extend(units.unwrap_or_default());
                    self.next_field += batch.len();
                }
            }
        }
    }
}

async fn look_up(session: &mut Session, fields: &[Field]) -> Result<Vec<(String, String)>, Failure> {
    let paths = fields
        .iter()
        .map(|field| path_to_unit(field.address.resolve(&session.namespaces).unwrap_or_default()));
    let request = TranslateBrowsePathsToNodeIdsRequest {
        request_header: session.channel.header(),
        browse_paths: Some(paths.collect()),
    };
    let ResponseMessage::TranslateBrowsePathsToNodeIds(response) = session.channel.send(request).await?
    else {
        return Err(Failure::unexpected_answer());
    };

    let (mut names, mut properties) = (Vec::new(), Vec::new());
    for (field, result) in fields.iter().zip(response.results.unwrap_or_default()) {
        if let Some(target) = result.targets.into_iter().flatten().next() {
            names.push(field.name.clone());
            properties.push(target.target_id.node_id.into());
        }
    }
    if properties.is_empty() {
        return Ok(Vec::new());
    }

    let units = names.into_iter().zip(session.read(properties).await?).filter_map(|(name, data)| {
        let Ok(Variant::ExtensionObject(unit)) = value::good(data) else { return None };
        let unit = excerpt(unit.inner_as::<EUInformation>()?.display_name.text.as_ref());
        (1..=UNIT_CHARACTERS_MAX).contains(&unit.chars().count()).then_some((name, unit))
    });
    Ok(units.collect())
}

fn path_to_unit(starting_node: NodeId) -> BrowsePath {
    let step = RelativePathElement {
        reference_type_id: ReferenceTypeId::HasProperty.into(),
        is_inverse: false,
        include_subtypes: true,
        target_name: "EngineeringUnits".into(),
    };
    BrowsePath { starting_node, relative_path: RelativePath { elements: Some(vec![step]) } }
}

/// The gateway would report a longer unit as a fault of the driver.
const UNIT_CHARACTERS_MAX: usize = 16;
/// No further request starts once a reading has waited this long.
const TURN: Duration = Duration::from_millis(250);
