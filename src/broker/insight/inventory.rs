//! Borrowed views of sessions, topics, exchanges and bindings, for an operator's lists.

use std::time::Duration;

use gatewayd_base::ids::ConnectionId;
use gatewayd_base::message::Message;

use super::topics::LastMessage;
use crate::routing::exchange::{BindingArguments, ExchangeIndex, Target};
use crate::routing::options::ExchangeOptions;
use crate::terms::queue::QueueIndex;

/// An MQTT session.
#[derive(Clone, Copy, Debug)]
pub struct SessionView<'a> {
    pub index: QueueIndex,
    pub client_identifier: &'a str,
    pub user: Option<&'a str>,
    pub connection: Option<ConnectionId>,
    /// The time for which its client has surely been away.
    pub away: Option<Duration>,
    pub messages: u32,
}

/// A topic that was published to since the start, or that has a retained message.
#[derive(Clone, Copy, Debug)]
pub struct TopicView<'a> {
    pub topic: &'a str,
    pub last: Option<&'a LastMessage>,
    pub retained: Option<&'a Message>,
}

/// An exchange.
#[derive(Clone, Copy, Debug)]
pub struct ExchangeView<'a> {
    pub index: ExchangeIndex,
    pub name: &'a str,
    pub options: &'a ExchangeOptions,
    /// Its pairs of target and key.
    pub bindings: usize,
}

/// A binding of one exchange.
#[derive(Clone, Copy, Debug)]
pub struct BindingView<'a> {
    pub target: Target,
    /// `None` when the target is deleted, and the binding is about to follow it.
    pub target_name: Option<&'a str>,
    /// The key, with `/` between its words.
    pub key: &'a str,
    pub arguments: &'a BindingArguments,
}
