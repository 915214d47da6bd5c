//! The lines that wait for a request which follows messages or readings. One that is too slow misses some, so that it
//! holds up no publisher and takes little memory.

use std::collections::VecDeque;

use tokio::sync::mpsc;

use super::series_thread::Piece;

/// No further line is taken while so many lines, or so many bytes, wait.
const LINES_MAX: usize = 1024;
const BYTES_MAX: usize = 2 << 20;

/// The end of a follower's channel that takes the lines.
#[derive(Debug)]
pub(crate) struct Follower {
    lines: mpsc::Sender<Piece>,
    /// The length of each line that may still wait, the oldest first, and their sum.
    lengths: VecDeque<usize>,
    bytes: usize,
}

impl Follower {
    pub fn channel() -> (Self, mpsc::Receiver<Piece>) {
        let (lines, outgoing) = mpsc::channel(LINES_MAX);
        (Self { lines, lengths: VecDeque::new(), bytes: 0 }, outgoing)
    }

    pub fn is_gone(&self) -> bool {
        self.lines.is_closed()
    }

    /// Makes a line and sends it, if there is room.
    pub fn offer(&mut self, line: impl FnOnce() -> Vec<u8>) {
        let waiting = LINES_MAX - self.lines.capacity();
        let taken = self.lengths.len().saturating_sub(waiting);
        self.bytes -= self.lengths.drain(..taken).sum::<usize>();
        if self.bytes >= BYTES_MAX {
            return;
        }
        let Ok(place) = self.lines.try_reserve() else { return };
        let line = line();
        self.bytes += line.len();
        self.lengths.push_back(line.len());
        place.send(Ok(line));
    }
}
