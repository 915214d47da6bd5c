// The dialog that records that another sensor has taken the place of a tile's, or that its meter was changed.

import { done, warned } from "./action.js";
import { send } from "./api.js";
import { forgetTiles } from "./charted.js";
import { closeDetails, Details } from "./details.js";
import { button, dim, element, onSubmit, topicText, typedById } from "./dom.js";
import { isoTime, localTime, NONE, sensorText } from "./format.js";
import { fieldKey } from "./limits.js";
import { ask } from "./question.js";
import { ageColumn, PagedTable } from "./table.js";
import { valueText } from "./tile.js";
import { parseLocalTime } from "./zone.js";

const timeInput = typedById("replaced-at", HTMLInputElement);
const dialog = new Details("replacement", showCandidates);
const candidateTable = new PagedTable("replacement-choices", "Tile", [], [
  { label: "sensor", member: "topic", kind: "text", format: (_, tile) => element("div", {}, topicText(sensorText(tile)), " ", dim(tile.named ? tile.name : "")) },
  { label: "value", member: "main", kind: "number", format: main => (main ? valueText(main) : NONE) },
  ageColumn("first seen", "first_at_ms"),
  ageColumn("age", "last_at_ms"),
  { label: "", member: "id", kind: "number", format: (_, tile) => button({ "aria-label": `Use ${sensorText(tile)}` }, () => replaceWith(tile), "Use") },
]);

/** The tile whose sensor goes. @type {Api.Tile} */
let replaced;

const enteredTime = () => (timeInput.value ? { at: isoTime(parseLocalTime(timeInput.value)) } : null);

async function showCandidates() {
  const tiles = await candidateTable.page(["tiles"], { collection: replaced.collection, order: "newest", hidden: true, lines: false });
  const others = tiles.filter(tile => !tile.point && sensorText(tile) !== sensorText(replaced));
  candidateTable.show(others.toSorted((a, b) => b.first_at_ms - a.first_at_ms), "No other sensor was found. A new one appears here with its first reading.");
}

/** @param {Api.Tile} successor */
function replaceWith(successor) {
  const inUse = successor.named ? ` The new sensor is now in use as ${successor.name}.` : "";
  ask(`Replace ${sensorText(replaced)} with ${sensorText(successor)} as the sensor of ${replaced.name}?${inUse}`, ["Replace"], async () => {
    /** @type {Api.CaptionSet} */
    const { warning } = await send("POST", ["tiles", replaced.id, "replace"], { with: successor.id, ...enteredTime() });
    forgetTiles();
    closeDetails();
    return done(`${replaced.name} now reads ${sensorText(successor)}.`, warning);
  });
}

onSubmit("meter-change", () => {
  if (!timeInput.value) {
    timeInput.focus();
    return warned("Enter when the new meter began: after the old one's last reading, and no later than its own first.");
  }
  return ask(`Record that ${replaced.name} has a new meter from ${timeInput.value.replace("T", " ")} on?`, ["Record"], async () => {
    await send("POST", ["tiles", replaced.id, "replace"], { same_series: true, ...enteredTime() });
    forgetTiles();
    closeDetails();
    return done(`The meter change of ${replaced.name} is recorded.`);
  });
});

/** @param {Api.Tile} tile @param {number} time @param {HTMLElement} line tells of the change in the open form, which stays as it is */
function undoMeterChange({ id, name }, time, line) {
  ask(`Undo the meter change of ${name} at ${localTime(time)}? The step between the totals then counts as consumption.`, ["Undo"], async () => {
    await send("POST", ["tiles", id, "replace"], { same_series: true, undo: true, at: isoTime(time) });
    forgetTiles();
    line.remove();
    return done(`The meter change of ${name} is undone.`);
  });
}

/** A line for each meter change of a tile. @param {Api.Tile} tile @param {Api.Caption[]} captions those that apply to it */
export function meterChanges(tile, captions) {
  const own = tile.point && tile.main ? fieldKey(tile.main.field) : null;
  const all = captions.flatMap(({ declared, meter_changes: changes = [] }) => changes.map(change => ({ ...change, declared })));
  return all.filter(({ field }) => field === own || field === null).map(({ at_ms: time, field, by, declared }) => {
    const line = element("div", {}, `A new meter began at ${localTime(time)}${by ? ` (recorded by ${by})` : ""}. `);
    if (declared || field !== own) line.append(declared ? "That is in the configuration." : "That is for the whole device.");
    else line.append(button({ class: "link", "aria-label": `Undo the meter change at ${localTime(time)}` }, () => undoMeterChange(tile, time, line), "Undo"));
    return line;
  });
}

/** @param {Api.Tile} tile */
export function openReplacement(tile) {
  replaced = tile;
  timeInput.value = "";
  candidateTable.reset();
  dialog.open(`Replace the sensor of ${tile.name}`);
}
