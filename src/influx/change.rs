//! `CREATE DATABASE`, `DELETE`, `DROP SERIES` and `DROP MEASUREMENT`. This crate works out what they mean,
//! and the caller carries that out.

use gatewayd_base::sort::CollectTree;
use gatewayd_documents::SummaryChanges;
use gatewayd_series::{
    FieldRef, KeptValues, Member, Origin, Query, Scan, Source, check_collection_name, report_summaries,
};

use super::catalogue;
use super::filter::Filter;
use super::keys::Keys;
use super::syntax::Deletion;
use super::{DATABASE_OF_ALL, Error, Request, refuse};

/// Changes collections for the client of a request. An error is the reason, as the client is to read it.
pub trait Changes {
    /// Checks that the client may delete readings.
    ///
    /// # Errors
    /// It may not. No statement of its request is then carried out.
    fn may_delete(&self) -> Result<(), String>;

    /// Makes a collection that does not exist.
    ///
    /// # Errors
    /// The client may not, or there are too many.
    fn create(&mut self, collection: &str) -> Result<(), String>;

    /// Deletes the readings of the query's origins within its exact span. The collection stays. Returns what has become
    /// of their summaries.
    ///
    /// # Errors
    /// The flash fails.
    fn delete(&mut self, query: Query) -> Result<Option<SummaryChanges>, String>;
}

/// Changes nothing. A database is left for its first write to create.
pub(super) struct ReadOnly;

impl Changes for ReadOnly {
    fn may_delete(&self) -> Result<(), String> {
        Err("readings cannot be deleted here".to_owned())
    }

    fn create(&mut self, _: &str) -> Result<(), String> {
        Ok(())
    }

    fn delete(&mut self, _: Query) -> Result<Option<SummaryChanges>, String> {
        self.may_delete().map(|()| None)
    }
}

pub(super) fn create(name: &str, source: &mut dyn Source, changes: &mut dyn Changes) -> Result<(), Error> {
    check_collection_name(name).map_err(|why| Error(format!("the database's name {why}")))?;
    let nothing = Query { collection: name.into(), origins: Some([].into()), ..Query::default() };
    if name == DATABASE_OF_ALL || source.snapshot(&nothing)?.is_some() {
        return Ok(());
    }
    changes.create(name).map_err(Error)
}

pub(super) fn delete(
    request: &Request,
    deletion: &Deletion,
    source: &mut dyn Source,
    changes: &mut dyn Changes,
) -> Result<(), Error> {
    // The right to delete covers all readings, whichever of them the client may read.
    let (all, snapshot) = Request { allowed: None, ..request.clone() }.open(None, source)?;
    if all.all_collections {
        return refuse(format!("{DATABASE_OF_ALL} stands for all collections; name one database with db"));
    }
    let condition = deletion.scope.condition.as_ref();
    let filter = |keys| Filter { now_ms: request.now_ms, zone: None, keys }.apply(&all, condition);
    let no_keys = Keys::default();
    let span = filter(&no_keys)?;
    let span = Query { condition: None, ..span };
    if !deletion.takes_time && (span.since.is_some() || span.until.is_some()) {
        return refuse("DROP SERIES doesn't support time in WHERE clause; use DELETE");
    }
    // A point whose readings have all expired is in no catalogue, but its last values are to go too.
    let kept = KeptValues::all(&snapshot).filter(|(collection, ..)| **collection == *all.collection);
    let kept: Vec<Member> =
        kept.map(|(collection, origin, values)| values.member(collection, origin)).collect();
    let mut series =
        catalogue::series(&snapshot, &mut Scan::new(&snapshot, source), &span, &deletion.scope.measurements)?;
    let kept_series = kept.iter().filter_map(catalogue::Series::of_own);
    series.extend(kept_series.filter(|one| one.is_of(&deletion.scope.measurements)));
    if series.is_empty() {
        return Ok(());
    }
    let keys = Keys { tags: catalogue::tag_keys(&series), ..Keys::default() };
    let query = filter(&keys)?;
    let mut compared = query.condition.iter().flat_map(|condition| condition.field_refs());
    if let Some(name) = compared.find(|name| !matches!(name, FieldRef::Tag(_))) {
        return refuse(format!(
            "a deletion goes by time, and by tags compared with texts in single quotes; {name} is not such a tag"
        ));
    }
    let meant = series.iter().filter(|series| query.takes_all_of(&series.origin));
    let origins = meant.map(|series| Origin::clone(&series.origin)).collect_tree();
    if let Some(summaries) = changes.delete(Query { origins: Some(origins), ..span }).map_err(Error)? {
        report_summaries(&snapshot, summaries.describe());
    }
    Ok(())
}
