// Captions: the list of them, and the form that gives one series or a pattern its name, group and units.

import { get, hasRole, roleButton, send } from "./api.js";
import { forgetTiles } from "./charted.js";
import { closeDetails, Details } from "./details.js";
import { button, byId, confirmed, dim, element, notify, onSubmit, topicText, typedById, update } from "./dom.js";
import { count, NONE, tagsParameter, tagsText } from "./format.js";
import { PagedTable, textColumn } from "./table.js";

/** @typedef {{field: string, name: string | null, unit: string | null, decimals: number | null, counter: boolean | null}} FieldCaption */

const form = typedById("caption-form", HTMLFormElement);
const dialog = new Details("caption", () => {});
const captionTable = new PagedTable("caption-list", "Caption", [], [
  { label: "topic", member: "topic", kind: "text", format: (topic, { tags }) => element("div", {}, topicText(topic), element("div", { class: "dim" }, tagsText(tags))) },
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
function fieldsText({ fields, hidden }) {
  const described = Object.entries(fields).map(([field, { name, unit }]) => [field, name && `as ${name}`, unit && `in ${unit}`].filter(Boolean).join(" "));
  return [...described, ...(hidden ? ["no tile"] : [])].join(", ") || NONE;
}

/** @param {Api.Caption} caption */
function actions(caption) {
  const { topic, declared } = caption;
  return element("div", { class: "controls" },
    roleButton("operator", "Edit", topic, () => openPattern(caption)),
    declared ? dim("from the configuration") : roleButton("operator", "Remove", topic, () => remove(caption)));
}

/** @param {Api.Caption} caption */
async function remove({ topic, tags }) {
  if (!(await confirmed(`Take back the name, group and units of ${topic}? The readings stay.`, "Remove"))) return;
  await send("DELETE", ["captions"], { topic, ...tagsParameter(tags) });
  forgetTiles();
}

/** @param {string} name */
const control = name => /** @type {HTMLInputElement} */ (form.elements.namedItem(name));

/** @param {FieldCaption} caption @param {string | null} main */
function addFieldRow({ field, name, unit, decimals, counter }, main) {
  const at = byId("caption-fields").childElementCount;
  /** @param {string} label @param {string} key @param {Record<string, string>} attributes */
  const input = (label, key, attributes) => element("label", {}, dim(label), element("input", { name: `${key} ${at}`, autocapitalize: "off", ...attributes }));
  const onTile = element("input", { type: "radio", name: "main", value: String(at), ...(field === main ? { checked: "" } : null) });
  byId("caption-fields").append(element("fieldset", { "aria-label": `Field ${field || at + 1}` },
    input("Field", "field", { value: field, ...(field ? { readonly: "", tabindex: "-1" } : { placeholder: "value" }) }),
    input("Shown as", "field_name", { value: name === field ? "" : (name ?? ""), maxlength: "80" }),
    input("Unit", "unit", { value: unit ?? "", maxlength: "16", list: "units" }),
    input("Decimals", "decimals", { value: String(decimals ?? ""), type: "number", min: "0", max: "9" }),
    input("Counter", "counter", { type: "checkbox", value: "yes", ...(counter ? { checked: "" } : null) }),
    element("label", {}, dim("On the tile"), onTile)));
}

const addEmptyRow = () => addFieldRow({ field: "", name: null, unit: null, decimals: null, counter: null }, null);

/** @param {string} title @param {Record<string, string>} texts @param {boolean} isHidden */
async function openForm(title, texts, isHidden) {
  for (const [name, text] of Object.entries(texts)) control(name).value = text;
  control("tile_hidden").checked = isHidden;
  for (const id of ["caption-pattern", "caption-more"]) byId(id).hidden = tileId !== null;
  byId("caption-hint").hidden = tileId === null;
  control("topic").readOnly = control("tags").readOnly = texts.topic !== "";
  opened = Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, String(value)]));
  dialog.open(title);
  control(texts.topic ? "name" : "topic").focus();
  /** @type {Api.Tiles} */
  const { groups } = await get(["tiles"], { limit: 1, lines: false });
  update(byId("groups"), groups.flatMap(({ name }) => (name ? element("option", { value: name }) : [])));
}

/** @param {string} id */
async function openCaptionOfTile(id) {
  /** @type {Api.Tile} */
  const { topic, tags, name, named, group, hidden, main, fields } = await get(["tiles", id]);
  tileId = id;
  byId("caption-fields").replaceChildren();
  for (const field of fields) addFieldRow(field, main?.field ?? null);
  await openForm(`${topic} ${tagsText(tags)}`.trim(), { topic, tags: "", name: named ? name : "", group }, hidden);
}

/** The pencil beside a series' name, for those who may change it. @param {Api.Tile} tile */
export const editButton = ({ id, name }) =>
  (hasRole("operator") ? button({ class: "edit", "aria-label": `Edit ${name}`, title: "Name, group and units" }, () => openCaptionOfTile(id), "✎") : null);

/** @param {Api.Caption | null} caption null for a new one */
function openPattern(caption) {
  tileId = null;
  byId("caption-fields").replaceChildren();
  for (const [field, own] of Object.entries(caption?.fields ?? {})) addFieldRow({ field, ...own }, caption?.main ?? null);
  addEmptyRow();
  const texts = { topic: caption?.topic ?? "", tags: tagsParameter(caption?.tags ?? {}).tags ?? "", name: caption?.name ?? "", group: caption?.group ?? "" };
  return openForm(caption?.topic ?? "Name many series at once", texts, caption?.hidden ?? false);
}

/** The parameters that differ from what the form was opened with. @param {Record<string, string>} entered @param {string[]} keys @param {string} suffix */
function changes(entered, keys, suffix) {
  const changed = keys.filter(key => (entered[key + suffix] ?? "") !== (opened[key + suffix] ?? ""));
  // A box without a tick is absent from a form.
  return Object.fromEntries(changed.map(key => [key, entered[key + suffix]?.trim() ?? "no"]));
}

/** @param {Record<string, string>} entered */
async function saveCaption(entered) {
  /** @param {string | number} at */
  const fieldAt = at => entered[`field ${at}`].trim() || "value";
  const series = changes(entered, ["name", "group", "tile_hidden"], "");
  if (entered.main !== opened.main) series.main = fieldAt(entered.main);
  const fields = [...byId("caption-fields").children].flatMap((_, at) => {
    const changed = changes(entered, ["field_name", "unit", "decimals", "counter"], ` ${at}`);
    return Object.keys(changed).length > 0 ? { field: fieldAt(at), ...changed } : [];
  });
  /** @type {Record<string, string>} */
  const which = tileId === null ? { topic: entered.topic, ...(entered.tags ? { tags: entered.tags } : null) } : { tile: tileId };
  /** @type {Api.CaptionSet | null} */
  let last = null;
  // The name comes last, since it can merge this tile with that of a replaced sensor.
  for (const part of [...fields, ...(Object.keys(series).length > 0 ? [series] : [])]) last = await send("POST", ["captions"], { ...which, ...part });
  forgetTiles();
  closeDetails();
  if (last) notify(last.warning ?? `Saved for ${count(last.series)} series.`, last.warning ? "warn" : "good");
}

export function showCaptions() {
  update(byId("caption-actions"), [roleButton("operator", "Name many", "series at once", () => openPattern(null))]);
  return captionTable.load(["captions"], {}, "Nothing has a name yet. The pencil on a tile gives it one.");
}

byId("caption-more").append(button({}, addEmptyRow, "Another field"));
onSubmit("caption-form", saveCaption);
