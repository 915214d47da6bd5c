// The views of open alarms, their history, and the rules.

import { roleButton, send } from "./api.js";
import { confirmed, dim, element, notify, payloadText, pill, prose, topicText } from "./dom.js";
import { words } from "./format.js";
import { ageColumn, choice, countColumn, momentColumn, PagedTable, Table, textColumn, topicColumn, wordColumn } from "./table.js";

/** @import { Column } from "./table.js" */

const READING_LENGTH_MAX = 200;

/** @param {string} state */
export const alarmPill = state => (state === "forgotten" ? dim(state) : pill(state === "raised" ? "bad" : state === "ok" ? "good" : "warn", state));

/** @param {Api.Alarm} alarm */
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
const alarmState = choice("State", { "": "all alarms", raised: "raised", silent: "silent" });
const alarmTable = new PagedTable("alarm-list", "Alarm", [alarmState], [
  ...ALARM_COLUMNS,
  momentColumn("since", "since_ms"),
  ageColumn("for", "since_ms"),
  { label: "", member: "topic", kind: "number", format: (topic, alarm) => (alarm.state === "silent" ? roleButton("operator", "Forget", topic, () => forget(alarm)) : null) },
]);
const historyTable = new PagedTable("alarm-history", "Alarm", [], [
  ...ALARM_COLUMNS,
  wordColumn("before", "was"),
  momentColumn("changed", "time_ms"),
]);

/** @param {Api.Alarm} alarm */
async function forget({ rule, topic }) {
  if (!(await confirmed(`Make the rule ${rule} forget ${topic}? Its alarms end, and it is watched again once it reports.`, "Forget"))) return;
  await send("POST", ["rules", rule, "forget"], { topic });
  notify(`The rule ${rule} has forgotten ${topic}.`);
}

export const showAlarms = () => alarmTable.load(["alarms"], alarmState.value ? { state: alarmState.value } : {}, "No alarm is open.");

export const showAlarmHistory = () => historyTable.load(["alarms", "history"], {}, "No alarm has been raised yet.");

export const ruleTable = new Table("rule-list", "RuleStatus", [
  { label: "name", member: "name", kind: "text", format: (name, { fault }) => element("div", {}, name, element("div", { class: "dim" }, prose(fault ?? ""))) },
  wordColumn("kind", "kind"),
  { label: "state", member: "state", kind: "word", format: state => pill(state === "running" ? "good" : state === "stalled" ? "bad" : "warn", words(state)) },
  textColumn("reads", "collection"),
  topicColumn("publishes", "publish"),
  countColumn("readings", "readings"),
  countColumn("unreadable", "unreadable"),
  countColumn("messages", "messages"),
  countColumn("raised", "raised"),
  countColumn("silent", "silent"),
]);
