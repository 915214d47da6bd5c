//! Puts payloads, skeletons and outlines together from tracks.

use std::ops::RangeInclusive;
use std::sync::OnceLock;

use gatewayd_base::hash_map;

use super::{Decoded, Tracks, narrow};
use crate::encoding::column::Texts;
use crate::encoding::fragments::read_sizes;
use crate::terms::document::{WHOLE, WORD, join, split_for_chunk};
use crate::terms::fields::ELEMENTS_MAX;

/// The items of each reading, in the order of its payload.
#[derive(Clone, Debug)]
pub(super) struct Parts {
    /// Where each reading's parts begin, and where the last ones end.
    bounds: Vec<usize>,
    parts: Vec<Part>,
    /// For each track, its [`Part::position`] in each of its readings.
    positions: OnceLock<Vec<Vec<u32>>>,
    shapes: OnceLock<Vec<u16>>,
}

/// An item of one reading.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Part {
    pub track: u32,
    /// Of an element in its array, and otherwise 0.
    pub position: u32,
    /// Of the reading among those of the track.
    pub index: u16,
}

/// A path that some leaves have, with the first and the last reading that has it.
struct Route {
    outer: Option<usize>,
    part: Part,
    /// The first route that has the same outline.
    namesake: usize,
    rows: RangeInclusive<usize>,
}

impl Part {
    pub const fn id(self) -> usize {
        self.track as usize
    }
}

impl Parts {
    fn of(tracks: &Tracks) -> Self {
        let directory = &tracks.directory;
        let ids = 0..directory.tracks.len();
        let mut bounds = vec![0; tracks.readings() + 1];
        ids.clone().flat_map(|id| tracks.rows(id)).for_each(|row| bounds[usize::from(*row) + 1] += 1);
        for row in 0..tracks.readings() {
            bounds[row + 1] += bounds[row];
        }
        let mut parts = vec![Part::default(); bounds[tracks.readings()]];
        let mut ends = bounds.clone();
        for id in ids {
            for (index, row) in (0..=u16::MAX).zip(tracks.rows(id)) {
                let end = &mut ends[usize::from(*row)];
                parts[*end] = Part { track: narrow(id), position: 0, index };
                *end += 1;
            }
        }

        let mut all = Self { bounds, parts, positions: OnceLock::new(), shapes: OnceLock::new() };
        all.reorder(tracks);
        let mut next_positions = vec![0; directory.tracks.len()];
        for part in &mut all.parts {
            next_positions[part.id()] = 0;
            if let Some(container) = directory.tracks[part.id()].container
                && !directory.pattern(part.id()).is_member()
            {
                part.position = next_positions[container];
                next_positions[container] += 1;
            }
        }
        all
    }

    fn reorder(&mut self, tracks: &Tracks) -> Option<()> {
        let reader = &mut tracks.section(0);
        let marks = read_sizes(reader, tracks.readings(), 1)?;
        let marked =
            || self.bounds.windows(2).zip(&marks).filter(|(_, mark)| **mark == 1).map(|(of, _)| of[0]..of[1]);
        let mut ranks =
            read_sizes(reader, marked().map(|own| own.len()).sum(), self.parts.len())?.into_iter();
        for own in marked() {
            let sorted = self.parts[own.clone()].to_vec();
            for part in &mut self.parts[own] {
                *part = *sorted.get(ranks.next()?)?;
            }
        }
        Some(())
    }

    pub fn bytes(&self) -> usize {
        let position_bytes =
            |all: &Vec<Vec<u32>>| size_of_val(&all[..]) + self.parts.len() * size_of::<u32>();
        size_of_val(&self.bounds[..])
            + size_of_val(&self.parts[..])
            + self.positions.get().map_or(0, position_bytes)
    }
}

impl Tracks {
    pub(super) fn parts(&self, row: usize) -> &[Part] {
        let Parts { bounds, parts, .. } = self.parts.get_or_init(|| Parts::of(self));
        &parts[bounds[row]..bounds[row + 1]]
    }

    /// The position of an element in each reading that has it.
    pub(super) fn positions(&self, id: usize) -> &[u32] {
        let Parts { parts, positions, .. } = self.parts.get_or_init(|| Parts::of(self));
        let by_track = || {
            let mut all: Vec<_> = self.directory.tracks.iter().map(|track| vec![0; track.count]).collect();
            parts.iter().for_each(|part| all[part.id()][usize::from(part.index)] = part.position);
            all
        };
        &positions.get_or_init(by_track)[id]
    }

    /// Whether the items of some reading are not in the order of the tracks.
    pub(super) fn has_orders(&self) -> bool {
        !self.sections[0].range.is_empty()
    }

    /// Appends the payload of a reading, as it came.
    pub fn payload(&self, row: usize, out: &mut Vec<u8>) {
        self.write_values(self.parts(row), out);
    }

    pub fn skeleton(&self, row: usize) -> Vec<u8> {
        let mut skeleton = Vec::new();
        self.write_skeleton(self.parts(row), &mut skeleton);
        skeleton
    }

    /// See [`Fragments::shape`](crate::encoding::fragments::Fragments::shape).
    pub fn shape(&self, row: usize) -> u16 {
        let number_all = || {
            let mut known = hash_map::map(0);
            let number = |row: &u16| {
                let mut skeleton = self.skeleton(usize::from(*row));
                if skeleton == [WHOLE] {
                    let mut payload = Vec::new();
                    self.payload(usize::from(*row), &mut payload);
                    split_for_chunk(&payload, &mut skeleton, &mut Vec::new());
                }
                *known.entry(skeleton).or_insert(*row)
            };
            self.rows.iter().map(number).collect()
        };
        self.parts.get_or_init(|| Parts::of(self)).shapes.get_or_init(number_all)[row]
    }

    /// Calls `each` for every slot of a track that holds `true`, `false` or `null`. It is given the values of the
    /// track's block, the position of the track's first value, and the track's readings.
    pub fn each_word_column(&self, each: &mut dyn FnMut(&Texts, usize, &[u16])) {
        let directory = &self.directory;
        for block in &directory.blocks {
            let kinds = directory.groups[block.group].kinds.iter().enumerate();
            for (slot, _) in kinds.filter(|(_, kind)| **kind == WORD) {
                let Some(Decoded::Texts(words)) = self.values(block, slot) else { continue };
                for id in &block.tracks {
                    each(words, directory.tracks[*id].first_value, self.rows(*id));
                }
            }
        }
    }

    /// See [`Fragments::each_outline`](crate::encoding::fragments::Fragments::each_outline).
    pub fn each_outline(&self, each: &mut dyn FnMut(&[u8], RangeInclusive<usize>)) {
        let routes = self.routes();
        let mut shown = hash_map::set(0);
        let (mut parts, mut outline) = (Vec::new(), Vec::new());
        for route in routes.iter().filter(|route| !self.directory.pattern(route.part.id()).is_container()) {
            if shown.insert((route.namesake, route.rows.clone())) {
                let outwards = std::iter::successors(Some(route), |route| Some(&routes[route.outer?]));
                parts.clear();
                parts.extend(outwards.map(|route| route.part));
                parts.reverse();
                outline.clear();
                self.write_skeleton(&parts, &mut outline);
                each(&outline, route.rows.clone());
            }
        }
    }

    /// An element that moves has another path at each of its positions.
    fn routes(&self) -> Vec<Route> {
        let directory = &self.directory;
        let mut routes: Vec<Route> = Vec::new();
        let (mut known, mut namesakes) = (hash_map::map(0), hash_map::map(0));
        // For each track its last position and route.
        let mut last: Vec<Option<(u32, usize)>> = vec![None; directory.tracks.len()];
        for row in 0..self.readings() {
            for part in self.parts(row) {
                let track = &directory.tracks[part.id()];
                let outer = track.container.and_then(|container| Some(last[container]?.1));
                let is_same = |(position, route): &(u32, usize)| {
                    *position == part.position && routes[*route].outer == outer
                };
                let number = last[part.id()].filter(is_same).map(|(_, route)| route).unwrap_or_else(|| {
                    let name = if directory.pattern(part.id()).is_member() {
                        directory.keys.at(part.id())
                    } else {
                        &[]
                    };
                    *known.entry((outer, track.pattern, name, part.position)).or_insert_with(|| {
                        let position = part.position.min(narrow(ELEMENTS_MAX));
                        let outline =
                            (outer.map(|outer| routes[outer].namesake), track.pattern, name, position);
                        let namesake = *namesakes.entry(outline).or_insert(routes.len());
                        routes.push(Route {
                            outer,
                            part: Part { position, ..*part },
                            namesake,
                            rows: row..=row,
                        });
                        routes.len() - 1
                    })
                });
                routes[number].rows = *routes[number].rows.start()..=row;
                last[part.id()] = Some((part.position, number));
            }
        }
        routes
    }

    fn write_skeleton(&self, parts: &[Part], out: &mut Vec<u8>) {
        self.write(parts, out, &mut |part, out| {
            out.extend_from_slice(&self.directory.pattern(part.id()).text)
        });
    }

    pub(super) fn write_values(&self, parts: &[Part], out: &mut Vec<u8>) {
        self.write(parts, out, &mut |part, out| {
            join(&self.directory.pattern(part.id()).text, out, |slot, out| self.write_value(part, slot, out));
        });
    }

    /// Appends the value in a slot of an item's pattern.
    pub(super) fn write_value(&self, part: Part, slot: usize, out: &mut Vec<u8>) {
        let track = &self.directory.tracks[part.id()];
        let Some(slot) = self.directory.pattern(part.id()).stored_slot(slot) else {
            return out.extend_from_slice(self.directory.keys.at(part.id()));
        };
        let at = track.first_value + usize::from(part.index);
        match self.values(&self.directory.blocks[track.block], slot) {
            Some(Decoded::Numbers(numbers)) => numbers.write(track.rank, at, out),
            Some(Decoded::Texts(texts)) => out.extend_from_slice(texts.at(at)),
            _ => out.push(b'0'),
        }
    }

    /// Appends a document of some items, each after its container. `leaf` appends an item that is no container. Each
    /// element that is left out before another is written as `0`.
    pub(super) fn write(&self, parts: &[Part], out: &mut Vec<u8>, leaf: &mut dyn FnMut(Part, &mut Vec<u8>)) {
        let directory = &self.directory;
        // The open containers, each with the position of its next item.
        let mut open: Vec<(usize, u32)> = Vec::new();
        for part in parts {
            let (container, pattern) = (directory.tracks[part.id()].container, directory.pattern(part.id()));
            while let Some((ended, _)) = open.pop_if(|(id, _)| Some(*id) != container) {
                out.extend_from_slice(&directory.pattern(ended).closing);
            }
            if let Some((_, next)) = open.last_mut() {
                out.extend_from_slice(if *next > 0 { &pattern.separator } else { &[] });
                (*next..part.position).for_each(|_| out.extend_from_slice(b"0,"));
                *next = part.position.max(*next) + 1;
            }
            if pattern.is_member() {
                for piece in [b"\"", directory.keys.at(part.id()), b"\"", &pattern.colon] {
                    out.extend_from_slice(piece);
                }
            }
            if pattern.is_container() {
                out.extend_from_slice(&pattern.text);
                open.push((part.id(), 0));
            } else {
                leaf(*part, out);
            }
        }
        open.iter().rev().for_each(|(id, _)| out.extend_from_slice(&directory.pattern(*id).closing));
    }
}
