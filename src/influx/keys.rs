//! What the names in a `WHERE` stand for. As in InfluxDB, a name that is neither a tag nor a field is a tag
//! that no series has, and its value is empty.

use std::collections::BTreeSet;

use gatewayd_series::{FieldRef, Item, Query, Sampling, Scan, Value, samples_lack};

use super::Error;
use super::catalogue::{self, Series};
use super::syntax::{Cast, Expression, Names};

/// The tags of some series, and the names of a condition that these series do not know.
#[derive(Default)]
pub(super) struct Keys {
    pub tags: BTreeSet<String>,
    /// Names that are compared with a text, and that none of the newest readings has as a field.
    pub unknown: BTreeSet<String>,
}

impl Keys {
    /// Looks for the condition's names in `series`. `all` selects their readings of all times.
    pub fn of(
        scan: &mut Scan<'_>,
        series: &[&Series<'_>],
        all: &Query,
        condition: Option<&Expression>,
    ) -> Result<Self, Error> {
        let mut keys = Self::without_fields(series, condition);
        let (members, query) = catalogue::narrowed(series, &Query { until: None, ..all.clone() });
        for member in members {
            if keys.unknown.is_empty() {
                break;
            }
            let fields: Vec<FieldRef> = keys.unknown.iter().map(|name| FieldRef::of_listed(name)).collect();
            if samples_lack(member, &query, &fields) {
                continue;
            }
            let origin = &*series[0].origin;
            scan.samples(member, &query, Sampling::Named, &mut |payload| {
                let item = Item { time: 0, estimated: false, measured: false, origin, payload };
                keys.unknown.retain(|name| FieldRef::of_listed(name).value(&item) == Value::Missing);
            })?;
        }
        Ok(keys)
    }

    /// The keys as if the series had no fields.
    pub fn without_fields(series: &[&Series<'_>], condition: Option<&Expression>) -> Self {
        let mut keys = Self { tags: catalogue::tag_keys(series.iter().copied()), unknown: BTreeSet::new() };
        condition.into_iter().for_each(|condition| keys.add_unknown(condition));
        keys
    }

    /// Takes the unknown names for tags, so that the series alone decide what is said of them.
    pub fn with_unknown_as_tags(mut self) -> Self {
        self.tags.append(&mut self.unknown);
        self
    }

    /// The name of the tag that an expression is.
    pub fn tag<'e>(&self, expression: &'e Expression) -> Option<&'e str> {
        let Expression::Key(Names::One(name), cast) = expression else { return None };
        cast.map_or_else(|| self.tags.contains(name), |cast| cast == Cast::Tag).then_some(name)
    }

    /// True for a text and for a tag.
    pub fn is_text(&self, expression: &Expression) -> bool {
        matches!(expression, Expression::Text(_)) || self.tag(expression).is_some()
    }

    fn add_unknown(&mut self, condition: &Expression) {
        let compared = match condition {
            Expression::All(parts) | Expression::Any(parts) => {
                return parts.iter().for_each(|part| self.add_unknown(part));
            }
            Expression::Matches(left, ..) => left,
            Expression::Compare(left, _, right) if self.is_text(right) => left,
            Expression::Compare(left, _, right) if self.is_text(left) => right,
            _ => return,
        };
        if let Expression::Key(Names::One(name), _) = &**compared
            && !compared.is_time()
            && self.tag(compared).is_none()
        {
            self.unknown.insert(name.clone());
        }
    }
}
