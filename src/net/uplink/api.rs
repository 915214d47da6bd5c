//! Answers the routes of uplinks.

use std::rc::Rc;

use jiff::tz::TimeZone;

use super::{probe, replay};
use crate::http::Response;
use crate::http::routes::Call;
use crate::http::uplinks::UplinkOperation;
use crate::net::core::Core;
use crate::series::QueryError;
use crate::text::excerpt;
use crate::time::moment;
use crate::topic::TopicFilter;
use crate::uplink::{Order, Replay};

pub(in crate::net) async fn answer(core: &Rc<Core>, operation: UplinkOperation, call: &Call) -> Response {
    let is_set = |flag| call.parameter(flag) == Some("true");
    match operation {
        UplinkOperation::List => {
            Response::json(200, &core.gateway.borrow().uplink_status(core.clock.get().now()))
        }
        UplinkOperation::Pause => order(core, call.name(), Order::Pause).await,
        UplinkOperation::Resume => order(core, call.name(), Order::Resume).await,
        UplinkOperation::Flush => order(core, call.name(), Order::Flush { parked: is_set("parked") }).await,
        UplinkOperation::Test => match probe::test(core, call.name()).await {
            Some(test) => Response::json(if test.error.is_none() { 200 } else { 424 }, &test),
            None => unknown(core),
        },
        UplinkOperation::Replay => {
            let uplink = call.parameter("uplink").unwrap_or_default();
            if is_set("cancel") {
                return order(core, uplink, Order::Replay(None)).await;
            }
            start_replay(core, uplink, call).await.unwrap_or_else(|refusal| refusal)
        }
    }
}

/// Answers when the order is on flash.
async fn order(core: &Rc<Core>, name: &str, order: Order) -> Response {
    let ordered = core.gateway.borrow_mut().order_uplink(core.clock.get().now(), name, order);
    match ordered {
        Some((status, ticket)) if core.wait_kept(ticket).await => Response::json(200, &status),
        Some(_) => Response::error(503, "done, but not on flash yet: a restart would forget it"),
        None => unknown(core),
    }
}

async fn start_replay(core: &Rc<Core>, uplink: &str, call: &Call) -> Result<Response, Response> {
    let now = core.clock.get().now();
    let replay = replay_of(call, now.wall.0.cast_signed()).map_err(|why| Response::error(400, &why))?;
    replay::read(core, &replay, 1).await.map_err(|error| {
        Response::error(
            if matches!(error, QueryError::NoCollection(_)) { 404 } else { 503 },
            &error.to_string(),
        )
    })?;
    let status = core.gateway.borrow().uplink_status(now).into_iter().find(|status| status.name == uplink);
    if let Some(collection) = status.ok_or_else(|| unknown(core))?.replaying {
        return Err(Response::error(
            409,
            &format!("{uplink} still replays {collection}; wait, or end that with --cancel"),
        ));
    }
    if !core.gateway.borrow().uplinks().config(uplink).is_some_and(|config| config.enabled) {
        return Err(Response::error(409, &format!("{uplink} is not enabled")));
    }
    Ok(order(core, uplink, Order::Replay(Some(replay))).await)
}

fn replay_of(call: &Call, now_ms: i64) -> Result<Replay, String> {
    let moment = |name: &str, default| {
        let Some(text) = call.parameter(name) else { return Ok(default) };
        let parsed = moment::parse(text, now_ms, &TimeZone::UTC);
        parsed.map(|moment| moment.ms).map_err(|why| format!("{name}: `{}` {why}", excerpt(text)))
    };
    let (from_ms, to_ms) = (moment("from", 0)?, moment("to", now_ms + 1)?);
    if from_ms >= to_ms {
        return Err("from must be before to".to_owned());
    }
    let topic = call.parameter("topic");
    topic.map(TopicFilter::parse).transpose().map_err(|error| format!("topic: {error}"))?;
    let (collection, topic) = (call.name().to_owned(), topic.map(str::to_owned));
    Ok(Replay { collection, topic, from_ms, to_ms, offset: None, readings: 0 })
}

fn unknown(core: &Core) -> Response {
    let names: Vec<_> = core.dialer.transports.borrow().keys().cloned().collect();
    let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    Response::error(404, &format!("no uplink or bridge of this name; configured: {known}"))
}
