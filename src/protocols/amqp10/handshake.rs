//! Opening a connection: protocol headers (section 2.2), SASL (section 5.3) and `open` (section 2.4.1).

use super::codec::{
    Encoded, FRAME_BYTES_MIN, Open, PLAIN_HEADER, SASL_HEADER, SaslInit, SaslMechanisms, SaslOutcome, Value,
    condition, put_sasl_frame,
};
use super::connection::{Connection, IDLE_TIME_OUT_MS, State};
use super::fault::Fault;
use super::transport::{CHANNEL_MAX, FRAME_BYTES_MAX};
use crate::amqp::{Context, End, Next};

/// The shortest idle time-out that a client may ask the gateway to serve.
const IDLE_TIME_OUT_MS_MIN: u32 = 1000;

const CLIENT_NAME_BYTES_MAX: usize = 128;

/// The name that the gateway gives in `open`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Product {
    Gatewayd,
    /// For RabbitMQ's client libraries, which refuse servers of another name or version.
    RabbitMq,
}

/// Whether the gateway's `open` accepts the connection, or only precedes a `close`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum OpenResult {
    Accepted,
    Failed,
}

impl Connection {
    pub(super) fn handle_header(&mut self, header: [u8; 8]) -> Next {
        let (answer, next) = match (self.state, header) {
            (State::AwaitHeader, SASL_HEADER) => (SASL_HEADER, Ok(State::AwaitInit)),
            // Without SASL, the client is the user that its certificate names, or else anonymous.
            (State::AwaitHeader, PLAIN_HEADER) => {
                let is_certified = self.admit_certified(b"");
                if is_certified || self.transport.peer.allow_anonymous {
                    (PLAIN_HEADER, Ok(State::AwaitOpen))
                } else {
                    (SASL_HEADER, Err(End::LoginRefused))
                }
            }
            (State::AwaitHeader, _) => (SASL_HEADER, Err(End::Foreign)),
            (_, PLAIN_HEADER) => (PLAIN_HEADER, Ok(State::AwaitOpen)),
            _ => (PLAIN_HEADER, Err(End::Foreign)),
        };
        self.transport.peer.output.append(|out| out.extend_from_slice(&answer));
        match next {
            Ok(state) => self.state = state,
            Err(end) => return Next::End(end),
        }
        if self.state == State::AwaitInit {
            self.offer_mechanisms();
        }
        Next::Continue
    }

    /// Some clients take the first mechanism that they know, so ANONYMOUS comes last.
    fn offer_mechanisms(&mut self) {
        let peer = &mut self.transport.peer;
        let all = [
            ("EXTERNAL", self.certified_user.is_some()),
            ("PLAIN", true),
            ("ANONYMOUS", peer.allow_anonymous),
        ];
        let offered: Vec<_> =
            all.into_iter().filter_map(|(name, is_offered)| is_offered.then_some(name)).collect();
        peer.output.append(|out| {
            put_sasl_frame(out, &SaslMechanisms { mechanisms: Encoded::symbols(&offered).value() })
        });
    }

    pub(super) fn handle_init(&mut self, context: &mut Context<'_>, init: &SaslInit<'_>) -> Next {
        let response = init.initial_response.unwrap_or_default();
        let is_admitted = match (init.mechanism.as_str(), plain_credentials(response)) {
            (Some("PLAIN"), Some((name, password))) => {
                self.transport.peer.user = Some(name.into());
                if context.users.is_some() {
                    return self.verify(context, State::Verifying, password.into());
                }
                self.transport.peer.allow_anonymous && name == "guest" && password == b"guest"
            }
            (Some("ANONYMOUS"), _) => self.transport.peer.allow_anonymous,
            (Some("EXTERNAL"), _) => self.admit_certified(response),
            _ => false,
        };
        self.send_outcome(is_admitted)
    }

    /// A client may name an authorization identity, but no other than its certificate's. RFC 4422, appendix
    /// A.
    fn admit_certified(&mut self, identity: &[u8]) -> bool {
        let peer = &mut self.transport.peer;
        peer.user =
            self.certified_user.take().filter(|user| identity.is_empty() || identity == user.as_bytes());
        peer.is_vouched_for = peer.user.is_some();
        peer.is_vouched_for
    }

    /// Has the user's password checked; the connection is in `state` meanwhile.
    pub(super) fn verify(&mut self, context: &mut Context<'_>, state: State, password: Box<[u8]>) -> Next {
        self.state = state;
        let account = context.users.zip(self.transport.peer.user.as_deref());
        match account.filter(|(_, name)| !(context.verified)(name, &password)) {
            Some((users, _)) if users.is_empty() => self.verified(context, false),
            Some(_) => Next::Verify { password },
            // Verified a short while ago, or renewed by a client that has no account.
            None => self.verified(context, true),
        }
    }

    /// The password that [`Next::Verify`] asked about was checked.
    pub fn verified(&mut self, context: &mut Context<'_>, genuine: bool) -> Next {
        self.transport.peer.last_received = context.now.mono;
        match self.state {
            State::Verifying => return self.send_outcome(genuine),
            State::Renewing if genuine => self.state = State::Open,
            State::Renewing => {
                return self.fail(
                    context,
                    &Fault::new(condition::UNAUTHORIZED_ACCESS, "the new secret was refused"),
                );
            }
            _ => {}
        }
        Next::Continue
    }

    fn send_outcome(&mut self, is_admitted: bool) -> Next {
        let outcome = SaslOutcome { code: u8::from(!is_admitted), additional_data: None };
        self.transport.peer.output.append(|out| put_sasl_frame(out, &outcome));
        if !is_admitted {
            return Next::End(End::LoginRefused);
        }
        self.state = State::AwaitPlainHeader;
        Next::Continue
    }

    pub(super) fn handle_open(&mut self, context: &Context<'_>, open: &Open<'_>) -> Result<Next, Fault> {
        let frame_bytes_max = open.max_frame_size.unwrap_or(u32::MAX).min(FRAME_BYTES_MAX) as usize;
        if frame_bytes_max < FRAME_BYTES_MIN {
            let text = format!("max-frame-size {frame_bytes_max} is below {FRAME_BYTES_MIN}");
            return Err(Fault::new(condition::FRAME_SIZE_TOO_SMALL, text));
        }
        if let Some(ms @ 1..IDLE_TIME_OUT_MS_MIN) = open.idle_time_out_ms {
            return Err(Fault::new(
                condition::NOT_ALLOWED,
                format!("idle-time-out {ms} ms is below {IDLE_TIME_OUT_MS_MIN} ms"),
            ));
        }
        if let Some(name) = open
            .hostname
            .and_then(|host| host.strip_prefix("vhost:"))
            .filter(|name| !context.has_virtual_host(name))
        {
            let text = format!("vhost '{name}' not found: the only one is '/'");
            if self.transport.product == Product::RabbitMq {
                // RabbitMQ hangs up. Its Python library takes a `close` for a lost connection, and dials for ever.
                self.state = State::Ended;
                return Ok(Next::End(End::Fault(text)));
            }
            return Err(Fault::new(condition::NOT_FOUND, text));
        }
        let name = open.properties.get("connection_name").as_str().or(open.container_id).unwrap_or_default();
        self.transport.peer.client_identifier =
            name.split_at(name.floor_char_boundary(CLIENT_NAME_BYTES_MAX)).0.into();
        self.send_open(OpenResult::Accepted);
        self.transport.frame_bytes_max = frame_bytes_max;
        self.peer_idle_time_out_ms = open.idle_time_out_ms.unwrap_or(0);
        self.state = State::Open;
        Ok(Next::Joined)
    }

    /// Sends `open`. A connection that fails gets one too, since `close` may only follow an `open`.
    pub(super) fn send_open(&mut self, result: OpenResult) {
        let has_failed = result == OpenResult::Failed;
        let (product, version) = match self.transport.product {
            Product::Gatewayd => ("gatewayd", env!("CARGO_PKG_VERSION")),
            Product::RabbitMq => ("RabbitMQ", "4.2.0"),
        };
        let texts = [
            ("product", product),
            ("version", version),
            ("platform", concat!("gatewayd ", env!("CARGO_PKG_VERSION"))),
            ("node", "gatewayd"),
            ("queue-prefix", "/queues/"),
            ("topic-prefix", "/exchanges/amq.topic/"),
        ];
        let failure = has_failed.then_some(("amqp:connection-establishment-failed", Value::Boolean(true)));
        let properties =
            Encoded::fields(texts.into_iter().map(|(name, text)| (name, Value::string(text))).chain(failure));
        let capabilities = Encoded::symbols(&["LINK_PAIR_V1_0", "ANONYMOUS-RELAY"]);
        let open = Open {
            container_id: Some("gatewayd"),
            max_frame_size: Some(FRAME_BYTES_MAX),
            channel_max: Some(CHANNEL_MAX),
            idle_time_out_ms: Some(IDLE_TIME_OUT_MS),
            offered_capabilities: capabilities.value(),
            properties: properties.value(),
            ..Open::default()
        };
        self.transport.send(0, &open);
    }
}

/// `[authorization identity] NUL name NUL password`. RFC 4616.
fn plain_credentials(response: &[u8]) -> Option<(&str, &[u8])> {
    let mut parts = response.splitn(3, |byte| *byte == 0).skip(1);
    Some((std::str::from_utf8(parts.next()?).ok()?, parts.next()?))
}
