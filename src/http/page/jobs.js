// The jobs that several views offer. Those that destroy something ask first.

import { done } from "./action.js";
import { request, send } from "./api.js";
import { closeDetails } from "./details.js";
import { labelledInput } from "./dom.js";
import { counted } from "./format.js";
import { ask } from "./question.js";

/** Without a queue, acknowledges the losses of all. @param {string[]} queues */
export async function acknowledgeLosses(...queues) {
  const selections = queues.length > 0 ? queues.map(queue => ({ queue })) : [{}];
  /** @type {Api.Acknowledged[]} */
  const answers = await Promise.all(selections.map(selection => send("POST", ["losses", "ack"], selection)));
  const acknowledged = answers.reduce((sum, answer) => sum + answer.acknowledged, 0);
  return done(`Acknowledged the loss of ${counted(acknowledged, "message")}.`);
}

/** @param {string} kind @param {string} name */
export function purge(kind, name) {
  ask(`Delete all ready messages of ${kind} ${name}? This cannot be undone.`, ["Purge"], async () => {
    /** @type {Api.Purged} */
    const { purged } = await send("DELETE", ["queues", name, "messages"], { kind });
    return done(`Purged ${counted(purged, "message")}.`);
  });
}

/** @param {string} name of a queue @param {number} [sequence] of one message; all if absent */
export function move(name, sequence) {
  ask(`Move ${sequence ? "this message" : "all ready messages"} out of ${name}?`, ["Move"], async ({ to }) => {
    // A large move takes longer than other requests may.
    const answer = await request(["queues", name, "move"], { ...(to ? { to } : {}), ...(sequence ? { sequence } : {}) }, { method: "POST", signal: null });
    /** @type {Api.Moved} */
    const { moved } = await answer.json();
    return done(`Moved ${counted(moved, "message")}.`);
  }, labelledInput("To the queue", { name: "to", placeholder: "its original queue" }));
}

/** @param {string} name */
export function removeSession(name) {
  ask(`Remove the session ${name} with its subscriptions and messages? This cannot be undone.`, ["Remove"], async () => {
    /** @type {Api.SessionRemoved} */
    const { discarded } = await send("DELETE", ["sessions", name]);
    return done(`Removed the session ${name} with ${counted(discarded, "message")}.`);
  });
}

/** @param {Api.Client} client */
export function kick({ client_identifier: name, peer, connection }) {
  ask(`Disconnect ${name} at ${peer}? A persistent session stays, and the client may reconnect.`, ["Kick"], async () => {
    await send("DELETE", ["clients", String(connection)], { by: "connection" });
    return done(`Disconnected ${name || peer}.`);
  });
}

/** @param {string} id */
export async function acknowledgeSite(id) {
  await send("POST", ["sites", id, "ack"]);
  return done(`Acknowledged the losses of ${id}.`);
}

/** @param {string} id */
export function forgetSite(id) {
  ask(`Forget the site ${id}? Its silence will page nobody. Its readings stay, and its next report lists it again.`, ["Forget"], async () => {
    await send("DELETE", ["sites", id]);
    closeDetails();
    return done(`Forgot the site ${id}.`);
  });
}
