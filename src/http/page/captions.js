// Captions: the list of them, and the form that gives one series or a pattern its name, group, units and limits.

import { done, warned } from "./action.js";
import { get, hasRole, roleButton, send } from "./api.js";
import { forgetTiles } from "./charted.js";
import { closeDetails, Details } from "./details.js";
import { button, byId, dim, element, fieldsOf, labelledInput, onSubmit, save, topicText, typedById, update } from "./dom.js";
import { count, isoTime, localTime, NONE, numberOf, sensorText, tagsParameter, tagsText } from "./format.js";
import { LIMIT_KEYS, limitInputs, limitsText, openGroupLimits } from "./limits.js";
import { ask, closeQuestion } from "./question.js";
import { openRecord } from "./record.js";
import { meterChanges, openReplacement } from "./replacement.js";
import { PagedTable, textColumn } from "./table.js";
import { parseLocalTime } from "./zone.js";

/** A field in the form. That of a pattern has no value. @typedef {{field: string, name?: string | null, counter?: boolean | null, amount?: boolean | null, point?: string | null, line?: Api.Tile["line"]} & Partial<Omit<Api.TileValue, "name" | "counter">>} FieldRow */

/** The inputs of a field that are sent as they are, but for its limits. */
const FIELD_KEYS = ["field_name", "unit", "decimals", "states", "calibration", "point", "stands_for"];
/** The settings behind each choice of a field's kind. @type {Record<string, Record<string, string>>} */
const KINDS = {
  Automatic: { counter: "", amount: "" },
  Gauge: { counter: "no", amount: "no" },
  Counter: { counter: "yes", amount: "" },
  Amount: { counter: "", amount: "yes" },
};

const form = typedById("caption-form", HTMLFormElement);
const dialog = new Details("caption", () => {});
const captionTable = new PagedTable("caption-list", "Caption", [], [
  { label: "topic", member: "topic", kind: "text", format: (_, caption) => subject(caption) },
  textColumn("name", "name"),
  textColumn("group", "group"),
  { label: "fields", member: "fields", kind: "text", format: (_, caption) => fieldsText(caption) },
  { label: "", member: "declared", kind: "text", format: (_, caption) => actions(caption) },
]);

/** The tile that the form is about, or null for a pattern. @type {string | null} */
let tileId = null;
/** What the form held when it was opened. Only changes are sent, so that the rest goes on following its pattern. @type {Record<string, string>} */
let opened = {};

/** @param {Api.Caption} caption */
function subject({ topic, tags, in_group: group }) {
  return group ? `all of ${group}${topic === "#" ? "" : ` on ${topic}`}` : element("div", {}, topicText(topic), element("div", { class: "dim" }, tagsText(tags)));
}

/** @param {Api.Caption} caption */
function fieldsText({ fields, hidden, exempt, replaces = [] }) {
  const described = Object.entries(fields).map(([field, { name, point, unit, limits, stands_for: other }]) =>
    [field, (point ?? name) && `as ${point ?? name}`, unit && `in ${unit}`, other && `for ${other}`, limits && `(${limitsText(limits)})`].filter(Boolean).join(" "));
  return [...described, ...replaces.slice(-1).map(old => `replaces ${sensorText(old)}`), ...(hidden ? ["no tile"] : []), ...(exempt ? ["exempt"] : [])].join(", ") || NONE;
}

/** @param {Api.Caption} caption */
function actions(caption) {
  const { topic, declared, in_group: group } = caption;
  return element("div", { class: "controls" },
    roleButton("operator", "Edit", group ?? topic, () => (group ? openGroupLimits(group, topic) : openPattern(caption))),
    declared ? dim("from the configuration") : roleButton("operator", "Remove", group ?? topic, () => remove(caption)));
}

/** @param {Api.Caption} caption */
function remove({ topic, tags, in_group: group, replaces = [], meter_changes: changed = [] }) {
  const records = replaces.length + changed.length > 0 ? ", and its changes of sensor and meter" : "";
  const what = group ? `the limits for ${group}` : `all that was set for ${topic}, including its limits and offsets${records}`;
  ask(`Remove ${what}? The readings stay.`, ["Remove"], async () => {
    /** @type {Api.CaptionsRemoved} */
    const { removed } = await send("DELETE", ["captions"], { topic, ...tagsParameter(tags), ...(group ? { in_group: group } : null) });
    forgetTiles();
    return removed > 0 ? done(`Removed the settings of ${group ?? topic}.`) : warned("Those settings were gone already.");
  });
}

/** @param {string} name */
const control = name => /** @type {HTMLInputElement} */ (form.elements.namedItem(name));

/** The limits, calibration, state words and own tile of a field, as far as they suit its value. @param {FieldRow} row @param {number} at @param {boolean} offersTile */
function pointInputs(row, at, offersTile) {
  const { value, limits, own_limits: ownLimits, offset, states = {}, point, stands_for: standsFor } = row;
  const isNumber = value === undefined || numberOf(value) !== null;
  /** @type {HTMLElement[]} */
  const inputs = limitInputs(ownLimits, limits, ` ${at}`, [row]);

  // An offset belongs to one sensor, so the form of a pattern has none.
  if (isNumber && tileId !== null) {
    inputs.push(
      labelledInput("Calibration offset", { name: `calibration ${at}`, value: String(offset ?? ""), type: "number", step: "any", title: "Added to each reading" }),
      labelledInput("Offset since (default: now)", { name: `calibrated_at ${at}`, type: "datetime-local" }));
  }

  const words = Object.entries(states).map(pair => pair.join("=").replaceAll(",", "\\,")).join(", ");
  const example = typeof value === "boolean" ? "true=closed, false=open" : isNumber ? "0=off, 1=on" : "ON=running, OFF=stopped";
  inputs.push(labelledInput("State words", { name: `states ${at}`, value: words, placeholder: `e.g. ${example}` }));
  if (offersTile) inputs.push(labelledInput("Own tile, named", { name: `point ${at}`, value: point ?? "", maxlength: "80", autocapitalize: "on" }));
  if (standsFor || tileId === null) inputs.push(labelledInput("Stands for the field", { name: `stands_for ${at}`, value: standsFor ?? "", title: "It takes the limits of that field" }));
  return inputs;
}

/** A guessed counter is "Automatic", so that choosing "Counter" declares it. @param {FieldRow} row */
function chosenKind({ kind, counter, amount, guessed }) {
  if (guessed || kind === "state") return "Automatic";
  if (counter || kind === "counter") return "Counter";
  if (amount || kind === "amount") return "Amount";
  return counter === false ? "Gauge" : "Automatic";
}

/** @param {FieldRow} row @param {number} at */
function kindChoice(row, at) {
  const title = "A gauge is a level, a counter is a meter's running total, and an amount is what was used since the reading before";
  const options = Object.keys(KINDS).map(name => element("option", name === chosenKind(row) ? { selected: "" } : {}, name));
  return element("label", {}, dim("Kind"), element("select", { name: `kind ${at}`, "aria-label": "Kind", title }, ...options));
}

/** @param {FieldRow} row @param {string | null} main @param {boolean} isPoint the form is about this field's own tile */
function addFieldRow(row, main, isPoint = false) {
  const { field, name, unit, decimals, limits } = row;
  const at = byId("caption-fields").childElementCount;
  /** @param {string} label @param {string} key @param {Record<string, string>} attributes */
  const input = (label, key, attributes) => labelledInput(label, { name: `${key} ${at}`, ...attributes });
  const onTile = element("input", { type: "radio", name: "main", value: String(at), ...(field === main ? { checked: "" } : null) });
  byId("caption-fields").append(element("fieldset", { "aria-label": `Field ${field || at + 1}` },
    input("Field", "field", { value: field, ...(field ? { readonly: "", tabindex: "-1" } : { placeholder: "value" }) }),
    input("Shown as", "field_name", { value: name === field ? "" : (name ?? ""), maxlength: "80" }),
    input("Unit", "unit", { value: unit ?? "", maxlength: "16", list: "units" }),
    input("Decimals", "decimals", { value: String(decimals ?? ""), type: "number", min: "0", max: "9" }),
    kindChoice(row, at),
    isPoint ? null : element("label", {}, dim("On the tile"), onTile),
    element("details", field === main ? { open: "" } : {},
      element("summary", {}, limits ? `Limits and more: ${limitsText(limits, row)}` : "Limits and more"),
      element("div", { class: "point-inputs" }, ...pointInputs(row, at, tileId === null ? Boolean(row.point) : !isPoint)))));

  // Words make a state of a value without a unit. Those of a gauge would only be for its error codes.
  control(`states ${at}`).oninput = () => {
    if (control(`kind ${at}`).value === "Gauge" && !control(`unit ${at}`).value) control(`kind ${at}`).value = "Automatic";
  };
}

const addEmptyRow = () => addFieldRow({ field: "" }, null);

/** @param {string} title @param {Record<string, string>} texts @param {Record<string, boolean | null>} ticks null if it is not offered @param {HTMLButtonElement[]} offers */
async function openForm(title, texts, ticks, ...offers) {
  for (const [name, text] of Object.entries(texts)) control(name).value = text;
  for (const [name, isTicked] of Object.entries(ticks)) {
    control(name).checked = isTicked === true;
    /** @type {HTMLElement} */ (control(name).parentElement).hidden = isTicked === null;
  }
  for (const id of ["caption-pattern", "caption-more"]) byId(id).hidden = tileId !== null;
  byId("caption-hint").hidden = tileId === null;
  control("topic").readOnly = control("tags").readOnly = texts.topic !== "";
  opened = fieldsOf(form);
  dialog.open(title);
  dialog.offer(...offers);
  control(texts.topic ? "name" : "topic").focus();
  /** @type {Api.Tiles} */
  const { groups } = await get(["tiles"], { limit: 1, lines: false });
  update(byId("groups"), groups.flatMap(({ name }) => (name ? element("option", { value: name }) : [])));
}

/** @param {string} id */
async function openCaptionOfTile(id) {
  /** @type {[Api.Tile, Api.Caption[]]} */
  const [tile, captions] = await Promise.all([get(["tiles", id]), get(["captions"], { tile: id })]);
  const { topic, name, named, group, hidden, main, fields, point, earlier, exempt, unwatched } = tile;
  tileId = id;
  byId("caption-fields").replaceChildren();
  for (const field of point && main ? [main] : fields) addFieldRow({ ...field, line: field.field === main?.field ? tile.line : null }, main?.field ?? null, point);
  byId("caption-hint").replaceChildren(...earlier.map(one => element("div", {}, earlierText(one))), ...meterChanges(tile, captions));
  await openForm(sensorText(tile), { topic, tags: "", name: named ? name : "", group }, { tile_hidden: point ? null : hidden, exempt: exempt || (unwatched ? false : null) },
    button({}, () => leaveFor(openRecord, tile), "Monthly record"), button({}, () => leaveFor(openReplacement, tile), "Replace sensor"));
}

/** Another dialog takes the form's place, so what was typed is saved first. @param {(tile: Api.Tile) => unknown} openOther @param {Api.Tile} tile */
function leaveFor(openOther, tile) {
  if (Object.keys(changedSettings(fieldsOf(form))).length === 0) return openOther(tile);
  return form.reportValidity() && ask("Your changes are not saved yet.", ["Save and go on"], async () => {
    const outcome = await saveCaption(fieldsOf(form));
    closeQuestion();
    await openOther(await get(["tiles", tile.id]));
    return outcome;
  });
}

/** @param {Api.EarlierSeries} sensor */
function earlierText(sensor) {
  const { replaced_ms: time, replaced_by: by, last_at_ms: last } = sensor;
  return `Until ${localTime(time ?? last)} the sensor was ${sensorText(sensor)}${by ? ` (recorded by ${by})` : ""}.`;
}

/** The pencil beside a series' name, for those who may change it. @param {Api.Tile} tile */
export const editButton = ({ id, name }) =>
  (hasRole("operator") ? button({ class: "edit", "aria-label": `Edit ${name}`, title: "Name, limits and sensor" }, () => openCaptionOfTile(id), "✎") : null);

/** @param {Api.Caption | null} caption null for a new one */
function openPattern(caption) {
  tileId = null;
  byId("caption-fields").replaceChildren();
  for (const [field, own] of Object.entries(caption?.fields ?? {})) addFieldRow({ field, ...own, own_limits: caption?.declared ? null : own.limits }, caption?.main ?? null);
  addEmptyRow();
  const texts = { topic: caption?.topic ?? "", tags: tagsParameter(caption?.tags ?? {}).tags ?? "", name: caption?.name ?? "", group: caption?.group ?? "" };
  return openForm(caption?.topic ?? "Name many series at once", texts, { tile_hidden: caption?.hidden ?? false, exempt: caption?.exempt ?? false });
}

/** The parameters that differ from what the form was opened with. @param {Record<string, string>} entered @param {readonly string[]} keys @param {string} suffix */
function changes(entered, keys, suffix) {
  const changed = keys.filter(key => (entered[key + suffix] ?? "") !== (opened[key + suffix] ?? ""));
  // A box without a tick is absent from a form.
  return Object.fromEntries(changed.map(key => [key, entered[key + suffix]?.trim() ?? "no"]));
}

/** The time of a calibration goes with its offset, even if only the time is new. @param {Record<string, string>} entered @param {string} suffix */
function datedCalibration(entered, suffix) {
  const time = entered[`calibrated_at${suffix}`];
  return time ? { calibration: entered[`calibration${suffix}`], calibrated_at: isoTime(parseLocalTime(time)) } : null;
}

/** @param {Record<string, string>} entered */
function changedSettings(entered) {
  /** @param {string | number} at */
  const fieldAt = at => entered[`field ${at}`].trim() || "value";
  const series = changes(entered, ["name", "group", "tile_hidden", "exempt"], "");
  if (entered.main !== opened.main) series.main = fieldAt(entered.main);
  /** @type {Map<string, Record<string, string>>} */
  const fields = new Map();
  for (const at of [...byId("caption-fields").children].keys()) {
    // A row that was added to the open form has had no kind.
    const kind = entered[`kind ${at}`];
    const isNewKind = kind !== (opened[`kind ${at}`] ?? "Automatic");
    const inputs = changes(entered, [...FIELD_KEYS, ...LIMIT_KEYS], ` ${at}`);
    // A gauge may be one only by a guess, which a unit or words would change.
    const staysGauge = kind === "Gauge" && ("unit" in inputs || "states" in inputs);
    const changed = { ...(isNewKind || staysGauge ? KINDS[kind] : null), ...inputs, ...datedCalibration(entered, ` ${at}`) };
    if (Object.keys(changed).length > 0) fields.set(fieldAt(at), { ...fields.get(fieldAt(at)), ...changed });
  }
  if (fields.size > 0) series.fields = JSON.stringify(Object.fromEntries(fields));
  return series;
}

/** @param {Record<string, string>} entered */
async function saveCaption(entered) {
  const series = changedSettings(entered);
  if (Object.keys(series).length === 0) return closeDetails();

  // The gateway saves all of one request or none of it, so a form that is refused stays as it is.
  /** @type {Record<string, string>} */
  const which = tileId === null ? { topic: entered.topic, ...(entered.tags ? { tags: entered.tags } : null) } : { tile: tileId };
  /** @type {Api.CaptionSet} */
  const answer = await send("POST", ["captions"], { ...which, ...series, scope: "point" });
  forgetTiles();
  closeDetails();
  return done(`Saved for ${count(answer.series)} series.`, answer.warning);
}

async function exportCaptions() {
  /** @type {Api.CaptionsExported} */
  const { toml } = await get(["captions", "export"]);
  return toml.trim() ? save(new Blob([toml], { type: "application/toml" }), "captions.toml") : warned("Nothing has been set outside the configuration.");
}

export function showCaptions() {
  update(byId("caption-actions"), [roleButton("operator", "Name many", "series at once", () => openPattern(null)), button({}, exportCaptions, "Export as configuration")]);
  return captionTable.load(["captions"], {}, "Nothing has a name yet. The pencil on a tile gives it one.");
}

byId("caption-more").append(button({}, addEmptyRow, "Another field"));
onSubmit("caption-form", saveCaption);
