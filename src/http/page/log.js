// The last lines of the gateway's log, the newest first.

import { attempt } from "./action.js";
import { get, hasRole } from "./api.js";
import { byId, element, typedById, update } from "./dom.js";
import { localTime, withoutOverrides } from "./format.js";
import { slowly } from "./refresh.js";

const search = typedById("log-search", HTMLInputElement);
const level = typedById("log-level", HTMLSelectElement);
/** @type {Record<string, string | undefined>} */
const TONES = { WARN: "warn", ERROR: "bad" };

/** @type {string[]} */
let lines = [];

/** @param {string} line */
function parsed(line) {
  const [, time, severity, text] = /^(\d{4}-\S+Z) +([A-Z]+) (.*)$/su.exec(line) ?? [line, "", "", line];
  return { time: time && localTime(Date.parse(time)), severity, text: withoutOverrides(text) };
}

function showLines() {
  const wanted = search.value.toLowerCase().split(/\s+/u);
  const entries = lines.filter(line => wanted.every(word => line.toLowerCase().includes(word))).map(parsed).filter(({ severity }) => !level.value || TONES[severity]);
  update(byId("log-lines"), entries.toReversed().map(({ time, severity, text }) =>
    element("li", { class: TONES[severity] ?? "" }, element("span", { class: "dim" }, time), " ", element("b", {}, severity), " ", element("span", {}, text))));
  byId("log-state").textContent = !hasRole("admin") ? "Needs the role admin." : entries.length > 0 ? "" : lines.length > 0 ? "No line matches." : "The log is empty.";
}

export async function showLog() {
  byId("log-controls").hidden = !hasRole("admin");
  // A refresh would move the lines under the text that the user is selecting.
  const selection = getSelection();
  if (selection?.type === "Range" && byId("log-lines").contains(selection.anchorNode)) return;
  lines = hasRole("admin") ? await slowly("log", () => get(["log"])) : [];
  showLines();
}

search.oninput = level.oninput = showLines;
byId("log-refresh").onclick = () => attempt(() => getSelection()?.removeAllRanges());
