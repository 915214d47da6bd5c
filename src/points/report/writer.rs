//! Writes the monthly report of a group or a site from the records of its points, one at a time, and sums them up.

use std::collections::BTreeMap;

use gatewayd_documents::{Document, MonthlyRecord, MonthlyReport, RecordState, ReportPoint, ReportTotal};
use gatewayd_series::captions::{PointKind, unit_sign};
use gatewayd_series::{Format, ReportCsv};

use super::Row;
use crate::record::RecordRequest;
use crate::record::usage::{decimal_sum, has_word};

/// The JSON of a [`MonthlyReport`] up to its first point.
const JSON_START: &str = "{\"points\":[";

/// What points must have in common to be added up.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Measure {
    Unit(String),
    Word(String),
}

/// Turns records into the pieces of a report. It keeps only the totals.
#[derive(Debug)]
pub struct ReportWriter {
    report: MonthlyReport,
    /// `None` for JSON.
    csv: Option<ReportCsv>,
    with_days: bool,
    has_begun: bool,
    /// The totals of the groups come before those of all points, for which the flag is true.
    totals: BTreeMap<(bool, Option<String>, Measure), ReportTotal>,
}

impl ReportWriter {
    /// `report` has neither points nor totals yet. `with_days` gives CSV all rows of each record.
    #[must_use]
    pub fn new(report: MonthlyReport, request: &RecordRequest, with_days: bool) -> Self {
        let csv = match request.format {
            Format::Csv(dialect) => Some(ReportCsv::new(&request.zone, dialect)),
            _ => None,
        };
        Self { report, csv, with_days, has_begun: false, totals: BTreeMap::new() }
    }

    /// The piece of the next point.
    pub fn point(&mut self, row: Row) -> Vec<u8> {
        let Row { mut record, field_name, words, is_counted_elsewhere } = row;
        self.add_to_totals(&mut record, &words, is_counted_elsewhere);
        if let Some(csv) = &mut self.csv {
            return csv.point(&record, self.with_days);
        }

        let MonthlyRecord { name, group, field, kind, guessed, unit, decimals, total, notes, .. } = record;
        let (alarms, alarms_known_since_ms) = (record.alarms.len(), record.alarms_known_since_ms);
        let point = ReportPoint {
            name,
            group,
            field,
            field_name,
            kind,
            guessed,
            unit,
            decimals,
            total,
            alarms,
            alarms_known_since_ms,
            notes,
        };
        let before = if std::mem::replace(&mut self.has_begun, true) { "," } else { JSON_START };
        [before, &point.to_json()].concat().into_bytes()
    }

    /// The last piece.
    #[must_use]
    pub fn finish(mut self) -> Vec<u8> {
        for total in self.totals.values_mut().filter(|total| total.points_guessed == 0) {
            total.declared_consumption = None;
        }

        let report = MonthlyReport { totals: self.totals.into_values().collect(), ..self.report };
        if let Some(csv) = self.csv {
            return csv.finish(&report);
        }
        let mut json = report.to_json() + "\n";
        debug_assert!(json.starts_with(JSON_START));
        json.split_off(if self.has_begun { JSON_START.len() } else { 0 }).into_bytes()
    }

    fn add_to_totals(
        &mut self,
        record: &mut MonthlyRecord,
        words: &BTreeMap<String, String>,
        is_counted_elsewhere: bool,
    ) {
        let month = &record.total;
        let mut parts: BTreeMap<Measure, Vec<&RecordState>> = BTreeMap::new();
        if PointKind::of_name(&record.kind).has_consumption() {
            // `m3` and `m³` are one unit. Nothing is converted, so Wh and kWh have a total each.
            let Some(unit) = record.unit.as_ref().map(|unit| unit_sign(unit).unwrap_or_else(|| unit.clone()))
            else {
                record.notes.push(format!("this {} has no unit, so it is in no total", record.kind));
                return;
            };
            parts.insert(Measure::Unit(unit), Vec::new());
        }
        // Without a word, the `true` of a door would be added to that of a pump.
        for state in month.states.iter().filter(|state| has_word(state, words)) {
            parts.entry(Measure::Word(state.word.clone())).or_default().push(state);
        }

        let own_group = record.group.clone().filter(|group| self.report.group.is_none() && !group.is_empty());
        let is_in_grand_total = self.report.group.is_some() || !is_counted_elsewhere;
        if !is_in_grand_total {
            record
                .notes
                .push("another point has the same meter, which counts once in the site's total".to_owned());
        }
        for group in own_group.into_iter().map(Some).chain(is_in_grand_total.then_some(None)) {
            for (measure, states) in &parts {
                let total = self.totals.entry((group.is_none(), group.clone(), measure.clone())).or_default();
                total.group.clone_from(&group);
                total.points += 1;
                total.points_with_gaps += usize::from(month.missing_ms > 0);
                total.points_without_values += usize::from(!month.has_values());
                total.approximate |= month.approximate;
                match measure {
                    Measure::Unit(unit) => {
                        total.unit = Some(unit.clone());
                        let plus_month =
                            |sum: Option<f64>| sum.into_iter().chain(month.consumption).reduce(decimal_sum);
                        total.consumption = plus_month(total.consumption);
                        if record.guessed {
                            total.points_guessed += 1;
                        } else {
                            total.declared_consumption = plus_month(total.declared_consumption);
                        }
                    }
                    Measure::Word(word) => {
                        let sum = total.state.get_or_insert_default();
                        sum.word.clone_from(word);
                        sum.time_s = states.iter().map(|state| state.time_s).fold(sum.time_s, decimal_sum);
                        sum.starts =
                            states.iter().map(|state| state.starts).fold(sum.starts, u64::saturating_add);
                    }
                }
            }
        }
    }
}
