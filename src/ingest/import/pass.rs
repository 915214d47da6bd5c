//! One walk through a file: each piece is cut into rows, and each row is counted as a reading or as a mistake.

use gatewayd_base::text::shell_quoted;
use gatewayd_series::Twins;
use gatewayd_series::document::check;

use super::audit::{Audit, Unplaced};
use super::dates::{Dates, TimeStyle};
use super::flux::FluxTable;
use super::message::check_origin;
use super::pieces::{Pieces, objects};
use super::rows::Rows;
use super::{Each, FileFormat, FileOptions, Imported, Open, Tally};
use crate::csv::{Bookmark, FileRow, Records, Signs, Table};
use crate::faults::{COLUMN_NAMES, Faults};
use crate::json;
use crate::line_protocol::Lines;
use crate::route::{Decimal, Path, Route};

/// What only the whole file shows.
#[derive(Clone, Debug, Default)]
pub(super) struct Interpretation {
    times: TimeStyle,
    /// `None` before the first walk through a table.
    signs: Option<Signs>,
    unplaced: Unplaced,
}

impl Interpretation {
    /// Everything as it is written.
    pub fn plain(options: &FileOptions) -> Self {
        Self { times: TimeStyle { order: options.date_order, ..TimeStyle::default() }, ..Self::default() }
    }
}

/// The state of a walk.
pub(super) struct Pass<'p> {
    options: &'p FileOptions,
    known: Interpretation,
    /// `None` in a walk that stores.
    audit: Option<Audit>,
    flux: FluxTable,
    /// The options that a table goes by.
    route: Route,
    format: FileFormat,
    rows: Rows<'p>,
    bookmark: Option<Bookmark>,
    /// The number of the line with which the next piece begins.
    line: usize,
    remarks: Faults,
    tally: Tally,
}

impl<'p> Pass<'p> {
    pub fn new(options: &'p FileOptions, known: Interpretation) -> Self {
        Self {
            options,
            audit: None,
            flux: FluxTable::default(),
            route: Route {
                columns: options.columns.clone(),
                decimal: options.decimal,
                tag_fields: options.tags.iter().map(|name| Path::name(name)).collect(),
                time: options.time.iter().map(|name| Path::name(name)).collect(),
                ..Route::default()
            },
            format: FileFormat::Csv,
            rows: Rows::new(options, Dates::new(known.times)),
            known,
            bookmark: None,
            line: 1,
            remarks: Faults::default(),
            tally: Tally::default(),
        }
    }

    pub fn audited(self) -> Self {
        Self { audit: Some(Audit::default()), ..self }
    }

    pub fn walk(&mut self, open: &mut Open<'_>, each: &mut Each<'_>) -> Result<(), String> {
        let source = open().map_err(|error| format!("it cannot be read: {error}"))?;
        let mut pieces = Pieces::new(source, self.options.format, self.options.charset)?;
        self.format = pieces.format;
        while let Some(piece) = pieces.next_piece(self.line)? {
            match self.format {
                FileFormat::Csv => self.table(&piece, each)?,
                FileFormat::JsonLines | FileFormat::Json => self.objects(&piece, each)?,
                FileFormat::LineProtocol => self.points(&piece, each)?,
                FileFormat::Flux { separator } => self.flux_rows(&piece, separator, each)?,
            }
            self.line += piece.matches('\n').count();
        }
        Ok(())
    }

    /// The interpretation that the rows speak for, and whether this walk has read them in it.
    pub fn conclude(&self) -> Result<(Interpretation, bool), String> {
        self.rows.check_options()?;
        let mut best = Interpretation {
            times: self.known.times,
            signs: self.bookmark.as_ref().map(|bookmark| bookmark.evidence.clone()),
            unplaced: self.known.unplaced,
        };
        let signs_agree =
            self.bookmark.as_ref().is_none_or(|bookmark| bookmark.evidence.agree(&bookmark.signs));

        // Rows that failed for their decimal sign have had no say about the times yet.
        if signs_agree || self.tally.unread == 0 {
            best.times = self.rows.dates.best_style()?;
        }
        if best.times != self.known.times || !signs_agree {
            return Ok((best, false));
        }

        // The readings are final, so what is wrong with their series is wrong with the file.
        if let Some(audit) = &self.audit {
            if let Some(column) = audit.sensor_column().filter(|_| !self.options.is_one_series) {
                let tags: Vec<_> = self.options.tags.iter().map(String::as_str).chain([column]).collect();
                return Err(format!(
                    "{column:.40} names several sensors, which would become one series: say --tags {}, or else \
                     --one-series",
                    shell_quoted(&tags.join(","))
                ));
            }
            best.unplaced = audit.unplaced(self.known.unplaced);
        }
        let is_confirmed = best.unplaced == self.known.unplaced;
        Ok((best, is_confirmed))
    }

    pub const fn twins(&self) -> Twins {
        match self.format {
            FileFormat::LineProtocol | FileFormat::Flux { .. } => Twins::Merged,
            FileFormat::Csv | FileFormat::Json | FileFormat::JsonLines => Twins::Kept,
        }
    }

    pub const fn has_own_topics(&self) -> bool {
        self.rows.has_own_topics
    }

    pub fn into_tally(mut self) -> Tally {
        let remarks = &mut self.tally.remarks;
        for noted in self.remarks.into_list() {
            remarks.push(match noted.name {
                COLUMN_NAMES => "no line clearly names the columns; --columns does".to_owned(),
                _ => noted.why,
            });
        }
        if self.rows.has_exported_times {
            remarks.push("times are read from _measured_at or _received_at".to_owned());
        } else if !self.rows.time_fields.is_empty() {
            remarks.push(format!("times are read from {}", self.rows.time_fields.join(", ")));
        }
        remarks.extend(self.rows.zone_remark());
        if self.rows.ignores_tags() && self.tally.readings > 0 {
            remarks.push("the rows bring their own tags, so --tags has no effect".to_owned());
        }
        if self.rows.overrides_topic {
            remarks
                .push("rows that name their own topic keep it, so --topic has no effect on them".to_owned());
        }
        remarks.extend(self.rows.dates.remarks(self.options));
        remarks.extend(self.bookmark.iter().flat_map(|bookmark| bookmark.remarks(&self.route)));
        remarks.extend(self.audit.iter().flat_map(|audit| audit.remarks(self.options, self.rows.zone())));
        self.tally
    }

    fn table(&mut self, piece: &str, each: &mut Each<'_>) -> Result<(), String> {
        let route = self.route.clone();
        let mut table = match self.bookmark.take() {
            None => Table::of_file(piece, &route, &mut self.remarks),
            Some(bookmark) => Table::resume(piece, &route, bookmark),
        };
        if let Some(signs) = &self.known.signs {
            table.set_signs(signs.clone());
        }
        self.rows.may_have_decimal_commas = !table.is_comma_separated();
        while let Some((line, row)) = table.next_row_of_file(&mut self.remarks) {
            match row {
                FileRow::Object(json, remarks) => {
                    let reading = self.rows.reading(&json, true);
                    if reading.is_ok() {
                        table.accept_row();
                        for noted in remarks.into_list() {
                            self.remarks.note(noted.name, &*noted.excerpt, || noted.why);
                        }
                    }
                    self.count(line, reading, each)?;
                }
                FileRow::Ambiguous(json, advice) => match self.check_time(&json) {
                    // The row may be stored once the whole file has shown its decimal signs.
                    Ok(()) => {
                        table.accept_row();
                        self.tally.note_mistake(line, &advice);
                    }
                    Err(why) => self.tally.note_mistake(line, &why),
                },
                FileRow::Bad(why) => self.tally.note_mistake(line, &why),
            }
        }
        self.bookmark = Some(table.into_bookmark());
        Ok(())
    }

    /// Whether the time of a table's row can be read. The row gets no say in how the file's times are read.
    fn check_time(&self, json: &str) -> Result<(), String> {
        let mut rows = Rows::new(self.options, Dates::new(self.known.times));
        rows.time_fields.clone_from(&self.rows.time_fields);
        rows.reading(json, true).map(drop)
    }

    fn objects(&mut self, piece: &str, each: &mut Each<'_>) -> Result<(), String> {
        let texts: Box<dyn Iterator<Item = &str>> = if self.format == FileFormat::Json {
            Box::new(objects(piece.as_bytes()).filter_map(|found| piece.get(found.unwrap_or_else(|bad| bad))))
        } else {
            let lines = piece.split(['\n', '\r']).map(str::trim);
            Box::new(lines.map(|line| line.trim_end_matches([',', '\u{1a}'])).filter(|line| !line.is_empty()))
        };
        let mut lines = LineCounter { piece, bytes: 0, line: self.line };
        for text in texts.filter(|text| !text.starts_with('#') && !text.starts_with("//")) {
            let reading = check(text).map_err(|malformed| json::fault(text, malformed).1).and_then(|()| {
                let decimal = Some(self.options.decimal).filter(|decimal| *decimal != Decimal::Auto);
                let with_numbers = decimal.and_then(|decimal| json::with_numbers(text, decimal));
                self.rows.reading(with_numbers.as_deref().unwrap_or(text), false)
            });
            self.count(lines.of(text), reading, each)?;
        }
        Ok(())
    }

    fn points(&mut self, piece: &str, each: &mut Each<'_>) -> Result<(), String> {
        let mut lines = LineCounter { piece, bytes: 0, line: self.line };
        let mut points = Lines::new(piece);
        while let Some((text, point)) = points.next_line() {
            // `influx_inspect export` writes these above its points.
            if point.is_err() && text.starts_with("CREATE ") {
                continue;
            }
            let reading = point.map_err(str::to_owned).and_then(|point| self.rows.reading_of_line(point));
            self.count(lines.of(text), reading, each)?;
        }
        Ok(())
    }

    fn flux_rows(&mut self, piece: &str, separator: char, each: &mut Each<'_>) -> Result<(), String> {
        for record in Records::new(piece, separator, self.line).filter(|record| !record.is_comment()) {
            if let Some(point) = self.flux.read(&record).transpose() {
                let reading = point.and_then(|point| self.rows.reading_of_flux(point));
                self.count(record.line, reading, each)?;
            }
        }
        Ok(())
    }

    fn count(
        &mut self,
        line: usize,
        reading: Result<Imported, String>,
        each: &mut Each<'_>,
    ) -> Result<(), String> {
        // Exports and points name their series and exact times, so there is nothing to audit.
        let moment = self.rows.dates.last.take().filter(|_| !self.has_own_topics());
        let tally = &mut self.tally;
        let reading = match reading.and_then(|reading| check_origin(&reading.origin).map(|()| reading)) {
            Ok(reading) => reading,
            Err(why) => {
                tally.note_mistake(line, &why);
                return Ok(());
            }
        };

        // Rows that cannot be placed stay out of the audit, where their steps would hide what the others show.
        if let Some(why) = moment.and_then(|moment| self.known.unplaced.mistake(moment, self.rows.zone())) {
            tally.note_mistake(line, &why);
            return Ok(());
        }
        if let Some((audit, moment)) = self.audit.as_mut().zip(moment) {
            audit.add(line, &reading, moment, self.options);
        }

        let time_ms = reading.time_ms;
        if Some(time_ms) < self.options.earliest_ms {
            tally.expired += 1;
            tally.oldest_expired_ms = Some(tally.oldest_expired_ms.unwrap_or(time_ms).min(time_ms));
            return Ok(());
        }
        tally.readings += 1;
        let (first_ms, last_ms) = tally.span_ms.unwrap_or((time_ms, time_ms));
        tally.span_ms = Some((first_ms.min(time_ms), last_ms.max(time_ms)));
        each(&reading)
    }
}

/// Tells the numbers of the lines on which the parts of a piece begin, one after the other.
struct LineCounter<'t> {
    piece: &'t str,
    bytes: usize,
    line: usize,
}

impl LineCounter<'_> {
    fn of(&mut self, part: &str) -> usize {
        let start = part.as_ptr().addr() - self.piece.as_ptr().addr();
        self.line += self.piece.get(self.bytes..start).map_or(0, |between| between.matches('\n').count());
        self.bytes = start;
        self.line
    }
}
