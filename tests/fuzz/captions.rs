//! Captions, points and limits, as the parameters of a request set them.

use std::iter;
use std::sync::Arc;

use gatewayd_documents::{Caption, Document};
use gatewayd_gateway::caption_as_toml;
use gatewayd_points::editing::{field_text, limits_text};
use gatewayd_series::Origin;
use gatewayd_series::captions::Captions;
use gatewayd_test_support::driver::World;
use gatewayd_test_support::points::decide;

/// A caption that is accepted can be stored, exported and applied to a series.
pub fn request(world: &World, parameters: &str) -> bool {
    let Ok(change) = decide(world, &format!("captions?{parameters}")) else { return false };
    let caption = change.caption;
    serde_json::from_str::<Caption>(&caption.to_json()).expect("a stored caption can be read");
    drop(caption_as_toml(caption.clone()));

    let origin = Origin { topic: "m/a".into(), tags: vec![("room".into(), "a".into())] };
    let applied = Captions::new(iter::once(&Arc::new(caption)), &[]).of(&origin);
    drop(applied.title(&origin.topic, origin.tags.iter()));
    applied.field_keys().for_each(|key| drop(field_text(&applied.field(key))));
    applied.limits().iter().for_each(|(_, limits)| drop(limits_text(limits)));
    true
}
