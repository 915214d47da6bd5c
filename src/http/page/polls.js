// The views of Modbus polls and of drivers, and the details of a poll with its units and its test.

import { done } from "./action.js";
import { get, Refusal, roleButton, send } from "./api.js";
import { Details } from "./details.js";
import { byId, dim, element, opener, pill, prose, update } from "./dom.js";
import { count, counted, duration, NONE, SECOND, words } from "./format.js";
import { refresh } from "./refresh.js";
import { countColumn, durationColumn, Table, textColumn, topicColumn } from "./table.js";

/** @param {string} state */
const statePill = state => pill(state === "ok" ? "good" : ["down", "silent"].includes(state) ? "bad" : "warn", state);

/** @param {number | null} ms */
const shortTime = ms => (ms !== null && ms < 10 * SECOND ? `${count(ms)} ms` : duration(ms));

/** @param {{error: string | null, advice?: string | null}} subject */
const troubleText = ({ error, advice }) => element("div", {}, prose(error ?? ""), element("div", { class: "dim" }, prose(advice ?? "")));

/** @param {Api.PollStatus} poll */
const answering = ({ state, units }) => (state === "down" ? 0 : units.filter(unit => unit.state !== "silent" && unit.answer_age_ms !== null).length);

/** @param {number} unit @param {string | null} host */
const unitName = (unit, host) => (host ? `unit ${unit} at ${host}` : `unit ${unit}`);

const pollTable = new Table("poll-list", "PollStatus", [
  { label: "name", member: "name", kind: "text", format: (name, poll) => element("div", {}, opener(`poll ${name}`, () => openPoll(name), name), troubleText(poll)) },
  { label: "state", member: "state", kind: "word", format: statePill },
  { label: "bus", member: "bus", kind: "text", format: (bus, { url }) => element("div", {}, bus, element("div", { class: "dim" }, url)) },
  { label: "answering", member: "units", kind: "number", format: (units, poll) => `${answering(poll)} of ${units.length}` },
  { label: "every", member: "every_ms", kind: "number", format: shortTime },
  { label: "took", member: "took_ms", kind: "number", format: shortTime },
  countColumn("published", "published"),
  countColumn("skipped", "skipped"),
  { label: "failures", member: "failures", kind: "word", format: failuresByKind },
]);
const driverTable = new Table("driver-list", "DriverStatus", [
  { label: "name", member: "name", kind: "text", format: (name, driver) => element("div", {}, name, troubleText(driver)) },
  { label: "state", member: "state", kind: "word", format: statePill },
  topicColumn("topic", "topic"),
  durationColumn("last answer", "answer_age_ms"),
  countColumn("published", "published"),
  countColumn("skipped", "skipped"),
  { label: "failures", member: "failures", kind: "word", format: failuresByKind },
]);
const pollDetails = new Details("poll", showPoll);
const unitTable = new Table("poll-units", "PolledUnit", [
  countColumn("unit", "unit"),
  { label: "state", member: "state", kind: "word", format: statePill },
  topicColumn("topic", "topic"),
  durationColumn("last answer", "answer_age_ms"),
  { label: "trouble", member: "error", kind: "text", format: error => prose(error ?? "") },
  { label: "", member: "unit", kind: "number", format: (unit, { host }) => roleButton("operator", "Test", unitName(unit, host), () => test(openedName, unit, host)) },
]);
const fieldTable = new Table("poll-test", "PollTestField", [
  textColumn("field", "name"),
  { label: "value", member: "value", kind: "word", format: (value, { unit }) => (value === null ? NONE : `${value} ${unit ?? ""}`) },
  { label: "registers", member: "registers", kind: "text", format: (registers, { table, address }) => element("div", {}, dim(table ? `${table} ${address} ` : "formula"), registers) },
  { label: "trouble", member: "error", kind: "text", format: (_, field) => troubleText(field) },
]);

let openedName = "";
/** Counts the tests, so that a late answer does not stand under the heading of another. */
let tests = 0;

/** @param {Api.PollStatus["failures"]} failures */
function failuresByKind(failures) {
  const kinds = Object.entries(failures).filter(([, times]) => times > 0).toSorted((a, b) => b[1] - a[1]);
  return kinds.length === 0 ? dim("none") : element("div", {}, ...kinds.map(([kind, times]) => element("div", {}, `${words(kind)} ${count(times)}`)));
}

/** @param {string} name */
function openPoll(name) {
  openedName = name;
  tests++;
  byId("poll-test").hidden = true;
  pollDetails.open(`poll ${name}`);
}

/** @param {string} name @param {number} unit @param {string | null} host */
async function test(name, unit, host) {
  const number = ++tests;
  byId("poll-test").hidden = false;
  byId("poll-tested").textContent = `Test of ${unitName(unit, host)}`;
  fieldTable.show([], "Testing…");
  refresh();
  /** @type {Api.PollTestField[]} */
  let fields = [];
  try {
    ({ fields } = await send("POST", ["polls", name, "test"], host ? { unit, host } : { unit }));
    return number === tests && done(`Read ${counted(fields.length, "field")} of ${unitName(unit, host)}.`);
  } catch (error) {
    // The refusal of a failed test lists the fields too.
    fields = (error instanceof Refusal && error.body.fields) || [];
    if (number === tests) throw error;
    return null;
  } finally {
    if (number === tests) fieldTable.show(fields, "Nothing was read.");
  }
}

/** @returns {Promise<void>} */
async function showPoll() {
  /** @type {Api.PollStatus[]} */
  const polls = await get(["polls"]);
  const poll = polls.find(({ name }) => name === openedName);
  if (!poll) return pollDetails.close();
  update(byId("poll-trouble"), [troubleText(poll)]);
  unitTable.show(poll.units, "");
}

export const showPolls = async () => pollTable.show(await get(["polls"]), "No Modbus device is polled. The tables [bus.NAME] and [poll.NAME] add one.");

export const showDrivers = async () => driverTable.show(await get(["drivers"]), "No [driver.NAME] is configured.");
