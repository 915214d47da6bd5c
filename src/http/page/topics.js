// The topic tree, the list of retained messages, and the details of one topic.

import { done, warned } from "./action.js";
import { get, needingRole, roleButton, send } from "./api.js";
import { Details } from "./details.js";
import { button, byId, dim, element, onSubmit, opener, payloadText, pill, topicText, typedById, update } from "./dom.js";
import { bytes, count, counted, localTime, NONE, seconds, shortened, total } from "./format.js";
import { addressOf } from "./links.js";
import { ask } from "./question.js";
import { refresh, slowly } from "./refresh.js";
import { ageColumn, bytesColumn, countColumn, Figures, figuresOf, PAGE_ROWS, PagedTable, pageOf, position, textColumn } from "./table.js";

/** Characters of a name or a payload in a list. */
const PREVIEW_LENGTH_MAX = 120;
/** Deeper levels are not indented further, and do not open by themselves. */
const DEPTH_MAX = 8;
const SMALL_TOPICS_MAX = 20;

/** The levels that the user has opened or closed. @type {Map<string, boolean>} */
const expanded = new Map();
/** Where the page of a long level begins. @type {Map<string, number>} */
const offsets = new Map();
/** The page of each level that is open now. @type {Map<string, {offset: number, length: number, total: number}>} */
let pages = new Map();
/** The details of this topic open at the first refresh, which comes after the login. */
let addressedTopic = "";

const treeTable = new PagedTable("tree", "TopicNode", [], [
  { label: "topic", member: "name", kind: "text", format: (_, node) => levelCell(node) },
  { label: "last message", member: "last", kind: "text", format: (_, node) => messageCell(node) },
  countColumn("messages", "messages"),
  ageColumn("age", "last_at_ms"),
]);

/** @param {string} topic */
const depthOf = topic => Math.min(DEPTH_MAX, topic.split("/").length - 1);

/** @param {Api.TopicNode} node */
function levelCell({ name, topic, topics_below: below }) {
  const [page, text] = [pages.get(topic), name ? shortened(name, PREVIEW_LENGTH_MAX) : dim("(empty)")];
  const cell = element("div", { class: "level", style: `padding-left: ${depthOf(topic) + (below > 0 ? 0 : 1)}rem` });
  if (below === 0) cell.append(opener(`topic ${topic}`, () => openTopic(topic), text));
  else cell.append(button({ class: "link", "aria-label": `Level ${topic}`, "aria-expanded": String(Boolean(page)) }, () => expanded.set(topic, !page), text));
  if (page && page.total > PAGE_ROWS) {
    /** @param {string} label @param {string} sign @param {number} offset */
    const turn = (label, sign, offset) => {
      const isOutside = offset < 0 || offset >= page.total;
      return button({ "aria-label": `${label} page of ${topic}`, ...(isOutside ? { disabled: "" } : null) }, () => offsets.set(topic, offset), sign);
    };
    const turns = [turn("Previous", "‹", page.offset - PAGE_ROWS), turn("Next", "›", page.offset + PAGE_ROWS)];
    cell.append(element("span", { class: "pager" }, dim(position(page.offset, page.length, page.total)), ...turns));
  }
  return cell;
}

/** @param {Api.TopicNode} node */
function messageCell({ topic, topics_below: below, last, retained }) {
  if (!last) return dim(counted(below, "topic"));
  const payload = payloadText(last.payload, last, PREVIEW_LENGTH_MAX);
  const isOther = retained && (retained.payload_bytes !== last.payload_bytes || !retained.payload.startsWith(last.payload));
  const kept = isOther ? payloadText(retained.payload, retained, PREVIEW_LENGTH_MAX) : null;
  // The name of a topic with others below it opens the level, so its payload opens the topic.
  const shown = below > 0 ? opener(`topic ${topic}`, () => openTopic(topic), last.payload ? payload : "(empty)") : payload;
  return element("span", {}, shown, " ", retained && pill("good", "retained"), " ", kept);
}

/**
 * Appends `nodes` to `rows`, each followed by the page of its level if that is open. A level opens by itself if it has no
 * siblings, or if they have few topics together.
 * @param {Api.TopicNode[]} nodes @param {Api.TopicNode[]} rows @param {typeof pages} found
 */
async function unfold(nodes, rows, found) {
  const isSmall = nodes.length === 1 || total(nodes.map(node => node.topics_below)) <= SMALL_TOPICS_MAX;
  for (const node of nodes) {
    rows.push(node);
    const isOpen = expanded.get(node.topic) ?? (isSmall && depthOf(node.topic) < DEPTH_MAX);
    if (!isOpen || node.topics_below === 0) continue;
    const load = () => pageOf(["topics", "tree"], { parent: node.topic, search: treeTable.search }, offsets.get(node.topic) ?? 0);
    let page = await load();
    if (page.rows.length === 0 && offsets.delete(node.topic)) page = await load();
    found.set(node.topic, { offset: offsets.get(node.topic) ?? 0, length: page.rows.length, total: page.total });
    await unfold(page.rows, rows, found);
  }
}

export async function showTree() {
  if (addressedTopic) {
    openTopic(addressedTopic);
    addressedTopic = "";
    refresh();
  }
  const [rows, found] = [/** @type {Api.TopicNode[]} */ ([]), new Map()];
  await unfold(await treeTable.page(["topics", "tree"], {}), rows, found);
  pages = found;
  treeTable.show(rows, treeTable.search ? "Nothing matches the search." : "Nothing has been published since the start.");
  /** @type {Api.Overview} */
  const { topics, topics_left_out: leftOut } = await slowly("overview", () => get(["overview"]));
  byId("left-out").hidden = leftOut === 0;
  byId("left-out").textContent = `The gateway remembers ${count(topics)} topics. ${counted(leftOut, "message")} to further topics went unlisted.`;
}

const retainedTable = new PagedTable("retained-list", "RetainedMessage", [], [
  { label: "topic", member: "topic", kind: "text", format: topic => opener(`topic ${topic}`, () => openTopic(topic), topicText(topic)) },
  { label: "payload", member: "payload", kind: "text", format: (payload, message) => payloadText(payload, message, PREVIEW_LENGTH_MAX) },
  textColumn("client", "client_identifier"),
  bytesColumn("size", "payload_bytes"),
  ageColumn("age", "received_at_ms"),
  { label: "", member: "topic", kind: "number", format: topic => roleButton("operator", "Clear", topic, () => clearRetained(topic)) },
]);

export function showRetained() {
  needingRole("operator", typedById("clear-matching", HTMLButtonElement));
  return retainedTable.load(["retained"], {}, "No message is retained.");
}

/** @param {string} filter */
async function clearRetained(filter) {
  const { total: matching } = await pageOf(["retained"], { topic: filter }, 0);
  if (matching === 0) throw new Error(`No retained message matches ${filter}.`);
  ask(`Delete ${counted(matching, "retained message")} of ${filter}? This cannot be undone.`, ["Clear"], async () => {
    /** @type {Api.Cleared} */
    const { cleared, denied } = await send("DELETE", ["retained"], { topic: filter });
    const outcome = `Cleared ${counted(cleared, "retained message")}`;
    if (denied > 0) return warned(`${outcome}, and left ${count(denied)}: the access rules do not give you the right to publish there.`);
    return cleared > 0 ? done(`${outcome}.`) : warned("Nothing was cleared. No retained message matches any more.");
  });
}

onSubmit("clear", ({ filter }) => clearRetained(filter));

const topicDetails = new Details("topic", showTopic);
const [lastPayload, retainedPayload] = ["last-message", "retained-message"].map(id => byId(id).appendChild(element("p")));
const [lastFigures, retainedFigures] = ["last-message", "retained-message"].map(id => new Figures(id));
let openedTopic = "";

/** @param {string} topic */
function openTopic(topic) {
  openedTopic = topic;
  byId("no-message").hidden = byId("last-message").hidden = byId("retained-message").hidden = true;
  topicDetails.open(topic);
}

/** The address may name a topic, whose details then open. @param {URLSearchParams} address */
export function enterTree(address) {
  addressedTopic = address.get("name") ?? "";
}

/** @param {HTMLElement} place @param {Api.Topic | Api.RetainedMessage} message */
function showPayload(place, message) {
  const length = message.encoding ? (message.payload.length * 3) / 4 : new Blob([message.payload]).size;
  update(place, [payloadText(message.payload, message, Infinity), dim(length < message.payload_bytes ? " … (the beginning)" : "")]);
}

async function showTopic() {
  const topic = openedTopic;
  /** @type {[Api.Topic[], Api.RetainedMessage[]]} */
  const [lasts, retaineds] = await Promise.all([get(["topics"], { topic }), get(["retained"], { topic })]);
  if (topic !== openedTopic) return;
  const [last, retained] = [lasts.find(one => one.topic === topic), retaineds.find(one => one.topic === topic)];
  /** @param {string} view */
  const goTo = view => () => location.assign(addressOf(view, { filter: topic }));
  const hasDevice = await slowly(`device of ${topic}`, () => get(["devices", topic]).then(() => true, () => false));
  topicDetails.offer(
    hasDevice && button({ "aria-label": `Device of ${topic}` }, () => location.assign(addressOf("device", { name: topic })), "Device"),
    button({ "aria-label": `Follow ${topic}` }, goTo("messages"), "Follow"),
    roleButton("operator", "Trace", topic, goTo("trace")),
    retained && roleButton("operator", "Clear retained", topic, () => clearRetained(topic)),
  );
  byId("no-message").hidden = Boolean(last ?? retained);
  byId("last-message").hidden = !last;
  byId("retained-message").hidden = !retained;
  if (last) {
    const figure = figuresOf("Topic", last);
    showPayload(lastPayload, last);
    lastFigures.show([figure("received", "received_at_ms", localTime), figure("size", "payload_bytes", bytes), figure("QoS", "qos", count), figure("messages", "messages", count)]);
  }
  if (retained) {
    const figure = figuresOf("RetainedMessage", retained);
    showPayload(retainedPayload, retained);
    retainedFigures.show([
      figure("received", "received_at_ms", localTime),
      figure("size", "payload_bytes", bytes),
      figure("client", "client_identifier", name => name ?? NONE),
      figure("user", "user_name", name => name ?? NONE),
      figure("expires in", "expires_in_s", seconds),
    ]);
  }
}
