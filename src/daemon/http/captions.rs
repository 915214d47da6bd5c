//! Answers the routes that list and export captions.

use std::sync::Arc;

use super::caller::Caller;
use super::response::ok;
use crate::core::Core;
use gatewayd_documents::{Caption, CaptionsExported};
use gatewayd_gateway::caption_as_toml;
use gatewayd_http::Response;
use gatewayd_http::routes::Call;
use gatewayd_points::editing::{may_read, visible_part};

const CAPTIONS_DEFAULT: usize = 1000;

pub(super) fn list(core: &Core, call: &Call, caller: &Caller) -> Response {
    let allowed = caller.allowed.as_ref();
    let selection = call.selection(Some(CAPTIONS_DEFAULT));
    let is_listed = |caption: &&Arc<Caption>| {
        let [name, group, in_group] = [&caption.name, &caption.group, &caption.in_group]
            .map(|text| text.as_deref().unwrap_or_default());
        selection.matches(&[&caption.topic, name, group, in_group]) && may_read(allowed, &caption.topic)
    };
    let gateway = core.gateway();
    let listed: Vec<_> = gateway.captions().written().filter(is_listed).collect();
    Response::page(&selection.page(&listed, |caption| visible_part(Caption::clone(caption), allowed)))
}

pub(super) fn export(core: &Core, caller: &Caller) -> Response {
    let allowed = caller.allowed.as_ref();
    let gateway = core.gateway();
    let set = gateway.captions().written().filter(|one| !one.declared && may_read(allowed, &one.topic));
    let tables: Vec<String> =
        set.map(|one| caption_as_toml(visible_part(Caption::clone(one), allowed))).collect();
    ok(&CaptionsExported { toml: tables.join("\n") })
}
