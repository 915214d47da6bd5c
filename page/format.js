// Numbers, sizes and times as text.

const NONE = "–";
const SECOND = 1000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** The gateway's clock less the browser's. Ages and live charts go by the gateway's. */
let skewMs = 0;
const now = () => Date.now() + skewMs;

/** @param {number} value */
const count = value => value.toLocaleString("en");

/** @param {number} value @param {string} noun */
const counted = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

/** Without the noise of floating point, and with all digits of a large counter. @param {number} value */
const brief = value => String(Number(Math.abs(value) >= 1e4 ? value.toFixed(3) : value.toPrecision(7)));

/** @param {string} text @param {number} lengthMax */
const shortened = (text, lengthMax) => (text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text);

/** @param {number | null} value */
function bytes(value) {
  if (value === null) return NONE;
  if (value < 1024) return `${value} B`;
  const power = Math.min(4, Math.floor(Math.log2(value) / 10));
  const scaled = value / 1024 ** power;
  return `${scaled.toFixed(scaled >= 100 ? 0 : 1)} ${"KMGT"[power - 1]}iB`;
}

/** @param {number | null} ms */
function duration(ms) {
  if (ms === null) return NONE;
  if (ms < MINUTE) return `${Math.max(0, Math.floor(ms / SECOND))} s`;
  if (ms < HOUR) return `${Math.floor(ms / MINUTE)} min`;
  if (ms < DAY) return `${Math.floor(ms / HOUR)} h ${Math.floor((ms % HOUR) / MINUTE)} min`;
  return `${Math.floor(ms / DAY)} d ${Math.floor((ms % DAY) / HOUR)} h`;
}

/** @param {number | null} value */
const seconds = value => duration(value === null ? null : value * SECOND);

/** Reads `90m`, `1.5 h` or `2 days`. @param {string} text */
function parseDuration(text) {
  const parts = /^(\d+(?:[.,]\d+)?) *(s|sec|second|m|min|minute|h|hour|d|day|w|week)(?:(?<!m)s)?$/u.exec(text.trim().toLowerCase());
  if (!parts) return null;
  const unit = [SECOND, MINUTE, HOUR, DAY, 7 * DAY]["smhdw".indexOf(parts[2][0])];
  return Math.round(Number(parts[1].replace(",", ".")) * unit) || null;
}

/** @param {number} time */
const zoneOffsetMs = time => -new Date(time).getTimezoneOffset() * MINUTE;

/** @param {number} time */
const isoTime = time => new Date(time).toISOString();

/** `2026-11-29 10:00:00.000` in the browser's time zone. @param {number} time */
const exactTime = time => new Date(time + zoneOffsetMs(time)).toJSON()?.slice(0, 23).replace("T", " ") ?? NONE;

/** @param {number | null} time */
const localTime = time => (time === null ? NONE : exactTime(time).slice(0, 19));

/** @param {number | null} time */
const age = time => (time === null ? NONE : duration(now() - time));

/** Text that a spreadsheet would run as a formula gets a leading apostrophe. @param {string | number | undefined} value */
function csvCell(value) {
  if (typeof value !== "string") return String(value ?? "");
  const text = /^\s*[=+\-@]/u.test(value) ? `'${value}` : value;
  return /[",;\t\r\n]/u.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}
