//! The names and addresses under which this machine is probably reached.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;

use crate::tls::authority::checked_name;
use gatewayd_config::ConfigSource;

/// Flags of an IPv6 address that will not last: temporary, failed, or deprecated.
const PASSING: u32 = 0x01 | 0x08 | 0x20;

pub fn host_name(files: &dyn ConfigSource) -> Option<String> {
    checked_name(&text(files, "/proc/sys/kernel/hostname")).ok().filter(|name| name != "localhost")
}

/// The host name, its name in multicast DNS, and the addresses beyond loopback.
pub fn names(files: &dyn ConfigSource) -> Vec<String> {
    let host = host_name(files);
    let multicast = host.as_ref().filter(|name| !name.contains('.')).map(|name| format!("{name}.local"));
    let addresses = addresses(&text(files, "/proc/net/fib_trie"), &text(files, "/proc/net/if_inet6"));
    host.into_iter().chain(multicast).chain(addresses.iter().map(IpAddr::to_string)).collect()
}

fn text(files: &dyn ConfigSource, path: &str) -> String {
    String::from_utf8_lossy(&files.read(Path::new(path)).unwrap_or_default()).into_owned()
}

fn addresses(fib_trie: &str, if_inet6: &str) -> Vec<IpAddr> {
    // The routing table has each address on a line, and the kinds of its routes on the lines below.
    let mut address = None;
    let version_4 = fib_trie.lines().map(str::trim).filter_map(|line| {
        if let Some(text) = line.strip_prefix("|-- ") {
            address = text.parse::<Ipv4Addr>().ok();
        }
        address.filter(|address| line == "/32 host LOCAL" && !address.is_loopback()).map(IpAddr::from)
    });
    let version_6 = if_inet6.lines().filter_map(|line| {
        let [address, _, _, "00", flags, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        let address = Ipv6Addr::from_bits(u128::from_str_radix(address, 16).ok()?);
        (u32::from_str_radix(flags, 16).ok()? & PASSING == 0).then_some(IpAddr::from(address))
    });
    version_4.chain(version_6).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_addresses_of_this_machine_count() {
        let fib_trie = "Local:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 127.0.0.1\n        /32 host LOCAL\n     |-- 192.168.1.0\n        \
                        /24 link UNICAST\n     |-- 192.168.1.20\n        /32 host LOCAL\n     |-- 192.168.1.255\n        \
                        /32 link BROADCAST\n";
        let if_inet6 = "00000000000000000000000000000001 01 80 10 80 lo\nfe800000000000000000000000000007 02 40 20 80 eth0\n\
                        fd000000000000000000000000000007 02 40 00 00 eth0\nfd000000000000000000000000000008 02 40 00 01 eth0\n";
        let found: Vec<_> = addresses(fib_trie, if_inet6).iter().map(IpAddr::to_string).collect();
        assert_eq!(found, ["192.168.1.20", "fd00::7"]);
    }
}
