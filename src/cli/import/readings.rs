//! `import readings`: surveys a file, refuses what would be lost, and sends its readings to a running gateway.

use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;

use gatewayd_base::text::replace_controls;
use gatewayd_base::time::Wall;
use gatewayd_documents::{Collection, ImportedReadings};
use gatewayd_http::routes::{Operation, Route};
use gatewayd_ingest::import::{self, FileOptions, MESSAGE_BYTES, MessageWriter, Survey, Tally};
use serde::de::DeserializeOwned;

use crate::local_time;
use crate::progress::Progress;
use gatewayd_host::terminal::{Exit, Io};

const DAY_MS: i64 = 86_400_000;

/// What `import readings` is asked to do.
#[doc(hidden)]
#[derive(Debug)]
pub struct ReadingsImport {
    pub(crate) file: PathBuf,
    /// Without the present time and the retention.
    pub(crate) options: FileOptions,
    /// Rows that cannot be read or are too old are left out, and do not stop the import.
    pub(crate) is_partial: bool,
    pub(crate) is_dry_run: bool,
}

/// Why an import ends early, and its exit status.
pub(crate) type Failure = (String, Exit);

/// Sends a request with its method, target and body, and returns the body of a good answer.
pub(crate) type Request<'r> = dyn Fn(&str, &str, &[u8]) -> Result<String, Failure> + 'r;

impl ReadingsImport {
    /// Runs the verb.
    pub(crate) fn run(&self, now: Wall, request: &Request<'_>, io: &mut Io<'_>) -> io::Result<Exit> {
        let mut notes = Vec::new();
        let outcome = self.import(now, request, &mut notes);
        for note in notes {
            writeln!(io.err, "{}", replace_controls(&note, ' '))?;
        }
        match outcome {
            Ok(summary) => writeln!(io.out, "{summary}").map(|()| Exit::Ok),
            Err((why, exit)) => writeln!(io.err, "{}", replace_controls(&why, ' ')).map(|()| exit),
        }
    }

    /// Returns what was stored, as a sentence.
    fn import(&self, now: Wall, request: &Request<'_>, notes: &mut Vec<String>) -> Result<String, Failure> {
        let about_file = |why: String| (format!("{}: {why}", self.file.display()), Exit::Failed);
        let file = std::fs::metadata(&self.file).map_err(|error| about_file(error.to_string()))?;
        if !file.is_file() {
            return Err(about_file(
                "it is read twice, so it must be a file, and no pipe or folder".to_owned(),
            ));
        }
        let terms = self.ask(request, &[])?;
        let options =
            FileOptions { now_ms: now.0.cast_signed(), earliest_ms: terms.earliest, ..self.options.clone() };
        let survey =
            import::survey(&mut || self.open("checking", file.len()), &options).map_err(about_file)?;
        let tally = &survey.tally;
        notes.extend(tally.remarks.iter().map(|remark| format!("note: {remark}")));
        notes.extend(tally.mistakes.iter().cloned());
        let losses = losses(tally, &options);
        let is_refused = !losses.is_empty() && !self.is_partial;
        notes.extend(losses);
        let Some((first_ms, last_ms)) = tally.span_ms else {
            return Err(about_file("it has no reading that could be stored".to_owned()));
        };
        let show = |ms| local_time::show(ms, Some(&options.zone));
        let what = format!("{} readings from {} to {}", tally.readings, show(first_ms), show(last_ms));
        if is_refused {
            return Err((format!("nothing is stored; --partial stores the other {what}"), Exit::Failed));
        }
        let name = &options.collection;
        if self.is_dry_run {
            return Ok(format!("would store {what} in {name}"));
        }

        // A collection makes room at a flush, so its evictions are counted between two of these.
        let flush = [("flush", "true".to_owned())];
        let evicted_before = self.ask(request, &flush)?.evicted;
        let before = self.collection(request)?;
        let split_ms = self.store(request, &options, &survey, (file.len(), terms.body_bytes_max))?;
        notes.extend(split_ms.map(|ms| {
            format!("note: the rows of {} do not fit one message, so equal ones may count as one", show(ms))
        }));
        let unsure =
            |(why, exit): Failure| (format!("sent {what}, but {name} may not keep them all: {why}"), exit);
        let evicted = self.ask(request, &flush).map_err(unsure)?.evicted.saturating_sub(evicted_before);
        if evicted > 0 {
            let why = format!(
                "sent {what}, but {name} has removed {evicted} readings for lack of room, which may include those \
                 that it held before: raise collection.{name}.bytes_max or storage.series_bytes_max, and import again"
            );
            return Err((why, Exit::Failed));
        }
        let after = self.collection(request)?;
        Ok(format!(
            "stored {what} in {name}, which held {} readings and now holds {}",
            before.readings, after.readings
        ))
    }

    /// Returns [`MessageWriter::split_ms`].
    fn store(
        &self,
        request: &Request<'_>,
        options: &FileOptions,
        survey: &Survey,
        (file_bytes, body_bytes_max): (u64, usize),
    ) -> Result<Option<i64>, Failure> {
        let mut writer = MessageWriter::new(survey.twins);
        let mut stored = 0;
        let mut exit = Exit::Failed;
        let mut send = |message: String| {
            let answer = self.send(request, &[], &message).inspect_err(|(_, status)| exit = *status);
            stored += answer.map_err(|(why, _)| why)?.readings;
            Ok(())
        };
        let bytes_max = MESSAGE_BYTES.min(body_bytes_max);
        let read = import::read(&mut || self.open("storing", file_bytes), options, survey, &mut |reading| {
            writer.add(reading, bytes_max).map_or(Ok(()), &mut send)
        });
        let sent = read.and_then(|_| send(writer.take()));
        let all = survey.tally.readings;
        let sent =
            sent.and_then(|()| if stored == all { Ok(()) } else { Err("the file has changed".to_owned()) });
        sent.map(|()| writer.split_ms()).map_err(|why| {
            (
                format!(
                    "{why}; {stored} of {all} readings are stored, and importing again does not double them"
                ),
                exit,
            )
        })
    }

    /// A logger may still append to the file, so each walk ends where the first did.
    fn open(&self, stage: &'static str, bytes: u64) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(Progress::new(stage, Some(bytes)).of_reader(File::open(&self.file)?.take(bytes))))
    }

    /// Sends no readings, for the sake of the answer.
    fn ask(&self, request: &Request<'_>, parameters: &[(&str, String)]) -> Result<ImportedReadings, Failure> {
        self.send(request, parameters, &MessageWriter::new(gatewayd_series::Twins::Kept).take())
    }

    fn send(
        &self,
        request: &Request<'_>,
        parameters: &[(&str, String)],
        message: &str,
    ) -> Result<ImportedReadings, Failure> {
        let route = Route::of(Operation::ImportReadings);
        let target = route.target(&[&self.options.collection], parameters);
        document(&request(route.method, &target, message.as_bytes())?)
    }

    fn collection(&self, request: &Request<'_>) -> Result<Collection, Failure> {
        let route = Route::of(Operation::Collections);
        let all: Vec<Collection> = document(&request(route.method, route.path, &[])?)?;
        Ok(all.into_iter().find(|collection| collection.name == self.options.collection).unwrap_or_default())
    }
}

/// A sentence for each cause by which rows would not be stored.
fn losses(tally: &Tally, options: &FileOptions) -> Vec<String> {
    let mut losses = Vec::new();
    if tally.unread > 0 {
        losses.push(format!("{} rows cannot be read", tally.unread));
    }
    if let Some(oldest_ms) = tally.oldest_expired_ms {
        let name = &options.collection;
        losses.push(format!(
            "{} readings are older than the retention of {name}: to keep them, set retention = \"{}d\" or more in \
             [collection.{name}] and reload",
            tally.expired,
            options.now_ms.saturating_sub(oldest_ms) / DAY_MS + 2
        ));
    }
    losses
}

fn document<T: DeserializeOwned>(body: &str) -> Result<T, Failure> {
    serde_json::from_str(body).map_err(|error| (crate::printer::unreadable_answer(&error), Exit::Failed))
}
