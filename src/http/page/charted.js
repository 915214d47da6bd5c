// A value in the chart of readings: how an address names it, and what the gateway knows of it.

import { get, Refusal, request } from "./api.js";
import { counted, DAY, duration, HOUR, isoTime, isPlainField, localTime, MINUTE, now, numberOf, quantity, SECOND, total } from "./format.js";
import { periodStart } from "./scales.js";
import { zoneParameter } from "./zone.js";

/** @import { Query } from "./api.js" */
/** @import { Gap, Line } from "./plot.js" */
/** @import { Period, Point, Span } from "./scales.js" */

/** @typedef {{step: string, span: Span, points: Point[], loadedAt: number}} Loaded */

/** Values, states, or bars. Those of a counter are its consumption, and those of a state its hours in one value. */
const FORMS = ["line", "band", "day", "month"];
export const LIMIT_WORDS = new Map([[">", "above"], [">=", "from"], ["<", "below"], ["<=", "up to"]]);
/** A live chart of a long span asks for new points after this time at the latest. */
const PAUSE_MS_MAX = 5 * SECOND;
/** The times of so many states are asked for. */
const STATES_MAX = 8;

/** The built-in rule that evaluates the limits of points. */
export const LIMITS_RULE = "_limits";
/** The notices that leave a part of a chart empty, with the word on its hatching. */
const CUT_WORDS = new Map([["retention", "no longer kept"], ["bytes_max", "no longer kept"], ["not_archived", "no longer kept"], ["hidden", "hidden"]]);

/** @param {string} rule */
const ruleLabel = rule => (rule === LIMITS_RULE ? "limit" : rule);

/** @param {Pick<Api.TileValue, "kind" | "value">} value */
const isBanded = ({ kind, value }) => kind === "state" || numberOf(value) === null;

/** Run time is counted in hours, however many days it makes. @param {number} ms */
const runTime = ms => (ms < DAY ? duration(ms) : `${Math.floor(ms / HOUR)} h ${Math.floor((ms % HOUR) / MINUTE)} min`);

/** An aggregate about one state. The gateway reads `'true'` and `'1'` as a boolean and a number too. @param {string} name @param {string} state */
const ofState = (name, state) => `${name}('${state.replaceAll("'", "''")}')`;

/** @param {Api.ReadingsNotice} notice @param {string} label */
function noticeText({ kind, last_at_ms: last, jump }, label) {
  const until = localTime(Math.min(last + 1, now()));
  const jumped = jump ? `jumped from ${jump.from} to ${jump.to} at ${localTime(jump.at_ms)}` : "jumped";
  return new Map([
    ["retention", `Readings of ${label} before ${until} are no longer kept.`],
    ["bytes_max", `Readings of ${label} before ${until} were removed for lack of space.`],
    ["hidden", `The access rules hide readings of ${label} before ${until}.`],
    ["archive", `Before ${until}, ${label} comes from the archive.`],
    ["approximate", `Some figures of ${label} are approximate: its summaries are older than its settings, or its sensor was replaced.`],
    ["not_archived", `The archive lacks the states of ${label} before ${until}. A state is archived once it has state words.`],
    ["invalid", `Invalid values of ${label} are left out.`],
    ["several_sites", `Several sites have forwarded ${label}, and their counters are added up. If it is one sensor that moves between them, set roaming = true in its route.`],
    ["irregular_counter", `The counter of ${label} was irregular; only its plausible steps are counted.`],
    ["counter_jump", `The counter of ${label} ${jumped}, which counts as consumption. To exclude it, record a new meter with Replace sensor, or declare a largest rate with gatewayd point set --rate-max.`],
  ]).get(kind);
}

/** Grows whenever what is known of the tiles may be out of date. */
let edition = 0;

/** Makes each charted value ask for its name, unit and alarms again. */
export function forgetTiles() {
  edition++;
}

export const tilesEdition = () => edition;

/** The fields of a tile that a rule watches. @param {{rule: string} | undefined} rule @param {Api.Tile} tile */
export function watchedFields(rule, tile) {
  const keys = tile.watched_by.find(watcher => watcher.rule === rule?.rule)?.fields ?? [];
  return tile.fields.filter(({ field }) => keys.includes(field.replaceAll('"', "")));
}

export class Charted {
  /** Null while the series is unknown, and for a topic filter that matches several. @type {Api.Tile | null} */
  tile = null;
  /** Null until it has been given one. @type {number | null} */
  panel = null;
  /** Another charted series has the same name. */
  hasNamesake = false;
  #tileAt = 0;
  #edition = -1;
  /** The edition in which its bars were loaded. A meter change alters old ones too. */
  #barsEdition = -1;
  #timesEdition = -1;
  /** @type {Loaded | null} */
  #loaded = null;
  /** @type {{answer: Api.TileAlarms, span: Span} | null} */
  #alarms = null;
  /** Where the loaded points lack readings. @type {Gap[]} */
  #gaps = [];
  /** What the gateway has remarked on them, one of each kind. @type {Api.ReadingsNotice[]} */
  #notices = [];
  /** Its counter has sent nothing in the whole period before the loaded bars. */
  #beginsSilent = false;
  /** How long it had each state. @type {{span: Span, loadedAt: number, texts: string[]} | null} */
  #times = null;
  /** The value whose hours are its bars, if it is a state and the user has chosen one. */
  state = "";

  /** @param {{collection: string, topic: string, where: string, id: string, field: string, form: string}} named `id` is that of the tile, or empty */
  constructor({ collection, topic, where, id, field, form }) {
    this.collection = collection;
    this.topic = topic;
    this.where = where;
    this.id = id;
    this.field = field;
    // An address without a form leaves it to the kind of the point.
    this.form = FORMS.includes(form) ? form : "";
  }

  /** @param {Api.Tile} tile @param {Api.TileValue} value */
  static of(tile, value) {
    const { collection, topic, id } = tile;
    const made = new Charted({ collection, topic, where: "", id, field: value.field, form: isBanded(value) ? "band" : "line" });
    made.tile = tile;
    return made;
  }

  /** @param {URLSearchParams} address */
  static allIn(address) {
    return address.getAll("topic").map((topic, at) => {
      /** @param {string} name */
      const part = name => address.getAll(name)[at] ?? "";
      const [collection, field] = [part("collection") || "readings", part("field") || "value"];
      const made = new Charted({ collection, topic, where: part("where"), id: part("tile"), field, form: part("as") });
      if (/^\d$/u.test(part("panel"))) made.panel = Number(part("panel"));
      made.state = part("state");
      return made;
    });
  }

  /** @param {URLSearchParams} address */
  appendTo(address) {
    const { collection, topic, where, id, field, form, panel, state } = this;
    for (const [name, value] of Object.entries({ collection, topic, where, tile: id, field, as: form, panel: panel ?? "", state })) address.append(name, String(value));
  }

  get isState() {
    return this.form ? this.form === "band" : Boolean(this.value && isBanded(this.value));
  }

  /** The words for its values. */
  get words() {
    return new Map(Object.entries(this.value?.states ?? {}));
  }

  /** The values of a point that is a state, with those that mean "at rest" last. Empty for other kinds. */
  get states() {
    return this.value?.state_order ?? [];
  }

  /** The value whose hours its bars show; undefined unless it is a state with bars. */
  get timedState() {
    return this.period && this.value?.kind === "state" ? this.state || this.states[0] : undefined;
  }

  /** Of the figures that it draws. */
  get unit() {
    return this.timedState === undefined ? this.value?.unit : "h";
  }

  /** @param {string} state */
  word(state) {
    return this.words.get(state) ?? state;
  }

  /** Of its bars. @returns {Period | null} */
  get period() {
    return this.form === "day" || this.form === "month" ? this.form : null;
  }

  /** Its name, unit and decimals, if the newest readings have the field. */
  get value() {
    return this.tile?.fields.find(({ field }) => field === this.field);
  }

  get label() {
    const fieldName = this.value?.name ?? this.field;
    const group = this.hasNamesake && this.tile?.group ? `in ${this.tile.group}` : "";
    return [this.tile?.name ?? this.topic, group, this.where, isPlainField(fieldName) ? "" : fieldName].filter(Boolean).join(" ");
  }

  /** The parameters of a query that select its readings. @returns {Query} */
  get selection() {
    const { topic, where, tile, id } = this;
    return tile || id ? { tile: tile?.id ?? id } : { topic, ...(where ? { where } : null) };
  }

  /** The times of its first and last reading. @returns {Span | null} */
  get extent() {
    return this.tile && { from: this.tile.earlier.length > 0 ? 0 : this.tile.first_at_ms, to: this.tile.last_at_ms };
  }

  /** Before this time, the history of alarms has been forgotten. */
  get alarmsKnownSince() {
    return this.#alarms?.answer.known_since_ms ?? null;
  }

  /** Asks for its tile once a minute. */
  async describe() {
    if (this.where || (this.#edition === edition && Math.abs(now() - this.#tileAt) < MINUTE)) return;
    const askedIn = edition;
    if (this.id) {
      const before = this.tile;
      this.tile = await get(["tiles", this.id]).catch(error => (error instanceof Refusal && error.status === 404 ? null : Promise.reject(error)));
      if (before?.earlier.length !== this.tile?.earlier.length) this.#loaded = null;
    } else {
      /** @type {Api.Tiles} */
      const { tiles } = await get(["tiles"], { collection: this.collection, topic: this.topic, hidden: true, lines: false, limit: 2 });
      this.tile = tiles.length === 1 ? tiles[0] : null;
    }
    [this.#edition, this.#tileAt, this.#alarms] = [askedIn, now(), null];
  }

  /** @param {Span} span @param {number} everyMs @returns {Promise<Line>} */
  async line(span, everyMs) {
    const { isState, period, timedState, unit, words } = this;
    const label = timedState === undefined ? this.label : `${this.label} (${this.word(timedState)})`;
    const points = period ? await this.#bars(span, period) : await this.#points(span, everyMs);
    const times = isState ? await this.#stateTimes(span) : [];
    const gaps = this.#gaps;
    const notices = this.#notices.filter(notice => notice.last_at_ms >= span.from);
    const notes = notices.flatMap(notice => noticeText(notice, label) ?? []);
    const cuts = notices.flatMap(({ kind, first_at_ms: first, last_at_ms: last }) => {
      const cause = CUT_WORDS.get(kind);
      return cause ? { from: Math.max(first ?? 0, span.from), to: Math.min(last, span.to), cause } : [];
    });
    const decimals = timedState === undefined ? this.value?.decimals : 1;
    const more = period ? this.#withSilences(points, span, period, [...gaps, ...cuts]) : await this.#alarmsIn(span);
    return { label, isState, period, points, gaps, cuts, notes, unit, decimals, words, times, ...more };
  }

  /** The settings on which its points depend. Loaded points are dropped when these change, or become known. */
  get #terms() {
    const { value } = this;
    return JSON.stringify([value?.kind, value?.offset, value?.limits]);
  }

  /** The aggregate of its bars. */
  get #barAggregate() {
    const { timedState } = this;
    return timedState === undefined ? (this.value?.kind === "amount" ? "sum" : "increase") : ofState("time_in", timedState);
  }

  /**
   * The past periods since its first reading for which the gateway has no figure. A counter's next bar includes what was used in them.
   * @param {Point[]} bars @param {Span} span @param {Period} period @param {Span[]} explained where readings are lost or hidden
   */
  #withSilences(bars, span, period, explained) {
    const first = Math.min(bars[0]?.time ?? Infinity, this.tile ? periodStart(this.tile.first_at_ms, period, 1) : Infinity);
    const [known, start, end] = [new Set(bars.map(bar => bar.time)), periodStart(span.from, period), Math.min(span.to, periodStart(now(), period))];
    /** @type {Span[]} */
    const silences = [];
    for (let from = Math.max(first, start); from < end; from = periodStart(from, period, 1)) {
      const to = periodStart(from, period, 1);
      if (!known.has(from) && !explained.some(one => one.from < to && from < one.to)) silences.push({ from, to });
    }
    const ends = new Set(this.#barAggregate === "increase" ? [...silences.map(({ to }) => to), this.#beginsSilent ? start : NaN] : []);
    return { silences, points: bars.map(bar => ({ ...bar, endsSilence: ends.has(bar.time) })) };
  }

  /**
   * How long it had each state, and how often that began. The gateway calculates this, since the points of a chart miss short states.
   * A live chart asks again when it has moved by a hundredth, or after a minute.
   * @param {Span} span
   */
  async #stateTimes(span) {
    const [old, states] = [this.#times, this.states.slice(0, STATES_MAX)];
    if (states.length === 0) return [];
    const movedMs = old ? Math.abs(span.from - old.span.from) + Math.abs(span.to - old.span.to) : Infinity;
    if (old && movedMs <= Math.min(2 * MINUTE, (span.to - span.from) / 50) && now() < old.loadedAt + MINUTE && this.#timesEdition === edition) return old.texts;

    const agg = states.flatMap(state => [ofState("time_in", state), ofState("starts", state)]).join();
    const [row] = await this.#query({ agg, since: isoTime(span.from), until: isoTime(span.to) });
    const texts = states.flatMap((state, at) => {
      const [timeS, starts] = [2 * at, 2 * at + 1].map(column => Number(row?.results[column] ?? 0));
      return timeS > 0 || starts > 0 ? `${this.word(state)} ${runTime(timeS * SECOND)} (${counted(starts, "time")})` : [];
    });
    [this.#times, this.#timesEdition] = [{ span, loadedAt: now(), texts }, edition];
    return texts;
  }

  /** The limits of its field, and its times in alarm. Those of a rule about other fields are left out. @param {Span} span */
  async #alarmsIn(span) {
    const { tile } = this;
    if (!tile) return null;
    if (!this.#alarms || span.from < this.#alarms.span.from) {
      const answer = await get(["tiles", tile.id, "alarms"], { since: isoTime(span.from), until: isoTime(Math.max(span.to, now() + HOUR)) });
      this.#alarms = { answer, span };
    }
    const { limits, spans } = this.#alarms.answer;
    const own = limits.filter(limit => limit.field === this.field || limit.field_alias === this.field);
    /** @param {Api.AlarmSpan} span */
    const concerns = ({ rule, state, field: point }) => {
      if (point) return point.replaceAll('"', "") === this.field.replaceAll('"', "");
      return state === "silent" || own.some(limit => limit.rule === rule) || watchedFields({ rule }, tile).some(({ field }) => field === this.field);
    };
    const episodes = spans.filter(concerns).map(({ rule, state, since_ms: from, until_ms: until }) => ({ rule: ruleLabel(rule), state, from, to: until ?? now() }));
    return {
      limits: own.map(({ rule, operator, value }) => ({ value, text: `${ruleLabel(rule)}: ${LIMIT_WORDS.get(operator)} ${quantity(value, { unit: this.value?.unit })}` })),
      episodes: episodes.filter(({ from, to }) => from <= span.to && to >= span.from),
    };
  }

  /** @param {Query} query @returns {Promise<{time: number, results: (number | string | null)[]}[]>} */
  async #query(query) {
    const { collection, field } = this;
    const answer = await request(["collections", collection, "query"], { ...this.selection, field, format: "json", ...query });
    /** @type {Record<string, number>[]} */
    const rows = await answer.json();
    /** @type {Api.ReadingsGap[]} */
    const gaps = JSON.parse(answer.headers.get("X-Incomplete") ?? "{}").gaps ?? [];
    for (const { first_at_ms: first, last_at_ms: last, cause } of gaps) {
      const [from, to] = [first ?? 0, last ?? Infinity];
      this.#gaps = [...this.#gaps.filter(gap => gap.from !== from || gap.to !== to), { from, to, cause }];
    }
    /** @type {Api.ReadingsNotice[]} */
    const notices = JSON.parse(answer.headers.get("X-Notices") ?? "{}").notices ?? [];
    for (const notice of notices) if (!this.#notices.some(({ kind }) => kind === notice.kind)) this.#notices.push(notice);
    return rows.map(({ _start: time, ...results }) => ({ time, results: Object.values(results) }));
  }

  /** @param {Query} query @returns {Promise<Point[]>} */
  async #queryPoints(query) {
    const rows = await this.#query({ agg: this.isState ? "last" : "avg,min,max", ...query });
    return rows.flatMap(({ time, results }) => {
      if (this.isState) return results[0] === null ? [] : /** @type {Point} */ ({ time, value: String(results[0]) });
      const [value, low, high] = results.map(Number);
      return results.every(one => Number.isFinite(one)) ? { time, value, low, high } : [];
    });
  }

  /**
   * A live chart asks for its newest points when it has moved by half a point, and for all once a minute: readings can arrive late.
   * @param {Span} span @param {number} everyMs
   */
  async #points(span, everyMs) {
    const step = `${everyMs} ${this.#terms}`;
    const old = this.#loaded?.step === step ? this.#loaded : null;
    if (old?.span === span) return old.points;
    const goesOn = old !== null && old.span.from <= span.from && old.span.to <= span.to && now() < old.loadedAt + MINUTE;
    const movedMs = goesOn ? Math.max(span.from - old.span.from, span.to - old.span.to) : Infinity;
    if (old?.points.length && movedMs < Math.min(everyMs / 2, PAUSE_MS_MAX)) return old.points;
    const since = goesOn ? Math.max(span.from, Math.floor((old.span.to - 5 * SECOND) / everyMs) * everyMs) : span.from;
    if (since === span.from) [this.#gaps, this.#notices, this.#loaded] = [[], [], null];
    let points = await this.#queryPoints({ since: isoTime(since), until: isoTime(span.to), every: `${everyMs}ms` });
    if (since > span.from && old) points = [...old.points.filter(point => point.time < since), ...points];
    else if (this.isState && since > 0) {
      // A sensor that reports only changes may have sent its state long ago.
      let before = await this.#queryPoints({ since: isoTime(Math.max(0, since - 7 * DAY)), until: isoTime(since) });
      if (before.length === 0) before = await this.#queryPoints({ since: isoTime(0), until: isoTime(since) });
      points = [...before.map(({ value }) => ({ time: since - everyMs, value })), ...points];
    }
    if (this.isState) points = await this.#withEnds(points, { from: since, to: Math.min(span.to, now()) }, everyMs);
    // Of the points before the span, a band keeps the state that holds at its start.
    const past = points.filter(point => point.time + everyMs <= span.from).length;
    points = points.slice(this.isState ? Math.max(0, past - 1) : past);
    this.#loaded = { step, span, points, loadedAt: goesOn ? old.loadedAt : now() };
    return points;
  }

  /**
   * Ends each state where the gateway stops counting its time, as at a no-data limit. Points that have ended before the span stay as they are.
   * @param {Point[]} points @param {Span} span @param {number} everyMs
   */
  async #withEnds(points, span, everyMs) {
    const states = [...new Set(points.map(point => String(point.value)))];
    if (this.states.length === 0 || states.length === 0 || states.length > STATES_MAX || span.from >= span.to) return points;
    const agg = states.map(state => ofState("time_in", state)).join();
    const rows = await this.#query({ agg, since: isoTime(span.from), until: isoTime(span.to), every: `${everyMs}ms` });
    const heldMs = new Map(rows.map(({ time, results }) => [time, Math.round(SECOND * total(results.map(Number)))]));
    // An archive does not tell when within a summary a state has held.
    const from = Math.max(span.from, this.#notices.find(({ kind }) => kind === "archive")?.last_at_ms ?? 0);
    return points.map(({ time, value, until }, at) => {
      if (until && until < span.from) return { time, value, until };
      const next = Math.min(points[at + 1]?.time ?? Infinity, span.to);
      for (let start = Math.max(Math.ceil((time + 1) / everyMs), Math.floor(from / everyMs)) * everyMs; start < next; start += everyMs) {
        const end = Math.max(start, span.from) + (heldMs.get(start) ?? 0);
        if (end + 1 < Math.min(start + everyMs, next) && end >= from) return { time, value, until: end };
      }
      return { time, value };
    });
  }

  /**
   * What a counter has added, the sum of an amount, or the hours in a state, in each whole day or month that the span touches. Once a minute, only the newest are
   * asked for again.
   * @param {Span} span @param {Period} period
   */
  async #bars(span, period) {
    const whole = { from: Math.max(0, periodStart(span.from, period)), to: periodStart(span.to - 1, period, 1) };
    const [agg, divisor] = [this.#barAggregate, this.timedState === undefined ? 1 : HOUR / SECOND];
    const [old, step] = [this.#loaded, `${period} ${agg} ${this.#terms}`];
    const goesOn = old?.step === step && old.span.from === whole.from && old.span.to === whole.to && this.#barsEdition === edition;
    if (goesOn && (now() < old.loadedAt + MINUTE || whole.to < old.loadedAt)) return old.points;
    const since = goesOn ? Math.max(whole.from, periodStart(old.loadedAt - HOUR, period)) : whole.from;
    if (!goesOn) [this.#gaps, this.#notices, this.#loaded, this.#barsEdition] = [[], [], null, edition];
    const rows = await this.#query({ agg, since: isoTime(since), until: isoTime(whole.to), every: period === "day" ? "1d" : "1mo", ...zoneParameter() });
    const bars = rows.flatMap(({ time, results: [value] }) => (typeof value === "number" ? { time, value: value / divisor, until: periodStart(time, period, 1) } : []));
    if (!goesOn) this.#beginsSilent = agg === "increase" && bars[0]?.time === whole.from && (await this.#wasSilentBefore(whole.from, period));
    const points = [...(goesOn ? old.points.filter(bar => bar.time < since) : []), ...bars];
    this.#loaded = { step, span: whole, points, loadedAt: now() };
    return points;
  }

  /** Whether its counter has no figure for the period that ends at this time, although it is older. @param {number} time @param {Period} period */
  async #wasSilentBefore(time, period) {
    const { collection, field, selection, tile } = this;
    const since = periodStart(time, period, -1);
    if (!tile || tile.first_at_ms >= since) return false;
    /** @type {Record<string, unknown>[]} */
    const rows = await get(["collections", collection, "query"], { ...selection, field, format: "json", agg: "increase", since: isoTime(since), until: isoTime(time) });
    return !rows.some(({ _start, ...results }) => typeof Object.values(results)[0] === "number");
  }
}

/**
 * The address of a chart of one series. `form` replaces the form that each value has by itself.
 * @param {Api.Tile} tile @param {Api.TileValue[]} values @param {Record<string, string>} more @param {string} [form]
 */
export function chartAddress(tile, values, more, form) {
  const address = new URLSearchParams({ view: "readings", ...more });
  for (const value of values) Object.assign(Charted.of(tile, value), form ? { form } : null).appendTo(address);
  return `#${address}`;
}
