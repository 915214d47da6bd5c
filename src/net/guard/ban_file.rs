//! `bans.json` in the state folder, by which bans outlast a restart. It is written when an operator changes them and
//! when one ends.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::task::{AbortHandle, spawn_blocking, spawn_local};
use tokio::time::sleep;

use crate::auth::{Banned, replace_private};
use crate::http::admission::Ban;
use crate::net::core::Core;

/// The longest ban.
pub(in crate::net) const DURATION_MAX: Duration = Duration::from_hours(365 * 24);

#[derive(Default)]
pub(super) struct BanFile {
    /// Locked for each write.
    path: Mutex<PathBuf>,
    /// The task that waits for the next ban to end.
    timer: Cell<Option<AbortHandle>>,
}

#[derive(Serialize, Deserialize)]
struct Content {
    /// `None` when the clock was not trusted. Time since then counts only between two trusted clocks.
    saved_at_ms: Option<u64>,
    bans: Vec<Ban>,
}

/// The bans in force.
pub(in crate::net) fn list(core: &Core) -> Vec<Ban> {
    let shown = |(banned, remaining): (&Banned, Duration)| {
        let remaining_s = remaining.as_secs() + u64::from(remaining.subsec_nanos() > 0);
        match banned {
            Banned::Address(network) => Ban { address: Some(network.to_string()), name: None, remaining_s },
            Banned::User(name) => Ban { address: None, name: Some(name.to_string()), remaining_s },
        }
    };
    core.gateway.borrow().bans().in_force(core.clock.get().now().mono).map(shown).collect()
}

/// Puts the bans of the last run in force. A damaged file does not stop the start.
pub(in crate::net) async fn load(core: &Rc<Core>, folder: &Path) {
    let mut path = core.guard.ban_file.path.lock().await;
    *path = folder.join("bans.json");
    match restore(core, &path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::error!(file = %path.display(), %error, "bans were not read: add them again");
        }
        _ => set_timer(core),
    }
}

fn restore(core: &Core, path: &Path) -> io::Result<()> {
    let content: Content = serde_json::from_slice(&fs::read(path)?)?;
    let now = core.clock.get().now();
    let passed_ms =
        content.saved_at_ms.filter(|_| now.wall_trusted).map_or(0, |at| now.wall.0.saturating_sub(at));
    for ban in content.bans {
        let banned = Banned::parse(ban.address.as_deref(), ban.name.as_deref()).map_err(io::Error::other)?;
        let remaining = Duration::from_secs(ban.remaining_s).saturating_sub(Duration::from_millis(passed_ms));
        core.gateway.borrow_mut().ban(now, banned, remaining.min(DURATION_MAX));
    }
    Ok(())
}

/// Writes the file. That goes on when the caller is cancelled, as one is who has banned himself.
pub(in crate::net) async fn save(core: &Rc<Core>) -> io::Result<()> {
    spawn_local(write(Rc::clone(core))).await?
}

async fn write(core: Rc<Core>) -> io::Result<()> {
    let locked = core.guard.ban_file.path.lock().await;
    let (path, now) = (locked.clone(), core.clock.get().now());
    let text = serde_json::to_string(&Content {
        saved_at_ms: now.wall_trusted.then_some(now.wall.0),
        bans: list(&core),
    })?;
    set_timer(&core);
    spawn_blocking(move || {
        // What a power cut left of an earlier write.
        drop(fs::remove_file(path.with_added_extension("new")));
        replace_private(&path, &text, None)
    })
    .await?
}

/// Without a trusted clock a ban that stayed in the file would begin again at each start.
fn set_timer(core: &Rc<Core>) {
    let timer = list(core).iter().map(|ban| ban.remaining_s).min().map(|first_s| {
        let core = Rc::clone(core);
        let task = spawn_local(async move {
            sleep(Duration::from_secs(first_s)).await;
            core.guard.ban_file.timer.take();
            if let Err(error) = write(core).await {
                tracing::warn!(%error, "the end of a ban was not saved");
            }
        });
        task.abort_handle()
    });
    if let Some(old) = core.guard.ban_file.timer.replace(timer) {
        old.abort();
    }
}
