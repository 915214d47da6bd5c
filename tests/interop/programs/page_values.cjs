// What tiles, charts, downloads and wall displays say of a value. See test_console_values.py.
const assert = require("node:assert/strict");
const { api, cli, cutting, refusing, runTable, says, until, visit } = require("./page_actions.cjs");
const { charted, device, press, range, saved, see, seeTile, tile, watched } = require("./page_tools.cjs");

const [origin] = process.argv.slice(2);
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const today = Math.floor(Date.now() / DAY) * DAY;
const dateOf = time => new Date(time).toISOString().slice(0, 10);

let sensor;

/** Publishes payloads or documents on sensors/NAME, and returns the tile when all are stored. */
async function report(name, ...payloads) {
  sensor ??= await device("sensor");
  const count = async () => Object.values((await api(`collections/readings/query?topic=sensors/${name}&agg=count&format=json`))[0] ?? {}).at(-1) ?? 0;
  const before = await count();
  for (const payload of payloads) sensor.publish(`sensors/${name}`, typeof payload === "string" ? payload : JSON.stringify(payload));
  await until(async () => (await count()) === before + payloads.length);
  return until(() => tileOf(name));
}

const tileOf = async name => (await api(`tiles?topic=sensors/${name}`)).tiles[0];
const set = (name, settings) => cli("point", "set", "--topic", `sensors/${name}`, ...settings.split(" "));
const rowOf = async name => (await cli("point", "ls", "--topic", `sensors/${name}`)).split("\n")[1];
const chartOf = (name, field, more) => `view=readings&topic=sensors/${name}&field=${field}&${new URLSearchParams(more)}`;

async function seeHome(page, name, text) {
  await visit(page, "view=plant");
  await seeTile(page, `sensors/${name}`, text);
}

/** What the cursor of the chart shows, from right to left: at every twentieth pixel, and on both sides of each change. */
function cursorTexts(page) {
  return page.locator("#chart canvas").evaluate(canvas => {
    const at = x => {
      canvas.onpointermove({ offsetX: x });
      const [time, row] = document.querySelector("#chart .hover").children;
      return { x, time: Date.parse(`${time.textContent.replace(" ", "T")}Z`), text: row.querySelector("strong").textContent };
    };
    const between = (right, left) => {
      if (right.x - left.x <= (right.text === left.text ? 20 : 1)) return [left];
      const middle = at((right.x + left.x) / 2);
      return [...between(right, middle), ...between(middle, left)];
    };
    const right = at(canvas.clientWidth);
    return [right, ...between(right, at(0))];
  });
}

/** The milliseconds between the times in which the cursor shows a text. */
function lengthOf(texts, wanted) {
  return texts.slice(1).reduce((sum, { time, text }, at) => sum + (text === wanted ? texts[at].time - time : 0), 0);
}

async function wallOf(browser, ...tiles) {
  const { address } = await api(`displays/${tiles[0].id}?tiles=${tiles.map(({ id }) => id)}`, "POST");
  const wall = await watched(browser, "desktop");
  wall.setDefaultTimeout(20_000);
  await wall.goto(origin + address);
  return wall;
}

/** A download through a refusal, a cut and a sound gateway, for each role. */
const download = ({ name, reach, button, request, said, isRight }) => ({
  name,
  async run({ ada, otto, vera }) {
    await report("silo", { level: 61 }, { level: 62 });
    for (const page of [ada, otto, vera]) {
      let files = 0;
      const count = () => files++;
      page.on("download", count);
      await reach(page);
      for (const [failing, text] of [[refusing, "the test has refused this"], [cutting, "does not answer"]]) {
        await failing(page, request, async () => {
          await press(page, button);
          await says(page, "bad", text);
        });
      }
      const text = await saved(page, button);
      await says(page, "good", said);
      await isRight(text);
      assert.equal(files, 1);
      page.off("download", count);
    }
  },
});

async function openSilo(page) {
  await visit(page, chartOf("silo", "level", { from: Date.now() - HOUR, to: Date.now() + MINUTE }));
  await charted(page, /silo level: \d+ point/);
}

runTable([
  {
    name: "a malformed payload is never the main field",
    async run({ vera }) {
      const broken = ["{'level':41}", '{"level":4', "[41,", '{"level":41}}'];
      for (const [at, payload] of broken.entries()) {
        const name = `tank${at}`;
        const field = at % 2 ? "value" : "level";
        await report(name, ...(at < 3 ? [{ [field]: 40 }] : []), payload);
        assert.equal((await tileOf(name)).main?.value, at < 3 ? 40 : undefined, payload);
        await report(name, { [field]: 42 });
        await until(async () => (await tileOf(name)).main?.value === 42);
        assert.deepEqual((await tileOf(name)).fields.map(one => one.field), [field]);
        assert.match(await rowOf(name), / 42 /);
      }
      await seeHome(vera, "tank0", "42");
    },
  },
  {
    name: "a sensor that sends only malformed payloads becomes stale",
    async run() {
      const { stale_after_ms: patienceMs } = await report("garbled", ...range(9).map(n => ({ at: Date.now() - HOUR + n * MINUTE, level: 40 })));
      assert.ok(patienceMs < 10 * MINUTE);
      await report("garbled", "{'level':41}");
      await until(async () => (await tileOf("garbled")).last_at_ms > Date.now() - MINUTE);
      const { main, stale } = await tileOf("garbled");
      assert.deepEqual([main.value, stale], [40, true]);
    },
  },
  {
    name: "the band of a dead pump ends where its total does",
    async run({ vera }) {
      const start = Math.floor(Date.now() / HOUR) * HOUR - 16 * HOUR;
      // It runs for an hour, is silent for four, and runs for another before it dies.
      const minutes = [...range(7), ...range(7).map(n => 30 + n)].map(n => 10 * n);
      await report("pump", ...minutes.map(minute => ({ at: start + minute * MINUTE, running: true })));
      await set("pump", "--field running --states true=running,false=stopped --no-data 30m");
      for (const [span, runningMs] of [[{ span: "1d" }, 3 * HOUR], [{ from: start + 6.25 * HOUR, to: start + 8 * HOUR }, 15 * MINUTE]]) {
        await visit(vera, chartOf("pump", "running", { as: "band", ...span }));
        await see(vera, "#totals", runningMs > HOUR ? "running 3 h 0 min" : "running 15 min");
        const drawnMs = lengthOf(await cursorTexts(vera), "running");
        assert.ok(Math.abs(drawnMs - runningMs) < runningMs / 20, `the band has ${drawnMs / MINUTE} min`);
      }
      assert.ok((await saved(vera, "CSV")).endsWith(`${new Date(start + 6.5 * HOUR).toISOString()},\r\n`));
    },
  },
  {
    name: "a change of kind shows no figure from the old line",
    async run({ vera }) {
      await set("water", "--field total --unit m³ --counter no");
      const stepMs = Math.min(MINUTE, (Date.now() - today) / 3);
      await report("water", { at: Date.now() - stepMs, total: 3755.25 }, { at: Date.now(), total: 3757 });
      await vera.reload();
      await seeHome(vera, "water", "3757");
      await tile(vera, "sensors/water").locator(".dot[d^=M]").waitFor({ state: "attached" });
      await set("water", "--field total --counter yes");
      assert.match(await tile(vera, "sensors/water").locator(".usage").textContent(), /^1\.75 m³ /);
    },
  },
  {
    name: "the silent days of a meter are marked and counted",
    async run({ vera }) {
      // It counts 1 m³ an hour, and is silent from the noon of its fourth day to that of its seventh.
      const first = today - 10 * DAY;
      const hours = range(9 * 24 + 1).filter(hour => hour <= 3.5 * 24 || hour >= 6.5 * 24);
      await report("meter", ...hours.map(hour => ({ at: first + hour * HOUR, m3: 5000 + hour })));
      await set("meter", "--field m3 --unit m³ --counter yes");
      await visit(vera, chartOf("meter", "m3", { as: "day", from: first, to: first + 9 * DAY }));
      await see(vera, "#totals", "216 m³ in 9 days, 2 of them without readings");
      await charted(vera, /7 bars, 2 days without readings/);
      const note = "includes the time without readings before it";
      assert.ok((await cursorTexts(vera)).some(({ text }) => text === `84 m³ in ${dateOf(first + 6 * DAY)}, ${note}`));
      const cells = ["24,", "24,", "24,", "12,", ",no readings", ",no readings", `84,${note}`, "24,", "24,"];
      const rows = async () => (await saved(vera, "Save use")).trim().split("\r\n").slice(1);
      const expected = cells.map((cell, day) => `${dateOf(first + day * DAY)},${cell}`);
      assert.deepEqual(await rows(), expected);

      await visit(vera, chartOf("meter", "m3", { as: "day", from: first + 6 * DAY, to: first + 9 * DAY }));
      await see(vera, "#totals", "132 m³ in 3 days");
      assert.deepEqual(await rows(), expected.slice(6));
    },
  },
  {
    name: "a pending and a muted alarm show everywhere",
    async run({ vera, browser }) {
      const cases = [
        ["fridge", "--delay 1h", 9, "pending", "Alarm pending"],
        ["cooler", "--delay 0s", 4, "muted", "Muted"],
        ["freezer", "--delay 0s", 9, "raised, muted", "Alarm, muted"],
      ];
      const tiles = [];
      for (const [name, delay, temperature, state] of cases) {
        await set(name, `--field temperature --high 8 ${delay}`);
        tiles.push(await report(name, { temperature }));
        if (state.endsWith("muted")) await cli("alarm", "mute", "--point", tiles.at(-1).id, "--for", "1h");
      }
      const wall = await wallOf(browser, ...tiles);
      for (const [name, , , state, words] of cases) {
        await until(async () => (await rowOf(name)).includes(`  ${state}  `), `${state} in point ls`);
        await seeTile(wall, name, words);
        await seeHome(vera, name, words);
      }
      await wall.close();
      await visit(vera, chartOf("fridge", "temperature", {}));
      await see(vera, "#latest tr", /fridge.*alarm pending/);
    },
  },
  {
    name: "a door has the same words everywhere",
    async run({ vera }) {
      const { id } = await report("door", { contact: true }, { contact: false });
      await seeHome(vera, "door", "open");
      assert.match(await rowOf("door"), / open /);
      await visit(vera, chartOf("door", "contact", { span: "1h" }));
      await see(vera, "#latest tr", /door.*contact open/);
      await see(vera, "#totals", /contact: open \d/);
      await press(vera, "Show daily hours of sensors/door contact");
      await see(vera, "#totals", "contact (open)");
      assert.deepEqual((await api(`tiles/${id}/record`)).total.states.map(({ word }) => word).toSorted(), ["closed", "open"]);
      await visit(vera, "view=plant");
      await press(vera, "Monthly report");
      await see(vera, "#record tr", /door.*closed [\d.]+ h.*open [\d.]+ h/);
    },
  },
  {
    name: "a value beyond its limit is not rounded back to it",
    async run({ vera, browser }) {
      const cases = [
        ["co2", "--high 1000", 1000.4, "1000.4"],
        ["near", "--high 1000", 999.6, "999.6"],
        ["far", "--high 1000", 1234.4, "1234"],
        ["chest", "--high=-15 --decimals 1", -14.96, "−14.96"],
        ["bath", "--low 60 --decimals 0", 59.7, "59.7"],
        ["kiln", "--unit K", 1200.02, "1200.02"],
      ];
      const tiles = [];
      for (const [name, settings, heat] of cases) {
        await set(name, `--field heat ${settings}`);
        tiles.push(await report(name, { heat }));
      }
      const wall = await wallOf(browser, ...tiles);
      await visit(vera, "view=plant");
      for (const [name, settings, heat, text] of cases) {
        for (const page of [vera, wall]) await tile(page, name).locator(`.value b:text-is("${text}")`).waitFor();
        if (settings.includes("decimals")) assert.ok((await rowOf(name)).includes(` ${heat} `));
      }
      await wall.close();
    },
  },
  {
    name: "a date is a mistake only when its typing has ended",
    async run({ vera }) {
      await report("silo", { level: 60 });
      await visit(vera, chartOf("silo", "level", { from: Date.UTC(2021, 2, 5), to: Date.UTC(2021, 2, 6) }));
      await until(async () => (await vera.inputValue("#to")).startsWith("2021-03-06"));
      await vera.focus("#to");
      for (const digit of "03172021") {
        await vera.keyboard.press(digit);
        assert.equal(await vera.textContent("#notice"), "", `after ${digit}`);
      }
      await vera.waitForURL(new RegExp(`to=${Date.UTC(2021, 2, 17)}`));
      await vera.fill("#to", "2020-01-01T00:00");
      await vera.keyboard.press("Enter");
      await says(vera, "bad", "must begin before it ends");
      assert.equal(await vera.inputValue("#to"), "2020-01-01T00:00");
      await vera.locator("#to").blur();
    },
  },
  {
    name: "the list beside a chart shows its ages at 1280 pixels",
    async run({ ada }) {
      const fields = { battery_voltage_of_the_radio_module: 3.0125, mode: "automatic_with_night_setback" };
      await report("a-hall", ...range(9).map(n => ({ at: Date.now() - 23.5 * HOUR + n * MINUTE, ...fields })));
      await visit(ada, chartOf("a-hall", "mode", {}));
      await see(ada, "#latest tr", /a-hall.*stale/);
      assert.equal(await ada.locator("#latest .scroll").evaluate(box => box.scrollWidth - box.clientWidth), 0);
    },
  },
  {
    name: "an empty chart saves no file",
    async run({ vera }) {
      await visit(vera, chartOf("nothing", "level", { span: "1h" }));
      await see(vera, "#said", "No readings");
      await press(vera, "CSV");
      await says(vera, "bad", "nothing to save");
    },
  },
  download({
    name: "export readings",
    reach: openSilo,
    button: "Export readings",
    request: "GET collections/readings/query",
    said: "Saved 1 file",
    isRight: async text => assert.equal(text.trim().split("\n").length - 1, (await api("collections/readings/query?topic=sensors/silo&format=json")).length),
  }),
  download({
    name: "save a monthly record",
    async reach(page) {
      await openSilo(page);
      await press(page, "Monthly record of sensors/silo");
      await see(page, "#record h2", "silo");
    },
    button: "CSV",
    request: /^GET tiles\/.*\/record$/,
    said: /Saved sensors\/silo-.*\.csv/,
    isRight: text => assert.match(text, /,62,/),
  }),
  download({
    name: "save a monthly report",
    async reach(page) {
      await visit(page, "view=plant");
      await press(page, "Monthly report");
      await see(page, "#record h2", "Whole site");
    },
    button: "CSV with days",
    request: "GET report",
    said: /Saved Whole site-.*\.csv/,
    isRight: text => assert.match(text, /sensors\/silo/),
  }),
]);
