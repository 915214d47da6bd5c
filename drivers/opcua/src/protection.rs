//! Tells the node IDs that name their variable from those that a new program may give to another one.

use opcua_types::{AttributeId, Identifier, NodeId, ReadValueId, Variant};

use crate::address::Address;
use crate::failure::excerpt;
use crate::poll::{Field, Outcome};
use crate::session::Session;
use crate::value;

/// Whether the ID identifies a node as well as its path of `names` does.
pub fn is_as_good_as_path(node: &NodeId, names: &[&str]) -> bool {
    let (Identifier::String(id), Some(name)) = (&node.identifier, names.last()) else {
        return is_standard(node);
    };

    // A number that no name explains may be a position, as in `Object3.Level`.
    let mut numbered = words(id.as_ref()).filter(|word| word.contains(char::is_numeric));
    has_name(id.as_ref(), name) && numbered.all(|word| names.iter().any(|name| has_name(name, word)))
}

/// Some servers put their own nodes into namespace 0 too.
fn is_standard(node: &NodeId) -> bool {
    node.as_variable_id().is_ok() || node.as_object_id().is_ok()
}

fn has_name(text: &str, name: &str) -> bool {
    words(name).next().is_some() && words(name).all(|word| words(text).any(|other| other == word))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// Finds the configured fields that are not protected, for `gatewayd driver test`.
pub struct ProtectionCheck {
    /// For each field; `None` until that is known.
    is_protected: Vec<Option<bool>>,
    /// What the gateway has not been told yet.
    pub warning: Option<String>,
}

impl ProtectionCheck {
    pub fn new(fields: &[Field]) -> Self {
        Self { is_protected: vec![None; fields.len()], warning: None }
    }

    /// Checks each field once. A text ID is compared with its variable's name, so it waits until that can be read.
    pub async fn advance(&mut self, session: &mut Session, fields: &[Field], outcomes: &[Outcome]) {
        let count_before = self.unprotected(fields).len();
        let mut texts = Vec::new();
        for (index, field) in fields.iter().enumerate() {
            if self.is_protected[index].is_none()
                && let Address::Id(id) = &field.address
                && let Some(node) = id.resolve(&session.namespaces)
            {
                match &node.identifier {
                    Identifier::String(text) if outcomes[index].is_ok() => {
                        texts.push((index, text.clone(), node))
                    }
                    Identifier::String(_) => {}
                    _ => self.is_protected[index] = Some(is_standard(&node)),
                }
            }
        }

        for batch in texts.chunks(session.nodes_per_read) {
            // Readings matter more, so a request that fails or is cancelled is not repeated.
            for (index, ..) in batch {
                self.is_protected[*index] = Some(false);
            }
            let request =
                batch.iter().map(|(.., node)| ReadValueId::new(node.clone(), AttributeId::BrowseName));
            let Ok(names) = session.read(request.collect()).await else { break };
            for ((index, text, _), name) in batch.iter().zip(names) {
                if let Ok(Variant::QualifiedName(name)) = value::good(name) {
                    self.is_protected[*index] = Some(has_name(text.as_ref(), name.name.as_ref()));
                }
            }
        }

        let names = self.unprotected(fields);
        if names.len() > count_before {
            self.warning = Some(warning(&names));
        }
    }

    fn unprotected<'a>(&self, fields: &'a [Field]) -> Vec<&'a str> {
        let fields = fields.iter().zip(&self.is_protected);
        fields
            .filter(|(_, is_protected)| **is_protected == Some(false))
            .map(|(field, _)| field.name.as_str())
            .collect()
    }
}

fn warning(names: &[&str]) -> String {
    let mut text =
        "these nodes are not protected, since a new program may give their IDs to other variables; \
        replace them with what `gatewayd-opcua browse` prints:"
            .to_owned();
    for (index, name) in names.iter().enumerate() {
        if text.len() > WARNING_BYTES_MAX {
            return format!("{text} and {} more", names.len() - index);
        }
        text += if index == 0 { " " } else { ", " };
        text += &excerpt(name);
    }
    text
}

/// With one more name and the count of the rest, the gateway still shows all of it.
const WARNING_BYTES_MAX: usize = 8000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_kept_only_if_it_names_its_variable() {
        for (id, path, expected) in [
            ("i=2258", "Server/ServerStatus/CurrentTime", true),
            ("ns=3;s=\"DB1\".\"flow\"[2]", "PLC_1/DataBlocksGlobal/DB1/flow/2", true),
            ("ns=2;s=Tank 1.Füllstand", "Tank 1/Füllstand", true),
            ("i=500000", "Level", false),
            ("ns=2;i=2258", "Level", false),
            ("ns=2;s=Var12", "Var1", false),
            ("ns=2;s=Object3.Level", "Tank/Level", false),
            ("ns=2;s=x", "%", false),
        ] {
            assert_eq!(
                is_as_good_as_path(&id.parse().unwrap(), &Vec::from_iter(path.split('/'))),
                expected,
                "{id}"
            );
        }
    }

    #[test]
    fn a_long_warning_counts_the_rest() {
        let text = warning(&["level"; 5000]);
        assert!(
            text.len() < 8192
                && text.ends_with(&format!("and {} more", 5000 - text.matches("level").count()))
        );
    }
}
