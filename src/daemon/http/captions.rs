//! Answers the routes that list, set and remove captions.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::caller::Caller;
use super::error::ApiError;
use super::state::HttpState;
use super::tiles::{documents, only};
use super::workers::once_kept;
use crate::core::Core;
use gatewayd_base::sort::CompactSort;
use gatewayd_base::text::excerpt;
use gatewayd_base::topic::matches_text;
use gatewayd_documents::{Caption, CaptionSet, CaptionsRemoved};
use gatewayd_gateway::NotKept;
use gatewayd_http::routes::Call;
use gatewayd_http::tiles::{Entry, Index, Wanted};
use gatewayd_http::{Response, plant};
use gatewayd_ingest::route::Filter;
use gatewayd_series::Allowed;
use gatewayd_series::captions::{
    DEFAULT_FIELD, field_key, has_tags, is_granted, is_pattern, parse_field, plain_filter,
};

const CAPTIONS_DEFAULT: usize = 1000;
/// The main field of a pattern is looked for in so many of its series.
const SAMPLED_MAX: usize = 20;

impl From<NotKept> for ApiError {
    fn from(why: NotKept) -> Self {
        Self::Conflict(why.to_string())
    }
}

pub(super) fn list(core: &Core, call: &Call, caller: &Caller) -> Response {
    let selection = call.selection(Some(CAPTIONS_DEFAULT));
    let is_listed = |caption: &&Arc<Caption>| {
        let [name, group] = [&caption.name, &caption.group].map(|text| text.as_deref().unwrap_or_default());
        selection.matches(&[&caption.topic, name, group])
            && caller.allowed.as_ref().is_none_or(|allowed| allowed.takes(&plain_filter(&caption.topic)))
    };
    let gateway = core.gateway();
    let listed: Vec<_> = gateway.captions().written().filter(is_listed).collect();
    Response::page(&selection.page(&listed, |caption| Caption::clone(caption)))
}

/// The series that a request is about.
struct Subject {
    topic: String,
    tags: BTreeMap<String, String>,
    /// Those of them that have readings.
    covered: Vec<Arc<Entry>>,
}

impl Subject {
    /// It is refused if it is more than the caller may read.
    fn of(call: &Call, index: &Index, allowed: Option<&Allowed>) -> Result<Self, ApiError> {
        let (topic, tags) = match (call.parameter("tile"), call.parameter("topic"), call.parameter("tags")) {
            (Some(tile), None, None) => {
                let entry = only(index.find(tile, allowed), tile)?;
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
        let mut covered = Vec::new();
        for entry in index.entries.iter().filter(|entry| !entry.is_replaced) {
            covered.extend(entry.earlier.iter().filter(|earlier| covers(earlier)).cloned().map(Arc::new));
            covered.extend(covers(entry).then(|| Arc::clone(entry)));
        }
        if allowed.is_some_and(|allowed| !is_granted(&filter, |topic| allowed.takes(topic)))
            || !covered.iter().all(|one| one.is_readable(allowed))
        {
            return Err(ApiError::forbidden(
                "topic: the access rules do not let you read all of it; name a narrower one",
            ));
        }
        Ok(Self { topic, tags, covered })
    }

    fn empty_caption(&self) -> Caption {
        Caption { topic: self.topic.clone(), tags: self.tags.clone(), ..Caption::default() }
    }

    /// The key of the field that a request is about, and a warning if the series do not have it.
    async fn field(&self, state: &HttpState, call: &Call) -> Result<(String, Option<String>), ApiError> {
        let parse = |text| {
            parse_field(text).map_err(|why| ApiError::BadRequest(format!("field: `{}` {why}", excerpt(text))))
        };
        let named =
            call.parameter("field").or_else(|| call.parameter("main").filter(|main| !main.is_empty()));
        let named = named.map(parse).transpose()?;
        let sampled = self.covered.iter().take(SAMPLED_MAX);
        let wanted: Vec<Wanted> = sampled.map(|entry| Wanted::new(Arc::clone(entry), false, None)).collect();
        let (_, tiles) = documents(state, &wanted, None).await?;
        let mut mains: Vec<String> =
            tiles.iter().filter_map(|tile| Some(field_key(&tile.main.as_ref()?.field))).collect();
        mains.compact_sort();
        mains.dedup();
        if named.is_none() && mains.len() > 1 && plant::is_about_field(call) {
            let why =
                format!("field: the series have different main fields; name one of {}", mains.join(", "));
            return Err(ApiError::BadRequest(why));
        }
        let is_missing = |field: &&String| {
            !tiles.is_empty()
                && !tiles.iter().flat_map(|tile| &tile.fields).any(|one| field_key(&one.field) == **field)
        };
        let warning =
            named.as_ref().filter(is_missing).map(|field| format!("the last readings have no field {field}"));
        Ok((named.or_else(|| mains.pop()).unwrap_or_else(|| DEFAULT_FIELD.to_owned()), warning))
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
                && !entry.is_replaced
                && !self.covered.iter().any(|own| own.id == entry.id)
                && entry.is_readable(allowed)
        });
        namesakes.next().filter(|_| namesakes.next().is_none()).map(|entry| &**entry)
    }
}

/// A sensor that gets the name of another also gets its group, its main field and its units, unless it has its own.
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
    }
}

pub(super) async fn set(state: &HttpState, call: &Call, caller: &Caller) -> Result<Response, ApiError> {
    let core = state.core();
    let allowed = caller.allowed.as_ref();
    let index = state.tiles.index(core).await?;
    let subject = Subject::of(call, &index, allowed)?;
    let (field, mut warning) = subject.field(state, call).await?;
    let stored = core.gateway().captions().stored(&subject.topic, &subject.tags).cloned();
    let mut caption = stored.unwrap_or_else(|| subject.empty_caption());
    // The names of the levels may be new. A request without any keeps those that the placeholders refer to.
    if subject.topic != plain_filter(&subject.topic) {
        caption.topic.clone_from(&subject.topic);
    }
    let name_before = caption.name.clone();
    plant::change_caption(&mut caption, call, &field).map_err(ApiError::BadRequest)?;
    let own = subject.covered.first().map(|entry| &**entry);
    let is_renamed = caption.name != name_before;
    let is_elsewhere = |namesake: &&Entry| {
        caption.group.is_none()
            && own.is_some_and(|own| !own.group().is_empty() && own.group() != namesake.group())
    };
    if let Some(namesake) =
        subject.namesake(&caption, &index, allowed).filter(|one| is_renamed && !is_elsewhere(one))
    {
        inherit(&mut caption, own, namesake);
        let topic = &namesake.origin.topic;
        warning = Some(format!(
            "{topic} has this name too: when the older of the two has stopped, the newer continues its chart"
        ));
    }
    if subject.covered.is_empty() {
        warning.get_or_insert_with(|| "no such series has readings yet".to_owned());
    }
    let (caption, ticket) = core.with_services(|services, context| {
        services.set_caption(context, caption).map(|kept| (kept, context.commit()))
    })?;
    once_kept(core, ticket, CaptionSet { caption, series: subject.covered.len(), warning }).await
}

pub(super) async fn remove(state: &HttpState, call: &Call, caller: &Caller) -> Result<Response, ApiError> {
    let core = state.core();
    let subject = Subject::of(call, &*state.tiles.index(core).await?, caller.allowed.as_ref())?;
    let removed = usize::from(core.gateway().captions().stored(&subject.topic, &subject.tags).is_some());
    let ticket = core.with_services(|services, context| {
        services.set_caption(context, subject.empty_caption()).map(|_| context.commit())
    })?;
    once_kept(core, ticket, CaptionsRemoved { removed }).await
}
