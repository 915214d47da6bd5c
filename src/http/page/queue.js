// The details of a client or a queue. An MQTT client has a session, which is a queue, so one dialog shows whichever parts exist.

import { findRow, get, meaning, roleButton } from "./api.js";
import { Chart } from "./chart.js";
import { Details } from "./details.js";
import { byId, dim, element, opener, pill, swatch, update } from "./dom.js";
import { bytes, count, duration, localTime, NONE, now, SECOND, seconds, shortened, words } from "./format.js";
import { kick, move, purge, removeSession } from "./jobs.js";
import {
  bytesColumn, countColumn, Figures, figuresOf, flagColumn, momentColumn, PagedTable, payloadColumn, Table, textColumn, topicColumn,
} from "./table.js";

/** @import { Column, Figure } from "./table.js" */

/**
 * `kind` is that of a queue, or `client` for a client without a session. `connection` tells clients of one name apart.
 * @typedef {{kind: string, name: string, connection?: number}} Subject
 */

const PEEKED_MAX = 20;

/** @param {Record<string, unknown>} values */
const pairs = values =>
  shortened(Object.entries(values).map(([name, value]) => `${name}=${typeof value === "string" ? value : JSON.stringify(value)}`).join(", "), 2000);

/** @param {string[]} texts */
const stacked = (...texts) => element("span", {}, ...texts.map(text => element("div", {}, text)));

/** @param {string} name */
export const exchangeName = name => name || dim("default");

/** @param {string} state of a queue */
export const queuePill = state => (state === "ok" ? dim(state) : pill(state === "dropping" ? "bad" : "warn", state));

/** @param {string} kind @param {string} name */
export const queueLink = (kind, name) => opener(`${kind} ${name}`, () => openQueue(kind, name), name);

/** @type {Column<Api.Subscription>[]} */
export const SUBSCRIPTION_COLUMNS = [
  topicColumn("filter", "filter"),
  countColumn("QoS", "qos"),
  flagColumn("no local", "no_local"),
  flagColumn("retain as published", "retain_as_published"),
];

/** @type {Column<Api.Binding>[]} */
export const BINDING_COLUMNS = [
  { label: "from", member: "exchange", kind: "text", format: exchangeName },
  { label: "to", member: "destination", kind: "text", format: (name, { destination_kind: kind }) => (kind === "queue" ? queueLink(kind, name) : `exchange ${name}`) },
  textColumn("key", "key"),
  { label: "headers", member: "headers", kind: "text", format: headers => headers.join(", ") || null },
];

const queueDetails = new Details("queue", showSubject);
const FIGURES = new Map(["its-connection", "its-session", "its-queue", "its-disconnect"].map(id => [id, new Figures(id)]));
const subscriptionTable = new PagedTable("its-subscriptions", "Subscription", [], SUBSCRIPTION_COLUMNS);
const bindingTable = new PagedTable("its-bindings", "Binding", [], BINDING_COLUMNS.filter(column => column.label !== "to"));
const queueChart = new Chart("queue-chart");
const peekTable = new Table("peeked", "QueuedMessage", [
  topicColumn("topic", "address"),
  payloadColumn,
  bytesColumn("size", "payload_bytes"),
  countColumn("QoS", "assurance"),
  flagColumn("unacked", "in_flight"),
  momentColumn("received", "received_at_ms"),
  { label: "dead letter", member: "reason", kind: "word", format: (reason, { original_queue: queue }) => reason && stacked(reason, `in ${shortened(queue ?? "", 40)}`) },
  { label: "properties, headers", member: "properties", kind: "text", format: (properties, { headers }) => stacked(pairs(properties), pairs(headers)) },
  { label: "", member: "sequence", kind: "word", format: (sequence, message) => (sequence && !message.in_flight && moveButton(`message ${sequence}`, sequence)) || null },
]);

/** @type {Subject} */
let subject = { kind: "queue", name: "" };

/** @param {string} kind @param {string} name @param {number} [connection] */
export function openQueue(kind, name, connection) {
  subject = { kind, name, connection };
  for (const id of [...FIGURES.keys(), "its-subscriptions", "its-bindings", "its-history", "peeked"]) byId(id).hidden = true;
  subscriptionTable.reset();
  bindingTable.reset();
  queueDetails.open(`${kind} ${name}`);
}

/** @param {string} protocol @param {string} name @param {number} [connection] */
export const openClient = (protocol, name, connection) => openQueue(/^mqtt/iu.test(protocol) ? "session" : "client", name, connection);

/** @template Part @param {string} id @param {Part | undefined} part @param {(part: Part) => Figure[]} figures */
function showPart(id, part, figures) {
  byId(id).hidden = !part;
  if (part) FIGURES.get(id)?.show(figures(part));
}

/** @param {Api.Client} client */
function connectionFigures(client) {
  const figure = figuresOf("Client", client);
  return [
    figure("protocol", "protocol_version", String),
    figure("address", "peer", String),
    figure("user", "user_name", name => name ?? dim("anonymous")),
    figure("since", "connected_at_ms", localTime),
    figure("in/s", "in_per_s", count),
    figure("out/s", "out_per_s", count),
    figure("properties", "user_properties", properties => properties.join(", ") || NONE),
  ];
}

/** @param {Api.Session} session */
function sessionFigures(session) {
  const figure = figuresOf("Session", session);
  return [
    figure("client", "connected", connected => (connected ? pill("good", "online") : pill("warn", "offline"))),
    figure("user", "user_name", name => name ?? dim("anonymous")),
    figure("persistent", "persistent", persistent => (persistent ? "yes" : "no")),
    figure("offline for", "offline_ms", duration),
    figure("expires in", "expires_in_s", seconds),
  ];
}

/** @param {Api.QueueConsumer} consumer */
function consumerLine({ client_identifier: client, user_name: user, peer, protocol, in_flight: held, held_ms: heldMs }) {
  const name = shortened([client, user, peer ?? protocol].filter(Boolean).join(", "), 200);
  return held > 0 ? `${name}: ${count(held)} unacked for ${duration(heldMs)}` : name;
}

/** @param {Api.Queue} queue */
function queueFigures(queue) {
  const figure = figuresOf("Queue", queue);
  return [
    figure("state", "state", queuePill),
    figure("ready", "ready", count),
    figure("unacked", "in_flight", count),
    figure("size", "bytes", bytes),
    figure("fill", "fill_percent", percent => `${percent} %`),
    figure("oldest", "oldest_ms", duration),
    figure("consumers", "consumers", count),
    figure("taken by", "consumer_clients", clients => (clients.length > 0 ? stacked(...clients.map(consumerLine)) : NONE)),
    figure("last ack", "last_acknowledged_at_ms", time => (time === null ? NONE : localTime(time))),
    figure("when full", "overflow", words),
    figure("dropped", "dropped", count),
  ];
}

/** @param {Api.Disconnect} disconnect */
function disconnectFigures(disconnect) {
  const figure = figuresOf("Disconnect", disconnect);
  return [figure("why", "why", String), figure("when", "ended_at_ms", localTime), figure("after", "lasted_ms", duration), figure("address", "peer", String)];
}

/** Asks for all parts of a subject. Any of them may be gone. @param {Subject} wanted */
async function partsOf({ kind, name, connection }) {
  const isClient = kind === "session" || kind === "client";
  const search = { search: name, order: "name" };
  /** @param {Api.Client} one */
  const isItsClient = one => (kind === "session" ? one.client_identifier === name && /^mqtt/iu.test(one.protocol) : one.connection === connection);
  const [client, session, queue, disconnects] = await Promise.all([
    isClient ? findRow(["clients"], search, isItsClient) : undefined,
    kind === "session" ? findRow(["sessions"], search, (/** @type {Api.Session} */ one) => one.client_identifier === name) : undefined,
    kind === "client" ? undefined : findRow(["queues"], { ...search, kind }, (/** @type {Api.Queue} */ one) => one.name === name),
    /** @type {Promise<Api.Disconnect[]> | []} */ (isClient && name ? get(["disconnects"], { client: name }) : []),
  ]);
  return { client, session, queue, disconnect: disconnects.at(0) };
}

/** @param {Subject} wanted */
async function peek({ kind, name }) {
  peekTable.show(await get(["queues", name, "messages"], { kind, limit: PEEKED_MAX }), "No messages to show.");
  byId("peeked").hidden = false;
  byId("peeked").scrollIntoView({ block: "nearest" });
}

/** Only a queue's messages can be moved. @param {string} object @param {number} [sequence] */
function moveButton(object, sequence) {
  const shown = subject;
  // A move that fails may have moved some.
  const action = () => move(shown.name, sequence).finally(() => byId("peeked").hidden || peek(shown));
  return shown.kind === "queue" ? roleButton("operator", "Move", object, action) : undefined;
}

/** @param {Subject} wanted */
async function showHistory({ kind, name }) {
  /** @type {Api.QueueMinute[]} */
  const minutes = await get(["queues", name, "history"], { kind });
  const members = /** @type {const} */ ([["queued", "messages"], ["in/min", "entered"], ["out/min", "left"]]);
  const lines = members.map(([label, member]) =>
    ({ label, isState: false, points: minutes.map(minute => ({ time: minute.start_at_ms, value: minute[member] })) }));
  update(byId("queue-legend"), members.map(([label, member], at) => element("span", { title: meaning("QueueMinute", member) }, swatch(at), label)));
  queueChart.show(lines, { from: Math.min(minutes[0].start_at_ms, now() - SECOND), to: now() });
}

async function showSubject() {
  const shown = subject;
  const { kind, name } = shown;
  const { client, session, queue, disconnect } = await partsOf(shown);
  if (shown !== subject) return;
  const purgeShown = async () => {
    await purge(kind, name);
    if (!byId("peeked").hidden) await peek(shown);
  };
  const isSpool = kind === "queue" && name.startsWith("amq.uplink.");
  queueDetails.offer(
    queue && roleButton("operator", "Peek", name, () => peek(shown)),
    queue && moveButton(name),
    queue && !isSpool && roleButton("operator", "Purge", name, purgeShown),
    session && roleButton("operator", "Remove session", name, () => removeSession(name)),
    client && roleButton("operator", "Kick", name || client.peer, () => kick(client)),
  );
  showPart("its-connection", client, connectionFigures);
  showPart("its-session", session, sessionFigures);
  showPart("its-queue", queue, queueFigures);
  showPart("its-disconnect", disconnect, disconnectFigures);
  byId("its-subscriptions").hidden = !session;
  byId("its-bindings").hidden = !queue || kind === "session" || kind === "collection";
  byId("its-history").hidden = !queue;
  if (!client && !queue && !disconnect) throw new Error(`The ${kind} ${name} is gone.`);
  if (session) await subscriptionTable.load(["subscriptions"], { client: name }, "It has no subscriptions.", "operator");
  if (!byId("its-bindings").hidden) await bindingTable.load(["bindings"], { queue: name }, "Only its name leads to it.", "operator");
  if (queue) await showHistory(shown);
}
