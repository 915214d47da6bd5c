//! The gateway's name: from the configuration, derived from the machine's identifier, or random and kept in the
//! state folder.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use sha2::{Digest, Sha256};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use gatewayd_auth::replace_private;
use gatewayd_config::{Config, GatewayId};
use gatewayd_store::NAME_FILE;

/// What systemd leaves in `/etc/machine-id` until the first boot is complete.
const NO_MACHINE_ID: &str = "uninitialized";
const PREFIX: &str = "gw-";
/// The bytes of a hash that make a name. Each becomes two hexadecimal digits.
const NAME_BYTES: usize = 6;
/// The pause between two attempts to save a name.
const SAVE_PAUSE: Duration = Duration::from_secs(10);

/// A random name that the disk has not taken yet.
#[derive(Clone)]
pub(super) struct UnsavedName {
    name: String,
    folder: PathBuf,
}

/// The gateway's name in loss receipts, `status`, `$SYS` and towards the far ends of uplinks. The caller holds
/// the state folder's lock. A new random name is made from `random`.
pub(super) fn gateway_id(config: &Config, random: u64) -> (String, Option<UnsavedName>) {
    if let GatewayId::Fixed(id) = &config.gateway.id {
        return (id.clone(), None);
    }
    let machine = fs::read_to_string("/etc/machine-id").unwrap_or_default();
    if !["", NO_MACHINE_ID].contains(&machine.trim()) {
        return (name_of(machine.trim().as_bytes()), None);
    }
    let folder = config.storage.path.clone();
    let name = name_of(&random.to_le_bytes());
    match fs::read(folder.join(NAME_FILE)) {
        Ok(content) => match read_name(&content) {
            Some(kept) => return (kept.to_owned(), None),
            None => tracing::warn!(%name, "{NAME_FILE} is damaged, so the gateway gets a new name"),
        },
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => {
            // The file may be readable at the next start, so it is not replaced.
            tracing::error!(%name, %error, "{NAME_FILE} cannot be read, so this run has a name of its own");
            return (name, None);
        }
    }
    let Err(error) = save(&folder, &name) else { return (name, None) };
    tracing::warn!(%name, %error, "the gateway's name is not saved yet, and changes with a restart until it is");
    (name.clone(), Some(UnsavedName { name, folder }))
}

impl UnsavedName {
    /// Tries to save the name until that succeeds.
    pub async fn save_when_possible(self) {
        loop {
            sleep(SAVE_PAUSE).await;
            let Self { name, folder } = self.clone();
            let saved = spawn_blocking(move || save(&folder, &name)).await;
            if matches!(saved, Ok(Ok(()))) {
                return;
            }
        }
    }
}

/// The source is not disclosed: it is hashed with a fixed prefix, as machine-id(5) asks.
fn name_of(source: &[u8]) -> String {
    let digest = Sha256::new().chain_update("gatewayd:").chain_update(source).finalize();
    let short: String = digest.iter().take(NAME_BYTES).map(|byte| format!("{byte:02x}")).collect();
    format!("{PREFIX}{short}")
}

fn read_name(content: &[u8]) -> Option<&str> {
    let name = str::from_utf8(content).ok()?.trim();
    let digits = name.strip_prefix(PREFIX)?;
    (digits.len() == 2 * NAME_BYTES && digits.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(name)
}

fn save(folder: &Path, name: &str) -> io::Result<()> {
    let path = folder.join(NAME_FILE);
    // A power cut may have left the temporary file of an earlier write.
    drop(fs::remove_file(path.with_added_extension("new")));
    if path.is_symlink() {
        // Root must not replace a file that a link of the gateway's user leads to.
        fs::remove_file(&path)?;
    }
    let owner = fs::metadata(folder)?;
    replace_private(&path, &format!("{name}\n"), Some((owner.uid(), owner.gid())))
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
