//! Which kept summaries continue the history of a series, and which of their fields stand for one of its own.

use std::ops::Range;
use std::sync::Arc;

use gatewayd_config::rules::{RuleKind, SUMMARY_REVISION, SUMMARY_TIME};
use gatewayd_series::history::{Archive, INCREASE_ENDING, LEFT_OUT, STATES_ENDING, Totals};
use gatewayd_series::{Aggregate, FieldRef, Function, Origin, Path, Query};

use crate::Rules;
use crate::plan::Plan;
use crate::summary::Windows;

/// The field of a default summary that counts its readings.
const COUNT: &str = "count";

/// A summary rule with `keep`.
#[derive(Clone, Debug)]
pub struct ArchiveRule(Arc<Plan>);

impl ArchiveRule {
    #[must_use]
    pub fn all(rules: &Rules) -> Vec<Self> {
        let plans = rules.rules().map(|(_, rule)| &rule.plan);
        plans
            .filter(|plan| plan.kind == RuleKind::Summary && plan.settings.keep.is_some())
            .cloned()
            .map(Self)
            .collect()
    }

    /// The collection of its summaries.
    #[must_use]
    pub fn collection(&self) -> &str {
        &self.0.name
    }

    /// The collection that it summarises.
    #[must_use]
    pub fn source_collection(&self) -> &str {
        &self.0.settings.collection
    }

    /// Whether a summary has `x`, `x_min` and `x_max` for each number `x`.
    #[must_use]
    pub fn has_default_fields(&self) -> bool {
        self.0.settings.fields.is_empty()
    }

    /// The series that holds the summaries of `source`.
    #[must_use]
    pub fn summaries_of(&self, source: &Origin) -> Option<Origin> {
        self.0.summaries_of(source)
    }

    /// The reverse, for a rule that publishes on the default topic.
    #[must_use]
    pub fn source_of(&self, summaries: &Origin) -> Option<Origin> {
        self.0.source_of(summaries)
    }

    /// The key of the readings' field whose mean a field of the summaries is. `None` for all that the rule adds, such as
    /// the count and the extremes. `is_member` says whether the summaries have some other field.
    #[must_use]
    pub fn averaged_field(&self, name: &str, is_member: &dyn Fn(&str) -> bool) -> Option<String> {
        if !self.has_default_fields() {
            let (key, function) = self.summarised_field(name)?;
            return (function == Function::Average).then_some(key);
        }
        let own = [COUNT, LEFT_OUT, SUMMARY_TIME, SUMMARY_REVISION];
        // A tile does not list a mean whose name was taken, so its minimum stands in.
        if let Some(key) = name.strip_suffix("_min").filter(|key| own.contains(key)) {
            return Some(key.to_owned());
        }
        let has_ending = ["_min", "_max", INCREASE_ENDING].iter().any(|end| name.ends_with(end));
        let is_added = own.contains(&name)
            || name.contains(&format!("{STATES_ENDING}."))
            || has_ending && !is_member(&format!("{name}_min"));
        (!is_added).then(|| name.to_owned())
    }

    /// Makes a query that aggregates the summaries count each in the window and the span that hold its middle.
    pub fn count_by_middles(&self, query: &mut Query) {
        let calendar = Windows::of(&self.0).calendar();
        let is_finer = query.every_ms.is_some_and(|every_ms| every_ms < calendar.every_ms);
        if query.aggregates.is_empty() || is_finer || !calendar.has_middles() {
            return;
        }
        for border_ms in [&mut query.since, &mut query.until].into_iter().flatten() {
            *border_ms = calendar.counted_from_ms(*border_ms);
        }
        if calendar.alignment.earlier.is_some() || calendar.alignment.zone != query.alignment.zone {
            query.alignment.summaries = Some(Arc::new(calendar));
        }
    }

    /// The window that holds a time.
    #[must_use]
    pub fn window(&self, time_ms: i64) -> Range<i64> {
        Windows::of(&self.0).containing(time_ms)
    }

    /// The key of the field whose level a field of the summaries shows, as a mean or a last value does, and the
    /// function that it shows. `None` for others, such as a count or an increase.
    pub(crate) fn summarised_field(&self, name: &str) -> Option<(String, Function)> {
        if self.has_default_fields() {
            let extreme = [("_min", Function::Min), ("_max", Function::Max)]
                .into_iter()
                .find_map(|(suffix, function)| Some((name.strip_suffix(suffix)?, function)));
            let (number, function) = extreme.unwrap_or((name, Function::Average));
            return Some((number.to_owned(), function));
        }

        let Aggregate { function, field, .. } = self.0.aggregates.get(name)?.clone();
        let is_level = !matches!(
            function,
            Function::Count
                | Function::Sum
                | Function::Spread
                | Function::Deviation
                | Function::Increase
                | Function::Rate
                | Function::TimeIn
                | Function::Starts
                | Function::Integral
                | Function::Calculation
        );
        is_level.then(|| (field.unwrap_or_else(FieldRef::default_field).key(), function))
    }

    /// `None` unless the summaries tell the whole truth about the field. With `where` they may lack its peaks.
    #[must_use]
    pub fn archive(&self, source: &Origin, field: &FieldRef) -> Option<Archive> {
        let origin = self.summaries_of(source).filter(|_| !self.0.selects_within(source))?;
        let Windows { every_ms, alignment, .. } = Windows::of(&self.0);
        let [count, mean, min, max] = [Function::Count, Function::Average, Function::Min, Function::Max]
            .map(|function| self.column(function, field));
        let columns = [count?, mean?, min?, max?];
        let totals = if self.has_default_fields() {
            Totals::Default(field.key().into())
        } else {
            Totals::Chosen(self.column(Function::Increase, field))
        };
        Some(Archive { collection: self.collection().into(), origin, every_ms, alignment, columns, totals })
    }

    /// The field of a summary that holds an aggregate.
    fn column(&self, function: Function, field: &FieldRef) -> Option<FieldRef> {
        let first_of = |names: &[&str]| FieldRef::Field(names.iter().map(|name| Path::name(name)).collect());
        // The time stands for whole readings, of which only the count is asked.
        if *field == FieldRef::ReceivedAt && function != Function::Count {
            return Some(FieldRef::ReceivedAt);
        }

        if !self.has_default_fields() {
            let name_of = |field: Option<FieldRef>| {
                let wanted = Aggregate::of(function, field);
                self.0.aggregates.iter().find(|(_, aggregate)| aggregate.is_same(&wanted))
            };
            let may_be_implied = function == Function::Count || *field == FieldRef::default_field();
            let (name, _) =
                name_of(Some(field.clone())).or_else(|| name_of(None).filter(|_| may_be_implied))?;
            return Some(first_of(&[name]));
        }

        let key = field.key();
        let may_be_taken = [COUNT, LEFT_OUT, SUMMARY_TIME, SUMMARY_REVISION].contains(&&*key)
            || key.ends_with("_min")
            || key.ends_with("_max");
        Some(match function {
            Function::Count => first_of(&[COUNT]),
            Function::Min => first_of(&[&format!("{key}_min")]),
            Function::Max => first_of(&[&format!("{key}_max")]),
            // A mean whose name was taken has `_` in front.
            _ if may_be_taken => first_of(&[&format!("_{key}"), &key]),
            _ => first_of(&[&key]),
        })
    }
}
