// The page of one device: its verdict and fix, how far its messages get, its payloads, its chart and its limits.

import { reason } from "./action.js";
import { alarmPill } from "./alarms.js";
import { get, Refusal } from "./api.js";
import { editButton } from "./captions.js";
import { Chart } from "./chart.js";
import { Charted } from "./charted.js";
import { DEVICE_COLUMNS, valueWithUnit, verdictPill } from "./devices.js";
import { byId, copyBlock, dim, element, payloadText, prose, topicText, update } from "./dom.js";
import { count, DAY, localTime, MINUTE, NONE, now, withoutOverrides } from "./format.js";
import { limitsText } from "./limits.js";
import { clientLink, listed, pageLink, topicLink, uplinkLink } from "./links.js";
import { slowly } from "./refresh.js";
import { timeStep } from "./scales.js";
import { ageColumn, countColumn, Figures, figuresOf, Table, textColumn, userColumn, wordColumn } from "./table.js";
import { listedFields } from "./tile.js";
import { watchLine } from "./watching.js";

/** @import { Child } from "./dom.js" */

/** @type {Record<string, string | undefined>} */
const STEP_LABELS = { connect: "logged in", publish: "allowed", read: "read", store: "stored", report: "on time" };
/** @type {Record<string, string | undefined>} */
const STATE_WORDS = { passed: "yes", failed: "no", unknown: "not known" };
const CHARTED_MAX = 4;
const POINTS_MAX = 300;

const chart = new Chart("device-chart");
const connectionFigures = new Figures("device-connection");
const topicTable = new Table("device-topics", "DeviceTopic", [
  { label: "topic", member: "topic", kind: "text", format: topicLink },
  { label: "payload", member: "payload", kind: "text", format: (payload, topic) => (payload === null ? NONE : payloadText(payload, topic)) },
  countColumn("messages", "messages"),
  ageColumn("age", "last_at_ms"),
]);
const pointTable = new Table("device-points", "Tile", [
  { label: "point", member: "name", kind: "text", format: (name, tile) => element("span", {}, topicText(name), editButton(tile), tile.alarm && alarmPill(tile.alarm.state)) },
  { label: "value", member: "main", kind: "word", format: valueWithUnit },
  { label: "limits", member: "watched_by", kind: "text", format: (_, tile) => limitsCell(tile) },
]);
const refusalTable = new Table("device-refusals", "ClientError", [
  textColumn("reason", "reason"),
  userColumn("user", "user_name"),
  textColumn("client", "client_identifier"),
  wordColumn("address", "address"),
  countColumn("times", "count"),
  ageColumn("age", "last_at_ms"),
]);
const otherTable = new Table("device-others", "Device", DEVICE_COLUMNS);

let openedName = "";
/** @type {Api.Tile[]} */
let listedPoints = [];
/** The series of the chart, which keep the points that they have loaded. @type {Charted[]} */
let charted = [];

/** @param {URLSearchParams} address */
export function enterDevice(address) {
  openedName = address.get("name") ?? "";
  charted = [];
  chart.show([], chart.span);
  byId("device-legend").textContent = "Loading the chart…";
}

/** @param {Api.Tile} tile */
function limitsCell(tile) {
  const limits = listedFields(tile, listedPoints).flatMap(field => (field.limits ? element("div", {}, dim(`${field.name}: `), limitsText(field.limits, field)) : []));
  return element("div", {}, ...limits, limits.length === 0 || tile.unwatched ? watchLine(tile) : null);
}

/** @param {string} label @param {string} state @param {Child} note */
const stepItem = (label, state, note = STATE_WORDS[state] ?? state) =>
  element("li", { "data-state": state }, element("strong", {}, label), " ", element("span", { class: "dim" }, note));

/** Whether the uplinks that take the device's topics have delivered its last reading. @param {Api.DeviceDetails} details */
function forwardedStep({ device, forwarded, deliveries, uplinks, not_forwarded: leftOut }) {
  const notes = deliveries.map(({ uplink, text }) => element("span", {}, uplinkLink(uplink), ` ${text}`));
  if (leftOut) notes.push(element("span", {}, `not forwarded: ${withoutOverrides(leftOut)}`));
  if (notes.length > 0) return stepItem("forwarded", forwarded, listed(notes));
  return stepItem("forwarded", forwarded, device.last_at_ms !== null && uplinks.length === 0 ? "no uplink takes it" : undefined);
}

/** A fix, with a button that copies the command at its end. @param {string} label @param {string | null} fix */
function fixLines(label, fix) {
  if (!fix) return [];
  // A device's own text stands only in the command or after a backtick, so it cannot pass for the command.
  const [, text = fix, command] = /^([^`]*?\brun) (gatewayd (?:device (?:add|passwd)|topic store|uplink add|ingest test|point set|queue show|user unlock) .*)$/u.exec(fix) ?? [];
  return [element("p", {}, element("strong", {}, label), prose(withoutOverrides(text))), ...(command ? [copyBlock(withoutOverrides(command), "command")] : [])];
}

/** @param {Api.DeviceDetails} details */
function showVerdict(details) {
  const { device, steps } = details;
  const { cause, fix, since_ms: since } = device;
  update(byId("device-state"), [verdictPill(device), ...(since === null ? [] : [dim(` since ${localTime(since)}`)])]);
  update(byId("device-verdict"), [
    element("p", {}, element("strong", {}, device.verdict === "ok" ? "" : "Cause: "), withoutOverrides(cause)),
    ...(details.silence ? [element("p", {}, element("strong", {}, "Silence: "), withoutOverrides(details.silence.text))] : []),
    ...fixLines("Fix: ", fix),
    ...fixLines("Not forwarded: ", details.forwarding_fix),
  ]);
  const items = steps.flatMap(one => (one.step === "report" && one.state !== "failed" ? [] : stepItem(STEP_LABELS[one.step] ?? one.step, one.state)));
  update(byId("device-steps"), [...items, forwardedStep(details)]);
}

/** @param {Api.DeviceDetails} details */
function showConnection(details) {
  const { connection, last_disconnect: ended, refusals_hidden: isHidden } = details;
  const figure = figuresOf("DeviceDetails", details);
  const client = connection ?? ended;
  connectionFigures.show([
    figure("login", "user_name", name => name ?? NONE),
    figure("client", "client_identifier", name => (client ? clientLink(client.client_identifier, client) : (name ?? NONE))),
    figure("connection", "connection", () => (connection ? `${connection.protocol_version} from ${connection.peer}, since ${localTime(connection.connected_at_ms)}` : "none known")),
    figure("last disconnect", "last_disconnect", () => (ended ? `${localTime(ended.ended_at_ms)}: ${ended.why}` : isHidden ? "needs the role operator" : NONE)),
  ]);
}

/** The last day of the main value of each point, or less if the readings began later. @param {Api.Tile[]} points */
async function showChart(points) {
  const tiles = points.filter(tile => tile.main).slice(0, CHARTED_MAX);
  const shown = (charted = tiles.flatMap(tile => {
    const old = charted.find(series => series.id === tile.id && series.field === tile.main?.field);
    return old ?? (tile.main ? Charted.of(tile, tile.main) : []);
  }));
  byId("device-history").hidden = shown.length === 0;
  if (shown.length === 0) return;
  const to = Math.min(now(), Math.max(...tiles.map(tile => tile.last_at_ms)) + DAY / 2);
  const span = { from: Math.max(to - DAY, Math.min(to - MINUTE, ...tiles.map(tile => tile.first_at_ms))), to };
  const lines = [];
  for (const series of shown) {
    await series.describe();
    lines.push({ ...(await series.line(span, timeStep(span, POINTS_MAX))), panel: lines.length });
  }
  if (shown !== charted) return;
  const address = new URLSearchParams({ view: "readings", span: "1d" });
  for (const series of shown) series.appendTo(address);
  update(byId("device-legend"), [pageLink(`#${address}`, "in Charts", "Open in Charts")]);
  chart.show(lines, span);
}

/** Null for a name that fits no device. @param {string} name */
const loadDevice = name => get(["devices", name]).catch(error => (error instanceof Refusal && [400, 404].includes(error.status) ? null : Promise.reject(error)));

export async function showDevice() {
  const name = openedName;
  const isAddressable = !["", ".", ".."].includes(name);
  /** @type {Api.DeviceDetails | null} */
  const details = isAddressable ? await slowly("device", () => loadDevice(name)) : null;
  if (name !== openedName) return;
  byId("device-name").textContent = withoutOverrides(details?.device.name ?? name) || "Device";
  byId("device").classList.toggle("gone", !details);
  if (!details) {
    update(byId("device-state"), []);
    update(byId("device-verdict"), [element("p", {}, isAddressable ? "The gateway knows no device of this name that you may see." : "A URL cannot hold this name; use gatewayd device show.")]);
    return;
  }

  const { topics, topic_count: topicCount, points, refusals, others } = details;
  showVerdict(details);
  showConnection(details);
  topicTable.show(topics, "No message of this device has arrived.");
  byId("device-topic-count").textContent = topicCount > topics.length ? `of the first ${topics.length} of ${count(topicCount)} topics` : "";
  listedPoints = points;
  pointTable.show(points, "It has no stored reading, and therefore no limits.");
  refusalTable.show(refusals, "");
  otherTable.show(others, "");
  byId("device-refusals").hidden = refusals.length === 0;
  byId("device-others").hidden = others.length === 0;
  // The verdict does not wait for the chart's queries.
  slowly("device chart", () => showChart(points)).catch(error => {
    byId("device-legend").textContent = reason(error);
  });
}
