// The view of readings: latest values, and the chart of the fields that the user picks from them.

import { get } from "./api.js";
import { Chart, SERIES_MAX, timeStep } from "./chart.js";
import { attempt, button, byId, dim, element, pill, reason, save, swatch, topicText, typedById, update } from "./dom.js";
import {
  age, brief, bytes, csvCell, DAY, duration, HOUR, isoTime, localTime, MINUTE, now, parseDuration, SECOND, shortened,
} from "./format.js";
import { choice, PagedTable } from "./table.js";

/** @import { Query } from "./api.js" */
/** @import { Point, Span } from "./chart.js" */

/** @typedef {{collection: string, topic: string, where: string, field: string, isState: boolean, axis?: string}} Series */
/** @typedef {{everyMs: number, span: Span, points: Point[], loadedAt: number}} Loaded */

const POINTS_MAX = 400;
const FIELDS_MAX = 40;
/** Members that the gateway adds to a reading. */
const ADDED = new Set(["_topic", "_received_at", "_measured_at", "_tags", "_time", "_error", "_encoding"]);
/** A series is stale when it has missed this many readings, and has been silent for a minute. */
const MISSED_MAX = 4;

/** Null until the user or the first reading has picked one. @type {Series[] | null} */
let charted = null;
/** Null while the chart is live. @type {Span | null} */
let fixedSpan = null;
/** A value was just picked. On a narrow screen its chart stands below the values, out of sight. */
let revealsChart = false;
/** @type {WeakMap<Series, Loaded>} */
const loaded = new WeakMap();
/** The times of each series' first and last reading. @type {WeakMap<Series, Span>} */
const extents = new WeakMap();

const [spanInput, fromInput, toInput] = ["span", "from", "to"].map(id => typedById(id, HTMLInputElement));
const collectionChoice = choice("Collection", {});
const latestOrder = choice("Order", { topic: "by topic", oldest: "oldest first", newest: "newest first" });
export const readingsChart = new Chart("chart", span => attempt(() => fixSpan(span)));
const latestTable = new PagedTable("latest", "LatestReading", [collectionChoice, latestOrder], [
  { label: "topic", member: "topic", kind: "text", format: (topic, row) => element("div", {}, topicText(topic), element("div", { class: "dim" }, tagsOf(row).join(", "))) },
  { label: "value", member: "reading", kind: "text", format: (_, row) => valueChips(row) },
  { label: "age", member: "last_at_ms", kind: "number", format: (time, row) => (isStale(row) ? pill("warn", `${age(time)}, stale`) : age(time)) },
]);

/** A lone reading gives no interval to go by, and is stale after a day. @param {Api.LatestReading} row */
function isStale({ first_at_ms: first, last_at_ms: last, readings }) {
  const patienceMs = readings > 1 ? (MISSED_MAX * (last - first)) / (readings - 1) : DAY;
  return now() - last > Math.max(MINUTE, patienceMs);
}

/**
 * The scalar fields of a reading, by the paths that queries take.
 * @param {unknown} value @param {string} path
 * @returns {[string, unknown][]}
 */
function fieldsOf(value, path = "") {
  if (typeof value !== "object" || value === null) return path ? [[path, value]] : [];
  if (Array.isArray(value)) return value.flatMap((inner, at) => fieldsOf(inner, `${path}[${at}]`));
  return Object.entries(value).filter(([name]) => path || !ADDED.has(name)).flatMap(([name, inner]) => {
    const step = /^[\p{L}_][\p{L}\d_]*$/u.test(name) ? name : `"${name}"`;
    return fieldsOf(inner, path ? `${path}.${step}` : step);
  });
}

/**
 * Whether a field says when the reading was taken: it equals the reading's time in some unit, or is a moment under a usual name.
 * @param {Api.LatestReading} row @param {[string, unknown]} field
 */
function isTimeField({ last_at_ms: time }, [field, value]) {
  const text = String(value);
  const hasUsualName = /(?:^|\.)(?:t|ts|time|timestamp|date|datetime)$/iu.test(field);
  // A date may lack its zone.
  if (/^\d+[-.:/]\d+[-.:/]\d/u.test(text)) return hasUsualName || Math.abs(Date.parse(text) - time) < DAY;
  return (hasUsualName && Number(text) > 1e9) || [SECOND, 1, 1e-3, 1e-6].some(unitMs => Math.abs(Number(text) * unitMs - time) < SECOND);
}

/** The fields that are worth a chart. @param {Api.LatestReading} row */
const valuesOf = row => fieldsOf(row.reading).filter(field => !isTimeField(row, field));

/**
 * The series of an InfluxDB measurement share a topic and differ in tags. Answers these as conditions of a query.
 * @param {Api.LatestReading} row
 */
function tagsOf({ topic, reading }) {
  const { _tags: tags } = Object(reading);
  const own = fieldsOf(tags).filter(([name]) => name !== "_measurement");
  return topic.startsWith("influx/") ? own.map(([name, value]) => `${name}='${String(value).replaceAll("'", "''")}'`) : [];
}

/** @param {Api.LatestReading} row @param {[string, unknown]} field @returns {Series} */
function seriesOf(row, [field, value]) {
  const isState = typeof value === "boolean" || (typeof value === "string" && !/^-?\d+(?:\.\d+)?$/u.test(value));
  return { collection: collectionChoice.value, topic: row.topic, where: tagsOf(row).join(" and "), field, isState };
}

/** @param {string} field */
const isPlain = field => field === "value" || field === "payload";

/** @param {Series} series */
const labelOf = ({ topic, where, field }) => [topic, where, isPlain(field) ? "" : field].filter(Boolean).join(" ");

/** @param {Series} series */
const placeInChart = ({ collection, topic, where, field }) =>
  charted?.findIndex(one => one.collection === collection && one.topic === topic && one.where === where && one.field === field) ?? -1;

/** @param {Api.LatestReading} row */
function valueChips(row) {
  const fields = valuesOf(row).toSorted(([a], [b]) => Number(isPlain(b)) - Number(isPlain(a)));
  if (fields.length === 0) return dim(`payload of ${bytes(row.payload_bytes)}`);
  const chips = fields.slice(0, FIELDS_MAX).map(([field, value]) => {
    const series = seriesOf(row, [field, value]);
    const place = placeInChart(series);
    const attributes = { class: "chip", "aria-label": `Chart ${labelOf(series)}`, "aria-pressed": String(place >= 0) };
    const name = isPlain(field) ? null : dim(`${shortened(field, 40)} `);
    const text = typeof value === "number" ? brief(value) : shortened(String(value), 80);
    return button(attributes, () => toggleSeries(series), place >= 0 ? swatch(place) : null, name, text);
  });
  return element("span", {}, ...chips, fields.length > FIELDS_MAX ? dim(`and ${fields.length - FIELDS_MAX} more`) : null);
}

/** @param {Series} series */
function toggleSeries(series) {
  const [place, before] = [placeInChart(series), charted ?? []];
  if (place < 0 && before.length >= SERIES_MAX) throw new Error(`A chart holds ${SERIES_MAX} series; remove one first.`);
  charted = place < 0 ? [...before, series] : before.toSpliced(place, 1);
  rememberChart();
  revealsChart = place < 0;
}

/** @param {Series} series */
function switchAxis(series) {
  series.axis = series.axis === "right" ? "left" : "right";
  rememberChart();
}

/**
 * Gives each new line an axis, once. A line that would flatten the first one, or be flattened by it, gets the right axis,
 * unless both show the same named field.
 * @param {Series[]} all @param {Point[][]} points of each
 */
function chooseAxes(all, points) {
  const lines = all.flatMap((series, at) => (series.isState || points[at].length === 0 ? [] : { series, size: sizeOf(points[at]) }));
  for (const { series, size } of lines) {
    const isSameField = series.field === lines[0].series.field && !isPlain(series.field);
    const isFarApart = Math.max(size, lines[0].size) > 3 * Math.min(size, lines[0].size);
    const isOpposite = isFarApart && !isSameField;
    series.axis ||= isOpposite === (lines[0].series.axis === "right") ? "left" : "right";
  }
}

/** @param {Point[]} points */
const sizeOf = points => Math.max(...points.map(point => Math.abs(Number(point.value))));

/** @param {Span | null} span */
function fixSpan(span) {
  if (span && !(span.from < span.to)) throw new Error("The span must begin before it ends.");
  const from = Math.max(0, Math.floor(span?.from ?? 0));
  fixedSpan = span && { from, to: Math.max(from + 10, Math.min(Math.ceil(span.to), now() + 3650 * DAY)) };
  rememberChart();
}

export const hasChart = () => charted !== null;

/** The chart stands in the address, so that it can be bookmarked and sent. */
export function rememberChart() {
  const address = new URLSearchParams({ view: "readings" });
  for (const { collection, topic, where, field, isState, axis = "" } of charted ?? []) {
    for (const [name, value] of Object.entries({ collection, topic, where, field, as: isState ? "band" : "line", axis })) address.append(name, value);
  }
  if (spanInput.value) address.set("span", spanInput.value);
  for (const [name, time] of Object.entries(fixedSpan ?? {})) address.set(name, String(time));
  history.replaceState(null, "", `#${address}`);
}

/** @param {URLSearchParams} address */
export function restoreChart(address) {
  const [collections, topics, wheres, fields, forms, axes] = ["collection", "topic", "where", "field", "as", "axis"].map(name => address.getAll(name));
  if (topics.length === 0) return;
  charted = topics.slice(0, SERIES_MAX).map((topic, at) => ({
    collection: collections[at] ?? "readings", topic, where: wheres[at] ?? "", field: fields[at] ?? "value", isState: forms[at] === "band", axis: axes[at],
  }));
  spanInput.value = address.get("span") ?? (address.has("range") ? `${address.get("range")}s` : "");
  const span = { from: Number(address.get("from")), to: Number(address.get("to")) };
  fixSpan(span.from < span.to ? span : null);
}

/** Without a chosen span: the last hour that has readings, or less if they began later. @param {Series[]} all */
async function chartSpan(all) {
  const length = parseDuration(spanInput.value);
  if (fixedSpan) return fixedSpan;
  if (length) return { from: Math.max(0, now() - length), to: now() };
  const known = [];
  for (const series of all) {
    if ((extents.get(series)?.to ?? 0) < now() - MINUTE) {
      /** @type {Api.LatestReading[]} */
      const rows = await get(["collections", series.collection, "latest"], { topic: series.topic });
      const [from, to] = [Math.min(...rows.map(row => row.first_at_ms)), Math.max(...rows.map(row => row.last_at_ms))];
      if (rows.length > 0) extents.set(series, { from, to });
    }
    const extent = extents.get(series);
    if (extent) known.push(extent);
  }
  if (known.length === 0) return { from: now() - HOUR, to: now() };
  const last = Math.max(...known.map(extent => extent.to));
  const to = last > now() - HOUR ? Math.max(now(), last + 1) : last + SECOND;
  return { from: Math.max(to - HOUR, Math.min(...known.map(extent => extent.from))), to };
}

/** @param {Series} series @param {Query} query @returns {Promise<Point[]>} */
async function queryPoints({ collection, topic, where, field, isState }, query) {
  const aggregates = { topic, field, agg: isState ? "last" : "avg,min,max", format: "json" };
  /** @type {Record<string, number>[]} */
  const rows = await get(["collections", collection, "query"], { ...aggregates, ...(where ? { where } : null), ...query });
  return rows.flatMap(({ _start: time, ...results }) => {
    const [value, low, high] = Object.values(results);
    if (isState) return value === null ? [] : /** @type {Point} */ ({ time, value: String(value) });
    return [value, low, high].every(one => Number.isFinite(one)) ? { time, value, low, high } : [];
  });
}

/**
 * A live chart asks only for its newest points, and for all once a minute: readings can arrive late.
 * @param {Series} series @param {Span} span @param {number} everyMs
 */
async function pointsOf(series, span, everyMs) {
  const old = loaded.get(series);
  if (old?.span === span) return old.points;
  const goesOn = old?.everyMs === everyMs && old.span.from <= span.from && old.span.to <= span.to && now() < old.loadedAt + MINUTE;
  const since = goesOn ? Math.max(span.from, Math.floor((old.span.to - 5 * SECOND) / everyMs) * everyMs) : span.from;
  let points = await queryPoints(series, { since: isoTime(since), until: isoTime(span.to), every: `${everyMs}ms` });
  if (since > span.from && old) points = [...old.points.filter(point => point.time < since), ...points];
  else if (series.isState && since > 0) {
    const before = await queryPoints(series, { since: isoTime(Math.max(0, since - 7 * DAY)), until: isoTime(since) });
    points = [...before.map(({ value }) => ({ time: since - everyMs, value })), ...points];
  }
  // Of the points before the span, a band keeps the state that holds at its start.
  const past = points.filter(point => point.time + everyMs <= span.from).length;
  points = points.slice(series.isState ? Math.max(0, past - 1) : past);
  loaded.set(series, { everyMs, span, points, loadedAt: goesOn ? old.loadedAt : now() });
  return points;
}

/** @param {Series[]} all */
function showLegend(all) {
  const hasTwoLines = all.filter(series => !series.isState).length > 1;
  update(byId("legend"), all.map((series, index) => {
    const [label, axis] = [labelOf(series), series.axis === "right" ? "right" : "left"];
    const remove = button({ class: "chip", "aria-label": `Remove ${label}` }, () => toggleSeries(series), swatch(index), topicText(label), dim(" ×"));
    const side = button({ class: "link", "aria-label": `Switch the axis of ${label}` }, () => switchAxis(series), `${axis} axis`);
    return element("span", {}, remove, !series.isState && (hasTwoLines || axis === "right") ? side : null);
  }));
}

async function showChart() {
  const all = charted ?? [];
  showLegend(all);
  const span = await chartSpan(all);
  const [everyMs, points] = [timeStep(span, POINTS_MAX), /** @type {Point[][]} */ ([])];
  // One query at a time: the gateway has few places for queries, and other viewers.
  for (const series of all) points.push(await pointsOf(series, span, everyMs));
  chooseAxes(all, points);
  showLegend(all);
  const lines = all.map((series, at) => ({ label: labelOf(series), isState: series.isState, isRight: series.axis === "right", points: points[at] }));
  readingsChart.show(lines, span);
  if (revealsChart && all === charted) {
    revealsChart = false;
    byId("chart").scrollIntoView({ block: "nearest" });
  }
  byId("live").ariaPressed = String(span !== fixedSpan);
  if (![fromInput, toInput].some(input => input === document.activeElement)) {
    [fromInput.value, toInput.value] = [localTime(span.from), localTime(span.to)];
  }
  if (all.length === 0) return "Pick a value to chart it.";
  if (lines.every(line => line.points.length === 0)) return "No readings in this span.";
  const every = everyMs < SECOND ? `${everyMs} ms` : duration(everyMs);
  return `A point is the mean of ${every}, shaded from least to greatest. Drag to zoom. Keys: ← → + − 0`;
}

/** @param {Api.Collection[]} collections */
export async function showReadings(collections) {
  const isFirstTime = collectionChoice.length === 0;
  update(collectionChoice, collections.map(({ name }) => element("option", { value: name }, name)));
  // The list begins with the collection of the chart, or else with the largest.
  const [largest] = collections.toSorted((a, b) => b.readings - a.readings);
  const first = collections.find(({ name }) => name === charted?.[0]?.collection) ?? largest;
  if (first && (isFirstTime || (charted === null && first.readings > 0))) collectionChoice.value = first.name;
  collectionChoice.hidden = collections.length < 2;
  if (collections.length === 0) return latestTable.show([], "There is no collection. An [ingest.NAME] table makes one.");
  const whenEmpty = "No readings yet. Publish to a topic of an ingest route, such as sensors/room.";
  const rows = await latestTable.load(["collections", collectionChoice.value, "latest"], { order: latestOrder.value }, whenEmpty);
  if (charted === null) {
    const offered = rows.flatMap(row => valuesOf(row).map(field => seriesOf(row, field)));
    const chosen = offered.find(series => !series.isState) ?? offered[0];
    if (chosen) charted = [chosen];
    latestTable.show(rows, whenEmpty);
  }
  byId("said").textContent = await showChart().catch(reason);
}

function downloadChart() {
  const columns = readingsChart.lines.flatMap(({ label, isState, points }) => {
    /** @param {string} name @param {"value" | "low" | "high"} member */
    const column = (name, member) => ({ name, values: new Map(points.map(point => [point.time, point[member]])) });
    return isState ? column(label, "value") : [column(label, "value"), column(`${label} min`, "low"), column(`${label} max`, "high")];
  });
  const times = [...new Set(columns.flatMap(column => Array.from(column.values.keys())))].toSorted((a, b) => a - b);
  const rows = times.map(time => [isoTime(time), ...columns.map(column => column.values.get(time))]);
  const lines = [["time", ...columns.map(column => column.name)], ...rows].map(row => `${row.map(csvCell).join(",")}\r\n`);
  save(new Blob(lines, { type: "text/csv" }), `${document.title}-readings.csv`);
}

spanInput.onchange = () => attempt(() => {
  if (spanInput.value && !parseDuration(spanInput.value)) throw new Error("A span is a number and a unit: 30s, 15m, 1h30m, 7d, 2w.");
  fixSpan(null);
});
fromInput.onchange = toInput.onchange = () => attempt(() => fixSpan({ from: Date.parse(fromInput.value), to: Date.parse(toInput.value) }));
byId("live").onclick = () => attempt(() => fixSpan(fixedSpan ? null : readingsChart.span));
byId("zoom-out").onclick = () => readingsChart.zoom(2);
byId("csv").onclick = downloadChart;
