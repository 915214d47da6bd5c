// Home's answer in words. Each clause claims only what the gateway's documents prove.

import { count, counted, DAY, duration, HOUR, MINUTE, SECOND, total } from "./format.js";

/** Verdicts that are neither `ok` nor a fault. */
const UNDECIDED = { quiet: "quiet", never_seen: "never seen", unknown: "not known yet" };

/** The sentence that Home begins with; empty without an open alarm. @param {Pick<Api.Alarms, "raised" | "silent">} alarms */
export function alarmsSentence({ raised, silent }) {
  const open = raised + silent;
  return open > 0 ? `${counted(open, "alarm")} ${open === 1 ? "is" : "are"} open` : "";
}

/**
 * Counts the devices that are worst off. The verdict `ok` does not prove that a device lives, but only that it is not overdue.
 * @param {Record<string, number>} counts by verdict @param {boolean} isPartial the user may not see all devices
 * @param {number} withQuietTopic devices that report on one topic while another is overdue
 */
export function devicesClause(counts, isPartial, withQuietTopic = 0) {
  const { ok = 0, quiet = 0, never_seen: neverSeen = 0, unknown = 0 } = counts;
  const all = total(counts);
  const faults = all - ok - quiet - neverSeen - unknown;
  const scope = isPartial ? " that you may see" : "";
  if (all === 0) return isPartial ? "There is no device that you may see" : "No device reports yet";

  const others = Object.entries(UNDECIDED).filter(([verdict]) => counts[verdict] && (faults > 0 || verdict !== "quiet"));
  const remarks = others.map(([verdict, text]) => `${count(counts[verdict])} ${text}`);
  if (withQuietTopic > 0) remarks.push(`${count(withQuietTopic)} with a quiet topic`);
  const note = remarks.length > 0 ? ` (${remarks.join(", ")})` : "";

  /** @param {number} some */
  const subject = some => (all === 1 ? `The only device${scope}` : `${some > 0 ? count(some) : "None"} of ${count(all)} devices${scope}`);
  if (faults > 0) return `${subject(faults)} ${faults === 1 ? "has" : "have"} a fault${note}`;
  if (quiet > 0) return `${subject(quiet)} ${quiet === 1 ? "is" : "are"} quiet${note}`;
  return `${subject(0)} is ${all === 1 ? "not " : ""}${ok === all ? "" : "known to be "}overdue${note}`;
}

/** @param {Record<string, number>} counts of a central gateway's sites by state, and their `total` */
export function sitesClause(counts) {
  const all = counts.total ?? 0;
  const reporting = all - (counts.dark ?? 0) - (counts.unknown ?? 0);
  if (all === 0) return "no site has reported yet";
  const unwell = ["dark", "cloned", "critical", "unknown"].flatMap(state => (counts[state] ? `${count(counts[state])} ${state}` : []));
  const note = unwell.length > 0 ? ` (${unwell.join(", ")})` : "";
  if (reporting === all) return `${all === 1 ? "the only site reports" : `all ${count(all)} sites report`}${note}`;
  return `${count(reporting)} of ${counted(all, "site")} ${reporting === 1 || all === 1 ? "reports" : "report"}${note}`;
}

/** Empty for an uplink that works. @param {Api.UplinkStatus} uplink */
const conditionOf = ({ troubled, state }) => (["running", "idle"].includes(state) ? (troubled ? "has a problem" : "") : `is ${state}`);

/** The remote broker confirms messages although nobody subscribes to them. @param {Api.UplinkStatus} uplink @param {Api.Problem[]} problems */
const isUnrouted = ({ name }, problems) => problems.some(problem => problem.name === "uplink_unrouted" && problem.about === name);

/** Rounded up to the last unit that is shown, so that the claim is not more than is known. @param {number} time @param {number} nowMs */
function ago(time, nowMs) {
  const ageMs = Math.max(1, nowMs - time);
  const unitMs = ageMs < MINUTE ? SECOND : ageMs < DAY ? MINUTE : HOUR;
  return `${duration(Math.ceil(ageMs / unitMs) * unitMs)} ago`;
}

/**
 * What may follow "everything", so that it claims only what is forwarded.
 * @param {Api.ForwardedDevices | null | undefined} forwarded unset if no readings are forwarded, or that is not known
 * @param {number} all devices
 */
function extent(forwarded, all) {
  if (!forwarded) return " that it takes";
  return forwarded.left_out > 0 ? ` from ${count(forwarded.devices)} of ${counted(all, "device")}` : "";
}

/**
 * What follows the name of an uplink.
 * @param {Api.UplinkStatus} uplink @param {Api.Problem[]} problems @param {number} nowMs @param {string} limit see `extent`
 */
export function uplinkPredicate(uplink, problems, nowMs, limit = uplink.scope ? extent(null, 0) : "") {
  const { waiting_messages: waiting, confirmed, completeness: { until_ms: until } } = uplink;
  const condition = conditionOf(uplink);
  const reports = uplink.has_parked_only_reports ? `; ${counted(uplink.parked_waiting, "loss report")} ${uplink.parked_waiting === 1 ? "is" : "are"} parked` : "";
  let progress = waiting > 0 ? `has ${counted(waiting, "message")} waiting` : "has nothing waiting";
  if (uplink.lacks_messages) progress = waiting > 0 ? `lacks some messages, with ${count(waiting)} more waiting` : "lacks some messages";
  else if (isUnrouted(uplink, problems)) progress = "confirms messages that nobody there receives";
  // Without a confirmation, "everything" would suggest a delivery that has not happened.
  else if (until !== null && confirmed > 0) {
    const everything = `everything${limit} until ${ago(until, nowMs)}${reports}`;
    return condition ? `${condition}. It has delivered ${everything}` : `has ${everything}`;
  }
  return `${condition && `${condition} and `}${progress}${reports}`;
}

/**
 * Names the uplink that is worst off, unless one statement holds for all of them.
 * @param {Pick<Api.Status, "uplinks" | "problems">} state @param {number} nowMs
 * @param {Pick<Api.Devices, "counts" | "forwarded" | "forwarded_by"> | null} devices @returns {{name?: string, text: string}}
 */
export function uplinksClause({ uplinks, problems }, nowMs, devices) {
  const deviceCount = total(devices?.counts ?? {});
  const active = uplinks.filter(({ state }) => state !== "disabled");
  if (active.length === 0) return { text: uplinks.length > 0 ? "no uplink is enabled" : "no uplink is configured" };
  /** @param {Api.UplinkStatus} uplink */
  const rank = uplink => 4 * Number(uplink.troubled) + 2 * Number(uplink.lacks_messages || uplink.parked_waiting > 0 || isUnrouted(uplink, problems)) + Number(!["running", "idle"].includes(uplink.state));
  const [worst, ...others] = active.toSorted((a, b) => rank(b) - rank(a) || (b.oldest_age_ms ?? 0) - (a.oldest_age_ms ?? 0));
  if (rank(worst) === 0 && others.length > 0) {
    const [untils, waiting] = [active.map(({ completeness }) => completeness.until_ms ?? NaN), total(active.map(one => one.waiting_messages))];
    const until = Math.min(...untils);
    const all = active.length === 2 ? "both uplinks" : `all ${active.length} uplinks`;
    const limit = devices?.forwarded ? extent(devices.forwarded, deviceCount) : " that they take";
    if (!Number.isNaN(until) && active.some(one => one.confirmed > 0)) return { text: `${all} have delivered everything${limit} until ${ago(until, nowMs)}` };
    return { text: waiting > 0 ? `the uplinks have ${counted(waiting, "message")} waiting` : `${all} have nothing waiting` };
  }
  const unwell = others.filter(uplink => rank(uplink) > 0).length;
  const more = unwell > 0 ? `; ${counted(unwell, "more uplink")} ${unwell === 1 ? "needs" : "need"} attention` : "";
  const limit = extent(devices?.forwarded_by[worst.name], deviceCount);
  return { name: worst.name, text: `${uplinkPredicate(worst, problems, nowMs, limit)}${more}` };
}

/** The name of the uplink whose spool this queue is part of. @param {string} name of a queue */
export const spoolOwner = name => /^amq\.uplink\.([^/]+)/u.exec(name)?.[1];

/** Says that a queue's consumers acknowledge nothing although messages wait; null otherwise. @param {Api.Queue} queue @param {number} nowMs */
export function stallText(queue, nowMs) {
  const { stalled, ready, in_flight: held, last_acknowledged_at_ms: acknowledgedAt, consumer_clients: [consumer] } = queue;
  if (!stalled) return null;
  const who = [consumer.user_name, consumer.client_identifier, consumer.peer].filter(Boolean).join(", ") || consumer.protocol;
  const silence = acknowledgedAt === null ? "since the gateway started" : `for ${duration(nowMs - acknowledgedAt)}`;
  return `${count(ready + held)} messages wait, and none was acknowledged ${silence}. Its consumer (${who}) holds ${count(consumer.in_flight)}.`;
}
