//! From an accepted socket to its protocol: bans, the TLS handshake, the name in a certificate, and room in the gateway.

use std::rc::Rc;

use tokio::task::spawn_local;

use super::layers::Layers;
use super::listeners::{Active, ActiveTls};
use super::stream::Stream;
use super::tls::{Tls, TlsStream};
use super::{connection, refusal};
use crate::config::{Bind, ListenerKind};
use crate::gateway::{Accept, Protocol, Refusal};
use crate::net::core::Core;
use crate::net::guard::audit::{Actor, Event};
use crate::net::guard::lobby::{Phase, Place};
use crate::net::http::{self, Door, Visitor};
use crate::websocket::Rules;

/// A connection on its way in.
pub(super) struct Arrival {
    pub core: Rc<Core>,
    pub listener: Rc<Active>,
    pub peer: String,
}

impl Arrival {
    /// Returns once the connection has a place. Until then later ones wait in the system's queue and take no descriptor.
    pub async fn admit(self, stream: Stream) {
        let Some(tls) = self.listener.tls.clone() else { return self.welcome(stream, None).await };
        if self.is_banned(None) {
            // Telling it why would cost a handshake.
            return self.record(Event::LoginRefused, None, Refusal::Banned.text());
        }
        let place = self.core.guard.handshakes.enter(&self.peer, Phase::Handshake).await;
        spawn_local(self.shake(stream, tls, place));
    }

    async fn shake(self, stream: Stream, tls: ActiveTls, place: Place) {
        match place.hold(tls.handshakes.shake(stream, &tls)).await {
            Some(Ok((stream, tls))) => {
                place.vouch_for_address();
                self.welcome(stream, Some(tls)).await;
            }
            Some(Err(error)) => self.record(Event::HandshakeFailed, None, &error.to_string()),
            None => self.record(Event::HandshakeFailed, None, "it stalled while others waited"),
        }
    }

    async fn welcome(self, stream: Stream, tls: Option<Tls>) {
        let guard = &self.core.guard;
        let place = match self.listener.listener.kind {
            ListenerKind::Http => Some(guard.requests.enter(&self.peer, Phase::Stranger).await),
            _ => None,
        };
        // A reload may have come during the handshake or the wait.
        let chain = tls.as_ref().and_then(Tls::client_chain).unwrap_or_default();
        let current = guard.listener(self.listener.index);
        let Some(current) = current.filter(|current| self.listener.passes_on(Some(current), chain)) else {
            return self.record(Event::LoginRefused, None, "the listener has changed");
        };
        let user = match current.user_of(chain) {
            Ok(user) => user,
            Err(why) => return self.record(Event::LoginRefused, None, why),
        };
        let Some(place) = place else { return self.connect(&current, stream, tls, user).await };
        let visitor = Visitor::new(current, self.peer, (chain.to_vec(), user), place);
        guard.visitors.add(&visitor);
        match tls {
            Some(tls) => http::serve(&self.core, TlsStream::new(stream, tls), Door::Listener(visitor)),
            None => http::serve(&self.core, stream, Door::Listener(visitor)),
        }
    }

    /// Gives a client of MQTT or AMQP its connection, or the reason why it gets none.
    async fn connect(&self, active: &Active, stream: Stream, tls: Option<Tls>, user: Option<String>) {
        let listener = &active.listener;
        let rules = (listener.kind == ListenerKind::Ws).then(|| Rules {
            origins: listener.origins.clone(),
            needs_no_password: listener.allow_anonymous || tls.as_ref().and_then(Tls::client_chain).is_some(),
            trusts_loopback: listener.allow_anonymous
                && matches!(listener.bind, Bind::Tcp(_))
                && listener.is_local(),
        });
        let layers = Layers::new(tls, rules);
        if let Some(refusal) = self.refusal(user.as_deref()) {
            let place = self.core.guard.refusals.enter(&self.peer, Phase::Stranger).await;
            spawn_local(refusal::tell(stream, layers, refusal, place));
            return;
        }
        let protocol = match listener.kind {
            ListenerKind::Amqp if listener.announces_rabbitmq => Protocol::AmqpAsRabbitMq,
            ListenerKind::Amqp => Protocol::Amqp,
            _ => Protocol::Mqtt,
        };
        let accept = Accept {
            allow_anonymous: listener.allow_anonymous,
            peer: self.peer.as_str().into(),
            listener: active.index,
            user: user.map(Into::into),
        };
        connection::serve(&self.core, stream, layers, protocol, accept);
    }

    fn refusal(&self, user: Option<&str>) -> Option<Refusal> {
        if self.is_banned(user) {
            self.record(Event::LoginRefused, user, Refusal::Banned.text());
            return Some(Refusal::Banned);
        }
        self.want_of_room()?;
        let core = &self.core;
        let displaced = core.gateway.borrow_mut().displace_stranger(core.clock.get().now(), &self.peer);
        if displaced {
            core.round();
            core.kick();
        }
        let refusal = self.want_of_room()?;
        core.gateway.borrow_mut().count_turned_away();
        // The log counts a line that repeats.
        tracing::warn!("new connections are refused: {}", refusal.text());
        Some(refusal)
    }

    fn want_of_room(&self) -> Option<Refusal> {
        let (connections, connections_max) = self.core.gateway.borrow().occupancy();
        if connections >= connections_max {
            return Some(Refusal::ConnectionsMax);
        }
        (connections >= self.core.guard.clients_max()).then_some(Refusal::Descriptors)
    }

    fn is_banned(&self, user: Option<&str>) -> bool {
        self.core.gateway.borrow().bans().keep_out(self.core.clock.get().now().mono, &self.peer, user)
    }

    fn record(&self, event: Event, user: Option<&str>, reason: &str) {
        self.core.guard.audit.record(event, Actor::at(Some(&self.listener), &self.peer, user), &reason);
    }
}
