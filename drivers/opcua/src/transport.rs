//! Moves a channel's messages over its socket (OPC 10000-6, 7.1).
//!
//! The library's own transport ends the connection at a response that it cannot decode, and knows no deadline for a write.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use opcua_client::transport::{
    RequestRecv, SecureChannelState, Transport, TransportConfiguration, TransportPollResult, TransportState,
};
use opcua_core::RequestMessage;
use opcua_core::comms::buffer::SendBuffer;
use opcua_core::comms::tcp_codec::{Message, TcpCodec};
use opcua_core::comms::tcp_types::{HelloMessage, MIN_CHUNK_SIZE};
use opcua_core::sync::Mutex;
use opcua_crypto::SecurityPolicy;
use opcua_types::{EndpointDescription, Error, SimpleBinaryEncodable, StatusCode};
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_util::bytes::BytesMut;
use tokio_util::codec::Decoder;

use crate::chunks::ChunkCheck;
use crate::failure::Failure;

/// What a channel and its transport tell each other, and the library between them does not pass on.
#[derive(Default)]
pub struct Shared {
    /// Why the connection ended, once it has.
    pub failure: OnceLock<Failure>,
    pub exchange: Mutex<Exchange>,
}

/// The latest request and its response.
#[derive(Default)]
pub struct Exchange {
    pub write_expires_at: Option<Instant>,
    pub has_write_left: bool,
    pub is_undecodable: bool,
}

pub struct SocketTransport {
    socket: Socket,
    state: TransportState,
    output: SendBuffer,
    shared: Arc<Shared>,
    url: String,
    is_closing: bool,
}

impl SocketTransport {
    /// Agrees on the sizes of messages with the server.
    pub async fn open(
        stream: TcpStream,
        endpoint: &EndpointDescription,
        channel: Arc<SecureChannelState>,
        requests: RequestRecv,
        config: &TransportConfiguration,
        shared: Arc<Shared>,
    ) -> Result<Self, Failure> {
        let policy = SecurityPolicy::from_uri(endpoint.security_policy_uri.as_ref());
        let check = ChunkCheck::new(policy, endpoint.server_certificate.clone());
        let codec = TcpCodec::new(channel.secure_channel().read().decoding_options());
        let mut socket = Socket { stream, check, codec, input: BytesMut::new() };

        let url = endpoint.endpoint_url.to_string();
        let TransportConfiguration { send_buffer_size, recv_buffer_size, max_message_size, max_chunk_count } =
            *config;
        let hello =
            HelloMessage::new(&url, send_buffer_size, recv_buffer_size, max_message_size, max_chunk_count);
        socket.stream.write_all(&hello.encode_to_vec()).await.map_err(connection_lost)?;

        let Message::Acknowledge(limits) = socket.receive().await? else {
            return Err(Failure::unexpected_answer());
        };
        let chunk_bytes = limits.receive_buffer_size as usize;
        if limits.protocol_version > hello.protocol_version || chunk_bytes < MIN_CHUNK_SIZE {
            return Err(Failure::unexpected_answer());
        }

        let mut output = SendBuffer::new(
            send_buffer_size,
            max_message_size,
            max_chunk_count,
            policy.legacy_sequence_numbers(),
        );
        output.revise(chunk_bytes, limits.max_message_size as usize, limits.max_chunk_count as usize);
        let state = TransportState::new(channel, requests, max_chunk_count, recv_buffer_size);
        Ok(Self { socket, state, output, shared, url, is_closing: false })
    }

    /// Runs until the connection ends. All progress is kept in `self`, so it may be cancelled and called again.
    async fn run(&mut self) -> Result<(), Failure> {
        loop {
            if self.output.can_read() {
                self.output.read_into_async(&mut self.socket.stream).await.map_err(connection_lost)?;
            } else if self.output.should_encode_chunks() {
                self.output.encode_next_chunk(&self.state.channel_state.secure_channel().read())?;
            } else if self.is_closing {
                return Ok(());
            } else {
                tokio::select! {
                    message = self.socket.receive() => self.take_message(message?)?,
                    request = self.state.wait_for_outgoing_message(&mut self.output) => {
                        let Some((request, id)) = request else { return Ok(()) };
                        if let Err(error) = self.take_request(request, id) {
                            self.state.message_send_failed(id, error);
                        }
                    }
                }
            }
        }
    }

    fn take_message(&mut self, message: Message) -> Result<(), Error> {
        match self.state.handle_incoming_message(message) {
            // Chunks carry their own lengths and sequence numbers, so the next response is not affected.
            Err(error) if error.status() == StatusCode::BadDecodingError => {
                self.shared.exchange.lock().is_undecodable = true;
                Ok(())
            }
            outcome => outcome,
        }
    }

    fn take_request(&mut self, request: RequestMessage, id: u32) -> Result<(), Error> {
        let mut exchange = self.shared.exchange.lock();
        let is_write = matches!(request, RequestMessage::Write(_));
        self.is_closing = matches!(request, RequestMessage::CloseSecureChannel(_));

        // This is checked last of all, since the library may have renewed its token first.
        let time_left =
            exchange.write_expires_at.filter(|_| is_write).map(|at| at.duration_since(Instant::now()));
        if time_left.is_some_and(|time| time < Duration::from_millis(1)) {
            return Err(Error::new(StatusCode::BadTimeout, "the write has expired"));
        }
        // Nor may the kernel repeat a lost packet after that time. The option counts milliseconds, and 0 turns it off.
        SockRef::from(&self.socket.stream)
            .set_tcp_user_timeout(time_left.filter(|time| i32::try_from(time.as_millis()).is_ok()))
            .map_err(|error| Error::new(StatusCode::BadCommunicationError, error))?;

        // Only its size can fail a request here, but the library calls too many chunks a communication error.
        self.output
            .write(id, request, &self.state.channel_state.secure_channel().read())
            .map_err(|error| Error::new(StatusCode::BadRequestTooLarge, error))?;
        exchange.has_write_left |= is_write;
        Ok(())
    }
}

impl Transport for SocketTransport {
    /// The caller drops a closed transport, which fails the requests that wait.
    async fn poll(&mut self) -> TransportPollResult {
        let failure = self.run().await.err().unwrap_or_else(|| StatusCode::BadConnectionClosed.into());
        TransportPollResult::Closed(self.shared.failure.get_or_init(|| failure).status)
    }

    fn connected_url(&self) -> &str {
        &self.url
    }
}

struct Socket {
    stream: TcpStream,
    check: ChunkCheck,
    codec: TcpCodec,
    /// Bytes that have passed the check.
    input: BytesMut,
}

impl Socket {
    async fn receive(&mut self) -> Result<Message, Failure> {
        let mut buffer = [0; 4096];
        loop {
            if let Some(message) = self.codec.decode(&mut self.input).map_err(connection_lost)? {
                return Ok(message);
            }

            let count = self.stream.read(&mut buffer).await.map_err(connection_lost)?;
            if count == 0 {
                return Err(StatusCode::BadCommunicationError.into());
            }
            self.check.feed(&buffer[..count])?;
            self.input.extend_from_slice(&buffer[..count]);
        }
    }
}

fn connection_lost(_: io::Error) -> Failure {
    StatusCode::BadConnectionClosed.into()
}
