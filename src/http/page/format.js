// Numbers, sizes and times as text.

import { setGatewayZone, zoneOffsetMs } from "./zone.js";

export const NONE = "–";
export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

/** The gateway's clock less the browser's. Ages and live charts go by the gateway's. */
let skewMs = 0;
export const now = () => Date.now() + skewMs;

/** @param {{now_ms: number, time_zone: string}} clock the gateway's */
export function setGatewayTime({ now_ms: nowMs, time_zone: zone }) {
  skewMs = nowMs - Date.now();
  setGatewayZone(zone);
}

/** Whole numbers do without the browser's locale data, whose first use would delay the first page. @param {number} value */
export const count = value => (Number.isSafeInteger(value) ? String(value).replaceAll(/\B(?=(?:\d{3})+$)/gu, ",") : value.toLocaleString("en"));

/** @param {number} value @param {string} noun */
export const counted = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

/** Whether the days of a kind of point add up. @param {string | undefined} kind */
export const hasConsumption = kind => kind === "counter" || kind === "amount";

/** Without the noise of floating point, and with all digits of a large counter. @param {number} value */
export const brief = value => String(Number(Math.abs(value) >= 1e4 ? value.toFixed(3) : value.toPrecision(7)));

/**
 * A measured number with its unit. Thousands are set apart by narrow blanks, which no language takes for a decimal sign.
 * @param {number} value @param {{unit?: string | null, decimals?: number | null, decimals_min?: number | null}} field
 */
export function quantity(value, { unit, decimals, decimals_min: least }) {
  const digits = (typeof decimals === "number" ? value.toFixed(Math.max(decimals, least ?? 0)) : brief(value)).replace(/^-(?=[0.]+$)/u, "");
  const grouped = digits.replace(/^-?\d{5,}/u, whole => whole.replaceAll(/\B(?=(?:\d{3})+$)/gu, "\u202F"));
  return unit ? `${grouped} ${unit}` : grouped;
}

/** A number, also one that was sent as a text; null for anything else. @param {unknown} value */
export const numberOf = value => (typeof value === "number" || (typeof value === "string" && /^-?\d+(?:\.\d+)?$/u.test(value)) ? Number(value) : null);

export const usesDecimalComma = () => (0.5).toLocaleString().includes(",");

/** A typed number with a decimal point. Only the browser's language tells what 1,500 means. @param {string} text */
export function withDecimalPoint(text) {
  const plain = text.replaceAll(/\s/gu, "").replace("−", "-");
  return /^-?[1-9]\d{0,2}(?:,\d{3})+(?:\.\d+)?$/u.test(plain) && !usesDecimalComma() ? plain.replaceAll(",", "") : plain.replace(",", ".");
}

/** Whether a field's name says nothing about it. @param {string} field */
export const isPlainField = field => field === "value" || field === "payload";

/** @param {Record<string, string>} tags */
export const tagsText = tags => Object.entries(tags).map(pair => pair.join("=")).join(", ");

/** @param {{topic: string, tags: Record<string, string>}} series */
export const sensorText = ({ topic, tags }) => `${topic} ${tagsText(tags)}`.trim();

/** The parameter that selects series by these tags, if there are any. @param {Record<string, string>} tags @returns {Record<string, string>} */
export function tagsParameter(tags) {
  const pairs = Object.entries(tags).filter(([, value]) => value.trim()).map(pair => pair.join("=").replaceAll(",", "\\,"));
  return pairs.length > 0 ? { tags: pairs.join(",") } : {};
}

/** Messages a second. @param {number} messages @param {number} lengthMs */
export const rate = (messages, lengthMs) => (lengthMs > 0 ? Number(((messages * SECOND) / lengthMs).toPrecision(3)) : 0);

/** @param {Record<string, number> | number[]} counts */
export const total = counts => Object.values(counts).reduce((sum, one) => sum + one, 0);

/** A name of the API, such as `queue_bound`, as words. @param {string} name */
export const words = name => name.replaceAll("_", " ");

/** @param {string} text @param {number} lengthMax */
export const shortened = (text, lengthMax) => (text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text);

/** A name could otherwise turn the rest of its sentence around, digits included. @param {string} text */
export const withoutOverrides = text => text.replaceAll(/[\u202A-\u202E\u2066-\u2069]/gu, "");

/** @param {number | null} value */
export function bytes(value) {
  if (value === null) return NONE;
  if (value < 1024) return `${value} B`;
  const power = Math.min(4, Math.floor(Math.log2(value) / 10));
  const scaled = value / 1024 ** power;
  return `${scaled.toFixed(scaled >= 100 ? 0 : 1)} ${"KMGT"[power - 1]}iB`;
}

/** @param {number | null} ms */
export function duration(ms) {
  if (ms === null) return NONE;
  if (ms < MINUTE) return `${Math.max(0, Math.floor(ms / SECOND))} s`;
  if (ms < HOUR) return `${Math.floor(ms / MINUTE)} min`;
  if (ms < DAY) return `${Math.floor(ms / HOUR)} h ${Math.floor((ms % HOUR) / MINUTE)} min`;
  return `${Math.floor(ms / DAY)} d ${Math.floor((ms % DAY) / HOUR)} h`;
}

/** @param {number | null} value */
export const seconds = value => duration(value === null ? null : value * SECOND);

/** A duration as one types it, without rounding: `90s`, `2h`. @param {number} ms */
export function exactDuration(ms) {
  const [unit, unitMs] = Object.entries({ d: DAY, h: HOUR, m: MINUTE, s: SECOND }).find(([, length]) => ms % length === 0) ?? ["ms", 1];
  return ms === 0 ? "0s" : `${ms / unitMs}${unit}`;
}

/** The milliseconds of each unit of time, by all its names. */
const TIME_UNITS = new Map(Object.entries({
  "ms msec millisecond milliseconds": 1,
  "s sec secs second seconds": SECOND,
  "m min mins minute minutes": MINUTE,
  "h hr hrs hour hours": HOUR,
  "d day days": DAY,
  "w week weeks": 7 * DAY,
  "y yr yrs year years": 365 * DAY,
}).flatMap(([names, ms]) => names.split(" ").map(name => [name, ms])));

/**
 * Reads a duration as docs/reference/configuration.md lists them, such as `1h30m` or `2 days`. Answers milliseconds, or null for zero and
 * for any other text.
 * @param {string} text
 */
export function parseDuration(text) {
  const terms = [...text.trim().matchAll(/(\d+(?:\.\d+)?)\s*(\p{L}+)\s*/gu)];
  if (terms.map(([term]) => term).join("") !== text.trim()) return null;
  let totalMs = 0;
  for (const [, number, unit] of terms) {
    const unitMs = TIME_UNITS.get(unit.toLowerCase());
    const mayBeMonths = unit === "M";
    const mayBeThousands = /^(?!0\.)\d+\.\d{3}$/u.test(number);
    if (!unitMs || mayBeMonths || mayBeThousands) return null;
    totalMs += Math.round(Number(number) * unitMs);
  }
  return totalMs || null;
}

/** @param {number} time */
export const isoTime = time => new Date(time).toISOString();

/** `2026-11-29 10:00:00.000` in the gateway's time zone. @param {number} time */
export const exactTime = time => new Date(time + zoneOffsetMs(time)).toJSON()?.slice(0, 23).replace("T", " ") ?? NONE;

/** @param {number | null} time */
export const localTime = time => (time === null ? NONE : exactTime(time).slice(0, 19));

/** @param {number | null} time */
export const age = time => (time === null ? NONE : duration(now() - time));

/** Text that a spreadsheet would run as a formula gets a leading apostrophe. @param {string | number | undefined} value */
export function csvCell(value) {
  if (typeof value !== "string") return String(value ?? "");
  const text = /^\s*[=+\-@]/u.test(value) ? `'${value}` : value;
  return /[",;\t\r\n]/u.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}
