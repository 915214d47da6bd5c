//! Finds a tile by its name or id while captions change, without listing all series again after each change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gatewayd_series::captions::Captions;

use super::index::{Entry, Index};

/// An [`Index`] under later captions of single topics.
#[derive(Debug)]
pub struct Lookup {
    index: Arc<Index>,
    captions: Arc<Captions>,
    /// By id, title and name, the topics that have had it since the index was made.
    topics: BTreeMap<String, BTreeSet<Box<str>>>,
}

impl Lookup {
    /// `captions` are those with which the index was made.
    #[must_use]
    pub fn new(index: &Arc<Index>, captions: &Arc<Captions>) -> Self {
        let mut lookup =
            Self { index: Arc::clone(index), captions: Arc::clone(captions), topics: BTreeMap::new() };
        let points = index.entries.iter().filter(|entry| entry.point.is_some());
        index.series().iter().chain(points).for_each(|entry| lookup.add(entry));
        lookup
    }

    fn add(&mut self, entry: &Entry) {
        for key in [&entry.id, &entry.title].into_iter().chain(&entry.caption.name) {
            self.topics.entry(key.clone()).or_default().insert(Box::from(&*entry.origin.topic));
        }
    }

    /// Catches up with the captions. `None` if a pattern has changed, which needs a new index.
    pub fn update(&mut self, captions: &Arc<Captions>) -> Option<&Self> {
        for topic in captions.changed_topics(&self.captions)? {
            for entry in self.index.tiles_under(&topic, captions) {
                self.add(&entry);
            }
        }
        self.captions = Arc::clone(captions);
        Some(self)
    }

    /// The only tile with this id or name. `None` also where it takes a new index to tell who has replaced whom.
    #[must_use]
    pub fn find(&self, id_or_name: &str) -> Option<Entry> {
        let topics = self.topics.get(id_or_name)?.iter();
        let mut found = topics
            .flat_map(|topic| self.index.tiles_under(topic, &self.captions))
            .filter(|entry| entry.id == id_or_name || entry.title == id_or_name)
            .filter(|entry| !(entry.is_replaced && entry.caption.is_retired));
        found.next().filter(|entry| !entry.is_replaced && !entry.caption.is_retired && found.next().is_none())
    }

    /// True only if `topic` has one series, and no other has this name.
    #[must_use]
    pub fn is_unique(&self, name: &str, topic: &str) -> bool {
        self.index.of_topic(topic).len() == 1
            && self.topics.get(name).into_iter().flatten().all(|known| **known == *topic)
    }
}
