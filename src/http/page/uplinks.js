// The view of uplinks, and the details of one with its test.

import { Refusal, request, roleButton, send } from "./api.js";
import { Details } from "./details.js";
import { byId, element, fillBar, notify, opener, pill, prose, reason, update } from "./dom.js";
import { brief, bytes, count, counted, duration, localTime, MINUTE, NONE, seconds } from "./format.js";
import { openQueue } from "./queue.js";
import { refresh } from "./refresh.js";
import { countColumn, durationColumn, Figures, figuresOf, flagColumn, momentColumn, proseColumn, Table, textColumn } from "./table.js";

/** A test waits for each step of each URL. */
const TEST_TIMEOUT_MS = 5 * MINUTE;

/** @param {Api.UplinkStatus} uplink */
export const uplinkPill = ({ troubled, state }) => pill(troubled ? "bad" : ["running", "idle"].includes(state) ? "good" : "warn", state);

/** @param {Api.BackfillStatus} backfill */
const backfillProgress = ({ sent, messages }) => (messages > 0 ? `${count(sent)} of ${count(messages)}` : "nothing to send");

/** The line below an uplink's URL. @param {Api.UplinkStatus} uplink */
function remark({ reason: why, backfill }) {
  const progress = backfill && backfill.messages > 0 && `backfill ${backfillProgress(backfill)}`;
  return element("div", { class: "dim" }, prose([why, progress].filter(Boolean).join("; ")));
}

export const uplinkTable = new Table("uplink-list", "UplinkStatus", [
  { label: "name", member: "name", kind: "text", format: name => opener(`uplink ${name}`, () => openUplink(name), name) },
  { label: "remote server", member: "url", kind: "text", format: (url, uplink) => element("div", {}, url, remark(uplink)) },
  { label: "state", member: "state", kind: "word", format: (_, uplink) => uplinkPill(uplink) },
  countColumn("waiting", "waiting_messages"),
  durationColumn("oldest", "oldest_age_ms"),
  { label: "fill", member: "fill", kind: "number", format: fill => fillBar(fill * 100) },
  { label: "full in", member: "full_in_s", kind: "number", format: seconds },
  countColumn("confirmed", "confirmed"),
  countColumn("parked", "parked_waiting"),
  countColumn("dropped", "dropped"),
  { label: "", member: "state", kind: "number", format: (_, uplink) => pauseButton(uplink) },
]);

const uplinkDetails = new Details("uplink", state => showUplink(state.uplinks.find(uplink => uplink.name === openedName)));
const [linkFigures, messageFigures] = ["uplink-link", "uplink-messages"].map(id => new Figures(id));
const stepTable = new Table("uplink-test", "UplinkTestStep", [
  { label: "step", member: "step", kind: "word", format: (step, { ok }) => pill(ok ? "good" : "bad", `${step} ${ok ? "passed" : "failed"}`) },
  proseColumn("result", "detail"),
  textColumn("remote server", "url"),
  { label: "took", member: "took_ms", kind: "number", format: ms => `${count(ms)} ms` },
]);
const missedTable = new Table("uplink-missed", "MissedSpan", [
  momentColumn("from", "from_ms"),
  momentColumn("to", "to_ms"),
  countColumn("messages", "messages"),
  flagColumn("backfill", "backfilled"),
]);
const missingTable = new Table("uplink-missing", "MissingSpan", [momentColumn("from", "from_ms"), momentColumn("to", "to_ms")]);

let openedName = "";

/** @param {Api.UplinkStatus} uplink */
function pauseButton({ name, state }) {
  const verb = state === "paused" ? "Resume" : "Pause";
  return roleButton("operator", verb, name, () => send("POST", ["uplinks", name, verb.toLowerCase()]));
}

/** @param {string} name */
function openUplink(name) {
  openedName = name;
  byId("uplink-test").hidden = true;
  uplinkDetails.open(`uplink ${name}`);
}

/** @param {string} name */
export async function testUplink(name) {
  if (!uplinkDetails.isOpen) openUplink(name);
  byId("uplink-test").hidden = false;
  stepTable.show([], "Testing…");
  refresh();
  /** @type {Api.UplinkTest} */
  const { steps, error } = await request(["uplinks", name, "test"], {}, { method: "POST", signal: AbortSignal.timeout(TEST_TIMEOUT_MS) })
    .then(answer => answer.json())
    // The refusal of a failed test lists the steps too.
    .catch(refusal => (refusal instanceof Refusal && refusal.body.steps ? refusal.body : { steps: [], error: reason(refusal) }));
  if (name === openedName) stepTable.show(steps, error ?? "");
}

/** @param {Api.UplinkStatus} uplink @param {boolean} parked */
async function flush({ name, parked_waiting: waiting }, parked) {
  await send("POST", ["uplinks", name, "flush"], { parked });
  notify(parked ? `Sending ${counted(waiting, "parked message")} again.` : `The uplink ${name} sends now.`);
}

/** @param {Api.UplinkStatus | undefined} uplink @returns {void} */
function showUplink(uplink) {
  if (!uplink) return uplinkDetails.close();
  const { name, backfill, missed, completeness } = uplink;
  uplinkDetails.offer(
    roleButton("operator", "Test", name, () => testUplink(name)),
    roleButton("operator", "Send now", name, () => flush(uplink, false)),
    pauseButton(uplink),
    uplink.parked_waiting > 0 && roleButton("operator", "Resend parked", name, () => flush(uplink, true)),
  );
  update(byId("uplink-trouble"), [uplink.reason, uplink.advice, ...(backfill?.notes ?? [])].flatMap(text => (text ? element("p", {}, prose(text)) : [])));
  byId("uplink-missed").hidden = missed.length === 0;
  missedTable.show(missed, "");
  byId("uplink-missing").hidden = completeness.missing.length === 0;
  missingTable.show(completeness.missing, "");
  const complete = figuresOf("Completeness", completeness);
  const figure = figuresOf("UplinkStatus", uplink);
  linkFigures.show([
    figure("state", "state", () => uplinkPill(uplink)),
    figure("for", "state_age_ms", duration),
    figure("remote server", "url", String),
    figure("protocol", "protocol", String),
    figure("next try in", "next_try_in_ms", duration),
    figure("round trip", "round_trip_ms", ms => (ms === null ? NONE : `${brief(Number(ms.toPrecision(3)))} ms`)),
    figure("sent", "bytes_sent", bytes),
  ]);
  const openParked = () => openQueue("queue", `${name}.unroutable`);
  messageFigures.show([
    figure("waiting", "waiting_messages", count),
    complete("owed", "owed_messages", count),
    complete("complete until", "until_ms", time => (time === null ? NONE : `${localTime(time)}${completeness.missing.length > 0 ? ", with gaps" : ""}`)),
    figure("oldest", "oldest_age_ms", duration),
    figure("full in", "full_in_s", seconds),
    figure("confirmed", "confirmed", count),
    figure("repeated", "repeated", count),
    figure("dropped", "dropped", count),
    figure("backfill", "backfill", () => (backfill ? backfillProgress(backfill) : "off")),
    ...(backfill?.not_stored ? [figuresOf("BackfillStatus", backfill)("not stored", "not_stored", count)] : []),
    figure("parked", "parked_waiting", parked => (parked > 0 ? opener("parked messages", openParked, count(parked)) : "0")),
  ]);
}
