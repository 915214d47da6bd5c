//! Standard input and output, and the files that a command line names. Nothing is read without a limit.

use std::fs::File;
use std::io::{self, BufRead, Read, Write};
use std::path::Path;

use tokio::sync::mpsc;
use tokio::time::Instant;

#[derive(Debug, PartialEq)]
pub enum Line {
    Whole(Vec<u8>),
    TooLong,
}

/// The lines of standard input, and when each arrived. A thread reads them, so that any kind of file will do.
pub fn lines() -> mpsc::Receiver<(Line, Instant)> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut input = io::stdin().lock();
        while next_line(&mut input).is_some_and(|line| sender.blocking_send((line, Instant::now())).is_ok()) {
        }
    });
    receiver
}

pub fn print(line: &str) -> Result<(), String> {
    io::stdout()
        .write_all(format!("{line}\n").as_bytes())
        .map_err(|error| format!("cannot write the output: {error}"))
}

pub fn log(message: &str) {
    // A log that cannot be written is no reason to stop reading.
    drop(io::stderr().write_all(format!("gatewayd-opcua: {message}\n").as_bytes()));
}

pub fn read_small_file(path: &Path) -> Result<String, String> {
    File::open(path)
        .and_then(|file| io::read_to_string(file.take(FILE_BYTES_MAX)))
        .map_err(|error| format!("cannot read {}: {error}", path.display()))
}

/// A last line without its newline is dropped: the gateway did not finish that request.
fn next_line(input: &mut impl BufRead) -> Option<Line> {
    let mut line = Vec::new();
    input.take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut line).ok()?;
    if line.ends_with(b"\n") {
        Some(Line::Whole(line))
    } else if line.len() == LINE_BYTES_MAX {
        input.skip_until(b'\n').ok().map(|_| Line::TooLong)
    } else {
        None
    }
}

/// Room for settings with the most nodes, at 200 bytes each.
const LINE_BYTES_MAX: usize = 1 << 20;
const FILE_BYTES_MAX: u64 = 64 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_and_unfinished_lines_are_left_out() {
        let text = "x".repeat(2 * LINE_BYTES_MAX) + "\n{}\n{}";
        let mut input = text.as_bytes();
        assert_eq!(next_line(&mut input), Some(Line::TooLong));
        assert_eq!(next_line(&mut input), Some(Line::Whole(b"{}\n".into())));
        assert_eq!(next_line(&mut input), None);
    }
}
