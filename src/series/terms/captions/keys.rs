//! Which fields the captions of a series declare, and their settings under any spelling.

use std::collections::BTreeSet;

use gatewayd_base::sort::CollectTree;
use gatewayd_documents::FieldCaption;

use super::{SeriesCaption, has_other_spellings, is_same_field};

impl SeriesCaption {
    /// The keys of the fields that tiles, kept values and archives must have, wherever they stand in a payload.
    #[must_use]
    pub fn declared_keys(&self) -> BTreeSet<&str> {
        // Implied units have no topic. They come with every field of a device, so they single out none.
        let written = self.layers.iter().filter(|caption| !caption.topic.is_empty()).chain(&self.of_groups);
        let keys = written.flat_map(|caption| caption.fields.keys().map(String::as_str));
        keys.chain(self.keys_with_kind()).chain(self.main()).collect_tree()
    }

    /// The spelling under which the captions have a field. Of several, it is `key` itself.
    #[must_use]
    pub fn declared_key<'c>(&'c self, key: &'c str) -> Option<&'c str> {
        self.mentioned_keys().find(|known| *known == key).or_else(|| self.spellings(key).nth(1))
    }

    /// `key`, and then the other spellings that the captions have for its field.
    pub(super) fn spellings<'c>(&'c self, key: &'c str) -> impl Iterator<Item = &'c str> {
        let candidates = has_other_spellings(key).then(|| self.mentioned_keys()).into_iter().flatten();
        std::iter::once(key).chain(candidates.filter(move |other| *other != key && is_same_field(other, key)))
    }

    /// What each caption says of a field, the winner first.
    pub(super) fn settings_of(&self, key: &str) -> Vec<&FieldCaption> {
        let mut all = Vec::new();
        for caption in &self.layers {
            all.extend(caption.fields.get(key));
            if has_other_spellings(key) {
                let others =
                    caption.fields.iter().filter(|(other, _)| *other != key && is_same_field(other, key));
                all.extend(others.map(|(_, settings)| settings));
            }
        }
        all
    }

    fn mentioned_keys(&self) -> impl Iterator<Item = &str> {
        let captions = self.layers.iter().chain(&self.of_groups);
        captions.flat_map(|caption| caption.fields.keys().map(String::as_str)).chain(self.main())
    }
}
