//! How the settings name a node: by its path, or by its ID.

use std::fmt;
use std::str::FromStr;

use opcua_types::{Identifier, NodeId};

use crate::path::{NodePath, escape, unescape};

#[derive(Clone, Debug)]
pub enum Address {
    Id(Id),
    Path(NodePath),
}

impl FromStr for Address {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.starts_with('/') { text.parse().map(Self::Path) } else { text.parse().map(Self::Id) }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Path(path) => path.fmt(f),
        }
    }
}

/// A node ID that does not depend on the numbers of namespaces: `nsu=URI;s=NAME` (OPC 10000-6, 5.1.12).
#[derive(Clone, Debug)]
pub struct Id {
    /// `None` is the standard's own namespace, whose number is always 0.
    namespace: Option<String>,
    identifier: Identifier,
}

impl Id {
    pub fn of(node: &NodeId, namespaces: &[String]) -> Option<Self> {
        let namespace = match node.namespace {
            0 => None,
            index => Some(namespaces.get(usize::from(index))?.clone()),
        };
        Some(Self { namespace, identifier: node.identifier.clone() })
    }

    /// The node's ID on a server that has these namespaces, if ours is among them.
    pub fn resolve(&self, namespaces: &[String]) -> Option<NodeId> {
        let index = match &self.namespace {
            None => 0,
            Some(uri) => namespaces.iter().position(|other| other == uri)?,
        };
        Some(NodeId { namespace: index.try_into().ok()?, identifier: self.identifier.clone() })
    }
}

impl FromStr for Id {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORM: &str =
            "write a node as \"nsu=urn:plant;s=Press.Pressure\", as `gatewayd-opcua browse` prints it";

        let text = text.strip_prefix("ns=0;").unwrap_or(text);
        if text.starts_with("ns=") {
            return Err(
                "a namespace's number can change when the server restarts: replace `ns=` with the `nsu=` that `gatewayd-opcua browse` prints",
            );
        }

        let (namespace, identifier) = match text.strip_prefix("nsu=") {
            None => (None, text),
            Some(rest) => {
                let (uri, identifier) =
                    rest.split_once(';').filter(|(uri, _)| !uri.is_empty()).ok_or(FORM)?;
                (Some(unescape(uri)), identifier)
            }
        };

        // The library cuts the text after two bytes, and would panic inside a character.
        if identifier.get(2..).is_none_or(str::is_empty) {
            return Err(FORM);
        }
        Ok(Self { namespace, identifier: identifier.parse().map_err(|()| FORM)? })
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(uri) = &self.namespace {
            write!(f, "nsu={};", escape(uri))?;
        }
        self.identifier.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_is_printed_as_it_was_read() {
        for text in [
            "i=2258",
            "/Objects/nsu=http://plant/;Tank/m%2Fs",
            "nsu=urn:a%3Bb%253B;s=\"DB\".x;y",
            "nsu=u;b=AQID",
            "nsu=u;g=72962b91-fa75-4ae6-8d28-b404dc7daf63",
        ] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn other_forms_are_refused() {
        for text in ["", "€", "s=", "ns=2;s=x", "nsu=u", "nsu=;i=1", "nsu=u;i=-1", "nsu=u;g=é"] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }
}
