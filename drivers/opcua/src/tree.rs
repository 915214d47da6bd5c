//! Walks a server's address space, and finds its variables.

use std::collections::{HashSet, VecDeque};

use opcua_core::ResponseMessage;
use opcua_types::{
    BrowseDescription, BrowseDirection, BrowseNextRequest, BrowseRequest, BrowseResultMask, NodeClass,
    NodeId, ObjectId, ReferenceDescription, ReferenceTypeId,
};

use crate::failure::{Failure, excerpt};
use crate::session::Session;
use crate::settings::NODES_MAX;

#[derive(Default)]
pub struct Tree {
    pub variables: Vec<Entry>,
    /// Nodes whose children are missing, and why.
    pub unopened: Vec<(Entry, String)>,
    /// A limit on the number of nodes has ended the walk.
    pub is_cut: bool,
}

#[derive(Clone)]
pub struct Entry {
    pub node: NodeId,
    /// The browse names from the start of the walk to this node.
    pub path: Vec<String>,
}

pub async fn walk(session: &mut Session, start: NodeId, depth_max: usize) -> Result<Tree, Failure> {
    let mut tree = Tree::default();
    // References may form loops. The object Server has hundreds of diagnostics, and is listed only as the start.
    let mut seen = HashSet::from([start.clone(), ObjectId::Server.into()]);
    let mut queue = VecDeque::from([Entry { node: start, path: Vec::new() }]);

    while let Some(parent) = queue.pop_front() {
        let references = match children(session, &parent.node).await {
            Ok(references) => references,
            Err(failure) if parent.path.is_empty() || !session.channel.is_open() => return Err(failure),
            Err(failure) => {
                tree.unopened.push((parent, failure.into()));
                continue;
            }
        };
        tree.is_cut |= references.len() > NODES_MAX;

        for reference in references {
            if tree.variables.len() == NODES_MAX || seen.len() == VISITS_MAX {
                return Ok(Tree { is_cut: true, ..tree });
            }
            if !seen.insert(reference.node.clone()) {
                continue;
            }

            let mut child = Entry { node: reference.node, path: parent.path.clone() };
            child.path.push(reference.name);
            if reference.class == NodeClass::Variable {
                tree.variables.push(child.clone());
            }

            // Variables are opened too: the members of a structure are its children.
            if child.path.len() < depth_max {
                queue.push_back(child);
            } else if reference.class == NodeClass::Object {
                tree.unopened.push((child, "it is at the limit of --depth".into()));
            }
        }
    }
    Ok(tree)
}

struct Reference {
    node: NodeId,
    name: String,
    class: NodeClass,
}

/// Leaves out other servers' nodes, and the standard's properties, such as a variable's range.
fn listed(reference: ReferenceDescription) -> Option<Reference> {
    let is_metadata = reference.reference_type_id == ReferenceTypeId::HasProperty
        && reference.browse_name.namespace_index == 0;
    let is_local = reference.node_id.server_index == 0 && reference.node_id.namespace_uri.is_empty();
    let node = reference.node_id.node_id;
    let is_listed = is_local && !is_metadata && node.identifier.to_string().len() <= IDENTIFIER_BYTES_MAX;
    is_listed.then(|| Reference {
        node,
        name: excerpt(reference.browse_name.name.as_ref()),
        class: reference.node_class,
    })
}

/// A node's objects and variables. The list is whole unless it has more than `NODES_MAX`.
async fn children(session: &mut Session, node: &NodeId) -> Result<Vec<Reference>, Failure> {
    let channel = &mut session.channel;
    let request = BrowseRequest {
        request_header: channel.header(),
        requested_max_references_per_node: 500,
        nodes_to_browse: Some(vec![BrowseDescription {
            node_id: node.clone(),
            browse_direction: BrowseDirection::Forward,
            reference_type_id: ReferenceTypeId::HierarchicalReferences.into(),
            include_subtypes: true,
            node_class_mask: NodeClass::Object as u32 | NodeClass::Variable as u32,
            result_mask: BrowseResultMask::All as u32,
        }]),
        ..Default::default()
    };
    let mut response = channel.send(request).await?;

    let mut references = Vec::new();
    // A page may be empty, so the pages are counted too.
    for _ in 0..=NODES_MAX {
        let results = match response {
            ResponseMessage::Browse(response) => response.results,
            ResponseMessage::BrowseNext(response) => response.results,
            _ => None,
        };
        let page = results.into_iter().flatten().next().ok_or_else(Failure::unexpected_answer)?;
        if page.status_code.is_bad() {
            return Err(page.status_code.into());
        }

        references.extend(page.references.into_iter().flatten().filter_map(listed));
        if page.continuation_point.is_null_or_empty() || references.len() > NODES_MAX {
            return Ok(references);
        }

        let request = BrowseNextRequest {
            request_header: channel.header(),
            release_continuation_points: false,
            continuation_points: Some(vec![page.continuation_point]),
        };
        response = channel.send(request).await?;
    }
    Err(Failure::unexpected_answer())
}

/// The standard's limit of 4096, and the prefix `s=`.
const IDENTIFIER_BYTES_MAX: usize = 4098;
const VISITS_MAX: usize = 4 * NODES_MAX;
