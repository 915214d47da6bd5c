//! `storage verify` and `storage compact`: check the files of the state folder, and make them smaller.

use std::io::{self, BufReader, Read, Write};
use std::path::Path;
use std::sync::Arc;

use crate::backup::SHADOW_BYTES_MAX;
use crate::progress::Progress;
use crate::state_folder::take;
use gatewayd_base::ids::RowKey;
use gatewayd_base::time::{Now, calendar};
use gatewayd_broker::Recovered;
use gatewayd_config::{Config, Files};
use gatewayd_gateway::LogState;
use gatewayd_gateway::check_series_transaction;
use gatewayd_host::backup::restore;
use gatewayd_host::files::{own_like, own_state};
use gatewayd_host::settings::{SettingsSource, store_options};
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_series::{SeriesStore, copy as series};
use gatewayd_store::chunk::ChunkRead;
use gatewayd_store::shadow::Shadow;
use gatewayd_store::{self as store, Disk, OnCorrupt, Store, StoreError, StoreOptions};

/// The subcommands of `storage` that work on the files.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StorageCommand {
    Verify,
    Repair,
    Compact,
}

/// The bytes that are read at once.
const READ_BYTES: usize = 1 << 20;

/// Reads all files of a stopped gateway and says what does not verify.
///
/// # Errors
/// Writing to the terminal failed.
pub fn verify(config: &Config, io: &mut Io<'_>) -> io::Result<Exit> {
    let disk = match take(config, io)? {
        Ok(disk) => disk,
        Err(exit) => return Ok(exit),
    };
    // The report waits until the line of progress is gone.
    let mut report = Vec::new();
    let found = find_damage(&Progress::new("verifying", None).of_disk(&disk), config, &mut report);
    io.out.write_all(&report)?;
    let damage = match found {
        Ok(damage) => damage,
        Err(error) => {
            writeln!(io.err, "not all of it could be read: {error}")?;
            return Ok(Exit::Failed);
        }
    };
    for what in &damage {
        writeln!(io.err, "{what}")?;
    }
    if damage.is_empty() {
        writeln!(io.out, "everything verifies")?;
        return Ok(Exit::Ok);
    }
    writeln!(
        io.err,
        "damaged: gatewayd storage repair, or a start, keeps what is whole; a backup is older but whole"
    )?;
    Ok(Exit::Failed)
}

/// Verifies what a running gateway hands out as its backup.
///
/// # Errors
/// Writing to the terminal failed.
pub fn verify_running(source: Box<dyn Read>, io: &mut Io<'_>) -> io::Result<Exit> {
    let checked = restore::check(BufReader::new(Progress::new("verifying", None).of_reader(source)));
    match checked {
        Ok(contents) => {
            let restore::Contents { ending, rows, parts, series } = contents;
            let at = calendar::show(ending.taken_at_ms);
            writeln!(
                io.out,
                "read through the gateway at {at}: {rows} rows, {parts} parts of the backlog, {series} entries of collections"
            )?;
            if ending.state.damaged == 0 {
                writeln!(io.out, "everything that is live verifies")?;
                return Ok(Exit::Ok);
            }
            let count = ending.state.damaged;
            writeln!(
                io.err,
                "{count} entries do not verify: stop the gateway and verify again to see where"
            )?;
            Ok(Exit::Failed)
        }
        Err(error) => {
            writeln!(io.err, "not all of it could be read: {error}; the gateway's log says why")?;
            Ok(Exit::Failed)
        }
    }
}

/// Reads the files as a start would, without changing them. Returns what is damaged.
fn find_damage(disk: &Arc<dyn Disk>, config: &Config, out: &mut dyn Write) -> io::Result<Vec<String>> {
    let shadow: Arc<dyn Disk> = Arc::new(Shadow::new(Arc::clone(disk), SHADOW_BYTES_MAX)?);
    for name in store::FILES {
        if let Some(file) = disk.open(name, false)? {
            writeln!(out, "{name}: {} bytes, {} on the disk", file.len()?, file.allocated_bytes()?)?;
        }
    }
    let options = StoreOptions { on_corrupt: OnCorrupt::Quarantine, ..store_options(config) };
    let (mut store, found) = Store::open(Arc::clone(&shadow), options).map_err(io::Error::other)?;
    let mut damage: Vec<String> = found.damage.into_iter().chain(found.backlog_damage).collect();
    if let Some(number) = found.unfinished {
        writeln!(
            out,
            "the write of batch {number} was cut off, as a power cut does; nobody was told that it is kept"
        )?;
    }
    let mut recovered = Recovered::new();
    let report = store.replay(&mut |span, kind, body| recovered.row(span, kind, body));
    let report = report.map_err(io::Error::other)?;
    damage.extend(report.lost.iter().map(|key| format!("gateway.redb: row {key} does not verify")));
    let mut chunks = 0u64;
    for chunk in store.take_chunks() {
        chunks += 1;
        let mut from = Some(RowKey(0));
        let mut damaged = false;
        while let Some(key) = from {
            let read = ChunkRead { number: chunk.number, from: key, bytes_max: READ_BYTES };
            let rows = store.fetch_chunk(read).map_err(io::Error::other)?;
            damaged |= rows.damaged;
            from = rows.next;
        }
        if damaged {
            let of_stream = recovered.stream_of_chunk(&chunk.summary).map(|(name, offsets)| {
                format!(": it holds offsets {} to {} of stream {name:?}", offsets.start(), offsets.end())
            });
            damage.push(format!(
                "backlog.redb: chunk {} is damaged{}",
                chunk.number,
                of_stream.unwrap_or_default()
            ));
        }
        recovered.chunk(chunk.number, chunk.charge, chunk.summary);
    }
    damage.extend(recovered.check_backlog_age(Now::default(), store.highest_chunk()));
    // A file whose watermarks cannot be read is reported below.
    let watermarks = SeriesStore::peek_watermarks(&shadow).unwrap_or_default();
    let log = LogState { created: found.created, last_batch: found.last_batch, quota_bytes: 0 };
    damage.extend(log.check_series_age(&watermarks));
    let transaction = SeriesStore::peek_last_transaction(&shadow).ok();
    damage.extend(
        transaction.and_then(|found| check_series_transaction(recovered.series_transaction(), found)),
    );
    writeln!(out, "{} rows in the window, {chunks} chunks in the backlog", report.rows)?;
    for name in recovered.streams() {
        writeln!(out, "these include the stream {name:?}")?;
    }
    if shadow.open("gateway.essentials", false)?.is_some() && store.read_essentials().is_none() {
        damage.push("gateway.essentials does not verify".to_owned());
    }
    match series::verify(&shadow, READ_BYTES) {
        Ok((chunks, found)) => {
            writeln!(out, "{chunks} chunks of readings")?;
            damage.extend(found);
        }
        Err(StoreError::Corrupted(what)) => damage.push(format!("series.redb is damaged: {what}")),
        Err(error) => return Err(io::Error::other(error)),
    }
    Ok(damage)
}

type Compact = fn(&Arc<dyn Disk>) -> Result<(), StoreError>;

/// Shrinks `backlog.redb` and `series.redb` to the size of their content.
///
/// # Errors
/// Writing to the terminal failed.
pub fn compact(config: &Config, io: &mut Io<'_>) -> io::Result<Exit> {
    let disk = match take(config, io)? {
        Ok(disk) => disk,
        Err(exit) => return Ok(exit),
    };
    let mut exit = Exit::Ok;
    let files: [(&str, Compact); 2] = [("backlog.redb", store::compact), ("series.redb", series::compact)];
    for (name, compact) in files {
        let Some(file) = disk.open(name, false)? else { continue };
        let before = file.allocated_bytes()?;
        match compact(&disk) {
            Ok(()) => {
                let after = file.allocated_bytes()?;
                writeln!(io.out, "{name}: {before} bytes on the disk before, {after} after")?;
            }
            Err(error) => {
                writeln!(io.err, "{name}: {error}; it holds what it held")?;
                exit = Exit::Failed;
            }
        }
    }
    writeln!(io.out, "gateway.journal and gateway.redb have a fixed size: storage.gateway_bytes_max")?;
    own_like(&config.storage.path, &config.storage.path)?;
    Ok(exit)
}

/// Prints why the folder cannot be repaired, and returns the exit status, if a gateway runs or the folder
/// holds no state.
///
/// # Errors
/// Writing to the terminal failed.
pub fn refuse_repair(config: &Config, io: &mut Io<'_>) -> io::Result<Option<Exit>> {
    Ok(take(config, io)?.err())
}

/// `storage repair`: recovers the files as a start does, and says what was set aside.
pub(crate) fn repair(config: Option<&Path>, io: &mut Io<'_>) -> io::Result<Exit> {
    let source = SettingsSource {
        path: config.map(Path::to_owned),
        files: Files { state_path: io.files.state_path() },
    };
    let Some(settings) = io.loaded(source.read())? else { return Ok(Exit::BadConfiguration) };
    if let Some(exit) = refuse_repair(&settings.config, io)? {
        return Ok(exit);
    }
    let repaired = gatewayd_daemon::repair_state(&settings);
    own_state(&settings.config)?;
    match repaired {
        Ok(damage) if damage.is_empty() => {
            writeln!(io.out, "nothing had to be set aside")?;
            Ok(Exit::Ok)
        }
        Ok(damage) => {
            for what in damage {
                writeln!(io.out, "{what}")?;
            }
            writeln!(
                io.out,
                "repaired: what is whole was kept, damaged files are in the state folder as *.damaged-N"
            )?;
            Ok(Exit::Ok)
        }
        Err(error) => {
            writeln!(io.err, "{error}")?;
            Ok(if error.exit_status() == 78 { Exit::BadConfiguration } else { Exit::Failed })
        }
    }
}
