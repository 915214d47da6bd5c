//! Merges the skeletons of a chunk's payloads into one tree, whose nodes become its fragments.

use gatewayd_base::hash_map::{self, Map};

use super::FRAGMENTS_MAX;
use crate::terms::document::{WHOLE, slot_kinds};
use crate::terms::path::string_end;

/// A payload whose white space differs from a tree's goes into the next of so many trees.
const TREES_MAX: usize = 8;

/// The tree of the payloads so far.
pub(super) struct Draft<'p> {
    /// The first are the roots of the trees.
    pub members: Vec<Member<'p>>,
    pub nodes: Vec<Node<'p>>,
    /// The nodes of each payload, in the order of its text.
    pub parts: Vec<usize>,
    /// Where the parts of each payload end.
    pub ends: Vec<usize>,
    /// The members by their container, position and name, with and without the colon.
    known: Map<(usize, usize, &'p [u8]), usize>,
    /// For each tree the first comma of its payloads, with the white space after it.
    styles: [Option<&'p [u8]>; TREES_MAX],
    /// Counts the walks through a skeleton.
    walks: usize,
    /// The skeleton of the last payload, and its number of parts.
    last: (&'p [u8], usize),
}

/// A member of an object, an element of an array, or a whole payload.
#[derive(Default)]
pub(super) struct Member<'p> {
    pub container: Option<usize>,
    pub position: usize,
    /// With its quotes and the colon, up to the value.
    pub name: &'p [u8],
    /// The comma before it, with its white space. `None` while it has always come first.
    pub separator: Option<&'p [u8]>,
    /// One for each kind of value that it has had.
    nodes: Vec<usize>,
    /// The members that have directly followed it. Some are repeated.
    followers: Vec<usize>,
    /// The first member with this name, whatever white space surrounds its colon.
    namesake: usize,
    last_walk: usize,
}

/// A member's values of one kind.
pub(super) struct Node<'p> {
    pub member: usize,
    pub leaf: Leaf,
    /// The skeleton of a leaf, or a container's up to its first member.
    pub text: &'p [u8],
    /// What follows the last member of a container.
    pub closing: Option<&'p [u8]>,
    pub rows: Vec<usize>,
    pub values: Vec<&'p [u8]>,
    members: Vec<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Leaf {
    No,
    /// An object or an array without members.
    Empty,
    /// It has one slot, of this kind.
    Value(u8),
}

enum Misfit {
    /// Another tree may take the payload.
    WhiteSpace,
    /// An object has a name twice, or the chunk has too many fragments.
    Members,
}

impl<'p> Draft<'p> {
    pub fn new() -> Self {
        Self {
            members: std::iter::repeat_with(Member::default).take(TREES_MAX).collect(),
            nodes: Vec::new(),
            parts: Vec::new(),
            ends: Vec::new(),
            known: hash_map::map(0),
            styles: [None; _],
            walks: 0,
            last: (&[], 0),
        }
    }

    /// Adds a payload. `values` begins with those of its skeleton.
    pub fn add(&mut self, skeleton: &'p [u8], values: &[&'p [u8]], payload: &'p [u8]) {
        let start = self.parts.len();
        if std::ptr::eq(skeleton, self.last.0) {
            self.parts.extend_from_within(start - self.last.1..);
        } else if !self.walk_into_a_tree(skeleton) {
            return self.add(&[WHOLE], &[payload], payload);
        }
        self.last = (skeleton, self.parts.len() - start);

        let mut values = values.iter();
        for number in &self.parts[start..] {
            let node = &mut self.nodes[*number];
            node.rows.push(self.ends.len());
            if matches!(node.leaf, Leaf::Value(_)) {
                node.values.extend(values.next());
            }
        }
        self.ends.push(self.parts.len());
    }

    /// Appends the parts of a skeleton, unless it fits no tree. A walk that fails may leave nodes without rows.
    fn walk_into_a_tree(&mut self, skeleton: &'p [u8]) -> bool {
        let start = self.parts.len();
        let comma = skeleton.iter().position(|byte| *byte == b',');
        for root in 0..TREES_MAX {
            // Otherwise two styles would each decide some members of one tree, which then fits neither.
            if comma.is_some_and(|at| {
                agree(&mut self.styles[root], &skeleton[at..space_end(skeleton, at + 1)]).is_err()
            }) {
                continue;
            }
            self.walks += 1;
            let Err(misfit) = self.walk(root, skeleton, 0) else { return true };
            self.parts.truncate(start);
            if matches!(misfit, Misfit::Members) {
                break;
            }
        }
        false
    }

    /// Appends the parts of a member's value, which begins at `start`. Returns where the value ends.
    fn walk(&mut self, member: usize, skeleton: &'p [u8], start: usize) -> Result<usize, Misfit> {
        let skip_space = |at: usize| space_end(skeleton, at);
        // The white space around a payload belongs to its outermost value.
        let end_after = |last: usize| if member < TREES_MAX { skeleton.len() } else { last + 1 };
        let first = skip_space(start);
        let closer = match skeleton[first] {
            b'{' => b'}',
            b'[' => b']',
            _ => return self.push(member, &skeleton[start..end_after(first)], true).map(|_| first + 1),
        };
        let mut at = skip_space(first + 1);
        if skeleton[at] == closer {
            return self.push(member, &skeleton[start..end_after(at)], true).map(|_| at + 1);
        }

        let container = self.push(member, &skeleton[start..at], false)?;
        let mut before: Option<(usize, &[u8])> = None;
        let mut position = 0;
        loop {
            let value =
                if closer == b'}' { skip_space(skip_space(string_end(skeleton, at)) + 1) } else { at };
            let inner = self.member(container, position, &skeleton[at..value])?;
            if let Some((before, separator)) = before {
                agree(&mut self.members[inner].separator, separator)?;
                let followers = &mut self.members[before].followers;
                followers.extend((followers.last() != Some(&inner)).then_some(inner));
            }
            let end = self.walk(inner, skeleton, value)?;
            let next = skip_space(end);
            if skeleton[next] == closer {
                return agree(&mut self.nodes[container].closing, &skeleton[end..end_after(next)])
                    .map(|()| next + 1);
            }
            at = skip_space(next + 1);
            before = Some((inner, &skeleton[end..at]));
            position += usize::from(closer == b']');
        }
    }

    fn member(&mut self, container: usize, position: usize, name: &'p [u8]) -> Result<usize, Misfit> {
        let next = self.members.len();
        let number = *self.known.entry((container, position, name)).or_insert(next);
        if number == next {
            let quoted = &name[..name.iter().rposition(|byte| *byte == b'"').map_or(0, |quote| quote + 1)];
            let namesake = *self.known.entry((container, position, quoted)).or_insert(next);
            self.nodes[container].members.push(next);
            self.members.push(Member {
                container: Some(container),
                position,
                name,
                namesake,
                ..Member::default()
            });
        }
        let namesake = self.members[number].namesake;
        let last_walk = std::mem::replace(&mut self.members[namesake].last_walk, self.walks);
        if last_walk == self.walks { Err(Misfit::Members) } else { Ok(number) }
    }

    /// Appends the member's node with this text to the parts.
    fn push(&mut self, member: usize, text: &'p [u8], is_leaf: bool) -> Result<usize, Misfit> {
        let known = self.members[member].nodes.iter().copied().find(|node| self.nodes[*node].text == text);
        let number = known.unwrap_or(self.nodes.len());
        if known.is_none() {
            // The last fragment is kept for the payloads that are stored whole.
            if number + 1 >= FRAGMENTS_MAX && text != [WHOLE] {
                return Err(Misfit::Members);
            }
            let leaf =
                if is_leaf { slot_kinds(text).next().map_or(Leaf::Empty, Leaf::Value) } else { Leaf::No };
            let (rows, values, members) = Default::default();
            self.nodes.push(Node { member, leaf, text, closing: None, rows, values, members });
            self.members[member].nodes.push(number);
        }
        self.parts.push(number);
        Ok(number)
    }

    /// The nodes that have rows, each followed by those within it. Members precede their followers, so payloads that agree
    /// on an order need no record of it, even if none of them has all members.
    pub fn nodes_in_order(&self) -> Vec<usize> {
        let mut order = Vec::with_capacity(self.nodes.len());
        let mut is_seen = vec![false; self.members.len()];
        let mut due: Vec<usize> =
            (0..TREES_MAX).flat_map(|root| &self.members[root].nodes).rev().copied().collect();
        while let Some(number) = due.pop() {
            if !self.nodes[number].rows.is_empty() {
                order.push(number);
                let members = self.followers_first(&self.nodes[number].members, &mut is_seen);
                due.extend(members.into_iter().flat_map(|member| self.members[member].nodes.iter().rev()));
            }
        }
        order
    }

    /// A topological sort by a depth-first search, which also ends where payloads disagree.
    fn followers_first(&self, members: &[usize], is_seen: &mut [bool]) -> Vec<usize> {
        let mut sorted = Vec::with_capacity(members.len());
        let mut path = vec![(None, members.iter())];
        while let Some((member, followers)) = path.last_mut() {
            if let Some(&next) = followers.find(|next| !is_seen[**next]) {
                is_seen[next] = true;
                path.push((Some(next), self.members[next].followers.iter()));
            } else {
                sorted.extend(*member);
                path.pop();
            }
        }
        sorted
    }
}

/// The first payload that has this piece of text decides it.
fn agree<'p>(known: &mut Option<&'p [u8]>, text: &'p [u8]) -> Result<(), Misfit> {
    if *known.get_or_insert(text) == text { Ok(()) } else { Err(Misfit::WhiteSpace) }
}

fn space_end(skeleton: &[u8], at: usize) -> usize {
    skeleton.len() - skeleton[at..].trim_ascii_start().len()
}
