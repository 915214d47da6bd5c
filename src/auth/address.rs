//! Where a client comes from: the address in the name of a peer, and networks of addresses.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

/// A peer without its port. An IPv4 client has the same address on an IPv6 listener as on an IPv4 one.
#[must_use]
pub fn address_of(peer: &str) -> &str {
    let address = match peer.rsplit_once(':') {
        Some((address, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => address,
        _ => peer,
    };
    address.strip_prefix("[::ffff:").and_then(|mapped| mapped.strip_suffix(']')).unwrap_or(address)
}

/// Whether a peer is on this machine: a loopback address or a Unix socket.
#[must_use]
pub fn is_local_peer(peer: &str) -> bool {
    ip_of(peer).map_or_else(|| peer.starts_with("unix"), |ip| ip.is_loopback())
}

pub(super) fn ip_of(peer: &str) -> Option<IpAddr> {
    peer.parse().ok().map(|peer: SocketAddr| peer.ip().to_canonical())
}

/// One address, or a network in CIDR notation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Network {
    first: IpAddr,
    /// Bits behind the prefix.
    host_bits: u32,
}

impl Network {
    pub(super) fn contains(&self, ip: IpAddr) -> bool {
        masked(ip, self.host_bits) == self.first
    }
}

fn masked(ip: IpAddr, host_bits: u32) -> IpAddr {
    match ip {
        IpAddr::V4(ip) => IpAddr::V4((ip.to_bits() & u32::MAX.unbounded_shl(host_bits)).into()),
        IpAddr::V6(ip) => IpAddr::V6((ip.to_bits() & u128::MAX.unbounded_shl(host_bits)).into()),
    }
}

const fn bits(ip: IpAddr) -> u32 {
    if ip.is_ipv4() { 32 } else { 128 }
}

impl FromStr for Network {
    type Err = String;

    /// Takes a peer as the log shows it, too; its port is left out.
    fn from_str(text: &str) -> Result<Self, String> {
        let wrong =
            || format!("`{text}` is no address or network: write 192.0.2.7, 192.0.2.0/24 or 2001:db8::/64");
        let (address, prefix) =
            text.trim().split_once('/').map_or_else(|| (text.trim(), None), |(a, p)| (a, Some(p)));
        let ip =
            ip_of(address).or_else(|| address.trim_matches(['[', ']']).parse().ok()).ok_or_else(wrong)?;
        let ip = ip.to_canonical();
        let prefix_bits = prefix.map_or_else(|| Ok(bits(ip)), str::parse).map_err(|_| wrong())?;
        let host_bits = bits(ip).checked_sub(prefix_bits).ok_or_else(wrong)?;
        Ok(Self { first: masked(ip, host_bits), host_bits })
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host_bits {
            0 => self.first.fmt(f),
            host_bits => write!(f, "{}/{}", self.first, bits(self.first) - host_bits),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_have_one_address_whatever_the_port_and_listener() {
        for (peer, address, local) in [
            ("192.0.2.7:4000", "192.0.2.7", false),
            ("[::ffff:192.0.2.7]:1", "192.0.2.7", false),
            ("[::ffff:127.0.0.1]:1", "127.0.0.1", true),
            ("[2001:db8::7]:1", "[2001:db8::7]", false),
            ("[::1]:1", "[::1]", true),
            ("unix:uid=7", "unix:uid=7", true),
        ] {
            assert_eq!((address_of(peer), is_local_peer(peer)), (address, local));
        }
    }

    #[test]
    fn networks_hold_their_addresses_only() {
        for (text, shown, inside, outside) in [
            ("192.0.2.7", "192.0.2.7", "192.0.2.7", "192.0.2.8"),
            ("[::ffff:192.0.2.7]:4000", "192.0.2.7", "192.0.2.7", "192.0.2.6"),
            (" 192.0.2.7/24", "192.0.2.0/24", "192.0.2.255", "192.0.3.0"),
            ("0.0.0.0/0", "0.0.0.0/0", "203.0.113.1", "::1"),
            ("2001:db8::1/64", "2001:db8::/64", "2001:db8::ffff", "2001:db8:0:1::"),
        ] {
            let network: Network = text.parse().unwrap();
            assert_eq!(network.to_string(), shown);
            assert!(network.contains(inside.parse().unwrap()) && !network.contains(outside.parse().unwrap()));
        }
        for wrong in ["", "plc-7", "192.0.2.0/33", "192.0.2.0/", "192.0.2.*"] {
            assert!(wrong.parse::<Network>().is_err(), "{wrong}");
        }
    }
}
