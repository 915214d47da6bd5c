//! Which series a request is about, and which of their fields.

use std::collections::BTreeMap;
use std::sync::Arc;

use gatewayd_base::sort::CompactSort;
use gatewayd_base::topic::matches_text;
use gatewayd_documents::Caption;
use gatewayd_series::Value;
use gatewayd_series::captions::{
    DEFAULT_FIELD, SentField, has_tags, is_granted, is_pattern, plain_filter, quantity_of,
};

use super::edit::{Form, Series, Target};
use super::{IndexKind, Known, Stop, invalid};
use crate::Refused;
use crate::tiles::{Entry, only};

/// The fields of a pattern are looked for in so many of its series.
const SAMPLED_MAX: usize = 20;

pub(super) struct Subject {
    pub topic: String,
    tags: BTreeMap<String, String>,
    pub in_group: Option<String>,
    /// The key of the point whose own tile was named.
    pub point: Option<String>,
    /// Those of the series that have readings. For a group, its tiles.
    pub covered: Vec<Arc<Entry>>,
}

impl Subject {
    /// It is refused if it is more than the editor may read.
    pub fn of(known: &Known<'_>, target: &Target) -> Result<Self, Stop> {
        // Only the members of a group depend on the latest captions of all series.
        let index =
            known.index(if target.in_group.is_some() { IndexKind::Current } else { IndexKind::OfSeries })?;
        let (topic, tags, point) = match &target.series {
            Series::Tile(name) => {
                let entry = find_tile(known, name)?;
                (entry.origin.topic.to_string(), entry.tags(), entry.point.clone())
            }
            Series::Topic { topic, tags } => (topic.clone(), tags.clone(), None),
        };

        let filter = plain_filter(&topic);
        let covers =
            |entry: &Entry| matches_text(&filter, &entry.origin.topic) && has_tags(&entry.origin, &tags);
        let covered: Vec<Arc<Entry>> = if let Some(group) = &target.in_group {
            let members = index.entries.iter().filter(|one| one.group() == group && !one.is_replaced);
            members.filter(|one| !one.is_hidden && covers(one)).cloned().collect()
        } else {
            let candidates = if is_pattern(&filter) { index.series() } else { index.of_topic(&filter) };
            candidates
                .iter()
                .filter(|one| covers(one))
                .map(|one| Arc::new(one.under(known.captions())))
                .collect()
        };

        if known.allowed.is_some_and(|allowed| !is_granted(&filter, |topic| allowed.takes(topic)))
            || !covered.iter().all(|one| one.is_readable(known.allowed))
        {
            let why = "topic: the access rules do not let you read all of it; name a narrower one";
            return Err(Refused::Forbidden(why.to_owned()).into());
        }
        Ok(Self { topic, tags, in_group: target.in_group.clone(), point, covered })
    }

    /// A replacement is recorded with all tags of the new sensor, and that caption has what `stands_for` hands on.
    /// So a request for that goes there, even if it names the topic alone.
    pub fn for_form(mut self, known: &Known<'_>, form: &Form) -> Self {
        let [own] = &self.covered[..] else { return self };
        if is_pattern(&self.topic) || !form.parts().any(|given| given.has("stands_for")) {
            return self;
        }

        let named = known.stored_or(self.empty_caption());
        let with_tags = known.stored_or(Caption { tags: own.tags(), ..self.empty_caption() });
        if !with_tags.replaces.is_empty() && named.fields.values().all(|field| field.stands_for.is_none()) {
            self.tags = with_tags.tags;
        }
        self
    }

    pub fn empty_caption(&self) -> Caption {
        Caption {
            topic: self.topic.clone(),
            tags: self.tags.clone(),
            in_group: self.in_group.clone(),
            ..Caption::default()
        }
    }

    /// The first of the series, which is the only one unless the topic has wildcards or several sets of tags.
    pub fn own(&self) -> Option<&Entry> {
        self.covered.first().map(|entry| &**entry)
    }

    /// Its series, if no other device shares its topic.
    pub fn only_device(&self, known: &Known<'_>) -> Result<Option<&Entry>, Stop> {
        let of_topic = known.index(IndexKind::OfSeries)?.of_topic(&self.topic);
        if self.in_group.is_some() || of_topic.is_empty() {
            return Ok(None);
        }
        Ok(self.own().filter(|own| of_topic.iter().all(|one| one.tags() == own.tags())))
    }

    pub fn sampled(&self) -> &[Arc<Entry>] {
        &self.covered[..self.covered.len().min(SAMPLED_MAX)]
    }

    /// The last values of the first of the series, one series after another.
    pub fn sent<'k>(&self, known: &Known<'k>) -> Result<Vec<&'k SentField>, Stop> {
        Ok(known.fields(self.sampled())?.into_iter().flatten().collect())
    }

    /// The keys of the fields that the tiles show, each once. A group knows a chosen field by its quantity.
    pub fn main_keys(&self, known: &Known<'_>) -> Result<Vec<String>, Stop> {
        let main_of = |(fields, entry): (&[SentField], &Arc<Entry>)| {
            let main = fields.iter().find(|field| entry.main().is_none_or(|main| main == field.key))?;
            match (&self.in_group, &main.value) {
                (Some(_), Value::Number(_)) if entry.main().is_some() => Some(quantity_of(&main.key)),
                (Some(_), Value::Number(_)) | (None, _) => Some(main.key.clone()),
                (Some(_), _) => None,
            }
        };
        let sampled = self.sampled();
        let mut keys: Vec<String> =
            known.fields(sampled)?.into_iter().zip(sampled).filter_map(main_of).collect();
        keys.compact_sort();
        keys.dedup();
        Ok(keys)
    }

    /// The key of the field that the parameters beside `fields` are about.
    pub fn field(&self, known: &Known<'_>, form: &Form) -> Result<String, Stop> {
        if let Some(named) = form.field.as_ref().or(self.point.as_ref()) {
            return Ok(named.clone());
        }
        let mut mains = if form.given.is_about_field() { self.main_keys(known)? } else { Vec::new() };
        if mains.is_empty() && form.given.is_about_limits() {
            return invalid("field: no reading tells which field the limits are for; name it");
        }
        if mains.len() > 1 {
            return Err(format!(
                "field: the series have different main fields; name one of {}",
                mains.join(", ")
            )
            .into());
        }
        Ok(mains.pop().unwrap_or_else(|| DEFAULT_FIELD.to_owned()))
    }
}

/// The tile of a name or id. All series are listed again only if the last index cannot tell.
fn find_tile(known: &Known<'_>, name: &str) -> Result<Arc<Entry>, Stop> {
    let index = known.index(IndexKind::OfSeries)?;
    // The lookup may be of an index that another request has made since.
    let is_listed =
        |entry: &Entry| index.of_topic(&entry.origin.topic).iter().any(|one| one.place() == entry.place());
    match known.lookup.and_then(|lookup| lookup.find(name)) {
        Some(entry) if entry.is_readable(known.allowed) && is_listed(&entry) => Ok(Arc::new(entry)),
        _ => Ok(only(known.index(IndexKind::Current)?.find(name, known.allowed), name)?),
    }
}
