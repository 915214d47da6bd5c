//! The notice of a `SELECT *` that leaves out fields.

use gatewayd_series::{Query, Scan, report_omitted_field};

use super::Error;
use super::catalogue::{self, Series};
use super::plan::{Plan, Schema, is_aggregate};
use super::syntax::{Cast, Expression, Names};

/// Gives notice if the readings that a statement with the column `*` lists have a field that it does not show.
pub(super) fn report_omissions(
    plan: &Plan<'_>,
    schema: &Schema,
    scan: &mut Scan<'_>,
    series: &[&Series<'_>],
    query: &Query,
) -> Result<(), Error> {
    let columns = || plan.select.columns.iter().map(|(column, _)| column);
    let lists_all = columns()
        .any(|column| matches!(column, Expression::Key(Names::All, cast) if *cast != Some(Cast::Tag)));
    // A selector such as `last(v), *` must not read the whole history for this.
    if !lists_all || columns().any(is_aggregate) {
        return Ok(());
    }

    let is_column = |name: &str| {
        schema.fields.contains_key(name)
            || columns()
                .any(|column| matches!(column, Expression::Key(Names::One(named), _) if named == name))
    };
    let (members, query) = catalogue::narrowed(series, query);
    Ok(report_omitted_field(scan, &members, &query, plan.span(&query), plan.select.rows.end(), &is_column)?)
}
