//! The names and units in a CSV for people.

use std::collections::{BTreeMap, BTreeSet};

use crate::query::aggregate::{Aggregate, Function};
use crate::query::condition::FieldRef;
use crate::query::{Bucket, Query};
use crate::terms::captions::{DEFAULT_FIELD, SeriesCaption, field_key};
use crate::terms::origin::Origin;

/// The series that a query selects, each with its name and its captions.
#[derive(Clone, Debug, Default)]
pub struct CsvCaptions {
    series: BTreeMap<Origin, (String, SeriesCaption)>,
    /// The position of the topic among the query's groups.
    topic_group: Option<usize>,
    /// The series are summaries, whose `x_min` and `x_max` have the unit of `x`.
    are_summaries: bool,
}

impl CsvCaptions {
    #[must_use]
    pub fn new(
        query: &Query,
        series: BTreeMap<Origin, (String, SeriesCaption)>,
        are_summaries: bool,
    ) -> Self {
        Self { series, are_summaries, topic_group: query.by.iter().position(|by| *by == FieldRef::Topic) }
    }

    /// Gives the fields of a reading's row their names and units, and adds the series' name and group. The row begins
    /// with time, topic and tags.
    pub(super) fn caption_row(&self, origin: &Origin, row: &mut Vec<(String, String)>) {
        let unknown = (origin.topic.to_string(), SeriesCaption::default());
        let (name, caption) = self.series.get(origin).unwrap_or(&unknown);
        let mut headings = BTreeSet::new();
        for (column, _) in row.iter_mut().skip(2 + origin.tags.len()) {
            let mut field = caption.field(column);
            if let Some((number, "min" | "max")) = column.rsplit_once('_').filter(|_| self.are_summaries) {
                field.unit = field.unit.or_else(|| caption.field(number).unit);
            }
            let heading = with_unit(field.name.unwrap_or_else(|| field_key(column)), field.unit);
            let is_new = headings.insert(heading.clone());
            *column = if is_new { heading } else { format!("{heading} [{column}]") };
        }
        let group = caption.group.clone().unwrap_or_default();
        row.splice(1..1, [("_name".to_owned(), name.clone()), ("_group".to_owned(), group)]);
    }

    /// The columns of a query's groups. That of the topics has names in their place.
    pub(super) fn group_headings(&self, query: &Query) -> Vec<String> {
        let heading = |(at, by): (usize, &FieldRef)| {
            if Some(at) == self.topic_group { "_name".to_owned() } else { by.to_string() }
        };
        query.by.iter().enumerate().map(heading).collect()
    }

    /// The cells of a bucket's group. A topic whose series have different names stays as it is.
    pub(super) fn group_cells(&self, bucket: &Bucket<'_>) -> Vec<Box<str>> {
        let mut cells = bucket.group.to_vec();
        if let Some(topic) = self.topic_group.and_then(|at| cells.get_mut(at)) {
            let from = Origin { topic: topic.clone(), tags: Vec::new() };
            let of_topic = self.series.range(&from..).take_while(|(origin, _)| origin.topic == from.topic);
            if let Some(name) = common(of_topic.map(|(_, (name, _))| Some(name.as_str()))) {
                *topic = name.into();
            }
        }
        cells
    }

    /// The column of an aggregate, with as much of name and unit as all series have in common.
    pub(super) fn heading(&self, aggregate: &Aggregate) -> String {
        let function = Aggregate { field: None, ..aggregate.clone() }.to_string();
        let series_name = common(self.series.values().map(|(name, _)| Some(name)));
        let prefix = series_name.map(|name| format!("{name}: ")).unwrap_or_default();
        let Some(field) = aggregate.field_ref() else {
            return prefix + &function;
        };
        let fields = || self.series.values().map(|(_, caption)| caption.field(&field.key()));
        let name = common(fields().map(|field| field.name)).unwrap_or_else(|| field_key(&field.to_string()));
        let unit = common(fields().map(|field| field.unit)).and_then(|unit| match aggregate.function {
            // The unit of an integral is that of its field times a time, which only the user can name.
            Function::Count | Function::CountDistinct | Function::Starts | Function::Integral => None,
            Function::Rate => Some(unit + "/s"),
            _ => Some(unit),
        });
        let unit = if aggregate.function == Function::TimeIn { Some("s".to_owned()) } else { unit };
        let of = if name == DEFAULT_FIELD { String::new() } else { format!(" of {name}") };
        with_unit(format!("{prefix}{function}{of}"), unit)
    }
}

/// The value that all have.
fn common<T: PartialEq>(mut values: impl Iterator<Item = Option<T>>) -> Option<T> {
    let first = values.next()??;
    values.all(|value| value.as_ref() == Some(&first)).then_some(first)
}

fn with_unit(name: String, unit: Option<String>) -> String {
    match unit {
        Some(unit) => format!("{name} ({unit})"),
        None => name,
    }
}
