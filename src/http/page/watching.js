// Whether a tile is watched, and the question that resolves a limit which does not apply to it.

import { done, warned } from "./action.js";
import { get, hasRole, send } from "./api.js";
import { forgetTiles, LIMITS_RULE } from "./charted.js";
import { button, byId, dim, element } from "./dom.js";
import { endingText, fieldKey, rangeText, stateLimitText } from "./limits.js";
import { ask } from "./question.js";
import { UNWATCHED, valueText } from "./tile.js";

const [WATCH, EXEMPT] = ["Watch this value", "Exempt"];

/** The line under a tile's name: the range that its limits allow, or else what watches it. @param {Api.Tile} tile */
export function watchLine({ id, name, main, alarm, watched_by: watchers, unwatched, exempt }) {
  if (unwatched) {
    const attributes = { class: "link unwatched", title: unwatched.text };
    return hasRole("operator") ? button({ ...attributes, "aria-label": `${UNWATCHED}: ${name}` }, () => resolveUnwatched(id), UNWATCHED) : element("span", attributes, UNWATCHED);
  }
  if (watchers.length === 0) return exempt ? "Exempt from limits" : "Not watched";

  const ofMain = watchers.filter(({ fields }) => main && fields.includes(fieldKey(main.field)));
  const hasLimits = ofMain.some(({ rule }) => rule === null);
  const state = main && hasLimits && stateLimitText(main.limits, main);
  if (state) return `Alarm ${state}`;
  const range = typeof main?.value === "number" && hasLimits ? [rangeText(main.limits, main.unit), alarm?.state === "raised" && alarm.rule === LIMITS_RULE && endingText(main)] : [];
  if (ofMain.length > 0) return range.filter(Boolean).join(", ").replaceAll(/-(?=\d)/gu, "−") || "Watched";
  const others = [...new Set(watchers.flatMap(({ fields }) => fields))];
  return `Only ${others.join(", ") || "silence"} watched`;
}

/** Asks which value of a tile its limits are meant for. @param {string} id */
export async function resolveUnwatched(id) {
  /** @type {Api.Tile} */
  const { name, fields, unwatched } = await get(["tiles", id]);
  if (!unwatched) return warned(`That is resolved already for ${name}.`);
  const { fields: [limited], candidate, text } = unwatched;
  const values = limited ? fields.filter(({ value }) => typeof value !== "string") : [];
  const choice = element("select", { required: "" }, candidate ? null : element("option", { value: "" }, "None of them"), ...values.map(value =>
    element("option", { value: value.field, ...(fieldKey(value.field) === candidate ? { selected: "" } : null) }, `${value.name} (now ${valueText(value)})`)));
  const inputs = values.length > 0 ? [element("label", {}, dim(`Which value is its ${limited}?`), choice)] : [];

  ask(`${name} is not watched: ${text}. If the limits are not meant for it, exempt it.`, values.length > 0 ? [EXEMPT, WATCH] : [EXEMPT], async (_, answer) => {
    if (answer === WATCH && !choice.value) throw new Error("Nothing has changed, since no value was chosen.");
    /** @type {Api.CaptionSet} */
    const { warning } = await send("POST", ["captions"], { tile: id, ...(answer === WATCH ? { field: choice.value, stands_for: limited } : { exempt: "yes" }) });
    forgetTiles();
    return done(`${name} is ${answer === WATCH ? "watched now" : "exempt"}.`, warning);
  }, ...inputs);
  if (values.length > 0) byId("answers").lastElementChild?.setAttribute("class", "primary");
  return null;
}
