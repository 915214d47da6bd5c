//! Collections in InfluxDB's terms: series with a measurement and tags, and fields with one type each.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::sort::CollectTree;
use gatewayd_ingest::DATABASE_TOPICS;
use gatewayd_series::{
    Aggregate, FieldRef, FieldType, Function, MEASUREMENT_TAG, Member, Origin, Query, Sampling, Scan,
    Snapshot, each_number_field, field_types, relevant_members, samples_lack,
};

use super::syntax::Names;
use super::{Error, refuse};

/// Bytes of the origins that are told apart within shared series.
const SHARED_BYTES_MAX: usize = 4 << 20;
/// Fields that are listed.
pub(super) const FIELDS_MAX: usize = 1000;

/// The readings of one origin.
pub(super) struct Series<'s> {
    pub member: &'s Member,
    pub origin: Cow<'s, Origin>,
}

impl<'s> Series<'s> {
    /// `None` for a shared series.
    pub fn of_own(member: &'s Member) -> Option<Self> {
        Some(Self { member, origin: Cow::Borrowed(member.origin()?) })
    }

    /// True if it is of one of these measurements, or if none is named.
    pub fn is_of(&self, measurements: &[Names]) -> bool {
        measurements.is_empty() || measurements.iter().any(|names| names.has(self.measurement()))
    }

    pub fn measurement(&self) -> &str {
        self.origin.tag(MEASUREMENT_TAG).unwrap_or_else(|| self.member.collection())
    }

    /// True if its readings came by a write, or are the rows of a subquery.
    pub fn is_written(&self) -> bool {
        self.origin.is_written()
    }

    /// Its tags by name. The topic is one, unless it only repeats database and measurement of a write.
    pub fn tags(&self) -> BTreeMap<&str, &str> {
        self.each_tag().collect_tree()
    }

    /// The value of a tag; empty where there is none.
    pub fn tag(&self, name: &str) -> &str {
        self.each_tag().rfind(|(tag, _)| *tag == name).map_or("", |(_, value)| value)
    }

    /// A later tag takes the place of an earlier one with its name.
    fn each_tag(&self) -> impl DoubleEndedIterator<Item = (&str, &str)> {
        let topic = (!self.is_written()).then_some(("topic", &*self.origin.topic));
        let tags = self.origin.tags.iter().map(|(name, value)| (&**name, &**value));
        topic.into_iter().chain(tags.filter(|(name, value)| *name != MEASUREMENT_TAG && !value.is_empty()))
    }
}

/// The collections in which the caller may read a reading, or the lines that will be written.
pub(super) fn databases<'s>(
    snapshot: &'s Snapshot,
    scan: &mut Scan<'_>,
    query: &Query,
) -> Result<BTreeSet<&'s str>, Error> {
    let is_open = |name: &&str| {
        query.allowed.as_ref().is_none_or(|allowed| allowed.takes(&format!("{DATABASE_TOPICS}{name}")))
    };
    let mut names: BTreeSet<&str> = snapshot.collections().filter(is_open).collect_tree();
    // A snapshot has only the series that the caller may read, and the shared ones.
    let (own, shared): (Vec<_>, Vec<_>) =
        snapshot.members().iter().partition(|member| member.origin().is_some());
    names.extend(own.into_iter().map(Member::collection));
    for member in shared {
        if !names.contains(member.collection()) {
            scan.fields(&[member], query, &[], &mut |_, _| {
                names.insert(member.collection());
                false
            })?;
        }
    }
    Ok(names)
}

/// The series of some measurements; of all, if none is named.
pub(super) fn series<'s>(
    snapshot: &'s Snapshot,
    scan: &mut Scan<'_>,
    query: &Query,
    measurements: &[Names],
) -> Result<Vec<Series<'s>>, Error> {
    let mut all = Vec::with_capacity(snapshot.members().len());
    for member in snapshot.members() {
        match Series::of_own(member) {
            Some(series) => all.push(series),
            None => all.extend(
                origins(scan, member, query)?
                    .into_iter()
                    .map(|own| Series { member, origin: Cow::Owned(own) }),
            ),
        }
    }
    all.retain(|series| series.is_of(measurements));
    all.shrink_to_fit();
    Ok(all)
}

/// The memory that [`series`] may take while it makes its list.
pub(super) fn list_bytes(snapshot: &Snapshot) -> usize {
    let has_shared = snapshot.members().iter().any(|member| member.origin().is_none());
    snapshot.members().len() * size_of::<Series<'_>>() + if has_shared { SHARED_BYTES_MAX } else { 0 }
}

/// About the memory of a list of series, and of sorting it into the groups of an answer.
pub(super) fn bytes(series: &[Series<'_>]) -> usize {
    let bytes = |series: &Series<'_>| {
        let own_bytes = if let Cow::Owned(origin) = &series.origin { origin.bytes() } else { 0 };
        4 * size_of::<Series<'_>>() + own_bytes + series.origin.tags.len() * size_of::<[&str; 2]>()
    };
    series.iter().map(bytes).sum()
}

/// The origins that have readings in a shared series within the query's span.
fn origins(scan: &mut Scan<'_>, member: &Member, query: &Query) -> Result<BTreeSet<Origin>, Error> {
    let mut origins = BTreeSet::new();
    let mut bytes = 0;
    scan.fields(&[member], &Query { condition: None, ..query.clone() }, &[], &mut |item, _| {
        if !origins.contains(item.origin) {
            bytes += size_of::<Origin>() + item.origin.bytes();
            origins.insert(item.origin.clone());
        }
        bytes <= SHARED_BYTES_MAX
    })?;
    if bytes > SHARED_BYTES_MAX {
        return refuse(format!(
            "{} has too many series beyond its series_max; ask for a shorter span",
            member.collection()
        ));
    }
    Ok(origins)
}

pub(super) fn tag_keys<'a, 's: 'a>(series: impl IntoIterator<Item = &'a Series<'s>>) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for (key, _) in series.into_iter().flat_map(Series::each_tag) {
        if !keys.contains(key) {
            keys.insert(key.to_owned());
        }
    }
    keys
}

/// The members and the query that read exactly `series`, which must be in the order of the snapshot.
pub(super) fn narrowed<'s>(series: &[&Series<'s>], query: &Query) -> (Vec<&'s Member>, Query) {
    let mut members: Vec<&Member> = series.iter().map(|series| series.member).collect();
    members.dedup_by(|one, other| std::ptr::eq(*one, *other));
    let has_shared = members.iter().any(|member| member.origin().is_none());
    let origins =
        has_shared.then(|| series.iter().map(|series| Origin::clone(&series.origin)).collect_tree());
    (members, Query { origins, ..query.clone() })
}

/// The fields of the newest readings before the query's end. Where series differ, a number goes before a
/// text. With `names`, only the series that could change the type of one of those are read.
pub(super) fn fields(
    scan: &mut Scan<'_>,
    series: &[&Series<'_>],
    query: &Query,
    names: Option<&[&str]>,
) -> Result<BTreeMap<String, FieldType>, Error> {
    let (members, query) = narrowed(series, query);
    let mut fields = BTreeMap::new();
    let unsettled = |fields: &BTreeMap<String, FieldType>| {
        let open = names?.iter().filter(|name| fields.get(**name) != Some(&FieldType::Number));
        Some(open.map(|name| FieldRef::of_listed(name)).collect::<Vec<_>>())
    };
    let mut wanted = unsettled(&fields);
    let sampling = if names.is_some() { Sampling::Named } else { Sampling::All };
    for member in &members {
        match &wanted {
            Some(wanted) if wanted.is_empty() => break,
            Some(wanted) if samples_lack(member, &query, wanted) => continue,
            _ => scan.samples(member, &query, sampling, &mut |payload| {
                field_types(payload, &mut |name, found| {
                    let is_named = names.is_some_and(|names| names.contains(&name));
                    add_field(&mut fields, name, found, if is_named { usize::MAX } else { FIELDS_MAX });
                });
            })?,
        }
        wanted = unsettled(&fields);
    }
    if names.is_some() || fields.len() < FIELDS_MAX {
        return Ok(fields);
    }

    // The fields that one device has had long ago must not take the places of those that devices send now.
    let mut newest = BTreeMap::new();
    for member in members {
        scan.samples(member, &query, Sampling::Newest, &mut |payload| add_fields(&mut newest, payload))?;
    }
    for (name, found) in fields {
        add_field(&mut newest, &name, found, FIELDS_MAX);
    }
    Ok(newest)
}

/// Adds the fields that have numbers within the query's span, although the newest readings lack them or have texts.
pub(super) fn add_earlier_numbers(
    scan: &mut Scan<'_>,
    series: &[&Series<'_>],
    query: &Query,
    fields: &mut BTreeMap<String, FieldType>,
) -> Result<(), Error> {
    let (mut members, query) = narrowed(series, query);
    // The catalogue does not show a number within a text, as devices send them.
    members.retain(|member| {
        let is_known = each_number_field(member, &query, &mut |payload| add_fields(fields, payload));
        !is_known || !member.origin().is_some_and(Origin::is_written)
    });
    let mut texts: Vec<_> = fields.iter_mut().filter(|(_, found)| **found == FieldType::Text).collect();
    if texts.is_empty() || members.is_empty() {
        return Ok(());
    }

    let field_refs: Vec<FieldRef> = texts.iter().map(|(name, _)| FieldRef::of_listed(name)).collect();
    let probes = field_refs.iter().map(|field| Aggregate::of(Function::Max, Some(field.clone()))).collect();
    let asked = Query { aggregates: probes, every_ms: None, ..query };
    let members = relevant_members(scan, &members, &asked, &field_refs);
    Ok(scan.exact_buckets(&members, &asked, asked.exact_span(), &mut |bucket, _| {
        for ((_, found), _) in texts.iter_mut().zip(bucket.values).filter(|(_, max)| max.number().is_some()) {
            **found = FieldType::NumberInText;
        }
        true
    })?)
}

/// The fields that most of the series' recent readings have, at a cost that thousands of series can bear.
pub(super) fn recent_fields(
    scan: &mut Scan<'_>,
    series: &[&Series<'_>],
    query: &Query,
) -> Result<BTreeMap<String, FieldType>, Error> {
    let (members, query) = narrowed(series, query);
    let mut fields = BTreeMap::new();
    scan.samples_of_many(&members, &query, &mut |payload| add_fields(&mut fields, payload))?;
    Ok(fields)
}

fn add_fields(fields: &mut BTreeMap<String, FieldType>, payload: &[u8]) {
    field_types(payload, &mut |name, found| add_field(fields, name, found, FIELDS_MAX));
}

fn add_field(fields: &mut BTreeMap<String, FieldType>, name: &str, found: FieldType, count_max: usize) {
    if let Some(known) = fields.get_mut(name) {
        *known = found.min(*known);
    } else if fields.len() < count_max {
        fields.insert(name.to_owned(), found);
    }
}
