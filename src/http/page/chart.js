// A time chart on a canvas: numbers as lines with their range, states as bands below them. It asks for nothing itself.

import { byId, dim, element, swatch, update } from "./dom.js";
import { brief, counted, DAY, exactTime, HOUR, localTime, MINUTE, now, SECOND, shortened, zoneOffsetMs } from "./format.js";

/** @typedef {{from: number, to: number}} Span */
/** @typedef {{time: number, value: number | string, low?: number, high?: number}} Point */
/** @typedef {{label: string, isState: boolean, isRight?: boolean, points: Point[]}} Line */

export const SERIES_MAX = 8;
const BAND_HEIGHT = 24;
const AXIS_HEIGHT = 26;
const DRAG_PIXELS_MIN = 6;
const TIME_STEPS = [
  1, 2, 5, 10, 20, 50, 100, 200, 500,
  ...[SECOND, MINUTE].flatMap(unit => [1, 2, 5, 10, 15, 30].map(times => times * unit)),
  ...[1, 2, 3, 6, 12].map(times => times * HOUR),
  ...[1, 2, 7, 14, 30, 90, 365].map(times => times * DAY),
];

/** A round length of time that cuts a span into at most so many parts. @param {Span} span @param {number} parts */
export function timeStep({ from, to }, parts) {
  const least = (to - from) / parts;
  return TIME_STEPS.find(step => step >= least) ?? Math.ceil(least / DAY) * DAY;
}

/**
 * Round values that enclose all points.
 * @param {Point[]} points @param {number} length of the other axis' ticks, so that both axes share their grid lines; or 0
 */
function valueTicks(points, length) {
  if (points.length === 0) return [];
  let low = Math.min(...points.map(point => point.low ?? Number(point.value)));
  let high = Math.max(...points.map(point => point.high ?? Number(point.value)));
  if (high - low <= Math.abs(high) * 1e-12) [low, high] = [low - Math.abs(low) / 20, high + (Math.abs(high) / 20 || 1)];
  const parts = length > 2 ? length - 1 : 5;
  const least = high / parts - low / parts;
  const steps = [1, 2, 5, 10, 20, 50].map(times => times * 10 ** Math.floor(Math.log10(least)));
  /** @param {number} step */
  const needed = step => Math.ceil(high / step) - Math.floor(low / step) + 1;
  const step = steps.find(one => (length > 2 ? needed(one) <= length : one >= least)) ?? least;
  const first = Math.floor(low / step);
  return Array.from({ length: length > 2 ? length : Math.min(9, needed(step)) }, (_, at) => (first + at) * step);
}

/** A silence of more than this is a gap: four times the usual distance of the points. @param {Point[]} points */
function gapMs(points) {
  const distances = points.slice(1).map((point, at) => point.time - points[at].time).toSorted((a, b) => a - b);
  return 4 * (distances[Math.floor((distances.length - 1) / 2)] ?? Infinity);
}

/** The points between gaps. @param {Point[]} points */
function runsOf(points) {
  const gap = gapMs(points);
  const starts = points.flatMap((point, at) => (at === 0 || point.time - points[at - 1].time > gap ? [at] : []));
  return starts.map((start, at) => points.slice(start, starts[at + 1]));
}

/** The state that holds at a time, or the nearest number unless the time is in a gap. @param {Line} line @param {number} time */
function pointAt({ isState, points }, time) {
  if (isState) return points.findLast(point => point.time <= time);
  const [nearest] = points.toSorted((a, b) => Math.abs(a.time - time) - Math.abs(b.time - time));
  return nearest && Math.abs(nearest.time - time) <= gapMs(points) / 2 ? nearest : undefined;
}

/** @param {string} name */
const colour = name => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`);

export class Chart {
  #canvas = element("canvas", { tabindex: "0", role: "img" });
  #pen = /** @type {CanvasRenderingContext2D} */ (this.#canvas.getContext("2d"));
  #hover = element("div", { class: "hover", hidden: "", role: "status" });
  /** The area of the lines, in CSS pixels. */
  #plot = { left: 0, right: 1, top: 10, bottom: 1 };
  /** @type {{left: number[], right: number[]}} */
  #ticks = { left: [], right: [] };
  /** @type {number | null} */
  #cursor = null;
  /** @type {number | null} */
  #dragStart = null;
  /** @type {Line[]} */
  lines = [];
  /** @type {Span} */
  span = { from: now() - HOUR, to: now() };

  /** @param {string} id @param {(span: Span | null) => void} [onZoom] null asks for the span before any zoom */
  constructor(id, onZoom) {
    this.onZoom = onZoom;
    const canvas = this.#canvas;
    byId(id).append(element("div", { class: "chart" }, canvas, this.#hover));
    canvas.onpointerdown = event => {
      canvas.setPointerCapture(event.pointerId);
      this.#point(event.offsetX);
      this.#dragStart = onZoom && event.button === 0 ? this.#cursor : null;
    };
    canvas.onpointermove = event => this.#point(event.offsetX);
    canvas.onpointerup = () => this.#endDrag();
    // A finger leaves as soon as it lifts; its values stay to be read.
    canvas.onpointerleave = event => event.pointerType === "touch" || this.#point(null);
    canvas.onpointercancel = canvas.onblur = () => this.#point(null);
    canvas.ondblclick = () => onZoom?.(null);
    canvas.onkeydown = event => this.#key(event);
    new ResizeObserver(() => this.#paint()).observe(canvas);
  }

  /** @param {Line[]} lines @param {Span} span */
  show(lines, span) {
    // The time axis stands still under a drag.
    if (this.#dragStart !== null) return;
    [this.lines, this.span] = [lines, span];
    const described = lines.map(({ label, isState, isRight, points }) => isState
      ? `${label}: ${counted(new Set(points.map(point => point.value)).size, "state")}`
      : `${label}${isRight ? " (right axis)" : ""}: ${counted(points.length, "point")}, ${counted(Math.max(0, runsOf(points).length - 1), "gap")}`);
    this.#canvas.ariaLabel = `Chart. ${described.join("; ")}`;
    this.#paint();
  }

  focus() {
    this.#canvas.focus();
  }

  /** Zooms around the cursor, or the middle. @param {number} factor */
  zoom(factor) {
    const { from, to } = this.span;
    const centre = this.#cursor === null ? (from + to) / 2 : this.#timeAt(this.#cursor);
    this.onZoom?.({ from: centre - (centre - from) * factor, to: centre + (to - centre) * factor });
  }

  /** @param {KeyboardEvent} event */
  #key(event) {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const [x, step] = [this.#cursor ?? this.#plot.right, (this.#plot.right - this.#plot.left) / 50];
    if (event.key === "ArrowLeft") this.#point(x - step);
    else if (event.key === "ArrowRight") this.#point(x + step);
    else if (event.key === "+") this.zoom(0.5);
    else if (event.key === "-") this.zoom(2);
    else if (event.key === "0") this.onZoom?.(null);
    else return;
    event.preventDefault();
  }

  /** @param {number | null} x */
  #point(x) {
    this.#cursor = x === null ? null : Math.min(this.#plot.right, Math.max(this.#plot.left, x));
    if (x === null) this.#dragStart = null;
    this.#paint();
  }

  #endDrag() {
    const [start, end] = [this.#dragStart, this.#cursor];
    this.#dragStart = null;
    if (start === null || end === null || Math.abs(end - start) < DRAG_PIXELS_MIN) return;
    this.onZoom?.({ from: this.#timeAt(Math.min(start, end)), to: this.#timeAt(Math.max(start, end)) });
  }

  /** @param {number} x */
  #timeAt(x) {
    const [{ left, right }, { from, to }] = [this.#plot, this.span];
    return from + ((x - left) / (right - left)) * (to - from);
  }

  /** @param {number} time */
  #x(time) {
    const [{ left, right }, { from, to }] = [this.#plot, this.span];
    return left + Math.min(1, Math.max(0, (time - from) / (to - from))) * (right - left);
  }

  /** @param {number | string} value */
  #y(value, isRight = false) {
    const ticks = isRight ? this.#ticks.right : this.#ticks.left;
    const [low, high] = [ticks[0], ticks[ticks.length - 1]];
    return this.#plot.bottom - ((Number(value) - low) / (high - low)) * (this.#plot.bottom - this.#plot.top);
  }

  #paint() {
    const [pen, { clientWidth: width, clientHeight: height }] = [this.#pen, this.#canvas];
    if (width === 0) return;
    [this.#canvas.width, this.#canvas.height] = [width * devicePixelRatio, height * devicePixelRatio];
    pen.scale(devicePixelRatio, devicePixelRatio);
    [pen.font, pen.textBaseline, pen.lineJoin] = ["12px system-ui, sans-serif", "middle", "round"];
    const states = this.lines.filter(line => line.isState);
    const [leftPoints, rightPoints] = [false, true].map(isRight => this.#linesOf(isRight).flatMap(line => line.points));
    const leftTicks = valueTicks(leftPoints, 0);
    this.#ticks = { left: leftTicks, right: valueTicks(rightPoints, leftTicks.length) };
    const [left, right] = Object.values(this.#ticks).map(ticks => Math.max(6, ...ticks.map(tick => 10 + pen.measureText(brief(tick)).width)));
    this.#plot = { left: Math.max(24, left), right: width - right, top: 10, bottom: height - AXIS_HEIGHT - states.length * BAND_HEIGHT - 6 };
    this.#paintAxes(height - AXIS_HEIGHT / 2);
    this.lines.forEach((line, index) => {
      pen.strokeStyle = pen.fillStyle = colour(`series-${index}`);
      if (line.isState) this.#paintBand(line.points, this.#plot.bottom + 8 + states.indexOf(line) * BAND_HEIGHT);
      else this.#paintLine(line);
    });
    this.#paintCursor(height - AXIS_HEIGHT);
  }

  /** The lines of one axis. @param {boolean} isRight */
  #linesOf(isRight) {
    return this.lines.filter(line => !line.isState && Boolean(line.isRight) === isRight);
  }

  /** Beside a second axis, an axis of one line has that line's colour. @param {boolean} isRight */
  #paintValueAxis(isRight) {
    const [pen, { left, right }, lines] = [this.#pen, this.#plot, this.#linesOf(isRight)];
    const isColoured = this.#ticks.right.length > 0 && lines.length === 1;
    pen.fillStyle = colour(isColoured ? `series-${this.lines.indexOf(lines[0])}` : "dim");
    pen.textAlign = isRight ? "left" : "right";
    for (const tick of isRight ? this.#ticks.right : this.#ticks.left) {
      const y = this.#y(tick, isRight);
      if (!isRight || this.#ticks.left.length === 0) pen.stroke(pathOf([[left, y], [right, y]]));
      pen.fillText(brief(tick), isRight ? right + 8 : left - 8, y);
    }
  }

  /** @param {number} labelsY */
  #paintAxes(labelsY) {
    const [pen, { left, right, top, bottom }, { from, to }] = [this.#pen, this.#plot, this.span];
    pen.strokeStyle = colour("line");
    for (const isRight of [false, true]) this.#paintValueAxis(isRight);
    [pen.fillStyle, pen.textAlign] = [colour("dim"), "center"];
    const [step, offset] = [timeStep(this.span, Math.max(2, (right - left) / 85)), zoneOffsetMs(to)];
    for (let time = Math.ceil((from + offset) / step) * step - offset; time <= to; time += step) {
      const [x, text] = [this.#x(time), exactTime(time)];
      const isDate = step >= DAY || text.endsWith("00:00:00.000");
      pen.stroke(pathOf([[x, top], [x, bottom]]));
      const label = isDate ? text.slice(0, 10) : text.slice(11, step >= MINUTE ? 16 : step >= SECOND ? 19 : 23);
      if (Math.min(x, right - x) > pen.measureText(label).width / 2) pen.fillText(label, x, labelsY);
    }
  }

  /** @param {Line} line */
  #paintLine({ points, isRight }) {
    const pen = this.#pen;
    pen.lineWidth = 2;
    for (const run of runsOf(points)) {
      /** @param {"value" | "low" | "high"} member */
      const edge = member => run.map(point => [this.#x(point.time), this.#y(point[member] ?? point.value, isRight)]);
      pen.globalAlpha = 0.18;
      pen.fill(pathOf([...edge("high"), ...edge("low").toReversed()]));
      pen.globalAlpha = 1;
      pen.stroke(pathOf(edge("value")));
      if (run.length === 1 || points.length < 30) for (const [x, y] of edge("value")) this.#paintDot(x, y, 3);
    }
    // The last value holds, dashed, until the next is overdue. So a first reading is a line across the chart.
    const last = points.at(-1);
    if (!last) return;
    const until = Math.min(now(), last.time + gapMs(points));
    pen.setLineDash([4, 4]);
    pen.stroke(pathOf([last.time, Math.max(last.time, until)].map(time => [this.#x(time), this.#y(last.value, isRight)])));
    pen.setLineDash([]);
  }

  /** @param {Point[]} points @param {number} top */
  #paintBand(points, top) {
    const [pen, height] = [this.#pen, BAND_HEIGHT - 4];
    const changes = points.filter((point, at) => point.value !== points[at - 1]?.value);
    const states = [...new Set(changes.map(point => String(point.value)))].toSorted();
    this.#paintDot(this.#plot.left - 12, top + height / 2, 5);
    pen.textAlign = "left";
    changes.forEach((point, at) => {
      const [text, x] = [String(point.value), this.#x(point.time)];
      const width = this.#x(changes[at + 1]?.time ?? now()) - x;
      const name = text === "true" ? "good" : text === "false" ? "line" : `series-${(states.indexOf(text) + 1) % SERIES_MAX}`;
      [pen.fillStyle, pen.globalAlpha] = [colour(name), 0.4];
      pen.fillRect(x, top, Math.max(1, width - 1), height);
      [pen.fillStyle, pen.globalAlpha] = [colour("ink"), 1];
      if (pen.measureText(text).width + 8 < width) pen.fillText(text, x + 4, top + height / 2);
    });
  }

  /** @param {number} x @param {number} y @param {number} radius */
  #paintDot(x, y, radius) {
    this.#pen.beginPath();
    this.#pen.arc(x, y, radius, 0, 2 * Math.PI);
    this.#pen.fill();
  }

  /** @param {number} bottom */
  #paintCursor(bottom) {
    const [pen, x] = [this.#pen, this.#cursor];
    this.#hover.hidden = x === null || this.lines.length === 0;
    if (x === null) return;
    pen.fillStyle = colour(this.#dragStart === null ? "dim" : "band");
    pen.fillRect(x, 0, (this.#dragStart ?? x + 1) - x, bottom);
    const time = Math.round(this.#timeAt(x));
    const rows = this.lines.map((line, index) => {
      const point = pointAt(line, time);
      pen.fillStyle = colour(`series-${index}`);
      if (point && !line.isState) this.#paintDot(this.#x(point.time), this.#y(point.value, line.isRight), 4);
      return element("div", {}, swatch(index), dim(`${line.label} `), element("strong", {}, pointText(point)));
    });
    update(this.#hover, [element("div", {}, localTime(time)), ...rows]);
    this.#hover.style.cssText = x > this.#plot.right / 2 ? `left: ${this.#plot.left + 8}px` : "right: 8px";
  }
}

/** @param {Point | undefined} point */
function pointText(point) {
  if (!point) return "no reading";
  const { value, low = 0, high = 0 } = point;
  if (typeof value === "string") return shortened(value, 80);
  return low === high ? brief(value) : `${brief(value)} (${brief(low)} to ${brief(high)})`;
}

/** @param {number[][]} corners */
function pathOf(corners) {
  const path = new Path2D();
  for (const [x, y] of corners) path.lineTo(x, y);
  return path;
}
