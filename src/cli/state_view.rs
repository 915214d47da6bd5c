//! A view of a stopped gateway's state that the ordinary recovery may repair, while the folder itself is only read.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{env, io};

use rustix::io::Errno;

use gatewayd_broker::Recovered;
use gatewayd_config::Config;
use gatewayd_host::clock::Clock;
use gatewayd_host::settings::store_options;
use gatewayd_store::backend::temporary_file;
use gatewayd_store::{Disk, FILES, OnCorrupt, Store, StoreError, StoreOptions, shadow};

/// The repairs that stay in memory. Larger ones go on in a temporary file.
const MEMORY_BYTES_MAX: usize = 32 << 20;

pub(super) struct StateView {
    pub disk: Arc<dyn Disk>,
    /// A sentence for each file that the disk fails to open. The view lacks these.
    pub lost_files: Vec<String>,
}

impl StateView {
    /// `output_folder` is where the verb writes its result, which is likely to be a sound disk with room.
    pub fn new(folder: Arc<dyn Disk>, output_folder: Option<&Path>) -> io::Result<Self> {
        let output_folder = output_folder.map(Path::to_owned);
        let create = move || in_temporary_folder(output_folder.as_deref(), temporary_file);
        let disk: Arc<dyn Disk> = Arc::new(shadow::spilling(folder, MEMORY_BYTES_MAX, Box::new(create))?);

        let mut lost_files = Vec::new();
        for name in FILES {
            match disk.open(name, false).or_else(|_| disk.open(name, false)) {
                Ok(_) => {}
                Err(error) if is_damage(&error) => {
                    lost_files.push(format!("{name} cannot be opened: {error}"));
                    disk.remove(name)?;
                }
                Err(error) => return Err(io::Error::new(error.kind(), format!("{name}: {error}"))),
            }
        }
        Ok(Self { disk, lost_files })
    }
}

/// [`gatewayd_series::repair`] at the present time.
pub(super) fn repair_series(disk: &Arc<dyn Disk>, noted_transaction: u64) -> Result<Vec<String>, StoreError> {
    gatewayd_series::repair(disk, noted_transaction, Clock::start().now().wall.0.cast_signed())
}

/// The last transaction of `series.redb` that the row log has noted; 0 if that cannot be read. Writes nothing.
pub(super) fn noted_series_transaction(disk: &Arc<dyn Disk>, config: &Config) -> u64 {
    let read = || {
        let view = StateView::new(Arc::clone(disk), None).ok()?.disk;
        // A damaged backlog would be salvaged for nothing.
        view.remove("backlog.redb").ok()?;
        let options = StoreOptions { on_corrupt: OnCorrupt::Quarantine, ..store_options(config) };
        let (mut store, _) = Store::open(view, options).ok()?;
        let mut recovered = Recovered::new();
        store.replay(&mut |span, kind, body| recovered.row(span, kind, body)).ok()?;
        Some(recovered.series_transaction())
    };
    read().unwrap_or(0)
}

/// Whether the error is one that file systems give for an inode that is unreadable or corrupt.
fn is_damage(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::BADMSG | Errno::UCLEAN))
}

/// Makes something in the first folder that takes it. The usual ones may lie on the disk that is failing.
pub(super) fn in_temporary_folder<T>(
    preferred: Option<&Path>,
    create: impl Fn(&Path) -> io::Result<T>,
) -> io::Result<T> {
    let of_environment = Some(env::temp_dir()).filter(|folder| folder != Path::new("/tmp"));
    let usual = ["/var/tmp", "/tmp"].map(PathBuf::from);
    let mut folders = of_environment.into_iter().chain(preferred.map(Path::to_owned)).chain(usual);
    folders.find_map(|folder| create(&folder).ok()).map_or_else(|| create(Path::new("/dev/shm")), Ok)
}
