//! Answers the routes that list, export, set and remove captions.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::caller::Caller;
use super::error::ApiError;
use super::group_limits::unwatched_warning;
use super::points::own_limits;
use super::response::ok;
use super::state::HttpState;
use super::tiles::only;
use super::workers::once_kept;
use crate::core::Core;
use gatewayd_base::sort::CompactSort;
use gatewayd_base::text::excerpt;
use gatewayd_base::time::calendar;
use gatewayd_base::topic::matches_text;
use gatewayd_documents::{Caption, CaptionSet, CaptionsExported, CaptionsRemoved, Tile};
use gatewayd_gateway::{NotKept, caption_as_toml};
use gatewayd_http::routes::Call;
use gatewayd_http::tiles::{self, Entry, Index, Wanted};
use gatewayd_http::{Response, plant};
use gatewayd_ingest::route::Filter;
use gatewayd_rules::can_watch_limits;
use gatewayd_series::Allowed;
use gatewayd_series::captions::{
    DEFAULT_FIELD, field_key, has_tags, is_granted, is_pattern, parse_field, parse_name, plain_filter,
    quantity_of,
};

const CAPTIONS_DEFAULT: usize = 1000;
/// The main field of a pattern is looked for in so many of its series.
const SAMPLED_MAX: usize = 20;
/// Keeps a caption within the size of its memo.
const NAMESAKES_MAX: usize = 64;

impl From<NotKept> for ApiError {
    fn from(why: NotKept) -> Self {
        Self::Conflict(why.to_string())
    }
}

pub(super) fn list(core: &Core, call: &Call, caller: &Caller) -> Response {
    let selection = call.selection(Some(CAPTIONS_DEFAULT));
    let is_listed = |caption: &&Arc<Caption>| {
        let [name, group, in_group] = [&caption.name, &caption.group, &caption.in_group]
            .map(|text| text.as_deref().unwrap_or_default());
        selection.matches(&[&caption.topic, name, group, in_group]) && may_read(caller, &caption.topic)
    };
    let gateway = core.gateway();
    let listed: Vec<_> = gateway.captions().written().filter(is_listed).collect();
    Response::page(&selection.page(&listed, |caption| visible_part(Caption::clone(caption), caller)))
}

pub(super) fn export(core: &Core, caller: &Caller) -> Response {
    let gateway = core.gateway();
    let set = gateway.captions().written().filter(|one| !one.declared && may_read(caller, &one.topic));
    let tables: Vec<String> =
        set.map(|one| caption_as_toml(visible_part(Caption::clone(one), caller))).collect();
    ok(&CaptionsExported { toml: tables.join("\n") })
}

fn may_read(caller: &Caller, topic: &str) -> bool {
    caller.allowed.as_ref().is_none_or(|allowed| allowed.takes(&plain_filter(topic)))
}

/// A caption names other topics too.
fn visible_part(mut caption: Caption, caller: &Caller) -> Caption {
    caption.replaces.retain(|old| may_read(caller, &old.topic));
    if let Some(topics) = &mut caption.namesakes {
        topics.retain(|topic| may_read(caller, topic));
    }
    caption.namesakes.take_if(|topics| topics.is_empty());
    caption
}

/// The tiles of some series without their alarms, which would change their main fields.
pub(super) async fn values_of(state: &HttpState, entries: &[Arc<Entry>]) -> Result<Vec<Tile>, ApiError> {
    let wanted: Vec<Wanted> =
        entries.iter().map(|entry| Wanted::new(Arc::clone(entry), false, None)).collect();
    let recent = state.tiles.recent(state.core(), &wanted).await?;
    let now_ms = state.core().now().wall.0.cast_signed();
    Ok(wanted.iter().zip(recent).map(|(one, recent)| tiles::tile(one, &recent, None, None, now_ms)).collect())
}

/// The tile of a name or id. All series are listed again only if the last index cannot tell.
async fn find_tile(state: &HttpState, tile: &str, allowed: Option<&Allowed>) -> Result<Arc<Entry>, ApiError> {
    let core = state.core();
    let found = state.tiles.look_up(core, |lookup| lookup.find(tile)).await.flatten();
    if let Some(entry) = found.filter(|entry| entry.is_readable(allowed)) {
        return Ok(Arc::new(entry));
    }
    let index = state.tiles.index(core).await?;
    only(index.find(tile, allowed), tile)
}

/// The series that a request is about.
struct Subject {
    topic: String,
    tags: BTreeMap<String, String>,
    in_group: Option<String>,
    /// The key and the name of the point whose own tile was named.
    point: Option<(String, String)>,
    /// Those of them that have readings.
    covered: Vec<Arc<Entry>>,
}

impl Subject {
    /// Also returns the index that has its series. It is refused if it is more than the caller may read.
    async fn of(
        state: &HttpState,
        call: &Call,
        allowed: Option<&Allowed>,
    ) -> Result<(Self, Arc<Index>), ApiError> {
        let core = state.core();
        // Only the members of a group depend on the latest captions of all series.
        let mut index = if call.parameter("in_group").is_some() {
            state.tiles.index(core).await?
        } else {
            state.tiles.index_of_series(core).await?
        };

        let in_group = call.parameter("in_group").map(parse_name).transpose();
        let in_group = in_group.map_err(|why| ApiError::BadRequest(format!("in_group: it {why}")))?;
        let topic = call.parameter("topic").or_else(|| in_group.as_ref().map(|_| "#"));
        let mut point = None;
        let (topic, tags) = match (call.parameter("tile"), topic, call.parameter("tags")) {
            (Some(tile), None, None) => {
                let entry = find_tile(state, tile, allowed).await?;
                // The search may have made a newer one.
                index = state.tiles.index_of_series(core).await?;
                point = entry.point.clone().map(|key| (key, entry.title.clone()));
                (entry.origin.topic.to_string(), entry.tags())
            }
            (None, Some(topic), _) => {
                Filter::parse(topic)
                    .map_err(|why| ApiError::BadRequest(format!("topic: `{}` {why}", excerpt(topic))))?;
                (topic.to_owned(), plant::tags(call).map_err(ApiError::BadRequest)?)
            }
            _ => return Err(ApiError::bad_request("name the series either by tile, or by topic and tags")),
        };
        let filter = plain_filter(&topic);
        let covers =
            |entry: &Entry| matches_text(&filter, &entry.origin.topic) && has_tags(&entry.origin, &tags);
        let covered: Vec<Arc<Entry>> = if let Some(group) = &in_group {
            let members = index.entries.iter().filter(|one| one.group() == group && !one.is_replaced);
            members.filter(|one| !one.is_hidden && covers(one)).cloned().collect()
        } else {
            let captions = Arc::clone(core.gateway().captions().in_force());
            let candidates = if is_pattern(&filter) { index.series() } else { index.of_topic(&filter) };
            candidates.iter().filter(|one| covers(one)).map(|one| Arc::new(one.under(&captions))).collect()
        };
        if allowed.is_some_and(|allowed| !is_granted(&filter, |topic| allowed.takes(topic)))
            || !covered.iter().all(|one| one.is_readable(allowed))
        {
            return Err(ApiError::forbidden(
                "topic: the access rules do not let you read all of it; name a narrower one",
            ));
        }
        Ok((Self { topic, tags, in_group, point, covered }, index))
    }

    fn empty_caption(&self) -> Caption {
        Caption {
            topic: self.topic.clone(),
            tags: self.tags.clone(),
            in_group: self.in_group.clone(),
            ..Caption::default()
        }
    }

    /// The key of the field that a request is about, and a warning if the series do not have it.
    async fn field(&self, state: &HttpState, call: &Call) -> Result<(String, Option<String>), ApiError> {
        let parse = |text| {
            parse_field(text).map_err(|why| ApiError::BadRequest(format!("field: `{}` {why}", excerpt(text))))
        };
        let named =
            call.parameter("field").or_else(|| call.parameter("main").filter(|main| !main.is_empty()));
        let named = named.map(parse).transpose()?.or_else(|| Some(self.point.as_ref()?.0.clone()));
        if named.is_none() && !plant::is_about_field(call) {
            return Ok((DEFAULT_FIELD.to_owned(), None));
        }

        let sampled = &self.covered[..self.covered.len().min(SAMPLED_MAX)];
        let tiles = values_of(state, sampled).await?;
        let main_of = |(tile, entry): (&Tile, &Arc<Entry>)| {
            let main = tile.main.as_ref().filter(|main| self.in_group.is_none() || main.value.is_number())?;
            let key = field_key(&main.field);
            Some(if self.in_group.is_some() && entry.main().is_some() { quantity_of(&key) } else { key })
        };
        let mut mains: Vec<String> = tiles.iter().zip(sampled).filter_map(main_of).collect();
        if named.is_none() && mains.is_empty() && plant::is_about_limits(call) {
            return Err(ApiError::bad_request(
                "field: no reading tells which field the limits are for; name it",
            ));
        }
        mains.compact_sort();
        mains.dedup();
        if named.is_none() && mains.len() > 1 {
            let why =
                format!("field: the series have different main fields; name one of {}", mains.join(", "));
            return Err(ApiError::BadRequest(why));
        }
        let is_missing = |field: &&String| {
            !tiles.is_empty()
                && !mains.contains(field)
                && !tiles.iter().flat_map(|tile| &tile.fields).any(|one| field_key(&one.field) == **field)
        };
        let warning =
            named.as_ref().filter(is_missing).map(|field| format!("the last readings have no field {field}"));
        let field = named.or_else(|| mains.pop()).unwrap_or_else(|| DEFAULT_FIELD.to_owned());

        let needs_number = ["low", "high", "calibration"]
            .iter()
            .any(|key| call.parameter(key).is_some_and(|text| !text.is_empty()));
        let mut values =
            tiles.iter().flat_map(|tile| &tile.fields).filter(|one| field_key(&one.field) == field);
        let no_number = values.find(|one| needs_number && one.value.is_string()).map(|_| {
            format!("the last value of {field} is no number, so low, high and calibration do not apply; a rule can watch a state")
        });
        Ok((field, warning.or(no_number)))
    }

    /// A warning if the request sets limits for a group, or joins one with limits, and they miss some of its series.
    async fn unwatched(
        &self,
        state: &HttpState,
        call: &Call,
        caller: &Caller,
        field: &str,
    ) -> Result<Option<String>, ApiError> {
        let given = |key: &str| call.parameter(key).map(str::trim).filter(|text| !text.is_empty());
        let sets_limit = ["low", "high", "no_data"].into_iter().any(|key| given(key).is_some());
        let mut fields = Vec::new();
        if self.in_group.is_some() && sets_limit {
            fields.push(field.to_owned());
        } else if let Some(group) = given("group").filter(|_| !sets_limit) {
            let gateway = state.core().gateway();
            let of_group = gateway
                .captions()
                .written()
                .filter(|one| one.in_group.as_deref() == Some(group) && may_read(caller, &one.topic));
            fields.extend(of_group.flat_map(|one| one.fields.keys().cloned()));
        }
        if fields.is_empty() {
            return Ok(None);
        }
        let is_point = self.point.is_some() || given("point").is_some();
        unwatched_warning(state, &self.covered, &fields, if is_point { Some(field) } else { given("main") })
            .await
    }

    /// The one other series that has the name which this caption gives to a single topic.
    fn namesake<'i>(
        &self,
        caption: &Caption,
        index: &'i Index,
        allowed: Option<&Allowed>,
    ) -> Option<&'i Entry> {
        let name = caption.name.as_ref().filter(|_| !is_pattern(&caption.topic))?;
        let mut namesakes = index.entries.iter().filter(|entry| {
            entry.caption.name.as_ref() == Some(name)
                && caption.group.as_ref().is_none_or(|group| group == entry.group())
                && !entry.is_hidden
                && entry.point.is_none()
                && !entry.is_replaced
                && !self.covered.iter().any(|own| own.id == entry.id)
                && entry.is_readable(allowed)
        });
        namesakes.next().filter(|_| namesakes.next().is_none()).map(|entry| &**entry)
    }
}

/// A sensor that gets the name of another also gets its group, main field, units and limits, unless it has its own.
fn inherit(caption: &mut Caption, own: Option<&Entry>, namesake: &Entry) {
    let own = own.map(|entry| entry.caption.clone()).unwrap_or_default();
    if caption.group.is_none() && own.group.is_none() {
        caption.group.clone_from(&namesake.caption.group);
    }
    if caption.main.is_none() && own.main().is_none() {
        caption.main = namesake.caption.main().map(str::to_owned);
    }
    for key in namesake.caption.field_keys() {
        let (had, inherited) = (own.field(key), namesake.caption.field(key));
        let field = caption.fields.entry(key.to_owned()).or_default();
        field.name = field.name.take().or_else(|| inherited.name.filter(|_| had.name.is_none()));
        field.unit = field.unit.take().or_else(|| inherited.unit.filter(|_| had.unit.is_none()));
        field.decimals = field.decimals.or_else(|| inherited.decimals.filter(|_| had.decimals.is_none()));
        field.counter = field.counter.or_else(|| inherited.counter.filter(|_| had.counter.is_none()));
        field.rate_max =
            field.rate_max.take().or_else(|| inherited.rate_max.filter(|_| had.rate_max.is_none()));
        field.limits = field.limits.take().or_else(|| own_limits(&namesake.caption, key));
        if field.states.is_empty() && had.states.is_empty() {
            field.states = inherited.states;
        }
    }
}

pub(super) async fn set(state: &HttpState, call: &Call, caller: &Caller) -> Result<Response, ApiError> {
    let core = state.core();
    let allowed = caller.allowed.as_ref();
    let (subject, mut index) = Subject::of(state, call, allowed).await?;
    let (field, mut warning) = subject.field(state, call).await?;
    let unwatched = subject.unwatched(state, call, caller, &field).await?;
    let own = subject.covered.first().map(|entry| &**entry);

    // All series are listed again only if another may have the same name.
    let [name, group] = ["name", "group"].map(|name| call.parameter(name).map(str::trim));
    let is_naming = subject.point.is_none() && name.or(group).is_some();
    let used_name = name.or_else(|| own?.caption.name.as_deref()).filter(|name| {
        index.has_made_name(name)
            || core.gateway().captions().has_name(name, group.filter(|it| !it.is_empty()))
    });
    let may_have_namesake = match used_name.filter(|_| is_naming) {
        Some(name) => {
            state.tiles.look_up(core, |lookup| lookup.is_unique(name, &subject.topic)).await != Some(true)
        }
        None => false,
    };
    if may_have_namesake {
        index = state.tiles.index(core).await?;
    }

    let stored = core.gateway().captions().stored(&subject.empty_caption()).cloned();
    let mut caption = stored.unwrap_or_else(|| subject.empty_caption());
    // The names of the levels may be new. A request without any keeps those that the placeholders refer to.
    if subject.topic != plain_filter(&subject.topic) {
        caption.topic.clone_from(&subject.topic);
    }
    let name_before = caption.name.clone();
    let now = core.now().wall;
    start_from_declared(&mut caption, &subject, call, &field);
    let point = subject.point.as_ref().map(|(key, _)| key.as_str());
    plant::change_caption(&mut caption, call, &field, point, now).map_err(ApiError::BadRequest)?;
    let is_renamed = caption.name != name_before;

    if !is_pattern(&caption.topic) && own.is_some_and(|own| own.caption.is_retired) {
        let new_point =
            call.parameter("point").filter(|name| !name.trim().is_empty()).map(|_| field.as_str());
        if is_renamed && caption.name.is_some() || new_point.is_some() {
            caption.since_ms = Some(now.0.cast_signed());
            leave_old_place(&mut caption, call, new_point);
        } else {
            warning =
                Some("this sensor was replaced, and is not watched until it gets a new name".to_owned());
        }
    }
    if is_naming && !is_pattern(&caption.topic) {
        let name = caption.name.as_ref().or_else(|| own?.caption.name.as_ref());
        let others = if may_have_namesake { index.series() } else { &[] };
        let others = others.iter().filter(|one| name.is_some() && one.caption.name.as_ref() == name);
        caption.namesakes = joinable_topics(&caption, others.map(|one| &**one), allowed);
    }

    let is_elsewhere = |namesake: &&Entry| {
        caption.group.is_none()
            && own.is_some_and(|own| !own.group().is_empty() && own.group() != namesake.group())
    };
    if is_renamed
        && may_have_namesake
        && let Some(namesake) = subject.namesake(&caption, &index, allowed).filter(|one| !is_elsewhere(one))
    {
        inherit(&mut caption, own, namesake);
        let topic = &namesake.origin.topic;
        warning = Some(format!(
            "{topic} has this name too: when the older of the two has stopped, the newer continues its chart{}",
            rules_left_behind(core, namesake, &caption.topic)
        ));
    }
    if subject.covered.is_empty() {
        warning.get_or_insert_with(|| "no such series has readings yet".to_owned());
    }
    let warning = warning.or_else(|| still_declared(core, &caption, call, &field));
    let warning = warning.or_else(|| superseded_offset(&caption, call, &field));
    let warning = warning.into_iter().chain(unwatched).reduce(|one, other| format!("{one}; {other}"));
    keep(core, caller, caption, subject.covered.len(), warning).await
}

/// A replaced sensor goes back into service. The names that the request does not set belong to its successor.
fn leave_old_place(caption: &mut Caption, call: &Call, new_point: Option<&str>) {
    caption.replaces.clear();
    if call.parameter("name").is_none() {
        caption.name = None;
    } else if call.parameter("tile_hidden").is_none() {
        caption.hidden = None;
    }
    for (_, field) in caption.fields.iter_mut().filter(|(key, _)| Some(key.as_str()) != new_point) {
        (field.point, field.group) = (None, None);
    }
}

/// A warning if the request back-dates an offset to before another, which then still applies to new readings.
fn superseded_offset(caption: &Caption, call: &Call, field: &str) -> Option<String> {
    call.parameter("calibrated_at")?;
    // An empty value removes the offset.
    let requested: f64 = call.parameter("calibration")?.trim().parse().unwrap_or_default();
    let latest = caption.fields.get(field)?.offsets.last()?;
    latest.offset.total_cmp(&requested).is_ne().then(|| {
        format!(
            "the later offset {} still applies from {}: to end it, set the new offset again without a time",
            latest.offset,
            calendar::show(latest.since_ms)
        )
    })
}

/// A warning if the request removes a limit that the configuration has too.
fn still_declared(core: &Core, caption: &Caption, call: &Call, field: &str) -> Option<String> {
    let captions = Arc::clone(core.gateway().captions().in_force());
    let mut declared =
        captions.exact_for(&caption.topic).filter(|one| one.declared && one.tags == caption.tags);
    let limits = declared.find_map(|one| one.fields.get(field)?.limits.as_ref())?;
    let keys = [
        ("low", limits.low.is_some()),
        ("high", limits.high.is_some()),
        ("delay", limits.delay_ms.is_some()),
        ("no_data", limits.no_data_ms.is_some()),
    ];
    let (key, _) =
        keys.into_iter().find(|(key, is_declared)| *is_declared && call.parameter(key) == Some(""))?;
    Some(format!("the configuration still sets {key} for {field}: remove it there, and reload"))
}

/// What an operator sets hides what is declared, so a change to a part of it begins with a copy.
fn start_from_declared(caption: &mut Caption, subject: &Subject, call: &Call, field: &str) {
    if let Some((key, name)) = subject.point.as_ref().filter(|_| call.parameter("group").is_some()) {
        caption.fields.entry(key.clone()).or_default().point = Some(name.clone());
    }
    if let [own] = &subject.covered[..]
        && call.parameter("calibration").is_some()
        && !is_pattern(&caption.topic)
    {
        let offsets = &mut caption.fields.entry(field.to_owned()).or_default().offsets;
        if offsets.is_empty() {
            offsets.extend_from_slice(own.caption.offsets(field));
        }
    }
}

/// [`Caption::namesakes`], given the series with the same name. Who reads all needs a list only to join one that has one.
fn joinable_topics<'e>(
    caption: &Caption,
    others: impl Iterator<Item = &'e Entry>,
    allowed: Option<&Allowed>,
) -> Option<Vec<String>> {
    let mut needs_list = allowed.is_some_and(|allowed| !is_granted("#", |topic| allowed.takes(topic)));
    let mut topics = Vec::new();
    for other in others.filter(|one| *one.origin.topic != *caption.topic) {
        if !other.is_readable(allowed) {
            needs_list = true;
        } else if caption.group.as_ref().is_none_or(|group| group == other.group()) {
            needs_list |= other.namesakes().is_some();
            topics.push(other.origin.topic.to_string());
        }
    }
    topics.truncate(NAMESAKES_MAX);
    needs_list.then_some(topics)
}

/// The end of a warning about the alarm rules that watch `old` and not the new topic; empty if there are none.
fn rules_left_behind(core: &Core, old: &Entry, topic: &str) -> String {
    let mut rules = core.gateway().rules().conditions();
    rules.retain(|rule| {
        let takes = |topic: &str| rule.topics.iter().any(|filter| matches_text(&plain_filter(filter), topic));
        rule.kind == "alarm"
            && *rule.collection == *old.collection
            && !takes(topic)
            && old.succession(None).any(|one| takes(&one.origin.topic))
    });
    if rules.is_empty() {
        return String::new();
    }
    let names: Vec<String> = rules.into_iter().map(|rule| rule.rule).collect();
    format!(
        ". These rules do not watch {topic}: {}. They follow after gatewayd tile replace {} --with '{topic}'",
        names.join(", "),
        old.id
    )
}

/// Stores a caption, and answers once it is on flash.
pub(super) async fn keep(
    core: &Core,
    caller: &Caller,
    caption: Caption,
    series: usize,
    warning: Option<String>,
) -> Result<Response, ApiError> {
    let notes = changes_of_limits(core, &caption);
    if adds_limits(core, &caption)
        && !is_pattern(&caption.topic)
        && !can_watch_limits(core.gateway().rules(), &caption.topic)
    {
        return Err(ApiError::bad_request(
            "topic: limits need live readings, not imports or summaries; add a route that stores this topic",
        ));
    }

    let (caption, ticket) = core.with_services(|services, context| {
        services.set_caption(context, caption).map(|kept| (kept, context.commit()))
    })?;
    caller.audit_notes.borrow_mut().extend(notes);
    let caption = caption.map(|caption| visible_part(caption, caller));
    once_kept(core, ticket, CaptionSet { caption, series, warning }).await
}

/// Whether a field gets its first limits. Those that have outlived their route can still be removed one by one.
fn adds_limits(core: &Core, new: &Caption) -> bool {
    let old = core.gateway().captions().stored(new).cloned().unwrap_or_default();
    let had_none = |key: &str| old.fields.get(key).is_none_or(|field| field.limits.is_none());
    new.fields.iter().any(|(key, field)| field.limits.is_some() && had_none(key))
}

/// For the audit log. The request alone tells neither the old limits nor the topic behind a tile's id.
fn changes_of_limits(core: &Core, new: &Caption) -> Vec<String> {
    let old = core.gateway().captions().stored(new).cloned().unwrap_or_default();
    let keys = new.fields.keys().chain(old.fields.keys().filter(|key| !new.fields.contains_key(*key)));
    let note = |key: &String| {
        let [before, after] = [&old, new].map(|caption| {
            let limits = caption.fields.get(key).and_then(|field| field.limits.as_ref());
            limits.map_or_else(|| "no limits".to_owned(), plant::limits_text)
        });
        let subject = new.in_group.as_ref().unwrap_or(&new.topic);
        (before != after).then(|| format!("{subject} {key}: {before} -> {after}"))
    };
    keys.filter_map(note).collect()
}

pub(super) async fn remove(state: &HttpState, call: &Call, caller: &Caller) -> Result<Response, ApiError> {
    let core = state.core();
    let (subject, _) = Subject::of(state, call, caller.allowed.as_ref()).await?;
    let stored = core.gateway().captions().stored(&subject.empty_caption()).cloned();
    let (was_there, rest) = match (stored, &subject.point) {
        // The other points of the sensor stay.
        (Some(mut stored), Some((key, _))) => (stored.fields.remove(key).is_some(), stored),
        (Some(stored), None) if stored.replaces.iter().any(|old| !may_read(caller, &old.topic)) => {
            return Err(ApiError::forbidden(
                "this would undo the replacement of a sensor that you may not read; ask an admin",
            ));
        }
        (stored, _) => (stored.is_some(), subject.empty_caption()),
    };
    let removed = usize::from(was_there);
    let notes = changes_of_limits(core, &rest);
    let ticket = core
        .with_services(|services, context| services.set_caption(context, rest).map(|_| context.commit()))?;
    caller.audit_notes.borrow_mut().extend(notes);
    once_kept(core, ticket, CaptionsRemoved { removed }).await
}
