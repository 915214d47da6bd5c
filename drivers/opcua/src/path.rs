//! The browse names from the folder Root down to a node, as text: `/Objects/nsu=urn:plant;Tank/Level`.
//!
//! A name without `nsu=` is in the namespace of the name before it. The first is in the standard's.

use std::fmt;
use std::str::FromStr;

use opcua_types::QualifiedName;

/// It stays text, which takes a fraction of the memory of its parts.
#[derive(Clone, Debug)]
pub struct NodePath(String);

impl NodePath {
    pub fn of<'a>(names: impl IntoIterator<Item = &'a QualifiedName>, namespaces: &[String]) -> Option<Self> {
        let (mut text, mut namespace) = (String::new(), 0);
        for name in names {
            text.push('/');
            if name.namespace_index != namespace {
                namespace = name.namespace_index;
                text += &format!("nsu={};", escape(namespaces.get(usize::from(namespace))?));
            }
            text += &escape(name.name.as_ref()).replace('/', "%2F").replace("nsu=", "nsu%3D");
        }
        text.parse().ok()
    }

    /// The names on a server that has these namespaces, if ours are among them.
    pub fn resolve(&self, namespaces: &[String]) -> Option<Vec<QualifiedName>> {
        let (mut names, mut namespace) = (Vec::new(), 0);
        for (uri, name) in steps(&self.0)? {
            if let Some(uri) = uri.map(unescape) {
                namespace = namespaces.iter().position(|other| *other == uri)?.try_into().ok()?;
            }
            let name = name.replace("%2F", "/").replace("%2f", "/").replace("nsu%3D", "nsu=");
            names.push(QualifiedName::new(namespace, unescape(&name)));
        }
        Some(names)
    }

    /// The text of the parent's path.
    pub fn parent(&self) -> Option<&str> {
        let (uri, name) = steps(&self.0)?.pop()?;
        let rest = self.0.strip_suffix(name)?;
        match uri {
            Some(uri) => rest.strip_suffix(&format!("/nsu={uri};")),
            None => rest.strip_suffix('/'),
        }
    }
}

impl FromStr for NodePath {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if steps(text).is_none() {
            return Err(
                "write a path as \"/Objects/nsu=urn:plant;Press/Pressure\", as `gatewayd-opcua browse` prints it",
            );
        }
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for NodePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Each name with the URI before it, both still escaped. A URI may have slashes, since a semicolon ends it.
fn steps(text: &str) -> Option<Vec<(Option<&str>, &str)>> {
    let mut steps = Vec::new();
    let mut rest = text;
    while steps.len() < STEPS_MAX {
        let (uri, tail) = match rest.strip_prefix("/nsu=") {
            Some(tail) => tail.split_once(';').map(|(uri, tail)| (Some(uri), tail))?,
            None => (None, rest.strip_prefix('/')?),
        };
        let (name, tail) = tail.split_at(tail.find('/').unwrap_or(tail.len()));
        // To some servers an empty name means any child.
        if name.is_empty() || uri == Some("") {
            return None;
        }

        steps.push((uri, name));
        if tail.is_empty() {
            return Some(steps);
        }
        rest = tail;
    }
    None
}

pub fn escape(text: &str) -> String {
    text.replace('%', "%25").replace(';', "%3B")
}

pub fn unescape(text: &str) -> String {
    text.replace("%3B", ";").replace("%3b", ";").replace("%25", "%")
}

/// Twice the greatest `--depth`.
pub const STEPS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_names_survive_the_text_and_new_namespace_numbers() {
        let before = ["http://opcfoundation.org/UA/", "urn:a", "http://b/;%2F"].map(String::from);
        let after = [0, 2, 1].map(|index| before[index].clone());
        let pieces = ["/", ";", "%", "2F", "%25", "nsu=", "nsu%3D", "é"];

        for text in pieces.iter().flat_map(|first| pieces.map(|second| format!("{first}{second}"))) {
            let names = |indexes: [u16; 5]| indexes.map(|index| QualifiedName::new(index, text.as_str()));
            let path = NodePath::of(&names([0, 1, 1, 2, 0]), &before).unwrap();
            assert_eq!(path.resolve(&after).unwrap(), names([0, 2, 2, 1, 0]), "{path}");
            assert_eq!(
                path.parent().unwrap(),
                NodePath::of(&names([0, 1, 1, 2, 0])[..4], &before).unwrap().0
            );
            assert_eq!(path.resolve(&before[..2]), None);
        }
    }

    #[test]
    fn other_forms_are_refused() {
        for text in ["", "/", "/a/", "/a//b", "/nsu=u", "/nsu=;a", "/nsu=u;", &"/a".repeat(STEPS_MAX + 1)] {
            assert!(text.parse::<NodePath>().is_err(), "{text}");
        }
    }
}
