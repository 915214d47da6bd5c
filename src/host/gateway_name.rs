//! The gateway's name as the configuration, the machine's identifier or the state folder gives it.

use std::fs;

use sha2::{Digest, Sha256};

use gatewayd_config::{Config, GatewayId};
use gatewayd_store::NAME_FILE;

/// What systemd leaves in `/etc/machine-id` until the first boot is complete.
const NO_MACHINE_ID: &str = "uninitialized";
const PREFIX: &str = "gw-";
/// The bytes of a hash that make a name. Each becomes two hexadecimal digits.
const NAME_BYTES: usize = 6;

/// The name that a start on this machine would have. `None` if it would make a random one.
pub fn known_name(config: &Config) -> Option<String> {
    given_name(config).or_else(|| {
        let content = fs::read(config.storage.path.join(NAME_FILE)).ok()?;
        read_name(&content).map(str::to_owned)
    })
}

/// The name from the configuration, or else from the machine's identifier.
pub fn given_name(config: &Config) -> Option<String> {
    if let GatewayId::Fixed(id) = &config.gateway.id {
        return Some(id.clone());
    }
    let machine = fs::read_to_string("/etc/machine-id").unwrap_or_default();
    (!["", NO_MACHINE_ID].contains(&machine.trim())).then(|| name_of(machine.trim().as_bytes()))
}

/// The source is not disclosed: it is hashed with a fixed prefix, as machine-id(5) asks.
pub fn name_of(source: &[u8]) -> String {
    let digest = Sha256::new().chain_update("gatewayd:").chain_update(source).finalize();
    let short: String = digest.iter().take(NAME_BYTES).map(|byte| format!("{byte:02x}")).collect();
    format!("{PREFIX}{short}")
}

pub fn read_name(content: &[u8]) -> Option<&str> {
    let name = str::from_utf8(content).ok()?.trim();
    let digits = name.strip_prefix(PREFIX)?;
    (digits.len() == 2 * NAME_BYTES && digits.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_name_is_read() {
        let name = name_of(b"machine");
        assert_eq!(read_name(format!("{name}\n").as_bytes()), Some(name.as_str()));
        for damaged in [&b""[..], b"gw-", b"gw-0123456789a", b"gw-0123456789a,", b"\xff\xff", &[0; 16]] {
            assert_eq!(read_name(damaged), None);
        }
    }
}
