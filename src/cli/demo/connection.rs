//! A blocking TCP connection on loopback whose reads return in time for its thread to notice a stop.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use super::threads::POLL_INTERVAL;

/// A peer that accepts no connection or no bytes for this long counts as gone.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A socket, and the bytes that were read from it and not used yet.
pub(super) struct Connection {
    stream: TcpStream,
    pub input: Vec<u8>,
}

impl Connection {
    pub fn open(address: SocketAddr) -> io::Result<Self> {
        Self::new(TcpStream::connect_timeout(&address, TIMEOUT)?)
    }

    pub fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(POLL_INTERVAL))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        Ok(Self { stream, input: Vec::new() })
    }

    /// The same socket with an input of its own, for a second thread.
    pub fn try_clone(&self) -> io::Result<Self> {
        Ok(Self { stream: self.stream.try_clone()?, input: Vec::new() })
    }

    /// Appends to `input` what arrives within the poll interval, which may be nothing. The end of the stream
    /// is an error.
    pub fn receive(&mut self) -> io::Result<()> {
        let mut buffer = [0; 8192];
        match self.stream.read(&mut buffer) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(bytes) => self.input.extend_from_slice(&buffer[..bytes]),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)
    }

    /// Ends the connection for every clone.
    pub fn shut_down(&self) {
        drop(self.stream.shutdown(std::net::Shutdown::Both));
    }
}

/// The error for a packet that cannot be encoded, cannot be decoded or is not expected. The client
/// reconnects.
pub(super) fn protocol_error() -> io::Error {
    ErrorKind::InvalidData.into()
}
