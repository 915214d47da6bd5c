// The views of open alarms, their history, the mutes, and the rules.

import { get, roleButton, send } from "./api.js";
import { confirmed, dim, element, notify, payloadText, picked, pill, prose, topicText } from "./dom.js";
import { localTime, words } from "./format.js";
import { ageColumn, choice, countColumn, momentColumn, PagedTable, Table, textColumn, topicColumn, wordColumn } from "./table.js";

/** @import { Column } from "./table.js" */

const READING_LENGTH_MAX = 200;
/** The lengths of a mute that the page offers. */
const MUTE_LENGTHS = new Map([["1 hour", "1h"], ["8 hours", "8h"], ["1 day", "1d"], ["1 week", "7d"]]);

/** @typedef {{rule: string, topic: string, tags: Record<string, string>, exact?: boolean}} Series */

/** @param {string} state */
export const alarmPill = state => (["forgotten", "acknowledged"].includes(state) ? dim(state) : pill(state === "raised" ? "bad" : state === "ok" ? "good" : "warn", state));

/** @param {Series} series */
export function alarmSubject({ topic, tags }) {
  const named = Object.entries(tags).map(([name, value]) => `${name}=${value}`);
  return element("div", {}, topicText(topic), element("div", { class: "dim" }, named.join(", ")));
}

/** @type {Column<Api.Alarm>[]} */
const ALARM_COLUMNS = [
  { label: "topic", member: "topic", kind: "text", format: (_, alarm) => alarmSubject(alarm) },
  { label: "state", member: "state", kind: "word", format: alarmPill },
  textColumn("rule", "rule"),
  { label: "reading", member: "reading", kind: "text", format: reading => (reading === null ? null : payloadText(JSON.stringify(reading), { encoding: null }, READING_LENGTH_MAX)) },
];
/** @type {Column<Api.Alarm>} */
const HANDLING_COLUMN = { label: "handling", member: "acknowledged_by", kind: "text", format: (_, alarm) => handling(alarm) };
const alarmState = choice("State", { "": "all alarms", raised: "raised", silent: "silent" });
const alarmTable = new PagedTable("alarm-list", "Alarm", [alarmState], [
  ...ALARM_COLUMNS,
  momentColumn("since", "since_ms"),
  ageColumn("for", "since_ms"),
  HANDLING_COLUMN,
  { label: "", member: "topic", kind: "text", format: (_, alarm) => actions(alarm) },
]);
const historyTable = new PagedTable("alarm-history", "Alarm", [], [
  ...ALARM_COLUMNS,
  wordColumn("before", "was"),
  momentColumn("changed", "time_ms"),
  HANDLING_COLUMN,
]);
const muteTable = new Table("mute-list", "Mute", [
  { label: "topic", member: "topic", kind: "text", format: (_, series) => alarmSubject(series) },
  textColumn("rule", "rule"),
  countColumn("series", "series"),
  textColumn("by", "by"),
  momentColumn("until", "until_ms"),
  { label: "", member: "topic", kind: "number", format: (topic, series) => roleButton("operator", "Unmute", topic, () => unmute(series)) },
]);

/** @param {Api.Alarm} alarm */
function handling({ acknowledged_by: by, acknowledged_ms: time, muted_until_ms: until }) {
  const notes = [by === null ? null : `acknowledged by ${by}, ${localTime(time)}`, until === null ? null : `muted until ${localTime(until)}`];
  return element("div", {}, ...notes.map(note => (note === null ? null : element("div", {}, note))));
}

/** @param {Api.Alarm} alarm */
function actions(alarm) {
  /** @param {string} verb @param {(series: Series) => unknown} action */
  const offer = (verb, action) => roleButton("operator", verb, alarm.topic, () => action(alarm));
  return element("div", { class: "controls" },
    alarm.acknowledged_by === null ? offer("Acknowledge", acknowledge) : null,
    offer("Mute", mute),
    alarm.state === "silent" ? offer("Forget", forget) : null);
}

/** The parameters that select the series of an alarm alone, or those of a mute. @param {Series} series @returns {Record<string, string>} */
function selecting({ topic, tags, exact = true }) {
  const pairs = Object.entries(tags).filter(([, value]) => value.trim()).map(pair => pair.join("=").replaceAll(",", "\\,"));
  return { topic, exact: String(exact), ...(pairs.length > 0 ? { tags: pairs.join(",") } : {}) };
}

/** @param {Series} series */
async function acknowledge(series) {
  await send("POST", ["rules", series.rule, "ack"], selecting(series));
  notify(`The alarm of ${series.topic} is acknowledged.`);
}

/** @param {Series} series */
async function mute(series) {
  const subject = series.topic === "#" ? "all devices" : series.topic;
  const answer = await picked(`For how long shall the rule ${series.rule} publish no alarm for ${subject}?`, [...MUTE_LENGTHS.keys()]);
  const length = MUTE_LENGTHS.get(answer);
  if (!length) return;
  await send("POST", ["rules", series.rule, "mute"], { ...selecting(series), for: length });
  notify(`The rule ${series.rule} is muted for ${subject}, for ${answer}.`);
}

/** @param {Series} series */
async function unmute(series) {
  await send("POST", ["rules", series.rule, "unmute"], selecting(series));
  notify(`The mute of ${series.topic} has ended.`);
}

/** @param {Series} series */
async function forget(series) {
  const { rule, topic } = series;
  if (!(await confirmed(`Make the rule ${rule} forget ${topic}? Its alarm ends, and it is watched again once it reports.`, "Forget"))) return;
  await send("POST", ["rules", rule, "forget"], selecting(series));
  notify(`The rule ${rule} has forgotten ${topic}.`);
}

export const showAlarms = () => alarmTable.load(["alarms"], alarmState.value ? { state: alarmState.value } : {}, "No alarm is open.");

export const showMutes = async () => muteTable.show(await get(["alarms", "mutes"]), "Nothing is muted.");

export const showAlarmHistory = () => historyTable.load(["alarms", "history"], {}, "No alarm has been raised yet.");

export const ruleTable = new Table("rule-list", "RuleStatus", [
  { label: "name", member: "name", kind: "text", format: (name, { fault }) => element("div", {}, name, element("div", { class: "dim" }, prose(fault ?? ""))) },
  wordColumn("kind", "kind"),
  { label: "state", member: "state", kind: "word", format: state => pill(state === "running" ? "good" : state === "stalled" ? "bad" : "warn", words(state)) },
  textColumn("reads", "collection"),
  topicColumn("publishes", "publish"),
  countColumn("readings", "readings"),
  countColumn("unreadable", "unreadable"),
  countColumn("late", "late"),
  countColumn("messages", "messages"),
  countColumn("raised", "raised"),
  countColumn("silent", "silent"),
  { label: "", member: "name", kind: "number", format: (rule, { kind }) => (kind === "alarm" ? roleButton("operator", "Mute", rule, () => mute({ rule, topic: "#", tags: {}, exact: false })) : null) },
]);
