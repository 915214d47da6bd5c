//! TLS handshakes, on a thread of their own, so that a thousand devices that reconnect at once do not hold up
//! the connected ones. The socket goes to that thread, and comes back to the core thread with its keys
//! agreed.

use std::io;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use gatewayd_base::greeting::Greeting;
use gatewayd_host::tls::failure::{explain, explain_hang_up, explain_missing_name};
use rustls::{HandshakeKind, ServerConfig, ServerConnection};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::task::LocalSet;
use tokio::time::timeout;

use super::stream::{Detached, Stream};
use super::tls::{Tls, TryWriter};
use crate::spawn::spawn_local;
use gatewayd_base::units::show_duration;
use gatewayd_config::Listener;
use gatewayd_host::tls::Certificates;
use gatewayd_host::tls::hello::{Beginning, Hello, RECORD_HEADER_BYTES, one_message_a_record};

/// The most clear text that TLS allows in a record.
const RECORD_BYTES_MAX: usize = 16 * 1024;

/// Bytes that are read at a time. A client's flight of handshake messages fits into them.
const READ_BYTES: usize = 4096;

/// By how much a helper thread lowers its priority below that of the core thread.
const NICENESS: i32 = 5;

/// What the handshakes of one listener need.
#[derive(Clone)]
pub(crate) struct ActiveTls {
    pub certificates: Certificates,
    pub config: Arc<ServerConfig>,
    pub handshakes: Handshakes,
}

/// What a listener's own keys say about a handshake.
struct Terms {
    /// The name of its `[tls.*]` table.
    table: String,
    timeout: Duration,
    record_bytes_max: usize,
}

/// A socket that is sent to the thread for its handshake.
struct Job {
    socket: Detached,
    tls: ActiveTls,
    terms: Terms,
    /// Tells that the client's hello is whole.
    greeted: oneshot::Sender<()>,
    reply: oneshot::Sender<io::Result<(Detached, ServerConnection)>>,
}

/// The core thread's handle on the handshake thread.
#[derive(Clone, Debug)]
pub(crate) struct Handshakes {
    jobs: mpsc::UnboundedSender<Job>,
}

impl Handshakes {
    /// Starts the thread.
    ///
    /// # Errors
    /// When the system makes no thread.
    pub fn start() -> io::Result<Self> {
        // The pool of handshake sockets bounds the jobs in this channel.
        let (jobs, mut incoming) = mpsc::unbounded_channel::<Job>();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        thread::Builder::new().name("handshakes".into()).spawn(move || {
            lower_priority();
            let local = LocalSet::new();
            local.block_on(&runtime, async {
                while let Some(Job { socket, tls, terms, greeted, mut reply }) = incoming.recv().await {
                    spawn_local(async move {
                        let done = tokio::select! {
                            done = timeout(terms.timeout, handshake(socket, &tls, &terms, greeted)) => done,
                            // The socket was evicted from its pool.
                            () = reply.closed() => return,
                        };
                        // Sending fails when the gateway is stopping.
                        drop(reply.send(done.unwrap_or_else(|_| Err(too_slow(&terms)))));
                    });
                }
            });
        })?;
        Ok(Self { jobs })
    }

    /// Does the handshake of a connection on the handshake thread. Calls `on_hello` when the client's hello is whole.
    ///
    /// # Errors
    /// The socket fails, the peer breaks the protocol or shows no certificate that is wanted, or takes too
    /// long.
    pub async fn handshake(
        &self,
        stream: Stream,
        tls: &ActiveTls,
        listener: &Listener,
        on_hello: impl FnOnce(),
    ) -> io::Result<(Stream, Tls)> {
        let terms = Terms {
            table: listener.tls.clone().unwrap_or_default(),
            timeout: listener.connect_timeout,
            record_bytes_max: usize::try_from(listener.tls_record_bytes_max).unwrap_or(RECORD_BYTES_MAX),
        };
        let (reply, answer) = oneshot::channel();
        let (greeted, greeting) = oneshot::channel();
        let job = Job { socket: stream.detach()?, tls: tls.clone(), terms, greeted, reply };
        self.jobs.send(job).map_err(|_| io::Error::other("the gateway is stopping"))?;
        if greeting.await.is_ok() {
            on_hello();
        }
        let (socket, connection) =
            answer.await.map_err(|_| io::Error::other("the gateway is stopping"))??;
        Ok((socket.attach()?, Tls::new(connection)))
    }
}

/// Lowers the priority of the calling thread. On Linux each thread has its own niceness. Where the change is
/// not allowed, the thread runs all the same.
pub(crate) fn lower_priority() {
    let own = rustix::process::getpriority_process(None).unwrap_or(0);
    if let Err(error) = rustix::process::setpriority_process(None, own + NICENESS) {
        tracing::debug!(%error, "the thread keeps its priority");
    }
}

/// Leaves the processor to the core thread if that is waiting. Niceness alone does not, because Linux lets a
/// running thread finish its time slice; the core thread was seen to wait 5 ms for that. Call it after each
/// piece of work.
pub(crate) fn yield_processor() {
    thread::yield_now();
}

fn too_slow(terms: &Terms) -> io::Error {
    let why = format!("timed out: connect_timeout of the listener is {}", show_duration(terms.timeout));
    io::Error::new(io::ErrorKind::TimedOut, why)
}

async fn handshake(
    socket: Detached,
    tls: &ActiveTls,
    terms: &Terms,
    greeted: oneshot::Sender<()>,
) -> io::Result<(Detached, ServerConnection)> {
    let mut stream = socket.attach()?;
    let (first_bytes, hello) = read_hello(&mut stream).await?;
    if hello.is_some() {
        // This fails when the socket was evicted.
        let _evicted = greeted.send(());
    }
    let announced = hello.as_ref().and_then(|hello| hello.record_bytes_max);
    let record_bytes_max =
        announced.map_or(terms.record_bytes_max, |bytes| bytes.min(terms.record_bytes_max));
    let mut config = Arc::clone(&tls.config);
    if record_bytes_max < RECORD_BYTES_MAX {
        Arc::make_mut(&mut config).max_fragment_size = Some(RECORD_HEADER_BYTES + record_bytes_max);
    }
    let mut connection = ServerConnection::new(config).map_err(io::Error::other)?;
    let Err(error) = drive(&mut stream, &mut connection, tls, &first_bytes, record_bytes_max).await else {
        return Ok((stream.detach()?, connection));
    };
    // The TLS alert tells the client why, if the socket still takes it.
    if connection.is_handshaking() {
        drop(connection.write_tls(&mut TryWriter(&stream)));
    }
    let has_hung_up = matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset);
    let failure = error.get_ref().and_then(|inner| inner.downcast_ref());
    let why = match (Greeting::of(&first_bytes), failure) {
        (Some(greeting @ (Greeting::Proxy | Greeting::Ssh)), _) => greeting.advice().to_owned(),
        (Some(greeting), _) if greeting != Greeting::Tls => {
            format!("{} without the key tls, or TLS turned on in the client", greeting.advice())
        }
        (_, Some(failure)) => explain(&tls.certificates, &terms.table, hello.as_ref(), failure),
        _ if has_hung_up && hello.is_some() => explain_hang_up(&tls.certificates, &terms.table),
        _ => return Err(error),
    };

    // Clients that check the name end the handshake in many ways, and some send their alert unencrypted.
    let has_client_refused =
        has_hung_up || matches!(failure, Some(rustls::Error::AlertReceived(_) | rustls::Error::DecryptError));
    let missing =
        explain_missing_name(&tls.certificates.names, connection.server_name(), stream.local_address());
    Err(io::Error::other(match missing.filter(|_| has_client_refused && hello.is_some()) {
        Some(missing) => format!("{missing}; {why}"),
        None => why,
    }))
}

/// Reads until the ClientHello is whole, because the size of records must be set before rustls answers it.
/// Returns all bytes that were read.
async fn read_hello(stream: &mut Stream) -> io::Result<(Vec<u8>, Option<Hello>)> {
    let mut bytes = Vec::new();
    loop {
        read_more(stream, &mut bytes).await?;
        match Beginning::of(&bytes) {
            Beginning::Incomplete => {}
            Beginning::Hello(hello) => return Ok((bytes, Some(hello))),
            Beginning::Other => return Ok((bytes, None)),
        }
    }
}

async fn read_more(stream: &mut Stream, bytes: &mut Vec<u8>) -> io::Result<()> {
    bytes.reserve(READ_BYTES);
    match stream.read_buf(bytes).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(()),
    }
}

async fn drive(
    stream: &mut Stream,
    connection: &mut ServerConnection,
    tls: &ActiveTls,
    first_bytes: &[u8],
    record_bytes_max: usize,
) -> io::Result<()> {
    let mut input = first_bytes.to_vec();
    // Only the first flight begins with records in clear text.
    let mut needs_reframing = record_bytes_max < RECORD_BYTES_MAX;
    loop {
        let mut records = input.as_slice();
        while !records.is_empty() {
            connection.read_tls(&mut records)?;
            connection.process_new_packets().map_err(io::Error::other)?;
            yield_processor();
        }
        // A resumed session is checked before the last flight is written, because that flight holds a new
        // ticket.
        if !connection.is_handshaking() {
            check_resumed(connection, tls)?;
        }
        let mut flight = Vec::new();
        while connection.wants_write() {
            connection.write_tls(&mut flight)?;
        }
        if !flight.is_empty() && std::mem::take(&mut needs_reframing) {
            flight = one_message_a_record(&flight, record_bytes_max);
        }
        stream.write_all(&flight).await?;
        if !connection.is_handshaking() {
            return Ok(());
        }
        input.clear();
        read_more(stream, &mut input).await?;
    }
}

/// A ticket carries the certificate of an earlier handshake, which may have expired since. rustls does not
/// check it again.
fn check_resumed(connection: &ServerConnection, tls: &ActiveTls) -> io::Result<()> {
    let is_resumed = connection.handshake_kind() == Some(HandshakeKind::Resumed);
    if is_resumed && connection.peer_certificates().is_some_and(|chain| !tls.certificates.takes_client(chain))
    {
        return Err(io::Error::other("the client certificate of the resumed session is no longer valid"));
    }
    Ok(())
}
