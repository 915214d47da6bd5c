//! A line chart in a terminal, drawn with Braille dots: two by four to a character. Several series are told
//! apart by colour, or by a symbol each where there is no colour.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use serde_json::{Map, Value};

use crate::local_time;
use gatewayd_host::display::printable;
use gatewayd_series::{FieldRef, Item, Origin};

/// The most points that are drawn. Further ones are left out and counted.
const POINTS_MAX: usize = 200_000;
/// The most lines that are drawn, each with a colour and a symbol of its own.
const LINES_MAX: usize = 8;
/// The first Braille character; its low eight bits are the dots.
const BRAILLE: u32 = 0x2800;

/// The four middle dots of a Braille character, which stand for a line in the legend.
const LEGEND_DOTS: u8 = 0b0011_0110;

/// ANSI colours of the lines.
const COLOURS: [u8; LINES_MAX] = [32, 33, 34, 35, 36, 31, 39, 90];
const SYMBOLS: [char; LINES_MAX] = ['*', 'o', '+', 'x', '#', '=', '@', '%'];

/// A character of the chart: its dots, and the last line that passed it.
type Cell = (u8, usize);

/// A chart that collects the rows of a query. There is one line for each group and aggregate.
#[derive(Debug, Default)]
pub(super) struct Plot {
    /// The field of readings that is drawn, if one was asked for.
    pub field: Option<String>,
    lines: BTreeMap<String, Vec<(i64, f64)>>,
    points: usize,
    left_out: usize,
    has_colour: bool,
}

impl Plot {
    pub fn new(has_colour: bool) -> Self {
        Self { has_colour, ..Self::default() }
    }

    fn glyph(&self, (dots, line): Cell) -> String {
        let braille = char::from_u32(BRAILLE + u32::from(dots)).unwrap_or(' ');
        match (dots == 0 || self.lines.len() == 1, self.has_colour) {
            (true, _) => braille.to_string(),
            (false, true) => format!("\x1b[{}m{braille}\x1b[0m", COLOURS[line]),
            (false, false) => SYMBOLS[line].to_string(),
        }
    }

    /// Adds a row of a query: a bucket with its aggregates, or a reading with its first number.
    pub fn add(&mut self, row: &Map<String, Value>) {
        let time = ["_start", "_received_at", "_measured_at"].iter().find_map(|key| row.get(*key)?.as_i64());
        let Some(time) = time else { return };
        let is_reading = row.contains_key("_received_at") || row.contains_key("_measured_at");
        let mut label: Vec<&str> = Vec::new();
        let mut values: Vec<(&str, f64)> = Vec::new();
        for (name, value) in row {
            match value {
                Value::String(text) if !is_reading || name == "_topic" => label.push(text),
                Value::Number(number) if !name.starts_with('_') => {
                    values.extend(number.as_f64().map(|number| (name.as_str(), number)));
                }
                _ => {}
            }
        }
        if is_reading && let Some(field) = &self.field {
            values = number_of(row, field).map(|number| (field.as_str(), number)).into_iter().collect();
        } else if is_reading {
            let value =
                ["value", "payload"].iter().find_map(|name| values.iter().find(|(n, _)| n == name).copied());
            values = value.or_else(|| values.first().copied()).into_iter().collect();
        }
        for (name, value) in values {
            let line = [label.join(" "), name.to_owned()].join(" ").trim().to_owned();
            if !self.lines.contains_key(&line) && self.lines.len() >= LINES_MAX || self.points >= POINTS_MAX {
                self.left_out += 1;
                continue;
            }
            self.points += 1;
            self.lines.entry(line).or_default().push((time, value));
        }
    }

    /// Draws the chart, `width` characters wide and `height` high.
    #[expect(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "dots of a chart"
    )]
    pub fn draw(&self, width: usize, height: usize, zone: Option<&TimeZone>) -> String {
        let all = || self.lines.values().flatten();
        let (Some(from), Some(to)) = (all().map(|p| p.0).min(), all().map(|p| p.0).max()) else {
            return "nothing to plot\n".to_owned();
        };
        let low = all().map(|p| p.1).fold(f64::INFINITY, f64::min);
        let high = all().map(|p| p.1).fold(f64::NEG_INFINITY, f64::max);
        let across = width * 2;
        let down = height * 4;
        let span = ((to - from) as f64).max(1.0);
        let range = if high > low { high - low } else { 1.0 };
        let mut dots = vec![vec![Cell::default(); width]; height];
        let mut mark = |number: usize, x: usize, y: usize| {
            let bit = match (x % 2, y % 4) {
                (0, 3) => 6,
                (1, 3) => 7,
                (column, row) => column * 3 + row,
            };
            if let Some(cell) = dots.get_mut(y / 4).and_then(|line| line.get_mut(x / 2)) {
                *cell = (cell.0 | 1 << bit, number);
            }
        };
        let position = |(time, value): (i64, f64)| {
            let x = ((time - from) as f64 / span * (across - 1) as f64).round() as usize;
            let y = ((high - value) / range * (down - 1) as f64).round() as usize;
            (x, y.min(down - 1))
        };
        for (number, points) in self.lines.values().enumerate() {
            let mut last: Option<(usize, usize)> = None;
            for point in points {
                let (x, y) = position(*point);
                if let Some((from_x, from_y)) = last {
                    let steps = x.abs_diff(from_x).max(y.abs_diff(from_y)).max(1);
                    for step in 0..=steps {
                        let at = |a: usize, b: usize| {
                            (a as f64 + (b as f64 - a as f64) * step as f64 / steps as f64).round() as usize
                        };
                        mark(number, at(from_x, x), at(from_y, y));
                    }
                } else {
                    mark(number, x, y);
                }
                last = Some((x, y));
            }
        }
        let labels = [format!("{high:.6}"), format!("{low:.6}")].map(|text| short(&text));
        let margin = labels.iter().map(String::len).max().unwrap_or(0);
        let mut out = String::new();
        for (at, line) in dots.iter().enumerate() {
            let label = match at {
                0 => labels[0].as_str(),
                _ if at + 1 == height => labels[1].as_str(),
                _ => "",
            };
            let cells: String = line.iter().map(|cell| self.glyph(*cell)).collect();
            out.push_str(&format!("{label:>margin$} |{cells}\n"));
        }
        let first = local_time::show(from, zone);
        let last = local_time::show(to, zone);
        out.push_str(&format!(
            "{:margin$} {first}{last:>rest$}\n",
            "",
            rest = width.saturating_sub(first.len()) + 1
        ));
        for (number, (line, points)) in self.lines.iter().enumerate() {
            let key = self.glyph((LEGEND_DOTS, number));
            let name = printable(line);
            let last = points.last().map(|(_, value)| short(&format!("{value:.6}"))).unwrap_or_default();
            out.push_str(&format!("{:margin$} {key} {name}, last {last}\n", ""));
        }
        if self.left_out > 0 {
            out.push_str(&format!(
                "{:margin$} {} points are left out: ask for fewer lines or a larger --every\n",
                "", self.left_out
            ));
        }
        out
    }
}

/// The number in a field of a reading, as a query would find it.
fn number_of(row: &Map<String, Value>, field: &str) -> Option<f64> {
    let payload = serde_json::to_vec(row).ok()?;
    let origin = Origin::default();
    let item = Item { time: 0, estimated: false, measured: false, origin: &origin, payload: &payload };
    FieldRef::of_listed(field).value(&item).number()
}

/// A number without needless zeros.
fn short(text: &str) -> String {
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_series_can_be_told_apart() {
        let drawn = |has_colour| {
            let mut plot = Plot::new(has_colour);
            for (start, topic, avg) in [(0, "a", 9), (0, "b", 1), (1000, "a", 9), (1000, "b", 1)] {
                plot.add(
                    serde_json::json!({ "_start": start, "topic": topic, "avg": avg }).as_object().unwrap(),
                );
            }
            plot.draw(4, 2, None)
        };
        let plain = drawn(false);
        assert!(plain.starts_with("9 |****\n1 |oooo\n"), "{plain}");
        assert!(plain.ends_with("  * a avg, last 9\n  o b avg, last 1\n"), "{plain}");
        assert_eq!(["\x1b[32m", "\x1b[33m"].map(|colour| drawn(true).matches(colour).count()), [5, 5]);
    }

    #[test]
    fn a_line_goes_from_corner_to_corner() {
        let mut plot = Plot::default();
        for n in 0..10 {
            let row = serde_json::json!({ "_start": n * 1000, "avg": f64::from(n) });
            plot.add(row.as_object().unwrap());
        }
        let text = plot.draw(10, 5, None);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 7);
        assert!(lines[0].starts_with("9 |\u{2800}") && !lines[0].ends_with('\u{2800}'), "{text}");
        assert!(lines[4].starts_with("0 |") && !lines[4].starts_with("0 |\u{2800}"), "{text}");
        assert!(lines[5].contains("1970-01-01T00:00:00.000Z") && lines[6].contains("avg"));
        assert_eq!(Plot::default().draw(10, 5, None), "nothing to plot\n");
    }
}
