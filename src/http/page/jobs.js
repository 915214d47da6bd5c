// The jobs that several views offer. Those that destroy something ask first.

import { request, send } from "./api.js";
import { closeDetails } from "./details.js";
import { confirmed, labelledInput, notify, picked } from "./dom.js";
import { counted } from "./format.js";

/** Without a queue, acknowledges the losses of all. @param {string[]} queues */
export async function acknowledgeLosses(...queues) {
  const selections = queues.length > 0 ? queues.map(queue => ({ queue })) : [{}];
  /** @type {Api.Acknowledged[]} */
  const answers = await Promise.all(selections.map(selection => send("POST", ["losses", "ack"], selection)));
  const acknowledged = answers.reduce((sum, answer) => sum + answer.acknowledged, 0);
  notify(`Acknowledged the loss of ${counted(acknowledged, "message")}.`);
}

/** @param {string} kind @param {string} name */
export async function purge(kind, name) {
  if (!(await confirmed(`Delete all ready messages of ${kind} ${name}? This cannot be undone.`, "Purge"))) return;
  /** @type {Api.Purged} */
  const { purged } = await send("DELETE", ["queues", name, "messages"], { kind });
  notify(`Purged ${counted(purged, "message")}.`);
}

/** @param {string} name of a queue @param {number} [sequence] of one message; all if absent */
export async function move(name, sequence) {
  const target = labelledInput("To the queue", { placeholder: "its original queue" });
  if (!(await picked(`Move ${sequence ? "this message" : "all ready messages"} out of ${name}?`, ["Move"], target))) return;
  const to = target.querySelector("input")?.value;
  // A large move takes longer than other requests may.
  const answer = await request(["queues", name, "move"], { ...(to ? { to } : {}), ...(sequence ? { sequence } : {}) }, { method: "POST", signal: null });
  /** @type {Api.Moved} */
  const { moved } = await answer.json();
  notify(`Moved ${counted(moved, "message")}.`);
}

/** @param {string} name */
export async function removeSession(name) {
  if (!(await confirmed(`Remove the session ${name} with its subscriptions and messages? This cannot be undone.`, "Remove"))) return;
  /** @type {Api.SessionRemoved} */
  const { discarded } = await send("DELETE", ["sessions", name]);
  notify(`Removed the session ${name} with ${counted(discarded, "message")}.`);
}

/** @param {Api.Client} client */
export async function kick({ client_identifier: name, peer, connection }) {
  if (!(await confirmed(`Disconnect ${name} at ${peer}? A persistent session stays, and the client may reconnect.`, "Kick"))) return;
  await send("DELETE", ["clients", String(connection)], { by: "connection" });
  notify(`Disconnected ${name || peer}.`);
}

/** @param {string} id */
export async function acknowledgeSite(id) {
  await send("POST", ["sites", id, "ack"]);
  notify(`Acknowledged the losses of ${id}.`);
}

/** @param {string} id */
export async function forgetSite(id) {
  if (!(await confirmed(`Forget the site ${id}? Its silence will page nobody. Its readings stay, and its next report lists it again.`, "Forget"))) return;
  await send("DELETE", ["sites", id]);
  closeDetails();
  notify(`Forgot the site ${id}.`);
}
