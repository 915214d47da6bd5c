//! The lines that wait for a request which follows messages or readings. One that is too slow misses some, so that it
//! holds up no publisher and takes little memory. The next line that it reads says how many, as `_missed`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::mpsc;

use super::series_thread::Piece;
use crate::spawn::spawn_local;

/// No further line is taken while so many lines, or so many bytes, wait.
const LINES_MAX: usize = 1024;
const BYTES_MAX: usize = 2 << 20;
/// Lines that wait are joined up to this size, so that a burst takes few writes.
const PIECE_BYTES_MIN: usize = 64 << 10;

/// The end of a follower's channel that takes the lines.
#[derive(Debug)]
pub(crate) struct Follower {
    lines: mpsc::Sender<Vec<u8>>,
    missed: Arc<AtomicUsize>,
    /// The length of each line that may still wait, the oldest first, and their sum.
    lengths: VecDeque<usize>,
    bytes: usize,
}

impl Follower {
    pub fn channel() -> (Self, mpsc::Receiver<Piece>) {
        let (lines, waiting) = mpsc::channel(LINES_MAX);
        let (pieces, outgoing) = mpsc::channel(1);
        let missed = Arc::default();
        spawn_local(pass_on(waiting, Arc::clone(&missed), pieces));
        (Self { lines, missed, lengths: VecDeque::new(), bytes: 0 }, outgoing)
    }

    pub fn count_missed(&self, lines: usize) {
        self.missed.fetch_add(lines, Ordering::Relaxed);
    }

    pub fn is_gone(&self) -> bool {
        self.lines.is_closed()
    }

    /// Makes a line and sends it, if there is room.
    pub fn offer(&mut self, line: impl FnOnce() -> Vec<u8>) {
        let waiting = LINES_MAX - self.lines.capacity();
        let taken = self.lengths.len().saturating_sub(waiting);
        self.bytes -= self.lengths.drain(..taken).sum::<usize>();
        let Some(place) = self.lines.try_reserve().ok().filter(|_| self.bytes < BYTES_MAX) else {
            return self.count_missed(1);
        };
        let line = line();
        self.bytes += line.len();
        self.lengths.push_back(line.len());
        place.send(line);
    }
}

/// Lines are missed only while others wait, so the count gets out even if no further message comes.
async fn pass_on(
    mut waiting: mpsc::Receiver<Vec<u8>>,
    missed: Arc<AtomicUsize>,
    pieces: mpsc::Sender<Piece>,
) {
    while let Ok(place) = pieces.reserve().await {
        let line = tokio::select! {
            line = waiting.recv() => line,
            () = pieces.closed() => None,
        };
        let Some(mut line) = line else { return };
        while line.len() < PIECE_BYTES_MIN
            && let Ok(next) = waiting.try_recv()
        {
            line.extend(next);
        }
        let count = missed.swap(0, Ordering::Relaxed);
        if count > 0 {
            line.splice(1..1, format!("\"_missed\":{count},").into_bytes());
        }
        place.send(Ok(line));
    }
}
