//! Answers the routes that list and export captions.

use std::sync::Arc;

use super::caller::Caller;
use super::error::ApiError;
use super::response::ok;
use super::state::HttpState;
use super::tiles::catalog_with;
use crate::core::Core;
use gatewayd_base::topic::matches_text;
use gatewayd_documents::{Caption, CaptionsExported};
use gatewayd_gateway::caption_as_toml;
use gatewayd_http::Response;
use gatewayd_http::routes::Call;
use gatewayd_points::editing::{may_read, visible_part};
use gatewayd_points::selection::settings_of;
use gatewayd_series::captions::plain_filter;

const CAPTIONS_DEFAULT: usize = 1000;

pub(super) async fn list(state: &HttpState, call: &Call, caller: &Caller) -> Result<Response, ApiError> {
    let allowed = caller.allowed.as_ref();
    let point = match call.parameter("tile") {
        Some(name) => Some(catalog_with(state, name, allowed).await?.tile(name)?),
        None => None,
    };

    let selection = call.selection(Some(CAPTIONS_DEFAULT));
    let is_listed = |caption: &&Arc<Caption>| {
        let [name, group, in_group] = [&caption.name, &caption.group, &caption.in_group]
            .map(|text| text.as_deref().unwrap_or_default());
        selection.matches(&[&caption.topic, name, group, in_group])
            && may_read(allowed, &caption.topic)
            && call.parameter("topic").is_none_or(|topic| is_for_topic(caption, topic))
            && call.parameter("in_group").is_none_or(|group| names_group(caption, group))
    };
    let part_of = |caption: &Arc<Caption>| match &point {
        Some(point) => settings_of(point, caption).map(Arc::new),
        None => Some(Arc::clone(caption)),
    };
    let listed: Vec<_> =
        state.core().gateway().captions().written().filter(is_listed).filter_map(part_of).collect();
    Ok(Response::page(&selection.page(&listed, |caption| visible_part(Caption::clone(caption), allowed))))
}

fn is_for_topic(caption: &Caption, topic: &str) -> bool {
    let (own, asked) = (plain_filter(&caption.topic), plain_filter(topic));
    matches_text(&asked, &own) || caption.in_group.is_none() && matches_text(&own, &asked)
}

fn names_group(caption: &Caption, group: &str) -> bool {
    let of_points = caption.fields.values().map(|field| &field.group);
    of_points.chain([&caption.group, &caption.in_group]).any(|named| named.as_deref() == Some(group))
}

pub(super) fn export(core: &Core, caller: &Caller) -> Response {
    let allowed = caller.allowed.as_ref();
    let gateway = core.gateway();
    let set = gateway.captions().written().filter(|one| !one.declared && may_read(allowed, &one.topic));
    let tables: Vec<String> =
        set.map(|one| caption_as_toml(visible_part(Caption::clone(one), allowed))).collect();
    ok(&CaptionsExported { toml: tables.join("\n") })
}
