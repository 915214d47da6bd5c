//! The body of a write: inflated within a bound, checked line by line, and cut into messages.
//!
//! Times are written anew in nanoseconds, so that a message is plain line protocol for other subscribers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

pub use gatewayd_codec::gzip::inflate;
use gatewayd_ingest::line_protocol::{Line, Lines, WRITE_MESSAGE_BYTES};

use super::syntax::NS_PER_MS;

/// Bytes of a body, before and after inflation.
pub const BODY_BYTES_MAX: usize = 8 << 20;
/// Characters of a bad line that an error shows.
const SHOWN_MAX: usize = 200;

/// The good lines of a body, and a complaint about the others.
#[derive(PartialEq, Eq, Debug, Default)]
pub struct Batch {
    pub messages: Vec<String>,
    /// The first mistake, in the words that make Telegraf drop the batch instead of sending it again.
    pub complaint: Option<String>,
    /// What is wrong with the first bad line, without its text.
    pub mistake: Option<&'static str>,
}

impl Batch {
    /// `unit_ns` is the precision of the body's times.
    #[must_use]
    pub fn of(body: &[u8], unit_ns: i64, message_bytes_max: usize) -> Self {
        let mut batch = Self::default();
        let mut dropped = 0;
        // The lossy conversion checks valid text much more slowly.
        let text = std::str::from_utf8(body).map_or_else(|_| String::from_utf8_lossy(body), Into::into);
        let mut lines = Lines::new(&text);
        let mut anew = String::new();
        while let Some((line, point)) = lines.next_line() {
            let added = point.and_then(|point| {
                let in_ns =
                    |time: i64| time.checked_mul(unit_ns).ok_or("time outside range; check the precision");
                anew.clear();
                put_line(&mut anew, point.untimed, point.time.map(in_ns).transpose()?);
                batch.add(&anew, message_bytes_max)
            });
            if let Err(why) = added {
                dropped += 1;
                batch.mistake.get_or_insert(why);
                let shown = || line.chars().take(SHOWN_MAX).collect::<String>();
                batch.complaint.get_or_insert_with(|| format!("unable to parse '{}': {why}", shown()));
            }
        }
        if !batch.messages.is_empty() {
            batch.complaint =
                batch.complaint.map(|first| format!("partial write: {first} dropped={dropped}"));
        }
        batch
    }

    /// Takes out the points before `earliest_ms`, and complains of them as InfluxDB does.
    #[must_use]
    pub fn without_expired(mut self, earliest_ms: i64) -> Self {
        let is_expired = |time_ns: i64| time_ns.div_euclid(NS_PER_MS) < earliest_ms;
        // A time is the last word of its line, so most messages need not be parsed again.
        let may_be_expired =
            |line: &str| line.rsplit_once(' ').is_some_and(|(_, word)| word.parse().is_ok_and(is_expired));
        let may_have_expired = |message: &str| message.lines().any(may_be_expired);
        self.take_out("points beyond retention policy", may_have_expired, |point| {
            point.time.is_some_and(is_expired)
        });
        self
    }

    /// The measurements of the points, each as `key` gives it.
    #[must_use]
    pub fn measurements(&self, key: fn(&str) -> &str) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for message in &self.messages {
            let mut lines = Lines::new(message);
            while let Some((_, Ok(point))) = lines.next_line() {
                if !names.contains(key(point.measurement())) {
                    names.insert(key(point.measurement()).to_owned());
                }
            }
        }
        names
    }

    /// Takes out the points of some measurements, and complains of them with `why`.
    #[must_use]
    pub fn without_measurements(mut self, why: &str, is_refused: impl Fn(&str) -> bool) -> Self {
        self.take_out(why, |_| true, |point| is_refused(point.measurement()));
        self
    }

    fn take_out(
        &mut self,
        why: &str,
        may_have: impl Fn(&str) -> bool,
        is_refused: impl Fn(&Line<'_>) -> bool,
    ) {
        let mut dropped = 0;
        for message in self.messages.iter_mut().filter(|message| may_have(message)) {
            let mut kept = String::new();
            let mut lines = Lines::new(message);
            while let Some((_, Ok(point))) = lines.next_line() {
                if is_refused(point) {
                    dropped += 1;
                } else {
                    put_line(&mut kept, point.untimed, point.time);
                }
            }
            *message = kept;
        }
        self.messages.retain(|message| !message.is_empty());
        if dropped > 0 {
            let other = self.complaint.take().map(|other| format!("; {other}")).unwrap_or_default();
            self.complaint = Some(format!("partial write: {why} dropped={dropped}{other}"));
        }
    }

    fn add(&mut self, line: &str, bytes_max: usize) -> Result<(), &'static str> {
        match self.messages.last_mut() {
            _ if line.len() > bytes_max => return Err("the line is too long"),
            Some(last) if last.len() + line.len() <= WRITE_MESSAGE_BYTES.min(bytes_max) => {
                last.push_str(line)
            }
            _ => self.messages.push(line.to_owned()),
        }
        Ok(())
    }
}

/// Lines without a time are one point only within a message. Where those of a series are in several messages, they get
/// the time of the request and move to its end. All other lines stay as they were written.
#[must_use]
pub fn with_one_arrival(mut batch: Batch, arrival_ms: i64, message_bytes_max: usize) -> Batch {
    let is_timed = |line: &str| line.rsplit_once(' ').is_some_and(|(_, word)| word.parse::<i64>().is_ok());
    if batch.messages.len() < 2 || batch.messages.iter().all(|message| message.lines().all(is_timed)) {
        return batch;
    }

    // For each series the message with its untimed lines, or `None` if there are several.
    let mut homes: BTreeMap<u64, Option<usize>> = BTreeMap::new();
    for (at, message) in batch.messages.iter().enumerate() {
        let mut lines = Lines::new(message);
        while let Some((_, Ok(point))) = lines.next_line() {
            if point.time.is_none() {
                homes.entry(series_hash(point)).or_insert(Some(at)).take_if(|home| *home != at);
            }
        }
    }
    if homes.values().all(Option::is_some) {
        return batch;
    }

    // Longer lines in their old places would shift the cuts between messages, and split other points.
    let mut moved = Batch::default();
    let mut anew = String::new();
    for message in &mut batch.messages {
        let mut kept = String::new();
        let mut lines = Lines::new(message);
        while let Some((_, Ok(point))) = lines.next_line() {
            if point.time.is_none() && homes.get(&series_hash(point)) == Some(&None) {
                anew.clear();
                put_line(&mut anew, point.untimed, arrival_ms.checked_mul(NS_PER_MS));
                if moved.add(&anew, message_bytes_max).is_ok() {
                    continue;
                }
            }
            put_line(&mut kept, point.untimed, point.time);
        }
        *message = kept;
    }
    batch.messages.retain(|message| !message.is_empty());
    batch.messages.extend(moved.messages);
    batch
}

/// The same for any order of the tags. A collision only gives a line a time that it does not need.
fn series_hash(point: &Line<'_>) -> u64 {
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let mut is_escaped = false;
    let ends_series = |sign: char| !std::mem::replace(&mut is_escaped, sign == '\\') && sign == ' ';
    let series = point.untimed.split(ends_series).next().unwrap_or_default();
    series.split(',').map(|part| hasher.hash_one(part)).fold(0, u64::wrapping_add)
}

fn put_line(out: &mut String, untimed: &str, time_ns: Option<i64>) {
    out.push_str(untimed);
    if let Some(time_ns) = time_ns {
        write!(out, " {time_ns}").expect("a string takes any text");
    }
    out.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn good_lines_are_cut_into_messages_and_bad_ones_told() {
        let batch = Batch::of(
            b"m v=1 1\n# note\nm v=\n\nm v=2\r\nm v=3 9223372036854775807\nm s=\"a\nb\" 2",
            1000,
            20,
        );
        assert_eq!(batch.messages, ["m v=1 1000\nm v=2\n", "m s=\"a\nb\" 2000\n"]);
        assert_eq!(
            batch.complaint.unwrap(),
            "partial write: unable to parse 'm v=': missing field value dropped=2"
        );
    }

    #[test]
    fn points_before_the_earliest_time_are_taken_out_and_told() {
        let body = b"m v=1 4\nm v=2 5\nm s=\"a 1\nb\"\nm v=3 -1\nm v=";
        let batch = Batch::of(body, NS_PER_MS, 100).without_expired(5);
        assert_eq!(batch.messages, ["m v=2 5000000\nm s=\"a 1\nb\"\n"]);
        let complaint = batch.complaint.unwrap();
        assert!(complaint.starts_with("partial write: points beyond retention policy dropped=2; "));
        assert!(complaint.contains("unable to parse 'm v='"));
    }
}
