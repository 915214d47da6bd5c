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

/** @type {AbortController | null} */
let following = null;
/** Lines of JSON, the newest last. @type {string[]} */
let followed = [];
/** The address names a filter. Following waits for the first refresh, which comes after the login. */
let startsNext = false;

export function showFollowed() {
  if (startsNext && !following) {
    startsNext = false;
    attempt(toggleFollowing);
  }
  byId("follow-button").textContent = following ? "Stop" : "Follow";
  const messages = followed.map(line => JSON.parse(line)).toReversed();
  followTable.show(messages, following ? "Waiting for messages." : "Following takes no message away from subscribers.");
}

/** @param {AbortSignal} signal */
async function readFollowed(signal) {
  const topic = typedById("filter", HTMLInputElement).value;
  const open = async () => (await request(["tail"], { topic }, { signal })).body?.pipeThrough(new TextDecoderStream()).getReader();
  let reader = await open();
  followed = [];
  for (let [rest, total] = ["", 0]; ; ) {
    byId("follow-state").textContent = counted(total, "message");
    const since = performance.now();
    const piece = await reader?.read().catch(() => null);
    if (piece && !piece.done) {
      const lines = (rest + piece.value).split("\n");
      rest = lines.pop() ?? "";
      total += lines.length;
      followed = [...followed, ...lines].slice(-FOLLOWED_MAX);
    } else if (performance.now() - since >= IDLE_MS) {
      [reader, rest] = [await open(), ""];
    } else {
      throw new Error("Following has stopped: the gateway has ended it, or the connection broke.");
    }
  }
}

async function toggleFollowing() {
  if (following) return following.abort();
  const { signal } = (following = new AbortController());
  const painter = setInterval(showFollowed, 300);
  try {
    await readFollowed(signal);
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    clearInterval(painter);
    following = null;
  }
}

export function stopFollowing() {
  startsNext = false;
  following?.abort();
}

/** Follows the filter that the address names, if it names one. @param {URLSearchParams} address */
export function enterMessages(address) {
  const filter = address.get("filter");
  if (filter === null) return;
  typedById("filter", HTMLInputElement).value = filter;
  startsNext = true;
}

/** @param {Record<string, string>} fields */
async function publish({ topic, qos, payload, retain }) {
  /** @type {Api.Published} */
  const { received } = await send("POST", ["publish"], { topic, qos, retain: Boolean(retain) }, { body: payload });
  if (retain) return done(`Published to ${topic}${payload ? ", and retained" : ". An empty message clears the retained one"}.`);
  return received === false ? warned(`Published to ${topic}, but no subscriber, queue, collection or uplink takes this topic.`) : done(`Published to ${topic}.`);
}

onSubmit("publish", publish);
// The form must stay free to stop what it has started.
onSubmit("follow", () => void attempt(toggleFollowing));
