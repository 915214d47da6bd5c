//! Chooses the address that `browse` prints for a node, so that it keeps its meaning under a new program.

use std::collections::HashMap;
use std::rc::Rc;

use opcua_types::QualifiedName;

use crate::address::{Address, Id};
use crate::failure::Failure;
use crate::path::NodePath;
use crate::session::Session;
use crate::tree::Entry;
use crate::{locate, protection};

pub struct Listed {
    pub entry: Entry,
    pub address: Address,
    /// Why the address is an ID that may change its meaning.
    pub unprotected: Option<String>,
    id: Id,
}

impl Listed {
    /// `above` leads from the folder Root to where the entry's path begins, if that is known.
    pub fn new(entry: Entry, above: Option<&[Rc<QualifiedName>]>, namespaces: &[String]) -> Option<Self> {
        let id = Id::of(&entry.node, namespaces)?;
        let steps = above.unwrap_or_default().iter().chain(&entry.path).map(Rc::as_ref);
        let names: Vec<&str> = steps.clone().map(|step| step.name.as_ref()).collect();

        // An ID is preferred, since it costs the server less.
        let (address, unprotected) = if protection::is_as_good_as_path(&entry.node, &names) {
            (Address::Id(id.clone()), None)
        } else if above.is_some()
            && let Some(path) = NodePath::of(steps, namespaces)
        {
            (Address::Path(path), None)
        } else {
            (Address::Id(id.clone()), Some("its path is not known: try `browse` without a node".to_owned()))
        };
        Some(Self { entry, address, unprotected, id })
    }
}

/// Withdraws each path that the server does not follow to its variable alone.
pub async fn check_paths(session: &mut Session, variables: &mut [Listed]) -> Result<(), Failure> {
    let addresses: Vec<_> = variables.iter().map(|variable| &variable.address).collect();
    let located = locate::nodes(session, &addresses).await?;

    // A server may answer with only the first of two nodes that have the same path.
    let mut uses = HashMap::<_, usize>::new();
    for address in addresses {
        *uses.entry(address.to_string()).or_default() += 1;
    }

    for (variable, node) in variables.iter_mut().zip(located) {
        let answer = match node {
            Err(why) => why,
            Ok(_) if uses[&variable.address.to_string()] > 1 => locate::AMBIGUOUS_PATH.to_owned(),
            Ok(node) if node != variable.entry.node => "another node".to_owned(),
            Ok(_) => continue,
        };
        variable.address = Address::Id(variable.id.clone());
        variable.unprotected = Some(format!("its path gives {answer}"));
    }
    Ok(())
}
