// Home's sentence in chosen states, and in random ones against what each of its claims requires. See test_console_pages.py.
import assert from "node:assert/strict";
import { alarmsSentence, devicesClause, sitesClause, stallText, uplinksClause } from "../../../src/http/page/sentence.js";

const NOW = 1_800_000_000_000;
const SEEDS = 2000;

function uplink({ until = NOW - 2000, missing = [], ...more } = {}) {
  const usual = { name: "cloud", state: "running", troubled: false, waiting_messages: 0, confirmed: 9, parked_waiting: 0, missed: [], oldest_age_ms: null };
  const lacksMessages = missing.length > 0 || (more.parked_waiting > 0 && !more.has_parked_only_reports);
  return { ...usual, lacks_messages: lacksMessages, completeness: { until_ms: until, missing }, ...more };
}

const [WHOLE, PART] = [{ devices: 3, left_out: 0 }, { devices: 1, left_out: 2 }];
const devicesOf = (forwarded, byName) => ({ counts: { ok: 3 }, forwarded, forwarded_by: byName });

function said(uplinks, problems = [], devices = devicesOf(WHOLE, Object.fromEntries(uplinks.map(({ name }) => [name, WHOLE])))) {
  const { name, text } = uplinksClause({ uplinks, problems }, NOW, devices);
  return [name, text].filter(Boolean).join(" ");
}

for (const [counts, isPartial, expected] of [
  [{}, false, "No device reports yet"],
  [{}, true, "There is no device that you may see"],
  [{ ok: 1 }, false, "The only device is not overdue"],
  [{ silent: 1 }, false, "The only device has a fault"],
  [{ never_seen: 1 }, false, "The only device is not known to be overdue (1 never seen)"],
  [{ ok: 12 }, false, "None of 12 devices is overdue"],
  [{ ok: 3 }, true, "None of 3 devices that you may see is overdue"],
  [{ ok: 295, silent: 3, login_refused: 1, quiet: 1 }, false, "4 of 300 devices have a fault (1 quiet)"],
  [{ ok: 1, unknown: 1200, quiet: 2 }, false, "2 of 1,203 devices are quiet (1,200 not known yet)"],
  [{ ok: 1, unknown: 2 }, false, "None of 3 devices is known to be overdue (2 not known yet)"],
]) assert.equal(devicesClause(counts, isPartial), expected);
assert.equal(devicesClause({ ok: 3 }, false, 1), "None of 3 devices is overdue (1 with a quiet topic)");
for (const [raised, silent, expected] of [[0, 0, ""], [0, 1, "1 alarm is open"], [2, 1, "3 alarms are open"]]) {
  assert.equal(alarmsSentence({ raised, silent }), expected);
}

for (const [counts, expected] of [
  [{ total: 0 }, "no site has reported yet"],
  [{ total: 1, warning: 1, dark: 0 }, "the only site reports"],
  [{ total: 3, ok: 2, critical: 1 }, "all 3 sites report (1 critical)"],
  [{ total: 4, ok: 2, dark: 1, unknown: 1 }, "2 of 4 sites report (1 dark, 1 unknown)"],
]) assert.equal(sitesClause(counts), expected);

// The age that is shown is never less than the real one.
for (const [ageMs, expected] of [[59_001, "1 min"], [60_000, "1 min"], [359_000, "6 min"], [3_601_000, "1 h 1 min"], [86_401_000, "1 d 1 h"]]) {
  assert.equal(said([uplink({ until: NOW - ageMs })]), `cloud has everything until ${expected} ago`);
}

const down = { state: "down", troubled: true, waiting_messages: 70, oldest_age_ms: 300_000, until: NOW - 300_000 };
for (const [uplinks, expected] of [
  [[], "no uplink is configured"],
  [[uplink({ state: "disabled" })], "no uplink is enabled"],
  [[uplink()], "cloud has everything until 2 s ago"],
  [[uplink({ confirmed: 0 })], "cloud has nothing waiting"],
  [[uplink({ until: null, waiting_messages: 4 })], "cloud has 4 messages waiting"],
  [[uplink({ parked_waiting: 1, has_parked_only_reports: true })], "cloud has everything until 2 s ago; 1 loss report is parked"],
  [[uplink(down)], "cloud is down. It has delivered everything until 5 min ago"],
  [[uplink({ ...down, state: "paused", troubled: false })], "cloud is paused. It has delivered everything until 5 min ago"],
  [[uplink({ ...down, missing: [{}] })], "cloud is down and lacks some messages, with 70 more waiting"],
  [[uplink(), uplink({ name: "mail", until: NOW - 9000 })], "both uplinks have delivered everything until 9 s ago"],
  [[uplink({ parked_waiting: 1 }), uplink({ ...down, name: "mail" })], "mail is down. It has delivered everything until 5 min ago; 1 more uplink needs attention"],
]) assert.equal(said(uplinks), expected);
assert.equal(said([uplink()], [{ name: "uplink_unrouted", about: "cloud" }]), "cloud confirms messages that nobody there receives");

// "Everything" is said only of what is forwarded. The pager takes only alarms.
const pager = uplink({ name: "pager" });
for (const [uplinks, devices, expected] of [
  [[uplink()], devicesOf(PART, { cloud: PART }), "cloud has everything from 1 of 3 devices until 2 s ago"],
  [[uplink()], null, "cloud has everything that it takes until 2 s ago"],
  [[pager], devicesOf(null, {}), "pager has everything that it takes until 2 s ago"],
  [[uplink(), pager], devicesOf(WHOLE, { cloud: WHOLE }), "both uplinks have delivered everything until 2 s ago"],
  [[uplink(), pager], devicesOf(PART, { cloud: PART }), "both uplinks have delivered everything from 1 of 3 devices until 2 s ago"],
  [[uplink(down), uplink({ name: "spare" })], devicesOf(WHOLE, { cloud: PART, spare: WHOLE }), "cloud is down. It has delivered everything from 1 of 3 devices until 5 min ago"],
]) assert.equal(said(uplinks, [], devices), expected);

const consumer = { user_name: "billing", client_identifier: "", peer: "10.0.0.2:5", in_flight: 5 };
const hung = { stalled: true, ready: 7, in_flight: 5, last_acknowledged_at_ms: NOW - 60_000, consumer_clients: [consumer] };
assert.equal(stallText(hung, NOW), "12 messages wait, and none was acknowledged for 1 min. Its consumer (billing, 10.0.0.2:5) holds 5.");
assert.equal(stallText({ ...hung, stalled: false }, NOW), null);

for (let seed = 1; seed <= SEEDS; seed++) {
  let random = seed * 7919;
  const pick = (...choices) => choices[(random = (random * 48_271) % 2_147_483_647) % choices.length];
  const uplinks = Array.from({ length: pick(1, 1, 2, 3) }, (_, at) => {
    const state = pick("running", "running", "running", "idle", "connecting", "down", "blocked", "throttled", "paused", "removed", "disabled");
    const ageMs = pick(0, 1500, 40_000);
    return uplink({
      name: `u${at}`, state, troubled: ["down", "blocked", "throttled", "removed"].includes(state) || pick(0, 0, 0, 0, 1) === 1,
      until: pick(null, NOW - ageMs, NOW - ageMs), waiting_messages: ageMs && 3, oldest_age_ms: ageMs || null, confirmed: pick(0, 9, 9),
      missing: pick([], [], [], [{}]), parked_waiting: pick(0, 0, 0, 0, 2),
    });
  });
  const [text, enabled] = [said(uplinks), uplinks.filter(({ state }) => state !== "disabled")];
  const check = (holds, claim) => assert.ok(holds, `seed ${seed}: ${claim}: ${text}`);
  const subjects = /^u\d/u.test(text) ? enabled.filter(({ name }) => text.startsWith(name)) : enabled;
  const seconds = /everything until (\d+) s ago/u.exec(text)?.[1];
  for (const { completeness: { until_ms: until, missing }, parked_waiting: parked, waiting_messages: waiting } of subjects) {
    if (seconds) check(until !== null && until >= NOW - seconds * 1000 && missing.length + parked === 0, "it claims too much");
    if (text.includes("nothing waiting")) check(waiting === 0, "messages wait");
  }
  const unwell = enabled.filter(one => one.troubled || !["running", "idle"].includes(one.state) || one.completeness.missing.length + one.parked_waiting > 0);
  const told = Number(/^u\d (?:is|has a problem|lacks)/u.test(text)) + Number(/(\d) more uplink/u.exec(text)?.[1] ?? 0);
  check(told === unwell.length, `${unwell.length} uplinks are not well`);
}
