//! The line between the site and the cloud: a TCP relay that can be cut and restored.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::thread::sleep;

use super::connection::Connection;
use super::threads::{Flag, POLL_INTERVAL, Threads};

/// Each connection has two threads. The uplink needs one connection, and `uplink test` another.
const THREADS_MAX: usize = 16;

/// A relay from a free port of loopback to the cloud gateway.
pub(super) struct Line {
    address: SocketAddr,
    is_cut: Flag,
    _acceptor: Threads,
}

impl Line {
    pub fn open(far_end: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let is_cut = Flag::default();
        let shared = is_cut.clone();
        let mut acceptor = Threads::default();
        acceptor.spawn("line", Box::new(move |stop| accept(&listener, far_end, &shared, stop)))?;
        Ok(Self { address, is_cut, _acceptor: acceptor })
    }

    /// Where the uplink connects.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Loses the bytes that are under way, and closes every connection until the line is restored.
    pub fn cut(&self) {
        self.is_cut.set(true);
    }

    pub fn restore(&self) {
        self.is_cut.set(false);
    }
}

fn accept(listener: &TcpListener, far_end: SocketAddr, is_cut: &Flag, stop: &Flag) {
    let mut relays = Threads::default();
    while !stop.is_set() {
        let Ok((stream, _)) = listener.accept() else {
            sleep(POLL_INTERVAL);
            continue;
        };
        if !is_cut.is_set() && relays.running() < THREADS_MAX {
            // A failure closes the connection, and the uplink tries again.
            drop(relay(stream, far_end, is_cut, &mut relays));
        }
    }
}

/// Connects to the far end, and starts a thread for each direction.
fn relay(stream: TcpStream, far_end: SocketAddr, is_cut: &Flag, relays: &mut Threads) -> io::Result<()> {
    let near = Connection::new(stream)?;
    let far = Connection::open(far_end)?;
    for (from, to) in [(near.try_clone()?, far.try_clone()?), (far, near)] {
        let is_cut = is_cut.clone();
        relays.spawn("line", Box::new(move |stop| copy(from, to, &is_cut, stop)))?;
    }
    Ok(())
}

fn copy(mut from: Connection, mut to: Connection, is_cut: &Flag, stop: &Flag) {
    while from.receive().is_ok() && !is_cut.is_set() && !stop.is_set() {
        if to.send(&from.input).is_err() {
            break;
        }
        from.input.clear();
    }
    from.shut_down();
    to.shut_down();
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};

    use super::*;

    #[test]
    fn nothing_passes_a_cut_line_until_it_is_restored() {
        let cloud = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let line = Line::open(cloud.local_addr().unwrap()).unwrap();
        let connect = || {
            let mut near = TcpStream::connect(line.address()).unwrap();
            let mut far = cloud.accept().unwrap().0;
            let mut byte = [0];
            near.write_all(b"u").unwrap();
            far.read_exact(&mut byte).unwrap();
            assert_eq!(&byte, b"u");
            far.write_all(b"d").unwrap();
            near.read_exact(&mut byte).unwrap();
            assert_eq!(&byte, b"d");
            (near, far)
        };
        let (mut near, mut far) = connect();
        line.cut();
        drop(near.write_all(b"lost"));
        assert_eq!(far.read(&mut [0]).unwrap(), 0);
        assert_eq!(TcpStream::connect(line.address()).unwrap().read(&mut [0]).unwrap(), 0);
        line.restore();
        connect();
    }
}
