//! The annotated CSV in which InfluxDB 2 answers a query. Each table has its own annotations and header. A row has
//! one field in `_field` and `_value`, or after a pivot a column for each field.

use gatewayd_documents::json::Object;

use crate::csv::{Record, Records};
use crate::number;
use crate::tags::Tag;

const ANNOTATIONS: [&str; 3] = ["#group", "#datatype", "#default"];
/// The first header must be among so many records. Titles may stand above it.
const SAMPLE_RECORDS: usize = 16;
/// The columns that are neither tags nor fields.
const RESERVED: [&str; 8] = ["", "result", "table", "_start", "_stop", "_time", "_field", "_measurement"];

/// The separator, if a file begins with such a table. A spreadsheet may have changed it.
pub(super) fn separator(beginning: &str) -> Option<char> {
    [',', ';', '\t'].into_iter().find(|separator| {
        Records::new(beginning, *separator, 1).take(SAMPLE_RECORDS).any(|record| is_header(&record))
    })
}

fn annotation(record: &Record<'_>) -> Option<usize> {
    ANNOTATIONS
        .iter()
        .position(|name| record.cells.first().is_some_and(|first| first.eq_ignore_ascii_case(name)))
}

fn is_header(record: &Record<'_>) -> bool {
    record.filled().take(2).eq(["result", "table"]) && record.filled().any(|cell| cell == "_time")
}

/// A row of a table.
pub(super) struct FluxPoint {
    pub measurement: Option<String>,
    pub tags: Vec<Tag>,
    pub time: String,
    pub fields: String,
}

/// The table that is being read.
#[derive(Debug, Default)]
pub(super) struct FluxTable {
    /// The cells of each of [`ANNOTATIONS`].
    annotations: [Vec<String>; 3],
    /// Empty between the annotations and their header.
    names: Vec<String>,
}

impl FluxTable {
    /// The point of a record. Titles, annotations, headers and the empty windows of an aggregate have none.
    pub fn read(&mut self, record: &Record<'_>) -> Result<Option<FluxPoint>, String> {
        let cells = || record.cells.iter().map(ToString::to_string).collect();
        if let Some(mistake) = record.mistake {
            return Err(mistake.to_owned());
        }
        if let Some(at) = annotation(record) {
            if !self.names.is_empty() {
                *self = Self::default();
            }
            self.annotations[at] = cells();
            return Ok(None);
        }
        if self.names.is_empty() && self.annotations.iter().all(Vec::is_empty) && !is_header(record) {
            return Ok(None);
        }
        if self.names.is_empty() || is_header(record) {
            self.names = cells();
            return Ok(None);
        }
        if record.cells.len() != self.names.len() {
            return Err(format!("it has {} values for {} columns", record.cells.len(), self.names.len()));
        }
        self.point(record)
    }

    fn point(&self, record: &Record<'_>) -> Result<Option<FluxPoint>, String> {
        let [groups, types, defaults] = &self.annotations;
        let cell = |at: usize| {
            let default = defaults.get(at).map_or("", String::as_str);
            [&*record.cells[at], default].into_iter().find(|cell| !cell.is_empty())
        };
        let named = |name: &str| cell(self.names.iter().position(|own| own == name)?);
        // A query that fails halfway ends with a table that has the error.
        let time = named("_time").ok_or_else(|| format!("it has no _time: {:.80}", record.text))?;
        let is_pivoted = !self.names.iter().any(|name| name == "_value");

        let mut tags = Vec::new();
        let mut fields: Option<Object> = None;
        for (at, name) in self.names.iter().enumerate().filter(|(_, name)| !RESERVED.contains(&name.as_str()))
        {
            let Some(cell) = cell(at) else { continue };
            let data_type = types.get(at).map(String::as_str);
            let json = if data_type == Some("string") { None } else { json_of(cell) };
            let is_grouped = groups.get(at).map(|group| group.eq_ignore_ascii_case("true"));
            let is_tag = if is_pivoted {
                is_grouped.unwrap_or_else(|| json.is_none())
            } else {
                name != "_value" && (is_grouped == Some(true) || matches!(data_type, None | Some("string")))
            };
            if is_tag {
                tags.push((name.as_str().into(), cell.into()));
                continue;
            }

            let name = if name == "_value" { named("_field").unwrap_or("value") } else { name };
            match (json, data_type) {
                (Some(json), _) => fields.get_or_insert_default().raw(name, &json),
                (None, Some(kind @ ("double" | "long" | "unsignedLong"))) => {
                    return Err(format!("{cell:.40} is not a finite {kind}"));
                }
                (None, _) => fields.get_or_insert_default().string(name, cell),
            }
        }

        let measurement = named("_measurement").map(str::to_owned);
        Ok(fields.map(|fields| FluxPoint {
            measurement,
            tags,
            time: time.to_owned(),
            fields: fields.into_string(),
        }))
    }
}

fn json_of(cell: &str) -> Option<String> {
    let truth = ["true", "false"].into_iter().find(|word| cell.eq_ignore_ascii_case(word));
    truth.map(str::to_owned).or_else(|| number::to_json(cell))
}
