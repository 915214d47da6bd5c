// Home's answer in words. Each clause claims only what the gateway's documents prove.

import { count, counted, duration, SECOND, total } from "./format.js";

/** A queue counts as stalled when messages have waited this long without any acknowledgement. */
const STALL_MS = 30 * SECOND;
/** Verdicts that are neither a fault nor proof that a device reports. */
const UNDECIDED = { quiet: "quiet", never_seen: "never seen", unknown: "not known yet" };

/** @param {Record<string, number>} counts by verdict @param {boolean} isPartial the user may not see all devices */
export function devicesClause(counts, isPartial) {
  const [all, reporting] = [total(counts), counts.ok ?? 0];
  const scope = isPartial ? " that you may see" : "";
  if (all === 0) return isPartial ? "There is no device that you may see" : "No device is known yet";
  const undecided = Object.entries(UNDECIDED).flatMap(([verdict, text]) => (counts[verdict] ? `${count(counts[verdict])} ${text}` : []));
  const note = undecided.length > 0 ? ` (${undecided.join(", ")})` : "";
  if (reporting === all) return all === 1 ? `The only device${scope} reports` : `All ${count(all)} devices${scope} report`;
  return `${count(reporting)} of ${counted(all, "device")}${scope} ${reporting === 1 || all === 1 ? "reports" : "report"}${note}`;
}

/** @param {Api.UplinkStatus} uplink */
export const isHeldUp = ({ troubled, state }) => troubled || state === "paused";

/** @param {Api.UplinkStatus} uplink */
export const hasGaps = ({ completeness, missed, parked_waiting: parked }) => completeness.missing.length + missed.length + parked > 0;

/** The remote broker confirms messages although nobody subscribes to them. @param {Api.UplinkStatus} uplink @param {Api.Problem[]} problems */
const isUnrouted = ({ name }, problems) => problems.some(problem => problem.name === "uplink_unrouted" && problem.about === name);

/** Rounded up, so that the claim is not more than is known. @param {number} time @param {number} nowMs */
const ago = (time, nowMs) => `${duration(Math.max(1, Math.ceil((nowMs - time) / SECOND)) * SECOND)} ago`;

/** What follows the name of an uplink. @param {Api.UplinkStatus} uplink @param {Api.Problem[]} problems @param {number} nowMs */
export function uplinkPredicate(uplink, problems, nowMs) {
  const { state, troubled, waiting_messages: waiting, confirmed, completeness: { until_ms: until } } = uplink;
  const condition = ["running", "idle"].includes(state) ? (troubled ? "has a problem" : "") : `is ${state}`;
  const backlog = waiting > 0 ? `has ${counted(waiting, "message")} waiting` : "has nothing waiting";
  // "Everything" would suggest a delivery that has not happened.
  let progress = until === null || confirmed === 0 ? backlog : `has everything until ${ago(until, nowMs)}`;
  if (hasGaps(uplink)) progress = waiting > 0 ? `lacks some messages, with ${count(waiting)} more waiting` : "lacks some messages";
  else if (isUnrouted(uplink, problems)) progress = "confirms messages that nobody there receives";
  return condition ? `${condition} and ${progress}` : progress;
}

/**
 * Names the uplink that is worst off, unless one statement holds for all of them.
 * @param {Pick<Api.Status, "uplinks" | "problems">} state @param {number} nowMs @returns {{name?: string, text: string}}
 */
export function uplinksClause({ uplinks, problems }, nowMs) {
  const active = uplinks.filter(({ state }) => state !== "disabled");
  if (active.length === 0) return { text: uplinks.length > 0 ? "no uplink is enabled" : "no uplink is configured" };
  /** @param {Api.UplinkStatus} uplink */
  const rank = uplink => 4 * Number(uplink.troubled) + 2 * Number(hasGaps(uplink) || isUnrouted(uplink, problems)) + Number(!["running", "idle"].includes(uplink.state));
  const [worst, ...others] = active.toSorted((a, b) => rank(b) - rank(a) || (b.oldest_age_ms ?? 0) - (a.oldest_age_ms ?? 0));
  if (rank(worst) === 0 && others.length > 0) {
    const [untils, waiting] = [active.map(({ completeness }) => completeness.until_ms ?? NaN), total(active.map(one => one.waiting_messages))];
    const until = Math.min(...untils);
    const all = active.length === 2 ? "both uplinks" : `all ${active.length} uplinks`;
    if (!Number.isNaN(until) && active.some(one => one.confirmed > 0)) return { text: `${all} have delivered everything until ${ago(until, nowMs)}` };
    return { text: waiting > 0 ? `the uplinks have ${counted(waiting, "message")} waiting` : `${all} have nothing waiting` };
  }
  const unwell = others.filter(uplink => rank(uplink) > 0).length;
  const more = unwell > 0 ? `; ${counted(unwell, "more uplink")} ${unwell === 1 ? "needs" : "need"} attention` : "";
  return { name: worst.name, text: `${uplinkPredicate(worst, problems, nowMs)}${more}` };
}

/** The name of the uplink whose spool this queue is part of. @param {string} name of a queue */
export const spoolOwner = name => /^amq\.uplink\.([^/]+)/u.exec(name)?.[1];

/** Says that a queue's consumers acknowledge nothing although messages wait; null otherwise. @param {Api.Queue} queue @param {number} nowMs */
export function stallText(queue, nowMs) {
  const { kind, name, ready, in_flight: held, oldest_ms: oldestMs, last_acknowledged_at_ms: acknowledgedAt, consumer_clients: [consumer] } = queue;
  // One message alone may be a long task.
  if (!consumer || kind === "stream" || spoolOwner(name) || ready + held < 2 || queue.out_per_s > 0) return null;
  if (Math.min(oldestMs ?? 0, nowMs - (acknowledgedAt ?? 0)) < STALL_MS) return null;
  const who = [consumer.user_name, consumer.client_identifier, consumer.peer].filter(Boolean).join(", ") || consumer.protocol;
  const silence = acknowledgedAt === null ? "since the gateway started" : `for ${duration(nowMs - acknowledgedAt)}`;
  return `${count(ready + held)} messages wait, and none was acknowledged ${silence}. Its consumer (${who}) holds ${count(consumer.in_flight)}.`;
}
