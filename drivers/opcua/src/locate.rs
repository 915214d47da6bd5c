//! Finds the node that an address means at this moment.
//!
//! Loading a program can renumber nodes and namespaces within a session, and a server need not announce it. So nodes are
//! located before each use, and the result of that use counts only if they are still the same afterwards.

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

use opcua_core::ResponseMessage;
use opcua_types::{
    BrowseDirection, BrowsePath, BrowsePathResult, NodeId, ObjectId, QualifiedName, ReferenceTypeId,
    RelativePath, RelativePathElement, StatusCode, TranslateBrowsePathsToNodeIdsRequest,
};

use crate::address::Address;
use crate::failure::{Failure, status_name};
use crate::session::{PATHS_PER_REQUEST_MAX, Session};
use crate::settings::NODES_MAX;
use crate::tree;

/// A node, or its field's entry in `_errors`.
pub type Located = Result<NodeId, String>;

/// The node of each address, in their order. Only paths cost requests.
pub async fn nodes(session: &mut Session, addresses: &[&Address]) -> Result<Vec<Located>, Failure> {
    let mut folders = BTreeMap::<_, Vec<_>>::new();
    for (index, address) in addresses.iter().enumerate() {
        if let Address::Path(path) = address
            && let Some(folder) = path.parent()
        {
            folders.entry(folder).or_default().push((index, path));
        }
    }

    // A server may search a folder anew for each path, which takes quadratic time. So a folder whose paths would fill
    // more than a request is listed instead.
    let mut located = vec![None; addresses.len()];
    for (folder, paths) in folders.into_iter().filter(|(_, paths)| paths.len() > PATHS_PER_REQUEST_MAX) {
        let children = children_by_name(session, folder).await.unwrap_or_default();
        for (index, path) in paths {
            let name = path.resolve(&session.namespaces).and_then(|mut names| names.pop());
            located[index] = name.and_then(|name| children.get(&name).cloned());
        }
    }

    let rest = addresses.iter().zip(&located).filter(|(_, node)| node.is_none()).map(|(address, _)| *address);
    let mut rest = descendants(session, &Vec::from_iter(rest), &[]).await?.into_iter();
    Ok(located.into_iter().filter_map(|node| node.or_else(|| rest.next())).collect())
}

pub async fn node(session: &mut Session, address: &Address) -> Result<Located, Failure> {
    nodes(session, &[address]).await?.pop().ok_or_else(Failure::unexpected_answer)
}

/// Whether the addresses still lead where they did.
pub async fn are_unchanged(
    session: &mut Session,
    addresses: &[&Address],
    before: &[Located],
) -> Result<bool, Failure> {
    session.refresh_namespaces().await?;
    Ok(nodes(session, addresses).await? == before)
}

/// The nodes that `names` lead to from each address.
pub async fn descendants(
    session: &mut Session,
    addresses: &[&Address],
    names: &[QualifiedName],
) -> Result<Vec<Located>, Failure> {
    let mut located = vec![Err(UNKNOWN_NAMESPACE.to_owned()); addresses.len()];
    let mut done = 0;
    while done < addresses.len() {
        let (mut indexes, mut paths) = (Vec::new(), Vec::new());
        let mut next = done;
        while next < addresses.len() && paths.len() < session.paths_per_request {
            let start = match addresses[next] {
                Address::Id(id) => id.resolve(&session.namespaces).map(|node| (node, Vec::new())),
                Address::Path(path) => {
                    path.resolve(&session.namespaces).map(|steps| (ObjectId::RootFolder.into(), steps))
                }
            };
            match start {
                Some((node, steps)) if steps.is_empty() && names.is_empty() => located[next] = Ok(node),
                Some((node, steps)) => {
                    indexes.push(next);
                    paths.push(browse_path(node, steps.into_iter().chain(names.iter().cloned())));
                }
                None => {}
            }
            next += 1;
        }

        let Some(targets) = translate(session, paths).await? else { continue };
        for (index, target) in indexes.into_iter().zip(targets) {
            located[index] = target;
        }
        done = next;
    }
    Ok(located)
}

pub fn keeps_changing() -> Failure {
    Failure::new(
        StatusCode::BadInvalidState,
        "the server's nodes or namespaces keep changing: it may be loading a program",
    )
}

/// `None` unless the whole folder can be listed. Asking for its paths one by one then gives the reason.
async fn children_by_name(
    session: &mut Session,
    folder: &str,
) -> Option<HashMap<Rc<QualifiedName>, Located>> {
    let folder = descendants(session, &[&folder.parse().ok()?], &[]).await.ok()?.pop()?.ok()?;
    let references = tree::neighbours(session, &folder, BrowseDirection::Forward).await.ok()?;
    if references.len() > NODES_MAX {
        return None;
    }

    let mut children = HashMap::new();
    for reference in references {
        let child = children.entry(reference.name).or_insert_with(|| Ok(reference.node.clone()));
        if *child != Ok(reference.node) {
            *child = Err(AMBIGUOUS_PATH.into());
        }
    }
    Some(children)
}

fn browse_path(starting_node: NodeId, names: impl Iterator<Item = QualifiedName>) -> BrowsePath {
    let steps = names.map(|target_name| RelativePathElement {
        reference_type_id: ReferenceTypeId::HierarchicalReferences.into(),
        is_inverse: false,
        include_subtypes: true,
        target_name,
    });
    BrowsePath { starting_node, relative_path: RelativePath { elements: Some(steps.collect()) } }
}

/// Sends one request. If the paths are too many for that, it lowers the session's limit and returns `None`.
async fn translate(session: &mut Session, paths: Vec<BrowsePath>) -> Result<Option<Vec<Located>>, Failure> {
    let count = paths.len();
    if count == 0 {
        return Ok(Some(Vec::new()));
    }

    let request = TranslateBrowsePathsToNodeIdsRequest {
        request_header: session.channel.header(),
        browse_paths: Some(paths),
    };
    match session.channel.send(request).await {
        Ok(ResponseMessage::TranslateBrowsePathsToNodeIds(response)) => {
            let results = response.results.filter(|results| results.len() == count);
            Ok(Some(results.ok_or_else(Failure::unexpected_answer)?.into_iter().map(only_target).collect()))
        }
        Ok(_) => Err(Failure::unexpected_answer()),
        Err(failure) if !session.channel.is_open() => Err(failure),
        Err(failure)
            if count > 1
                && (failure.is_too_large() || failure.status == StatusCode::BadTooManyOperations) =>
        {
            session.paths_per_request = count / 2;
            Ok(None)
        }
        // The fields that have an ID can still be read.
        Err(failure) => Ok(Some(vec![Err(status_name(failure.status)); count])),
    }
}

fn only_target(result: BrowsePathResult) -> Located {
    if !result.status_code.is_good() {
        return Err(status_name(result.status_code));
    }

    let mut targets = result.targets.into_iter().flatten().map(|target| target.target_id);
    let first = targets.next().filter(|target| target.server_index == 0 && target.namespace_uri.is_empty());
    let first = first.ok_or_else(|| status_name(StatusCode::BadNoMatch))?;
    // Two references may lead to the same node.
    if targets.all(|other| other == first) { Ok(first.node_id) } else { Err(AMBIGUOUS_PATH.into()) }
}

/// One load of a program during a reading or before a write is no failure.
pub const ATTEMPTS: usize = 2;
pub const AMBIGUOUS_PATH: &str = "ambiguous_path";
pub const UNKNOWN_NAMESPACE: &str = "unknown_namespace";

#[cfg(test)]
mod tests {
    use opcua_types::BrowsePathTarget;

    use super::*;

    fn check(numbers: &[u32]) -> Located {
        let target = |number: &u32| BrowsePathTarget {
            target_id: NodeId::new(2, *number).into(),
            ..Default::default()
        };
        only_target(BrowsePathResult {
            status_code: StatusCode::Good,
            targets: Some(numbers.iter().map(target).collect()),
        })
    }

    #[test]
    fn a_path_must_lead_to_exactly_one_node() {
        assert_eq!(check(&[7, 7]), Ok(NodeId::new(2, 7)));
        assert_eq!(check(&[7, 8]), Err(AMBIGUOUS_PATH.into()));
        assert_eq!(check(&[]), Err("BadNoMatch".into()));
    }
}
