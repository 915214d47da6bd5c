//! Answers the route of the monthly report: chooses the points of a group or a site, and streams their records.
//!
//! One point is read at a time, and whatever grows with the site or with a record runs off the core thread. So neither
//! memory nor the length of a turn depends on the number of points.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, mpsc};
use tokio::task::spawn_blocking;

use super::caller::Caller;
use super::error::ApiError;
use super::history::expired_source;
use super::record::{RecordReader, is_recordable, main_field, value_of};
use super::response::{HttpResponse, stream_after_first_piece};
use super::state::HttpState;
use crate::spawn::spawn_local;
use crate::stores::errors::PieceError;
use crate::stores::series_thread::{PIECES_MAX, Piece};
use gatewayd_base::sort::{CollectTree, CompactSort};
use gatewayd_base::text::excerpt;
use gatewayd_documents::{MonthlyReport, Tile};
use gatewayd_http::record::RecordRequest;
use gatewayd_http::report::ReportWriter;
use gatewayd_http::routes::Call;
use gatewayd_points::tiles::{Entry, Index};
use gatewayd_rules::ArchiveRule;
use gatewayd_series::captions::{Captions, PointKind, field_key};
use gatewayd_series::{Allowed, Format, QueryError};

/// How long a client may take for one piece, as for that of a query.
const READ_TIME_MAX: Duration = Duration::from_mins(1);

pub(super) async fn answer(state: &HttpState, call: &Call, caller: Caller) -> Result<HttpResponse, ApiError> {
    let core = state.core();
    let request = RecordRequest::parse(core.now(), call).map_err(ApiError::BadRequest)?;
    let with_days = call.parameter("days") == Some("true");
    if with_days && !matches!(request.format, Format::Csv(_)) {
        return Err(ApiError::bad_request(
            "days needs the format csv; the record of a tile has its days in JSON too",
        ));
    }
    let permit = state.request_limits.acquire_job(&caller).await?;

    let index = state.tiles.index(core).await?;
    let group = call.parameter("group").map(str::to_owned);
    let selection = Selection {
        index: Arc::clone(&index),
        rules: ArchiveRule::all(core.gateway().rules()),
        captions: Arc::clone(core.gateway().captions().in_force()),
        group: group.clone(),
        allowed: caller.allowed.clone(),
        since_ms: request.span.start,
    };
    let select = spawn_blocking(move || (selection.subjects(), selection.hidden_tiles()));
    let (subjects, hidden_tiles) = select.await.map_err(ApiError::unavailable)?;
    if let Some(group) = group.as_deref().filter(|_| subjects.is_empty()) {
        let group = excerpt(group);
        return Err(ApiError::NotFound(format!(
            "no tile is in the group `{group}`; gatewayd tile ls lists them"
        )));
    }

    let report = MonthlyReport {
        group,
        month: request.month.clone(),
        zone: request.zone_name.clone(),
        created_ms: core.now().wall.0.cast_signed(),
        hidden_tiles,
        ..MonthlyReport::default()
    };
    let writer = ReportWriter::new(report, &request, with_days);
    let media_type = request.format.media_type();
    let (pieces, outgoing) = mpsc::channel(PIECES_MAX);
    let (rounds, tiles) = (Rc::clone(&state.rounds), Rc::clone(&state.tiles));
    spawn_local(async move {
        let allowed = caller.allowed.as_ref();
        let reader =
            RecordReader { core: rounds.core(), tiles: &tiles, index: &index, request: &request, allowed };
        let client = Client { pieces, hang_up: caller.hang_up };
        // The permit ends with the connection, so the work must too.
        tokio::select! {
                    last = write(&reader, subjects, writer, &client) => {
         client.send(last).await;
        }
                    () = client.pieces.closed() => {}
                }
    });
    stream_after_first_piece(outgoing, media_type, permit).await
}

/// Sends the piece of each point, and returns the last piece.
async fn write(
    reader: &RecordReader<'_>,
    subjects: Vec<Subject>,
    mut writer: ReportWriter,
    client: &Client,
) -> Piece {
    for Subject { shown, entry } in subjects {
        let tile = reader.tile(shown, &entry).await.map_err(broken_off)?;
        for (field, is_main) in fields_of(&entry, &tile) {
            let mut record = reader.read(&entry, &tile, &field).await.map_err(broken_off)?;
            let value = value_of(&tile, &field);
            if !record.total.has_values() {
                // A caption for many devices may declare a field that this one lacks.
                if value.is_none() && !is_main {
                    continue;
                }
                let is_text = value.is_some_and(|value| !is_recordable(value));
                record
                    .notes
                    .extend(is_text.then(|| "its value is a text without words for its states".to_owned()));
            }

            let caption = entry.caption.field(&field);
            let (field_name, words) = (caption.name.unwrap_or(field), caption.states);
            let written = spawn_blocking(move || (writer.point(record, field_name, &words), writer));
            let piece;
            (piece, writer) = written.await.map_err(|_| QueryError::Gone)?;
            if !client.send(Ok(piece)).await {
                return Err(QueryError::Abandoned.into());
            }
        }
    }
    spawn_blocking(move || writer.finish()).await.map_err(|_| QueryError::Gone.into())
}

/// A failure of the store. Before the first piece it still becomes the status 503.
fn broken_off(error: ApiError) -> PieceError {
    PieceError::Unavailable(error.into_text())
}

/// The keys of a tile's main field, for which the flag is true, and of its other declared counters and states.
/// A field with a tile of its own is left to that tile.
fn fields_of(entry: &Entry, tile: &Tile) -> Vec<(String, bool)> {
    let caption = &entry.caption;
    let main = main_field(entry, tile).map(field_key);
    if entry.point.is_some() {
        return main.into_iter().map(|key| (key, true)).collect();
    }

    let with_kind = || caption.field_keys().filter(|key| caption.kind(key) != PointKind::Gauge);
    // The field of a replaced sensor is in the record of the one that stands for it, and must not count twice.
    let is_continued = |key: &str| {
        !caption.replaced().is_empty()
            && value_of(tile, key).is_none()
            && with_kind().any(|other| caption.field(other).stands_for.as_deref() == Some(key))
    };
    let declared: BTreeSet<&str> = with_kind().filter(|key| !is_continued(key)).collect_tree();
    let others =
        declared.into_iter().filter(|key| main.as_deref() != Some(key)).map(|key| (key.to_owned(), false));
    let points = caption.point_keys();
    let all = main.iter().map(|key| (key.clone(), true)).chain(others);
    all.filter(|(key, _)| !points.contains(key.as_str())).collect()
}

struct Client {
    pieces: mpsc::Sender<Piece>,
    hang_up: Arc<Notify>,
}

impl Client {
    /// False if it is gone.
    async fn send(&self, piece: Piece) -> bool {
        if let Ok(room) = tokio::time::timeout(READ_TIME_MAX, self.pieces.reserve()).await {
            return room.map(|room| room.send(piece)).is_ok();
        }

        tracing::warn!("a report was ended, because its client did not read the answer in time");
        self.hang_up.notify_one();
        // Until the connection is closed, the answer must not look whole.
        drop(self.pieces.send(Err(QueryError::Abandoned.into())).await);
        false
    }
}

/// A tile of the report.
struct Subject {
    /// The series that has its last values: its own, or else that of its summaries.
    shown: Arc<Entry>,
    entry: Arc<Entry>,
}

struct Selection {
    index: Arc<Index>,
    rules: Vec<ArchiveRule>,
    captions: Arc<Captions>,
    group: Option<String>,
    allowed: Option<Allowed>,
    since_ms: i64,
}

impl Selection {
    /// Group by group, in the order of the console.
    fn subjects(&self) -> Vec<Subject> {
        let mut subjects = Vec::new();
        let mut expired = BTreeMap::new();
        for shown in self.index.entries.iter().filter(|entry| entry.is_readable(self.allowed.as_ref())) {
            // Summaries and replaced sensors are part of another tile's history, and must not count twice.
            match self.rules.iter().find(|rule| *rule.collection() == *shown.collection) {
                None if shown.is_hidden || shown.is_replaced => {}
                None => subjects.push(Subject { shown: Arc::clone(shown), entry: Arc::clone(shown) }),
                Some(rule) => expired.extend(self.expired(rule, shown).map(|entry| {
                    ((Box::<str>::from(&*entry.collection), entry.origin.clone()), (shown, entry))
                })),
            }
        }

        for (shown, entry) in expired.into_values() {
            let points: Vec<Entry> =
                entry.caption.point_keys().into_iter().map(|key| entry.of_point(key)).collect();
            let tiles =
                Some(entry).filter(|entry| entry.caption.hidden() != Some(true)).into_iter().chain(points);
            subjects.extend(tiles.map(|entry| Subject { shown: Arc::clone(shown), entry: Arc::new(entry) }));
        }

        subjects.retain(|subject| self.group.as_deref().is_none_or(|group| group == subject.entry.group()));
        let mut ranks: BTreeMap<String, usize> = BTreeMap::new();
        for (at, subject) in subjects.iter().enumerate() {
            ranks.entry(subject.entry.group().to_owned()).or_insert(at);
        }
        subjects
            .compact_sort_by_key(|subject| (subject.entry.group().is_empty(), ranks[subject.entry.group()]));
        subjects
    }

    /// A meter that was taken out of service loses its tile with its last reading, but belongs to the months that it has measured.
    fn expired(&self, rule: &ArchiveRule, summaries: &Entry) -> Option<Entry> {
        if summaries.point.is_some() || summaries.extent.last < self.since_ms {
            return None;
        }
        let source = expired_source(rule, summaries, &self.captions)?;
        let has_readings =
            self.index.of_topic(&source.origin.topic).iter().any(|one| one.place() == source.place());
        (!has_readings && !source.caption.is_retired && source.is_readable(self.allowed.as_ref()))
            .then_some(source)
    }

    /// The group is left out, since it would tell in which groups the hidden tiles are.
    fn hidden_tiles(&self) -> usize {
        self.index
            .entries
            .iter()
            .filter(|entry| !entry.is_hidden && !entry.is_readable(self.allowed.as_ref()))
            .count()
    }
}
