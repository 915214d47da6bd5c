//! Asks the kernel whether the network acknowledges what a TCP socket has sent.
//!
//! The answer is `struct tcp_info`. It is read through sock_diag(7), since `getsockopt` would need unsafe code.
#![expect(clippy::host_endian_bytes, reason = "the kernel's structures have the machine's byte order")]

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with,
};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
const INET_DIAG_INFO: u16 = 2;
/// The size of `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 16 + 56;
/// The size of `nlmsghdr` and `inet_diag_msg`, which the attributes of an answer follow.
const ANSWER_HEAD_BYTES: usize = 16 + 72;

// Offsets in `struct tcp_info`, which are the same on all architectures.
const PROBES: usize = 3;
const UNACKED: usize = 24;
const LAST_ACK_RECV: usize = 56;
const RTT: usize = 68;
const RTTVAR: usize = 72;
/// The offset of `tcpi_snd_wnd` in `struct tcp_info`. The field exists since Linux 5.4.
const SND_WND: usize = 228;

/// The sending side of a TCP connection, as the kernel sees it.
#[derive(Clone, Copy, Debug)]
pub(super) struct TcpInfo {
    /// Sent data waits for a TCP acknowledgement. False while the peer's receive window is closed, because
    /// the peer then causes the delay, and not the network.
    pub awaits_ack: bool,
    pub since_last_ack: Duration,
    /// The longest round trip that the measurements so far make likely, as RFC 6298 computes it.
    pub round_trip_max: Duration,
}

impl TcpInfo {
    /// Reads the state of the connection between two addresses. The kernel answers at once.
    pub fn read(local: SocketAddr, peer: SocketAddr) -> io::Result<Self> {
        let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
        let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, Some(netlink::SOCK_DIAG))?;
        send(&socket, &request(local, peer), SendFlags::empty())?;
        let mut answer = [0; 1024];
        let (length, _) = recv(&socket, &mut answer, RecvFlags::empty())?;
        find_info(&answer[..length]).and_then(Self::parse).ok_or_else(|| io::ErrorKind::Unsupported.into())
    }

    fn parse(info: &[u8]) -> Option<Self> {
        let field = |offset: usize| Some(u32::from_ne_bytes(*info.get(offset..)?.first_chunk()?));
        let has_unacked = field(UNACKED)? > 0;
        // Probes with an open window mean that the data could not even leave, as when the route is gone.
        let is_probing = *info.get(PROBES)? > 0;
        let round_trip_max_us = u64::from(field(RTT)?) + 4 * u64::from(field(RTTVAR)?);
        Some(Self {
            awaits_ack: field(SND_WND)
                .map_or(has_unacked, |window| window > 0 && (has_unacked || is_probing)),
            since_last_ack: Duration::from_millis(field(LAST_ACK_RECV)?.into()),
            round_trip_max: Duration::from_micros(round_trip_max_us),
        })
    }
}

fn request(local: SocketAddr, peer: SocketAddr) -> Vec<u8> {
    let family = if local.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let interface = match local {
        SocketAddr::V4(_) => 0,
        SocketAddr::V6(address) => address.scope_id(),
    };
    let (sequence_and_port, any_state, no_cookie) = ([0; 8], [0xff; 4], [0xff; 8]);
    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence_and_port,
        &[family.as_raw().to_le_bytes()[0], IPPROTO_TCP, 1 << (INET_DIAG_INFO - 1), 0],
        &any_state,
        &local.port().to_be_bytes(),
        &peer.port().to_be_bytes(),
        &padded(local.ip()),
        &padded(peer.ip()),
        &interface.to_ne_bytes(),
        &no_cookie,
    ]
    .concat()
}

fn padded(address: IpAddr) -> [u8; 16] {
    match address {
        IpAddr::V4(address) => (u128::from(address.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(address) => address.octets(),
    }
}

/// The attribute that holds `struct tcp_info`. `None` if the answer is an error.
fn find_info(answer: &[u8]) -> Option<&[u8]> {
    let word = |bytes: &[u8], offset: usize| Some(u16::from_ne_bytes(*bytes.get(offset..)?.first_chunk()?));
    word(answer, 4).filter(|kind| *kind == SOCK_DIAG_BY_FAMILY)?;
    let mut attributes = answer.get(ANSWER_HEAD_BYTES..)?;
    loop {
        let length = usize::from(word(attributes, 0)?);
        let value = attributes.get(4..length)?;
        if word(attributes, 2)? == INET_DIAG_INFO {
            return Some(value);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_closed_receive_window_awaits_no_acknowledgement() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut socket = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        socket.set_write_timeout(Some(Duration::from_millis(300))).unwrap();
        while socket.write(&[0; 8192]).is_ok() {}
        let info = TcpInfo::read(socket.local_addr().unwrap(), socket.peer_addr().unwrap()).unwrap();
        assert!(!info.awaits_ack && !info.round_trip_max.is_zero(), "{info:?}");
    }
}
