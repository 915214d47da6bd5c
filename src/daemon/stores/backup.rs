//! The backup of a running gateway. Its stores are copied page by page, between the batches, and streamed as
//! one archive.
//!
//! The collections are copied first, then the backlog and the row log. What changes meanwhile is copied again
//! until little is left. Then the series thread pauses while the rest is copied, because the row log must not
//! settle a reading that the copy of the collections lacks. The backup shows that moment, as if the power had
//! failed. An acknowledgement never waits for more than one page, and a client that reads the archive slowly
//! holds nothing up.

use std::fmt;
use std::io::{self, Write};
use std::rc::Rc;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;

use super::collections;
use super::errors::{PieceError, RequestError};
use super::series_thread::{PIECES_MAX, Piece, SeriesStep};
use super::store_thread::CopyStep;
use crate::core::Core;
use crate::rounds::Rounds;
use crate::spawn::spawn_local;
use gatewayd_host::backup::archive::{Ending, begin_archive, finish_archive};
use gatewayd_series::copy::{SeriesEntry, damage_message};
use gatewayd_store::copy::{CopiedEntry, Omissions};

/// The media type of the archive.
pub(crate) const MEDIA_TYPE: &str = "application/x-tar";

/// The bytes of one page of the copy. A batch waits for no more than that.
const COPY_PAGE_BYTES: usize = 128 << 10;
/// The bytes of one piece of the HTTP answer.
const PIECE_BYTES: usize = 64 << 10;
/// How long a backup waits for the readings in memory to be stored first.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a step of the copy may take. A dying card needs seconds for each read that fails.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);
/// The most passes over the stores before the rest is copied in one step.
const PASSES_MAX: u32 = 4;

/// What goes into the archive next.
enum Part {
    Store(Vec<CopiedEntry>),
    Series(Vec<SeriesEntry>),
    End(Ending, Omissions),
    Failed(CopyError),
}

/// Why a backup did not begin.
#[derive(Debug)]
pub(crate) enum StartError {
    /// Another backup is under way.
    UnderWay,
    /// The system made no thread for writing the archive.
    NoThread(io::Error),
}

/// Why the copy ended early.
#[derive(Debug)]
enum CopyError {
    /// The client that asked for the backup no longer reads it.
    ClientGone,
    Request(RequestError),
    /// A step took too long, or the series thread stopped waiting before the row log was copied.
    TooSlow,
    /// The last step of the row log's copy did not say what it was taken of.
    NoEnd,
}

impl fmt::Display for CopyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClientGone => f.write_str("whoever took the backup has gone away"),
            Self::Request(error) => error.fmt(f),
            Self::TooSlow => f.write_str("the flash took too long"),
            Self::NoEnd => f.write_str("the copy has no end"),
        }
    }
}

impl From<RequestError> for CopyError {
    fn from(error: RequestError) -> Self {
        Self::Request(error)
    }
}

/// Starts backups, one at a time.
pub(crate) struct Backups {
    rounds: Rc<Rounds>,
    permit: Arc<Semaphore>,
}

impl Backups {
    pub fn new(rounds: Rc<Rounds>) -> Self {
        Self { rounds, permit: Arc::new(Semaphore::new(1)) }
    }

    /// Begins a backup. The archive comes in pieces.
    pub fn start(&self) -> Result<mpsc::Receiver<Piece>, StartError> {
        let permit = Arc::clone(&self.permit).try_acquire_owned().map_err(|_| StartError::UnderWay)?;
        let (pieces, outgoing) = mpsc::channel(PIECES_MAX);
        let (parts, incoming) = mpsc::channel(1);
        let began_at_ms = wall_ms(self.rounds.core());
        let core = self.rounds.core();
        let name = core.gateway().view().figures(core.now()).id.to_owned();
        let writing = move || write(incoming, &pieces, began_at_ms, &name);
        thread::Builder::new().name("backup".into()).spawn(writing).map_err(StartError::NoThread)?;
        let rounds = Rc::clone(&self.rounds);
        spawn_local(async move {
            match copy(&rounds, &parts).await {
                Ok(()) => {}
                Err(why @ CopyError::ClientGone) => tracing::info!("{why}"),
                Err(why) => {
                    tracing::error!(%why, "the backup failed");
                    drop(parts.send(Part::Failed(why)).await);
                }
            }
            drop(rounds.core().series().copy(SeriesStep::End).await);
            drop(rounds.core().store().copy(CopyStep::End).await);
            drop(permit);
        });
        Ok(outgoing)
    }
}

async fn copy(rounds: &Rounds, parts: &mpsc::Sender<Part>) -> Result<(), CopyError> {
    let core = rounds.core();
    // Readings whose route has an interval are acknowledged at once and wait in memory. If the flash does not
    // take them now, the backup lacks them, as the state would after a power cut.
    drop(timeout(FLUSH_TIMEOUT, collections::flush(rounds)).await);
    in_time(core.series().copy(SeriesStep::Begin)).await?;
    in_time(core.store().copy(CopyStep::Begin)).await?;
    let mut of_series = Omissions::default();
    for _ in 0..PASSES_MAX {
        loop {
            let page = in_time(core.series().copy(SeriesStep::Next(COPY_PAGE_BYTES))).await?;
            of_series.add(page.damaged.iter().map(|key| damage_message(key)));
            send(parts, Part::Series(page.entries)).await?;
            if page.caught_up {
                break;
            }
        }
        let mut pages = 0u32;
        loop {
            let copied = in_time(core.store().copy(CopyStep::Next(COPY_PAGE_BYTES))).await?;
            send(parts, Part::Store(copied.page.entries)).await?;
            if copied.page.caught_up {
                break;
            }
            pages = pages.saturating_add(1);
        }
        if pages < 2 {
            break;
        }
    }
    let (report_skipped, skipped) = std::sync::mpsc::channel();
    let (release, hold) = std::sync::mpsc::channel();
    let series = in_time(core.series().copy(SeriesStep::Last(hold, report_skipped))).await?;
    let rest = in_time(core.store().copy(CopyStep::Last)).await?;
    // If the series thread has stopped waiting, the copy of the row log may have settled readings that the
    // other copy lacks.
    release.send(()).map_err(|_| CopyError::TooSlow)?;

    let (state, mut omissions) = rest.state.ok_or(CopyError::NoEnd)?;
    if omissions.is_window_damaged {
        // The file may be older, or damaged too.
        omissions.essentials = Some(core.gateway().essentials_file());
    }
    of_series.add(series.damaged.iter().map(|key| damage_message(key)));
    omissions.add(skipped.try_iter().flatten());
    omissions.add(of_series.findings);
    omissions.unlisted += of_series.unlisted;

    let ending = Ending { state, clean: false, taken_at_ms: wall_ms(core) };
    send(parts, Part::Series(series.entries)).await?;
    send(parts, Part::Store(rest.page.entries)).await?;
    send(parts, Part::End(ending, omissions)).await
}

/// Waits for a step of the copy, unless the disk hangs.
async fn in_time<T>(step: impl Future<Output = Result<T, RequestError>>) -> Result<T, CopyError> {
    Ok(timeout(STEP_TIMEOUT, step).await.map_err(|_| CopyError::TooSlow)??)
}

async fn send(parts: &mpsc::Sender<Part>, part: Part) -> Result<(), CopyError> {
    parts.send(part).await.map_err(|_| CopyError::ClientGone)
}

fn wall_ms(core: &Core) -> i64 {
    i64::try_from(core.now().wall.0).unwrap_or(i64::MAX)
}

/// The thread that turns the parts into a tar archive with checksums.
fn write(mut parts: mpsc::Receiver<Part>, pieces: &mpsc::Sender<Piece>, began_at_ms: i64, name: &str) {
    let written = (|| {
        let mut writer = begin_archive(PieceWriter { pieces, piece: Vec::new() }, began_at_ms, Some(name))?;
        while let Some(part) = parts.blocking_recv() {
            match part {
                Part::Store(entries) => writer.store(&entries)?,
                Part::Series(entries) => writer.series(&entries)?,
                Part::End(ending, omissions) => return finish_archive(writer, &ending, &omissions)?.flush(),
                Part::Failed(why) => return Err(io::Error::other(why.to_string())),
            }
        }
        Err(io::Error::other("the gateway is stopping"))
    })();
    if let Err(error) = written {
        // The error keeps a broken answer from looking whole. Sending it fails when the client is gone.
        drop(pieces.blocking_send(Err(PieceError::Backup(error))));
    }
}

/// A writer that sends its bytes to the HTTP answer, in pieces of [`PIECE_BYTES`].
struct PieceWriter<'p> {
    pieces: &'p mpsc::Sender<Piece>,
    piece: Vec<u8>,
}

impl Write for PieceWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.piece.extend_from_slice(bytes);
        if self.piece.len() >= PIECE_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let piece = std::mem::take(&mut self.piece);
        if piece.is_empty() {
            return Ok(());
        }
        self.pieces.blocking_send(Ok(piece)).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}
