//! Walks a server's address space, and finds its variables.

use std::collections::{HashSet, VecDeque};
use std::rc::Rc;

use opcua_core::ResponseMessage;
use opcua_types::{
    AttributeId, BrowseDescription, BrowseDirection, BrowseNextRequest, BrowseRequest, BrowseResultMask,
    NodeClass, NodeId, ObjectId, QualifiedName, ReadValueId, ReferenceDescription, ReferenceTypeId, Variant,
};

use crate::failure::{Failure, excerpt};
use crate::path::STEPS_MAX;
use crate::session::Session;
use crate::settings::NODES_MAX;
use crate::value;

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
    pub path: Vec<Rc<QualifiedName>>,
}

impl Entry {
    /// The path's names, fit for printing.
    pub fn names(&self) -> Vec<String> {
        self.path.iter().map(|name| excerpt(name.name.as_ref())).collect()
    }
}

pub async fn walk(session: &mut Session, start: NodeId, depth_max: usize) -> Result<Tree, Failure> {
    let mut tree = Tree::default();
    // References may form loops. The object Server has hundreds of diagnostics, and is listed only as the start.
    let mut seen = HashSet::from([start.clone(), ObjectId::Server.into()]);
    let mut queue = VecDeque::from([Entry { node: start, path: Vec::new() }]);

    while let Some(parent) = queue.pop_front() {
        let references = match neighbours(session, &parent.node, BrowseDirection::Forward).await {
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

/// The shortest path from the folder Root to a node, if the server lists its parents.
pub async fn path_to(
    session: &mut Session,
    node: &NodeId,
) -> Result<Option<Vec<Rc<QualifiedName>>>, Failure> {
    let Some(name) = name_of(session, node).await? else { return Ok(None) };
    let mut seen = HashSet::from([node.clone()]);
    let mut queue = VecDeque::from([(node.clone(), vec![name])]);

    while let Some((node, upward)) = queue.pop_front() {
        if node == ObjectId::RootFolder {
            return Ok(Some(upward.into_iter().rev().skip(1).collect()));
        }
        // The standard says where Objects is, so the server need not.
        if node == ObjectId::ObjectsFolder {
            return Ok(Some(upward.into_iter().rev().collect()));
        }

        // If the connection is lost, the caller's next request says so.
        for parent in neighbours(session, &node, BrowseDirection::Inverse).await.unwrap_or_default() {
            if upward.len() < STEPS_MAX && seen.len() < VISITS_MAX && seen.insert(parent.node.clone()) {
                queue.push_back((parent.node, [&upward[..], &[parent.name]].concat()));
            }
        }
    }
    Ok(None)
}

pub async fn name_of(session: &mut Session, node: &NodeId) -> Result<Option<Rc<QualifiedName>>, Failure> {
    let data = session.read_one(ReadValueId::new(node.clone(), AttributeId::BrowseName)).await?;
    let Ok(Variant::QualifiedName(name)) = value::good(data) else { return Ok(None) };
    Ok(Some(bounded(&name)))
}

/// A path with a name that was cut leads nowhere, which `browse` then says.
fn bounded(name: &QualifiedName) -> Rc<QualifiedName> {
    let text: String = name.name.as_ref().chars().take(NAME_CHARACTERS_MAX).collect();
    Rc::new(QualifiedName::new(name.namespace_index, text))
}

pub struct Reference {
    pub node: NodeId,
    pub name: Rc<QualifiedName>,
    class: NodeClass,
}

/// Leaves out other servers' nodes, and the standard's properties, such as a variable's range.
fn listed(reference: ReferenceDescription) -> Option<Reference> {
    let is_metadata = reference.is_forward
        && reference.reference_type_id == ReferenceTypeId::HasProperty
        && reference.browse_name.namespace_index == 0;
    let is_local = reference.node_id.server_index == 0 && reference.node_id.namespace_uri.is_empty();
    let node = reference.node_id.node_id;
    let is_listed = is_local && !is_metadata && node.identifier.to_string().len() <= IDENTIFIER_BYTES_MAX;
    is_listed.then(|| Reference { node, name: bounded(&reference.browse_name), class: reference.node_class })
}

/// The objects and variables right below or above a node. The list is whole unless it has more than `NODES_MAX`.
pub async fn neighbours(
    session: &mut Session,
    node: &NodeId,
    browse_direction: BrowseDirection,
) -> Result<Vec<Reference>, Failure> {
    let channel = &mut session.channel;
    let request = BrowseRequest {
        request_header: channel.header(),
        requested_max_references_per_node: 500,
        nodes_to_browse: Some(vec![BrowseDescription {
            node_id: node.clone(),
            browse_direction,
            reference_type_id: ReferenceTypeId::HierarchicalReferences.into(),
            include_subtypes: true,
            node_class_mask: NodeClass::Object as u32 | NodeClass::Variable as u32,
            // A display name is not needed, and a malformed one would cost the whole list.
            result_mask: BrowseResultMask::All as u32 & !(BrowseResultMask::DisplayName as u32),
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
        if page.continuation_point.is_null_or_empty() {
            return Ok(references);
        }

        // A session has only a few continuation points, so the rest of a list that is too long is released.
        let is_too_long = references.len() > NODES_MAX;
        let request = BrowseNextRequest {
            request_header: channel.header(),
            release_continuation_points: is_too_long,
            continuation_points: Some(vec![page.continuation_point]),
        };
        response = channel.send(request).await?;
        if is_too_long {
            return Ok(references);
        }
    }
    Err(Failure::unexpected_answer())
}

/// The standard's limit of 4096, and the prefix `s=`.
const IDENTIFIER_BYTES_MAX: usize = 4098;
/// The standard's limit.
const NAME_CHARACTERS_MAX: usize = 512;
const VISITS_MAX: usize = 4 * NODES_MAX;
