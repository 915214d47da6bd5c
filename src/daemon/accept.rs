//! Takes an accepted socket to its protocol. On the way come the bans, the TLS handshake, the user name in a
//! certificate, and the limit of connections.

use std::io::ErrorKind;
use std::rc::Rc;

use super::core::Core;
use super::guard::audit::{Actor, Event};
use super::guard::socket_pool::{Phase, SlotPermit};
use super::http::connections::HttpConnection;
use super::http::state::HttpState;
use super::http::{self, ConnectionSource};
use super::rounds::Rounds;
use super::socket::active_listener::ActiveListener;
use super::socket::clients::ClientSockets;
use super::socket::handshake::ActiveTls;
use super::socket::layers::Layers;
use super::socket::listeners::{AcceptHandler, Accepted};
use super::socket::stream::Stream;
use super::socket::tls::{Tls, TlsStream};
use super::socket::{reader, refusal};
use crate::spawn::spawn_local;
use gatewayd_auth::SharedLimit;
use gatewayd_codec::websocket::Rules;
use gatewayd_config::{Bind, ListenerProtocol};
use gatewayd_gateway::{Accept, ListenerTerms, Refusal, RefusalCause, RefusalKind, RefusedClient};

/// Makes the handler to which the listeners pass their connections.
pub(super) fn handler(rounds: Rc<Rounds>, sockets: Rc<ClientSockets>, http: Rc<HttpState>) -> AcceptHandler {
    Rc::new(move |Accepted { listener, peer, stream }| {
        let connection = NewConnection {
            rounds: Rc::clone(&rounds),
            sockets: Rc::clone(&sockets),
            http: Rc::clone(&http),
            listener,
            peer,
        };
        Box::pin(connection.admit(stream))
    })
}

/// A connection between its accept and its hand-over to the gateway or to the HTTP server.
struct NewConnection {
    rounds: Rc<Rounds>,
    sockets: Rc<ClientSockets>,
    http: Rc<HttpState>,
    listener: Rc<ActiveListener>,
    peer: String,
}

impl NewConnection {
    fn core(&self) -> &Core {
        self.rounds.core()
    }

    /// Returns once the connection has a slot. Until then later connections wait in the system's queue, where
    /// they take no descriptor.
    async fn admit(self, stream: Stream) {
        let Some(tls) = self.listener.tls.clone() else { return self.hand_to_protocol(stream, None).await };
        if self.is_banned(None) {
            // Sending the client the reason would cost a handshake.
            self.record_ban(None);
            return;
        }
        let slot = self.core().guard().handshakes.acquire(&self.peer, Phase::BeforeHello).await;
        spawn_local(self.handshake(stream, tls, slot));
    }

    async fn handshake(self, stream: Stream, tls: ActiveTls, slot: SlotPermit) {
        let on_hello = || slot.set_phase(Phase::Handshake);
        let handshake = tls.handshakes.handshake(stream, &tls, &self.listener.config, on_hello);
        match slot.run_until_evicted(handshake).await {
            Some(Ok((stream, tls))) => {
                slot.renew_grace_of_address();
                self.hand_to_protocol(stream, Some(tls)).await;
            }
            // Health checks open the port and leave without a hello. Nobody was turned away.
            Some(Err(error))
                if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) =>
            {
                self.log(Event::HandshakeFailed, None, &error.to_string());
            }
            Some(Err(error)) => self.record(Event::HandshakeFailed, None, &error.to_string()),
            None => self.record(Event::HandshakeFailed, None, "it stalled while others waited"),
        }
    }

    async fn hand_to_protocol(self, stream: Stream, tls: Option<Tls>) {
        let guard = self.core().guard();
        let http_slot = if self.listener.config.protocol == ListenerProtocol::Http {
            Some(guard.http_sockets.acquire(&self.peer, Phase::Unauthenticated).await)
        } else {
            None
        };
        // A reload may have come during the handshake or the wait.
        let chain = tls.as_ref().and_then(Tls::client_chain).unwrap_or_default();
        let current = guard.listener(self.listener.index);
        let Some(current) = current.filter(|current| self.listener.would_keep_client(Some(current), chain))
        else {
            self.record(Event::LoginRefused, None, "the listener has changed");
            return;
        };
        let user = match current.user_of(chain) {
            Ok(user) => user,
            Err(why) => {
                self.record(Event::LoginRefused, None, why);
                return;
            }
        };
        let Some(slot) = http_slot else { return self.connect(&current, stream, tls, user).await };
        let connection = HttpConnection::new(current, self.peer, chain.to_vec(), user, slot);
        self.http.connections.add(&connection);
        match tls {
            Some(tls) => {
                http::serve(&self.http, TlsStream::new(stream, tls), ConnectionSource::Listener(connection))
            }
            None => http::serve(&self.http, stream, ConnectionSource::Listener(connection)),
        }
    }

    /// Hands a client to the gateway, or sends it the reason why it is refused.
    async fn connect(&self, active: &ActiveListener, stream: Stream, tls: Option<Tls>, user: Option<String>) {
        let listener = &active.config;
        let protocol = self.listener.config.protocol;
        let rules = (protocol == ListenerProtocol::Ws).then(|| Rules {
            origins: listener.origins.clone(),
            needs_no_password: listener.allow_anonymous || tls.as_ref().and_then(Tls::client_chain).is_some(),
            trusts_loopback: listener.allow_anonymous
                && matches!(listener.bind, Bind::Tcp(_))
                && listener.bind.is_local(),
        });
        let layers = Layers::new(tls, rules);
        if let Some(refusal) = self.find_refusal(user.as_deref()) {
            let slot = self.core().guard().refusals.acquire(&self.peer, Phase::Unauthenticated).await;
            spawn_local(refusal::tell(stream, layers, refusal, slot));
            return;
        }
        let terms = ListenerTerms {
            protocol,
            announces_rabbitmq: listener.announces_rabbitmq,
            connect_timeout: listener.connect_timeout,
        };
        let accept = Accept {
            allow_anonymous: listener.allow_anonymous,
            peer: self.peer.as_str().into(),
            listener: active.index,
            user: user.map(Into::into),
        };
        reader::serve(&self.sockets, stream, layers, terms, accept);
    }

    /// Returns why the client is refused, if it is. In a full gateway it first tries to end a connection that
    /// has not logged in, or whose client has gone.
    fn find_refusal(&self, user: Option<&str>) -> Option<Refusal> {
        if self.is_banned(user) {
            self.record_ban(user);
            return Some(Refusal::Banned);
        }
        self.exceeded_limit()?;
        let core = self.core();
        let has_evicted = core.gateway_mut().evict_unauthenticated(core.now(), &self.peer);
        if has_evicted || self.evict_departed() {
            self.rounds.run_one();
            core.request_round();
        }
        let refusal = self.exceeded_limit()?;
        let limit =
            if refusal == Refusal::Descriptors { SharedLimit::OpenFiles } else { SharedLimit::Connections };
        core.gateway_mut().refuse_connection(
            core.now(),
            limit,
            self.listener.config.protocol.name(),
            &self.peer,
        );
        // The log counts repeats of this line instead of writing each.
        tracing::warn!("new connections are refused: {}", refusal.text());
        Some(refusal)
    }

    fn evict_departed(&self) -> bool {
        let core = self.core();
        let has_evicted =
            core.gateway_mut().evict_departed(core.now(), &|id| self.sockets.has_peer_closed(id));
        if has_evicted {
            tracing::warn!(
                "a new client replaces one that has closed its connection while it waited for the flash; \
                 the input that still waited is discarded unacknowledged"
            );
        }
        has_evicted
    }

    /// The limit of connections that one more would exceed, if any.
    fn exceeded_limit(&self) -> Option<Refusal> {
        let (connections, connections_max) = self.core().gateway().occupancy();
        if connections >= connections_max {
            return Some(Refusal::ConnectionsMax);
        }
        (connections >= self.core().guard().clients_max()).then_some(Refusal::Descriptors)
    }

    fn is_banned(&self, user: Option<&str>) -> bool {
        self.core().gateway().bans().keep_out(self.core().now().mono, &self.peer, user)
    }

    /// Puts a failed handshake or a refused login on the list of refusals, and in the log.
    fn record(&self, event: Event, user: Option<&str>, reason: &str) {
        let kind = if event == Event::HandshakeFailed { RefusalKind::Handshake } else { RefusalKind::LOGIN };
        self.core().gateway_mut().list_refusal(self.core().now(), kind, self.client(user), reason);
        self.log(event, user, reason);
    }

    fn record_ban(&self, user: Option<&str>) {
        let (now, reason) = (self.core().now(), Refusal::Banned.text());
        self.core().gateway_mut().list_refused_login(now, RefusalCause::Banned, self.client(user), reason);
        self.log(Event::LoginRefused, user, reason);
    }

    fn client<'c>(&'c self, user: Option<&'c str>) -> RefusedClient<'c> {
        let protocol = self.listener.config.protocol.name();
        RefusedClient { protocol, peer: &self.peer, user, ..RefusedClient::default() }
    }

    fn log(&self, event: Event, user: Option<&str>, reason: &str) {
        self.core().guard().audit.record(event, Actor::at(Some(&self.listener), &self.peer, user), &reason);
    }
}
