// The view that publishes a message and follows topics.

import { attempt, done, warned } from "./action.js";
import { request, send } from "./api.js";
import { byId, onSubmit, typedById } from "./dom.js";
import { counted, exactTime, SECOND } from "./format.js";
import { countColumn, flagColumn, payloadColumn, Table, topicColumn } from "./table.js";

const FOLLOWED_MAX = 100;
/** A stream that ends after being idle for this long is opened again, because a proxy ends idle ones: nginx after a minute. */
const IDLE_MS = 25 * SECOND;

const followTable = new Table("followed", "FollowedMessage", [
  topicColumn("topic", "topic"),
  payloadColumn,
  countColumn("QoS", "qos"),
  flagColumn("retain", "retain"),
  { label: "received", member: "received_at_ms", kind: "number", format: time => exactTime(time).slice(11) },
]);

const filterInput = typedById("filter", HTMLInputElement);

/** @type {{topic: string, stopper: AbortController} | null} */
let following = null;
/** Lines of JSON, the newest last. @type {string[]} */
let followed = [];
/** The address names a filter. Following waits for the first refresh, which comes after the login. */
let startsNext = false;

const followsInput = () => following?.topic === filterInput.value;

export function showFollowed() {
  if (startsNext) attempt(follow);
  byId("follow-button").textContent = followsInput() ? "Stop" : "Follow";
  const messages = followed.map(line => JSON.parse(line)).toReversed();
  followTable.show(messages, following ? "Waiting for messages." : "Following takes no message away from subscribers.");
}

/** @param {string} topic @param {AbortSignal} signal */
async function readFollowed(topic, signal) {
  const open = async () => (await request(["tail"], { topic }, { signal })).body?.pipeThrough(new TextDecoderStream()).getReader();
  let reader = await open();
  followed = [];
  for (let [rest, total] = ["", 0]; ; ) {
    byId("follow-state").textContent = `${counted(total, "message")} on ${topic}`;
    const since = performance.now();
    const piece = await reader?.read().catch(() => null);
    if (signal.aborted) return;
    if (piece && !piece.done) {
      const lines = (rest + piece.value).split("\n");
      rest = lines.pop() ?? "";
      total += lines.reduce((sum, line) => sum + 1 + (JSON.parse(line)["_missed"] ?? 0), 0);
      followed = [...followed, ...lines].slice(-FOLLOWED_MAX);
    } else if (performance.now() - since >= IDLE_MS) {
      [reader, rest] = [await open(), ""];
    } else {
      throw new Error("Following has stopped: the gateway has ended it, or the connection broke.");
    }
  }
}

/** Follows the filter in the form, in place of any other. */
async function follow() {
  stopFollowing();
  const { topic, stopper: { signal } } = (following = { topic: filterInput.value, stopper: new AbortController() });
  const painter = setInterval(showFollowed, 300);
  try {
    await readFollowed(topic, signal);
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    clearInterval(painter);
    if (!signal.aborted) following = null;
  }
}

export function stopFollowing() {
  startsNext = false;
  following?.stopper.abort();
  following = null;
}

/** Follows the filter that the address names, if it names one. @param {URLSearchParams} address */
export function enterMessages(address) {
  const filter = address.get("filter");
  if (filter === null) return;
  filterInput.value = filter;
  startsNext = true;
}

/** @param {Record<string, string>} fields */
async function publish({ topic, qos, payload, retain }) {
  /** @type {Api.Published} */
  const { received, retained } = await send("POST", ["publish"], { topic, qos, retain: Boolean(retain) }, { body: payload });
  if (retained === false) return warned(`Published to ${topic}, but not retained: see limits.retained_max and retained_bytes_max.`);
  if (retain) return done(`Published to ${topic}${payload ? ", and retained" : ". An empty message clears the retained one"}.`);
  return received === false ? warned(`Published to ${topic}, but no subscriber, queue, collection or uplink takes this topic.`) : done(`Published to ${topic}.`);
}

onSubmit("publish", publish);
// The form must stay free to stop what it has started.
onSubmit("follow", () => (followsInput() ? stopFollowing() : void attempt(follow)));
