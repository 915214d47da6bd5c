//! One TCP connection with the library's secure channel on it. It is never opened a second time.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use opcua_client::transport::{
    Connector, RequestRecv, SecureChannelState, TransportConfiguration, TransportPollResult,
};
use opcua_client::{AsyncSecureChannel, ClientBuilder, SessionBuilder};
use opcua_core::sync::RwLock;
use opcua_core::{RequestMessage, ResponseMessage};
use opcua_crypto::CertificateStore;
use opcua_types::{
    ChannelSecurityToken, DateTime, EndpointDescription, Error, NodeId, RequestHeader, StatusCode,
    WriteRequest,
};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::failure::Failure;
use crate::identity::Identity;
use crate::settings::Target;
use crate::transport::{Exchange, Shared, SocketTransport};

pub struct Channel {
    inner: Arc<AsyncSecureChannel>,
    state: Arc<SecureChannelState>,
    shared: Arc<Shared>,
    /// The one task that owns the socket. Dropping the set ends it.
    transport: JoinSet<()>,
    timeout: Duration,
    token_issued: Instant,
    pub session_token: NodeId,
}

impl Channel {
    /// Connects to the host and port of `target`, whatever address the endpoint announces.
    pub async fn open(
        target: &Target,
        endpoint: &EndpointDescription,
        identity: Option<&Identity>,
    ) -> Result<Self, Failure> {
        let endpoint = EndpointDescription { endpoint_url: target.url.as_str().into(), ..endpoint.clone() };
        let inner = Arc::new(unconnected(endpoint.clone())?);
        let shared = Arc::new(Shared::default());
        let dialer = Dialer {
            host_and_port: target.host_and_port.clone(),
            endpoint,
            identity: identity.cloned(),
            state: OnceLock::new(),
            shared: Arc::clone(&shared),
        };

        // The library parses the server's bytes only in this task, so a panic there costs only the connection.
        let token_issued = Instant::now();
        let (opened, wait_opened) = oneshot::channel();
        let mut transport = JoinSet::new();
        transport.spawn(dialer.run(Arc::clone(&inner), opened));

        let state = timeout(target.timeout, wait_opened).await.map_err(|_| StatusCode::BadTimeout)?;
        let state = state.map_err(|_| shared.failure.get_or_init(Failure::unexpected_answer).clone())?;
        Ok(Self {
            inner,
            state,
            shared,
            transport,
            timeout: target.timeout,
            token_issued,
            session_token: NodeId::null(),
        })
    }

    /// Sends a request once, and returns its response if the service succeeded.
    pub async fn send(&mut self, request: impl Into<RequestMessage>) -> Result<ResponseMessage, Failure> {
        self.exchange(request.into(), None).await
    }

    /// Like `send`, but the request does not leave after `expires_at`.
    pub async fn write(
        &mut self,
        mut request: WriteRequest,
        expires_at: Option<Instant>,
    ) -> Result<ResponseMessage, Failure> {
        // The hint lets a busy server drop the request. 0 would mean that it may take for ever.
        if let Some(Ok(left_ms)) =
            expires_at.map(|at| u32::try_from(at.duration_since(Instant::now()).as_millis()))
        {
            request.request_header.timeout_hint = request.request_header.timeout_hint.min(left_ms).max(1);
        }
        self.exchange(request.into(), expires_at).await
    }

    /// Whether the latest request was a write that may have reached the server.
    pub fn has_write_left(&self) -> bool {
        self.shared.exchange.lock().has_write_left
    }

    async fn exchange(
        &mut self,
        request: RequestMessage,
        write_expires_at: Option<Instant>,
    ) -> Result<ResponseMessage, Failure> {
        *self.shared.exchange.lock() = Exchange { write_expires_at, ..Exchange::default() };
        let started = Instant::now();
        let token = self.token();
        self.state.secure_channel().write().set_security_token(token.clone());

        // The library's own timeout does not cover the renewal of the token, which may precede the request.
        let response = timeout(self.timeout, self.inner.send(request, 2 * self.timeout)).await;
        let Ok(response) = response else {
            self.transport.abort_all();
            return Err(self.shared.failure.get_or_init(|| StatusCode::BadTimeout.into()).clone());
        };
        if self.token().token_id != token.token_id {
            self.token_issued = started;
        }

        let response = response.map_err(|error| match self.shared.failure.get() {
            Some(failure) => failure.clone(),
            None if self.shared.exchange.lock().is_undecodable => StatusCode::BadDecodingError.into(),
            None => error.into(),
        })?;
        let status = response.response_header().service_result;
        if status.is_bad() { Err(status.into()) } else { Ok(response) }
    }

    pub async fn close(mut self) {
        self.inner.close_channel().await;
        drop(timeout(CLOSE_TIMEOUT, self.transport.join_next()).await);
    }

    pub fn header(&self) -> RequestHeader {
        RequestHeader {
            authentication_token: self.session_token.clone(),
            timestamp: DateTime::now(),
            request_handle: self.inner.request_handle(),
            timeout_hint: self.timeout.as_millis().try_into().unwrap_or(u32::MAX),
            ..RequestHeader::default()
        }
    }

    pub fn is_open(&self) -> bool {
        self.shared.failure.get().is_none()
    }

    pub fn token_lifetime(&self) -> Duration {
        Duration::from_millis(self.token().revised_lifetime.into())
    }

    /// The current token, dated by our monotonic clock.
    ///
    /// The library compares the server's date with our wall clock. With a PLC whose clock is wrong, it would renew
    /// the token before every request, or never.
    fn token(&self) -> ChannelSecurityToken {
        let channel = self.state.secure_channel().read();
        ChannelSecurityToken {
            channel_id: channel.secure_channel_id(),
            token_id: channel.token_id(),
            created_at: (DateTime::now().as_chrono() - self.token_issued.elapsed()).into(),
            revised_lifetime: channel.token_lifetime().min(TOKEN_LIFETIME_MS),
        }
    }
}

fn unconnected(endpoint: EndpointDescription) -> Result<AsyncSecureChannel, Error> {
    // Too long an array or string would count as malformed, and not as too large. So the limits of those are as high
    // as the message's, and are never the first to be reached.
    let config = ClientBuilder::new()
        .max_chunk_size(CHUNK_BYTES)
        .max_incoming_chunk_size(CHUNK_BYTES)
        .max_chunk_count(CHUNKS_MAX)
        .max_message_size(MESSAGE_BYTES_MAX)
        .max_array_length(MESSAGE_BYTES_MAX + CHUNK_BYTES)
        .max_string_length(MESSAGE_BYTES_MAX + CHUNK_BYTES)
        .max_byte_string_length(MESSAGE_BYTES_MAX + CHUNK_BYTES)
        .channel_lifetime(TOKEN_LIFETIME_MS)
        .into_config();

    // The library wants a folder of keys. It gets one that cannot have any, and `Dialer` supplies ours from memory.
    let store = Arc::new(RwLock::new(CertificateStore::new(Path::new("/dev/null"))));
    SessionBuilder::new(&config).connect_to_endpoint_directly(endpoint)?.build_channel(store)
}

struct Dialer {
    host_and_port: String,
    endpoint: EndpointDescription,
    identity: Option<Identity>,
    /// The library shows a channel's state only to its connector.
    state: OnceLock<Arc<SecureChannelState>>,
    shared: Arc<Shared>,
}

impl Dialer {
    async fn run(
        mut self,
        channel: Arc<AsyncSecureChannel>,
        opened: oneshot::Sender<Arc<SecureChannelState>>,
    ) {
        let status = match channel.connect_no_retry(&self).await {
            Err(error) => error.status(),
            Ok(mut transport) => {
                drop(self.state.take().map(|state| opened.send(state)));
                loop {
                    if let TransportPollResult::Closed(status) = transport.poll().await {
                        break status;
                    }
                }
            }
        };
        self.shared.failure.get_or_init(|| status.into());
    }

    async fn dial(&self) -> Result<TcpStream, Failure> {
        let socket = TcpStream::connect(&self.host_and_port).await.and_then(|socket| {
            socket.set_nodelay(true)?;
            // Closing discards unsent bytes. The kernel would else deliver a write minutes later, when a cable is back.
            socket.set_zero_linger()?;
            Ok(socket)
        });
        socket.map_err(|error| {
            let text =
                format!("cannot connect: {error}; check `url`, and that the OPC UA server is switched on");
            Failure::new(StatusCode::BadNotConnected, text)
        })
    }
}

impl Connector for Dialer {
    type Transport = SocketTransport;

    async fn connect(
        &self,
        state: Arc<SecureChannelState>,
        requests: RequestRecv,
        config: TransportConfiguration,
    ) -> Result<Self::Transport, Error> {
        if let Some(identity) = &self.identity {
            let mut channel = state.secure_channel().write();
            channel.set_private_key(Some(identity.key.clone()));
            channel.set_cert(Some(identity.certificate.clone()));
        }
        self.state.get_or_init(|| Arc::clone(&state));

        let opened = match self.dial().await {
            Ok(socket) => {
                SocketTransport::open(
                    socket,
                    &self.endpoint,
                    state,
                    requests,
                    &config,
                    Arc::clone(&self.shared),
                )
                .await
            }
            Err(failure) => Err(failure),
        };
        opened.map_err(|failure| {
            Error::new(self.shared.failure.get_or_init(|| failure).status, "cannot connect")
        })
    }

    fn default_endpoint(&self) -> EndpointDescription {
        self.endpoint.clone()
    }
}

pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
pub const MESSAGE_BYTES_MAX: usize = CHUNK_BYTES * CHUNKS_MAX;
const CHUNK_BYTES: usize = 16 << 10;
const CHUNKS_MAX: usize = 32;
const TOKEN_LIFETIME_MS: u32 = 3_600_000;
