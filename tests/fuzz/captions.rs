//! Captions, points and limits, as the parameters of a request set them.

use std::iter;
use std::sync::Arc;

use gatewayd_documents::{Caption, Document};
use gatewayd_gateway::caption_as_toml;
use gatewayd_http::{plant, routes};
use gatewayd_series::Origin;
use gatewayd_series::captions::{Captions, parse_field};

use crate::parsers::NOW;

/// A caption that is accepted can be stored, exported and applied to a series.
pub fn request(parameters: &str) -> bool {
    let Some(caption) = caption_of(parameters) else { return false };
    serde_json::from_str::<Caption>(&caption.to_json()).expect("a stored caption can be read");
    drop(caption_as_toml(caption.clone()));

    let origin = Origin { topic: "m/a".into(), tags: vec![("room".into(), "a".into())] };
    let applied = Captions::new(iter::once(&Arc::new(caption)), &[]).of(&origin);
    drop(applied.title(&origin.topic, origin.tags.iter()));
    applied.field_keys().for_each(|key| drop(applied.field(key)));
    applied.limits().iter().for_each(|(_, limits)| drop(plant::limits_text(limits)));
    true
}

fn caption_of(parameters: &str) -> Option<Caption> {
    let (route, names) = routes::find("POST", "/api/v1/captions").ok()?;
    let call = routes::call(route, names, parameters).ok()?;
    let field = parse_field(call.parameter("field").unwrap_or("value")).ok()?;
    // The daemon looks up tiles and topics. Here a tile stands for a point, and a topic for a pattern.
    let point = call.parameter("tile").map(|_| field.as_str());
    let mut caption = Caption {
        topic: call.parameter("topic").map_or("m/a", |_| "m/+place").to_owned(),
        tags: plant::tags(&call).ok()?,
        in_group: call.parameter("in_group").map(str::to_owned),
        ..Caption::default()
    };
    plant::change_caption(&mut caption, &call, &field, point, NOW.wall).ok()?;
    Some(caption)
}
