//! Listens to the kernel's netlink events about addresses and routes, so that an uplink retries as soon as
//! the network is back, and drops a connection whose source address is gone.

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use rustix::net::netlink::SocketAddrNetlink;
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with};
use tokio::net::UdpSocket;

use super::Dialer;

/// `RTMGRP_LINK`, `_IPV4_IFADDR`, `_IPV4_ROUTE` and `_IPV6_ROUTE` of rtnetlink(7).
const GROUPS: u32 = 0x1 | 0x10 | 0x40 | 0x400;

/// The wait after an event. Events come in bursts, because the route and the name server follow the address.
const DEBOUNCE: Duration = Duration::from_millis(500);

pub(super) async fn watch(dialer: Rc<Dialer>) {
    if let Err(error) = listen(&dialer).await {
        tracing::info!(%error, "changes of the network are not seen; uplinks retry by their back-off");
    }
}

async fn listen(dialer: &Dialer) -> io::Result<()> {
    let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
    let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, None)?;
    bind(&socket, &SocketAddrNetlink::new(0, GROUPS))?;
    // To the runtime it is a datagram socket like any other.
    let socket = UdpSocket::from_std(socket.into())?;
    loop {
        // The event's content does not matter, nor does an error that says that the kernel has dropped
        // events.
        drop(socket.recv(&mut [0; 16]).await);
        tokio::time::sleep(DEBOUNCE).await;
        while socket.try_recv(&mut [0; 16]).is_ok() {}
        dialer.network_changed();
    }
}

/// True when no interface has this address any more, as after a modem has dialled again.
pub(super) fn is_gone(mut address: SocketAddr) -> bool {
    address.set_port(0);
    std::net::UdpSocket::bind(address).is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
}
