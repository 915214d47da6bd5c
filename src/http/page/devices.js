// The list of devices with their verdicts, the worst first.

import { button, byId, dim, element, pill, update } from "./dom.js";
import { age, count, NONE, shortened, total, withoutOverrides, words } from "./format.js";
import { addressOf, deviceLink } from "./links.js";
import { slowly } from "./refresh.js";
import { choice, PagedTable } from "./table.js";
import { valueText } from "./tile.js";

/** @import { Column } from "./table.js" */

const CAUSE_LENGTH_MAX = 200;

/** @param {Api.Device} device */
export const verdictPill = ({ verdict, fault }) => (verdict === "unknown" ? dim(verdict) : pill(fault ? "bad" : verdict === "ok" ? "good" : "warn", words(verdict)));

/** @param {Api.TileValue | null} value */
export const valueWithUnit = value => (value ? `${valueText(value)} ${value.word ? "" : (value.unit ?? "")}`.trim() : NONE);

/** @type {Column<Api.Device>[]} */
export const DEVICE_COLUMNS = [
  { label: "device", member: "name", kind: "text", format: (name, { point }) => element("span", {}, deviceLink(name), point && point !== name ? dim(` ${point}`) : null) },
  { label: "verdict", member: "verdict", kind: "word", format: (_, device) => verdictPill(device) },
  { label: "value", member: "value", kind: "number", format: valueWithUnit },
  { label: "age", member: "last_at_ms", kind: "number", format: (time, { value }) => age(value?.time_ms ?? time) },
  { label: "cause", member: "cause", kind: "text", format: (cause, { verdict }) => (verdict === "ok" ? null : shortened(withoutOverrides(cause), CAUSE_LENGTH_MAX)) },
];

const order = choice("Order", { worst: "worst first", name: "by name" });
const deviceTable = new PagedTable("device-list", "Device", [order], DEVICE_COLUMNS);

let chosenVerdict = "";

/** @param {URLSearchParams} address */
export function enterDevices(address) {
  const verdict = address.get("verdict") ?? "";
  if (verdict !== chosenVerdict) deviceTable.search = "";
  chosenVerdict = verdict;
}

/** A button for each verdict that some device has, which also filters the list. @param {Api.Devices} answer */
function verdictButtons({ counts, faults }) {
  const { ok, ...others } = counts;
  const offered = Object.entries({ fault: faults, ...others, ok }).filter(([, devices]) => devices > 0);
  if (chosenVerdict && !offered.some(([verdict]) => verdict === chosenVerdict)) offered.push([chosenVerdict, 0]);
  return offered.map(([verdict, devices]) => {
    const toggle = () => {
      chosenVerdict = verdict === chosenVerdict ? "" : verdict;
      history.replaceState(null, "", addressOf("devices", chosenVerdict ? { verdict } : {}));
      deviceTable.rewind();
    };
    return button({ class: "chip tick", "aria-pressed": String(verdict === chosenVerdict) }, toggle, `${count(devices)} ${verdict === "fault" ? "with a fault" : words(verdict)}`);
  });
}

export async function showDevices() {
  const query = { order: order.value, ...(chosenVerdict ? { verdict: chosenVerdict } : null) };
  const rows = await slowly("devices", () => deviceTable.page(["devices"], query));
  /** @type {Api.Devices} */
  const answer = deviceTable.answer;
  const whenNone = total(answer.counts) > 0 ? "No device has this verdict." : "No device that you may see has sent anything yet. The command gatewayd device add NAME makes a login for one.";
  deviceTable.show(rows, deviceTable.search ? "Nothing matches the search." : whenNone);
  update(byId("device-verdicts"), verdictButtons(answer));
  byId("devices-note").hidden = !answer.refusals_hidden;
}
