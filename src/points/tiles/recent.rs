//! The last values and the last day of the series that somebody looks at. Both are kept between requests, and are
//! brought up to date from the readings that have come since.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::{Mono, Now};
use gatewayd_documents::StateLine;
use gatewayd_series::captions::{
    Meter, PointKind, Sensor, SentField, field_key, is_named_like_counter, offset_at,
};
use gatewayd_series::document::Payload;
use gatewayd_series::history::condition_in_service;
use gatewayd_series::{
    Aggregate, Allowed, ExactTime, FieldRef, Function, Gaps, KeptValues, LastFields, Member, Origin, Query,
    QueryError, Scan, Source, Succession, Value, sparkplug,
};

use super::fields::chosen_value;
use super::index::{Entry, Pace};
use super::state_line::TimedState;

pub const LINE_STEP_MS: i64 = 1_800_000;
const LINE_POINTS: usize = 48;
const VALUES_AGE_MAX: Duration = Duration::from_secs(1);
const LINE_AGE_MAX: Duration = Duration::from_secs(60);
/// One request begins no further line when it has read so many readings. The next requests go on.
const LINE_READINGS_MAX: u64 = 500_000;
/// A series keeps the lines of so many fields, or of so many views through access rules.
const LINES_MAX: usize = 8;
/// The most fields of a series that are searched for beyond its last readings.
const SEARCHED_MAX: usize = 128;

/// When the first point of the lines begins. The last point holds the present.
#[must_use]
pub const fn line_start_ms(now_ms: i64) -> i64 {
    now_ms - now_ms.rem_euclid(LINE_STEP_MS) - (LINE_POINTS as i64 - 1) * LINE_STEP_MS
}

/// What a request shows of one series.
#[derive(Clone, Debug)]
pub struct Wanted {
    pub entry: Arc<Entry>,
    /// The key of a field in place of the main one.
    pub field: Option<String>,
    /// The series whose readings make its line; empty for no line.
    pub line_origins: Vec<Origin>,
    /// When the alarm that is shown with it began. Cached values from before a change of this would contradict it.
    pub alarm_since_ms: Option<i64>,
}

impl Wanted {
    /// The main value of a series. Its line continues those of the replaced series that may be read.
    #[must_use]
    pub fn new(entry: Arc<Entry>, has_line: bool, allowed: Option<&Allowed>) -> Self {
        let line_origins =
            entry.succession(allowed).filter(|_| has_line).map(|one| one.origin.clone()).collect();
        Self { entry, field: None, line_origins, alarm_since_ms: None }
    }
}

/// What is known of one series.
#[derive(Clone, Debug, Default)]
pub struct Recent {
    read_at: Option<Mono>,
    /// [`Wanted::alarm_since_ms`] when the values were read.
    alarm_since_ms: Option<i64>,
    pub(super) fields: LastFields,
    /// The keys of the fields that its tile lists, in their order.
    pub(super) order: Vec<String>,
    /// The `main` of the caption when they were ordered.
    ordered_for: Option<String>,
    /// The fields that are named like counters.
    pub(super) counter_keys: Vec<String>,
    /// The fields that have been searched for.
    searched: Vec<String>,
    /// Of a Sparkplug node: the time of its last birth, and the units that it names.
    birth_ms: Option<i64>,
    pub(super) birth_units: BTreeMap<String, String>,
    lines: Vec<Line>,
    /// The end of the latest gap that was met in the search for its values.
    gap_end_ms: Option<i64>,
}

/// Of what a line is made.
#[derive(Clone, PartialEq, Debug)]
struct LineSource {
    field: String,
    /// `None` for a boolean, whose point is 1 if it was true at any time, and for a text.
    function: Option<Function>,
    /// A state that is a text has a time and starts, but no points.
    is_text: bool,
    state: Option<TimedState>,
    sensors: Vec<Sensor>,
    parts: Vec<LinePart>,
    /// Only compared, so that a new declaration about a counter makes a new line.
    meter: Meter,
}

impl LineSource {
    /// Reads the time and the starts of its state within `open` into the points of a line that begins at `start_ms`.
    fn read_state(
        &self,
        scan: &mut Scan<'_>,
        members: &[&Member],
        (start_ms, open): (i64, Range<i64>),
        points: &mut Vec<Option<[f64; 2]>>,
    ) -> Result<(), QueryError> {
        let Some(state) = &self.state else { return Ok(()) };
        let position =
            |time_ms: i64| usize::try_from((time_ms - start_ms) / LINE_STEP_MS).unwrap_or(usize::MAX);
        points.truncate(position(open.start));
        points.resize(LINE_POINTS, None);

        let aggregates = state.aggregates(&FieldRef::of_listed(&self.field));
        let mut query = Query { every_ms: Some(LINE_STEP_MS), aggregates, ..Query::default() };
        for part in &self.parts {
            let span = open.start.max(part.span.start)..open.end.min(part.span.end);
            if span.is_empty() {
                continue;
            }
            (query.since, query.until) = (Some(span.start), Some(span.end));
            scan.exact_buckets(&part.members(members), &query, ExactTime::span(span), &mut |bucket, _| {
                let point = points.get_mut(position(bucket.start.unwrap_or_default()));
                if let (Some(point), Some(seconds)) = (point, bucket.values[0].number()) {
                    let [known_seconds, starts] = point.unwrap_or_default();
                    *point = Some([
                        known_seconds + seconds,
                        starts + bucket.values[1].number().unwrap_or_default(),
                    ]);
                }
                true
            })?;
        }
        Ok(())
    }
}

/// A time in which neither the sensor of a line nor its calibration changes.
#[derive(Clone, PartialEq, Debug)]
struct LinePart {
    origins: Vec<Origin>,
    span: Range<i64>,
    offset: f64,
}

impl LinePart {
    fn members<'m>(&self, all: &[&'m Member]) -> Vec<&'m Member> {
        let is_own = |one: &&Member| one.origin().is_some_and(|origin| self.origins.contains(origin));
        all.iter().copied().filter(is_own).collect()
    }
}

fn line_parts(sensors: &[Sensor]) -> Vec<LinePart> {
    let mut parts: Vec<LinePart> = Vec::new();
    for sensor in sensors {
        let whole = sensor.since_ms.unwrap_or(i64::MIN)..sensor.until_ms.unwrap_or(i64::MAX);
        let changes = sensor.offsets.iter().map(|one| one.since_ms).filter(|time_ms| whole.contains(time_ms));
        let mut start_ms = whole.start;
        for end_ms in changes.chain([whole.end]) {
            let (span, offset) = (start_ms..end_ms, offset_at(&sensor.offsets, start_ms));
            match parts.iter_mut().find(|part| part.span == span && part.offset.total_cmp(&offset).is_eq()) {
                Some(part) => part.origins.push(sensor.origin.clone()),
                None => parts.push(LinePart { origins: vec![sensor.origin.clone()], span, offset }),
            }
            start_ms = end_ms;
        }
    }
    parts
}

#[derive(Clone, Debug)]
struct Line {
    source: LineSource,
    start_ms: i64,
    points: Vec<Option<f64>>,
    /// The seconds and the starts of [`LineSource::state`]; empty without one.
    state_points: Vec<Option<[f64; 2]>>,
    read_at: Mono,
    /// Later readings are expected from this time on.
    open_from_ms: i64,
    has_gap: bool,
}

impl Recent {
    /// Whether [`refresh`] has nothing to do for it.
    #[must_use]
    pub fn is_current(&self, wanted: &Wanted, now: Now) -> bool {
        self.has_current_values(wanted, now) && self.due_line(wanted, now).is_none()
    }

    /// What its last readings say of its pace; `None` if it has none.
    #[must_use]
    pub fn pace(&self) -> Option<Pace> {
        Some(Pace { newest_ms: self.fields.newest_ms?, interval_ms: self.fields.interval_ms })
    }

    /// The last value of each field that its tile lists, in that order.
    #[must_use]
    pub fn sent_fields(&self) -> Vec<SentField> {
        self.fields.sent(&self.order)
    }

    /// The last value of a wanted field, even if its tile does not list it.
    pub(crate) fn sent_field(&self, key: &str) -> Option<SentField> {
        self.fields.sent(&[key.to_owned()]).pop()
    }

    fn has_current_values(&self, wanted: &Wanted, now: Now) -> bool {
        self.read_at.is_some_and(|read_at| now.mono.since(read_at) < VALUES_AGE_MAX)
            && self.alarm_since_ms == wanted.alarm_since_ms
            && self.unsearched(wanted).is_none()
            && self.ordered_for.as_deref() == wanted.entry.main()
    }

    fn unsearched<'w>(&self, wanted: &'w Wanted) -> Option<&'w str> {
        let field = wanted.field.as_deref().or_else(|| wanted.entry.main());
        field.filter(|field| {
            self.searched.len() < SEARCHED_MAX && !self.searched.iter().any(|one| one == field)
        })
    }

    fn line_source(&self, wanted: &Wanted) -> Option<LineSource> {
        wanted.line_origins.first()?;
        let value = chosen_value(wanted, self)?;
        let state = (PointKind::of_name(&value.kind) == PointKind::State).then(|| TimedState::of(&value));
        let function = match value.value {
            serde_json::Value::String(_) if state.is_none() => return None,
            serde_json::Value::Bool(_) | serde_json::Value::String(_) => None,
            _ if value.counter => Some(Function::Increase),
            _ => Some(Function::Average),
        };
        let field = field_key(&value.field);
        let meter = wanted.entry.caption.meter(&field);
        let mut sensors = wanted.entry.sensors(&field, None);
        sensors.retain(|sensor| wanted.line_origins.contains(&sensor.origin));
        let is_text = value.value.is_string();
        Some(LineSource { parts: line_parts(&sensors), field, function, is_text, state, sensors, meter })
    }

    fn due_line(&self, wanted: &Wanted, now: Now) -> Option<LineSource> {
        let source = self.line_source(wanted)?;
        let is_current = |line: &Line| {
            line.source == source
                && line.start_ms == line_start_ms(now.wall.0.cast_signed())
                && now.mono.since(line.read_at) < LINE_AGE_MAX
        };
        (!self.lines.iter().any(is_current)).then_some(source)
    }

    /// The points from [`line_start_ms`] on.
    pub(super) fn line(&self, wanted: &Wanted, now_ms: i64) -> Option<Vec<Option<f64>>> {
        let (line, passed) = self.known_line(wanted, now_ms).filter(|(line, _)| !line.source.is_text)?;
        Some((0..LINE_POINTS).map(|at| *line.points.get(at.saturating_add(passed))?).collect())
    }

    /// The same for the time and the starts of a state.
    pub(super) fn state_line(&self, wanted: &Wanted, now_ms: i64) -> Option<StateLine> {
        let (line, passed) = self.known_line(wanted, now_ms)?;
        let state = line.source.state.as_ref()?;
        let points: Vec<_> =
            (0..LINE_POINTS).map(|at| *line.state_points.get(at.saturating_add(passed))?).collect();
        Some(state.document(&points))
    }

    /// An older line stands in until it has its turn. It comes with the number of points by which it must be moved.
    fn known_line(&self, wanted: &Wanted, now_ms: i64) -> Option<(&Line, usize)> {
        let source = self.line_source(wanted)?;
        let line = self.lines.iter().find(|line| line.source == source)?;
        Some((line, usize::try_from((line_start_ms(now_ms) - line.start_ms) / LINE_STEP_MS).ok()?))
    }

    /// Whether readings are missing within its line, or after the value that it shows.
    pub(super) fn is_incomplete(&self, wanted: &Wanted) -> bool {
        let is_after_value = |end_ms| chosen_value(wanted, self).is_none_or(|value| value.time_ms < end_ms);
        let is_shown = |line: &Line| self.line_source(wanted).is_some_and(|source| source == line.source);
        self.gap_end_ms.is_some_and(is_after_value)
            || self.lines.iter().any(|line| line.has_gap && is_shown(line))
    }

    fn read_values(
        &mut self,
        scan: &mut Scan<'_>,
        [own, birth]: [Option<&Member>; 2],
        wanted: &Wanted,
        now_ms: i64,
    ) -> Result<(), QueryError> {
        if let Some(field) = self.unsearched(wanted) {
            if !self.fields.values.contains_key(field) {
                self.fields = LastFields::default();
                self.birth_ms = None;
            }
            self.searched.push(field.to_owned());
        }
        match own {
            Some(own) => self.fields.refresh(scan, own, &self.searched, now_ms)?,
            None => self.fields = LastFields::default(),
        }
        // The tile of a node that has sent no data yet is that of its birth.
        let is_birth = wanted.entry.origin.topic.contains("BIRTH/");
        birth.or_else(|| own.filter(|_| is_birth)).map_or(Ok(()), |birth| self.read_birth(scan, birth))
    }

    /// Adds the values that have outlived their readings. While a device reports, a field that it has given up must
    /// not stay for ever, so only those count that somebody has asked for or declared, or that may be in alarm.
    fn add_kept(&mut self, kept: &KeptValues, wanted: &Wanted) {
        let caption = &wanted.entry.caption;
        let is_shown = |key: &str| {
            let is_declared = caption.own_layers().any(|own| own.fields.contains_key(key));
            let is_renamed =
                caption.field_keys().any(|new| caption.field(new).stands_for.as_deref() == Some(key));
            self.searched.iter().any(|one| one == key)
                || (is_declared || wanted.alarm_since_ms.is_some()) && !is_renamed
        };
        self.fields.note_kept(kept, &wanted.entry.origin, &self.searched, &is_shown);
    }

    /// A birth has the units, and the values that have not changed since.
    fn read_birth(&mut self, scan: &mut Scan<'_>, birth: &Member) -> Result<(), QueryError> {
        scan.readings(&[birth], &Query { newest_first: true, ..Query::default() }, &mut |item| {
            if self.birth_ms.replace(item.time) == Some(item.time) {
                return false;
            }
            let Payload::Object(json) = Payload::of(item.payload) else { return false };
            self.birth_units = sparkplug::units_in(json).collect_tree();
            self.fields.note_beside(item, &self.searched);
            false
        })
    }

    /// Reads the points that may have changed: all of them when the line moves on. Returns the number of readings.
    fn read_line(
        &mut self,
        scan: &mut Scan<'_>,
        gaps: &Gaps,
        members: &[&Member],
        source: LineSource,
        now: Now,
    ) -> Result<u64, QueryError> {
        let now_ms = now.wall.0.cast_signed();
        let start_ms = line_start_ms(now_ms);
        let before = self.lines.extract_if(.., |line| line.source == source).next();
        gaps.clear();
        let mut before = before.filter(|before| before.start_ms == start_ms);
        let mut state_points =
            before.as_mut().map(|line| std::mem::take(&mut line.state_points)).unwrap_or_default();
        let (mut points, since_ms, had_gap) = match before {
            Some(Line { points, open_from_ms, has_gap, .. }) => (points, open_from_ms.max(start_ms), has_gap),
            None => (vec![None; LINE_POINTS], start_ms, false),
        };
        let open = since_ms - since_ms.rem_euclid(LINE_STEP_MS)..start_ms + LINE_POINTS as i64 * LINE_STEP_MS;

        source.read_state(scan, members, (start_ms, open.start..now_ms), &mut state_points)?;

        // Two parts may share a point of the line, so each point has the number of readings that it stands for.
        let mut weights = [0.0; LINE_POINTS];
        let mut add = |time_ms: i64, value: f64, weight: f64| {
            let at = usize::try_from((time_ms - start_ms) / LINE_STEP_MS).ok();
            let Some(at) = at.filter(|at| *at < LINE_POINTS) else { return };
            points[at] = Some(match (points[at].filter(|_| weights[at] > 0.0), source.function) {
                (None, _) => rounded(value),
                (Some(known), None) => value.max(known),
                (Some(known), Some(Function::Increase)) => rounded(known + value),
                (Some(known), _) => rounded(known + (value - known) * weight / (weights[at] + weight)),
            });
            weights[at] += weight;
        };

        let mut readings = 0.0;
        for part in &source.parts {
            let (since, until) = (Some(open.start.max(part.span.start)), Some(open.end.min(part.span.end)));
            if since >= until {
                continue;
            }
            let span = Query { since, until, ..Query::default() };
            let members = part.members(members);
            let field = FieldRef::of_listed(&source.field);
            if let Some(function) = source.function {
                let offset = if function == Function::Increase { 0.0 } else { part.offset };
                let count = Aggregate::of(Function::Count, None);
                let aggregates = vec![Aggregate::of(function, Some(field)), count];
                // The first step of a new meter must not begin at a reading from the shelf.
                let condition =
                    condition_in_service(&source.sensors).filter(|_| function == Function::Increase);
                let query = Query { every_ms: Some(LINE_STEP_MS), aggregates, condition, ..span };
                scan.buckets(&members, &query, &mut |bucket| {
                    let count = bucket.values[1].number().unwrap_or_default();
                    if let Some(value) = bucket.values[0].number() {
                        add(bucket.start.unwrap_or_default(), value + offset, count);
                    }
                    readings += count;
                    true
                })?;
            } else {
                scan.fields(&members, &span, &[field], &mut |item, values| {
                    if let [Value::Truth(truth)] = values[..] {
                        add(item.time, f64::from(truth), 1.0);
                    }
                    readings += 1.0;
                    true
                })?;
            }
        }

        let open_from_ms = self.fields.newest_ms.unwrap_or(start_ms).min(now_ms);
        let has_gap = had_gap || !gaps.is_empty();
        self.lines.insert(
            0,
            Line { source, start_ms, points, state_points, read_at: now.mono, open_from_ms, has_gap },
        );
        self.lines.truncate(LINES_MAX);
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is a count")]
        Ok(readings as u64)
    }
}

/// Six digits are enough for a small line, and keep the answer short.
fn rounded(number: f64) -> f64 {
    format!("{number:.5e}").parse().unwrap_or(number)
}

/// Brings up to date what is known of the wanted series. `known` is by their ids.
///
/// # Errors
/// See [`QueryError`].
pub fn refresh(
    source: &mut dyn Source,
    wanted: &[Wanted],
    known: &mut BTreeMap<String, Recent>,
    now: Now,
) -> Result<(), QueryError> {
    let origins = wanted
        .iter()
        .flat_map(|one| one.line_origins.iter().chain([&one.entry.origin]).chain(one.entry.birth.as_deref()));
    let query =
        Query { all_collections: true, origins: Some(origins.cloned().collect_tree()), ..Query::default() };
    let gaps = Gaps::default();
    // Each query is of one tile, whose series end each other's states.
    let source = &mut Succession(source);
    let source = &mut gaps.watch(source);
    let snapshot = source.snapshot(&query)?.ok_or(QueryError::Gone)?;
    let members: BTreeMap<(&str, &Origin), &Member> = snapshot
        .members()
        .iter()
        .filter_map(|member| Some(((member.collection(), member.origin()?), member)))
        .collect_tree();
    let mut scan = Scan::new(&snapshot, source);
    let mut line_readings = 0;
    for one in wanted {
        let member_of = |origin: &Origin| members.get(&(&*one.entry.collection, origin)).copied();
        let recent = known.entry(one.entry.id.clone()).or_default();
        if !recent.has_current_values(one, now) {
            let own_and_birth =
                [member_of(&one.entry.origin), one.entry.birth.as_deref().and_then(member_of)];
            gaps.clear();
            recent.read_values(&mut scan, own_and_birth, one, now.wall.0.cast_signed())?;
            if let Some(kept) = KeptValues::of(&snapshot, &one.entry.collection, &one.entry.origin) {
                recent.add_kept(kept, one);
            }
            recent.gap_end_ms = gaps.list().iter().map(|gap| gap.times.1).chain(recent.gap_end_ms).max();
            let entry = &one.entry;
            recent.order = recent.fields.ranked_keys(&entry.origin, &entry.caption, entry.main());
            recent.counter_keys =
                recent.fields.values.keys().filter(|key| is_named_like_counter(key)).cloned().collect();
            recent.ordered_for = one.entry.main().map(str::to_owned);
            recent.read_at = Some(now.mono);
            recent.alarm_since_ms = one.alarm_since_ms;
        }
        if let Some(line) = recent.due_line(one, now).filter(|_| line_readings < LINE_READINGS_MAX) {
            let members: Vec<&Member> = one.line_origins.iter().filter_map(member_of).collect();
            line_readings += recent.read_line(&mut scan, &gaps, &members, line, now)?;
        }
    }
    Ok(())
}
