// Ordinary jobs on points, mutes, polls and followed topics, in a zone that is 5:45 ahead of UTC. See test_console_points.py.
const assert = require("node:assert/strict");
const { api, cli, cutting, refusing, runTable, says, until, visit, wish } = require("./page_actions.cjs");
const { charted, device, press, range, see, seeTile, tile, watched } = require("./page_tools.cjs");

const [origin] = process.argv.slice(2);
const [HOME, ALARMS, MUTES, RULES] = ["plant", "alarms", "mutes", "rules"].map(view => `view=${view}`);
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const AHEAD_MS = 5.75 * HOUR;
const midnight = () => Math.floor((Date.now() + AHEAD_MS) / DAY) * DAY - AHEAD_MS;

const tileOf = async name => (await api(`tiles?topic=sensors/${name}`)).tiles[0];
const set = (name, settings) => cli("point", "set", "--topic", `sensors/${name}`, ...settings.split(" "));
const alarmOf = async name => (await api("alarms")).find(({ topic }) => topic === `sensors/${name}`);
const mutes = () => api("alarms/mutes");
const unmuteAll = () => Promise.all(["_limits", "cellar"].map(rule => api(`rules/${rule}/unmute`, "POST").catch(() => {})));
const chartOf = (name, field, more) => `view=readings&topic=sensors/${name}&field=${field}&${new URLSearchParams(more)}`;
const input = (page, label) => page.locator("dialog[open]").getByLabel(label, { exact: true }).locator("visible=true").first();

let sensor;

/** Publishes documents on sensors/NAME, and returns the tile when all are stored. */
async function report(name, ...documents) {
  sensor ??= await device("sensor");
  const count = async () => Object.values((await api(`collections/readings/query?topic=sensors/${name}&agg=count&format=json`))[0] ?? {}).at(-1) ?? 0;
  const before = await count();
  for (const document of documents) sensor.publish(`sensors/${name}`, JSON.stringify(document));
  await until(async () => (await count()) === before + documents.length);
  return until(() => tileOf(name));
}

/** Opens the pencil of a tile, and types key by key. */
async function edit(page, name, texts = {}) {
  await visit(page, HOME);
  await press(page, `Edit ${name}`);
  for (const [label, text] of Object.entries(texts)) {
    await input(page, label).clear();
    await input(page, label).pressSequentially(text);
  }
}

async function save(page, tone = "good", text = /saved/i) {
  await page.keyboard.press("Enter");
  await says(page, tone, text);
}

const FORM_ROWS = [
  {
    name: "a decimal comma stays a decimal sign",
    async run({ otto }) {
      await report("freezer", { temperature: -22 });
      await edit(otto, "sensors/freezer", { "Alarm below": "-1,000", "Calibration offset": "−0,4", "Alarm above": "-18,5" });
      await save(otto);
      const { limits, offsets } = (await api("captions?topic=sensors/freezer"))[0].fields.temperature;
      assert.deepEqual([limits.low, limits.high, offsets[0].offset], [-1000, -18.5, -0.4]);
      await edit(otto, "sensors/freezer", { "Alarm above": "-15 °C" });
      await save(otto, "bad", "is no number");

      await report("valve", { target: 1 });
      await visit(otto, HOME);
      await press(otto, "Set sensors/valve");
      await otto.getByLabel("0 to 50").pressSequentially("2,5");
      await otto.keyboard.press("Enter");
      await says(otto, "good", "Done", "#setpoint-forms [role=status]");
      assert.deepEqual(await wish("commands"), ['{"target": 2.5}']);
    },
  },
  {
    name: "a new offset shows in the form before the next reading, and can be removed",
    async run({ otto }) {
      await report("probe", { temperature: 5 });
      await set("probe", "--field temperature --calibration 0.7");
      await edit(otto, "sensors/probe");
      assert.equal(await input(otto, "Calibration offset").inputValue(), "0.7");
      await input(otto, "Calibration offset").clear();
      await save(otto);
      await report("probe", { temperature: 6 });
      await until(async () => (await tileOf("probe")).main.value === 6);
    },
  },
  {
    name: "what a form cannot remove is marked as inherited",
    async run({ otto }) {
      await report("attic", { temperature: 12 });
      await api("captions?topic=sensors/attic&field=temperature&decimals=0", "POST");
      await report("loft/1", { temperature: 13 });
      await api("captions?topic=sensors/loft/%2Bn&name=Loft%20{n}&group=Roof&field=temperature&unit=K", "POST");
      const shown = (...labels) => Promise.all(labels.map(label => input(otto, label).evaluate(one => one.value || `[${one.placeholder}]`)));
      await edit(otto, "Attic");
      assert.deepEqual(await shown("Name", "Group", "Unit", "Decimals"), ["[Attic (inherited)]", "[]", "[°C (inherited)]", "0"]);
      await edit(otto, "Loft 1", { Name: "Pigeons" });
      await save(otto);
      await edit(otto, "Pigeons");
      assert.deepEqual(await shown("Name", "Group", "Unit"), ["Pigeons", "[Roof (inherited)]", "[K (inherited)]"]);

      await api("captions?topic=sensors/loft/%2B&field=temperature&counter=yes", "POST");
      await edit(otto, "Pigeons");
      await input(otto, "Kind").waitFor();
      assert.deepEqual(await input(otto, "Kind").locator("option").allTextContents(), ["Gauge", "Counter", "Amount"]);
    },
  },
  {
    name: "scrolling a form changes no number",
    async run({ otto }) {
      await report("vat", { temperature: 3 });
      await edit(otto, "sensors/vat");
      for (const label of ["Decimals", "Alarm above"]) {
        await input(otto, label).fill("4");
        await input(otto, label).hover();
        await otto.mouse.wheel(0, 200);
        await otto.waitForTimeout(300);
        assert.equal(await input(otto, label).inputValue(), "4");
      }
    },
  },
  {
    name: "the field in alarm can be made the main one",
    async run({ otto }) {
      await report("store", { temperature: 4, humidity: 95 });
      await set("store", "--field humidity --high 80");
      await until(async () => (await tileOf("store")).main.field === "humidity");
      await edit(otto, "sensors/store");
      await otto.getByRole("group", { name: "Field humidity" }).getByLabel("On the tile").check();
      await save(otto);
      assert.equal((await api("captions?topic=sensors/store"))[0].main, "humidity");
    },
  },
  {
    name: "a group's form saves the limits of each value that was edited",
    async run({ otto }) {
      await report("milk", { temperature: 3, humidity: 50 });
      await set("milk", "--group Dairy");
      await visit(otto, HOME);
      await press(otto, "Limits for Dairy");
      await input(otto, "Alarm above").fill("7");
      await otto.selectOption("#group-field", "humidity");
      await input(otto, "Alarm above").fill("80");
      await save(otto);
      const { fields } = (await api("captions")).find(one => one.in_group === "Dairy");
      assert.deepEqual([fields.temperature?.limits.high, fields.humidity?.limits.high], [7, 80]);
    },
  },
  {
    name: "state words for 0 and 1 fit a boolean, and the reverse",
    async run({ otto }) {
      for (const [name, value, words] of [["relay", true, "0=idle, 1=busy"], ["coil", 1, "false=idle, true=busy"]]) {
        const { id } = await report(name, { at: Date.now() - MINUTE, value });
        await edit(otto, `sensors/${name}`, { "State words": words });
        await save(otto);
        await seeTile(otto, `sensors/${name}`, /busy.*busy/);
        assert.deepEqual((await api(`tiles/${id}/record`)).total.states.map(({ word }) => word).toSorted(), ["busy", "idle"]);
      }
      assert.equal((await api("report")).totals.find(({ state }) => state?.word === "busy").points, 2);

      await report("plug", { POWER: "ON" });
      await edit(otto, "sensors/plug", { "State words": "on=running, off=stopped" });
      await save(otto, "warn", "is `ON`, which has no word");
    },
  },
];

const VALUE_ROWS = [
  {
    name: "a boolean has the same words everywhere",
    async run({ vera }) {
      await set("leak", "--field water_leak --high 0");
      const { id } = await report("leak", { at: Date.now() - MINUTE, water_leak: false }, { water_leak: true });
      await until(async () => /water_leak is yes/.test((await alarmOf("leak")).text));
      await until(async () => / yes /.test(await cli("point", "ls", "--topic", "sensors/leak")));
      assert.deepEqual((await api(`tiles/${id}/record`)).total.states.map(({ word }) => word), ["yes", "no"]);
      await visit(vera, HOME);
      await seeTile(vera, "sensors/leak", /Alarm when yesyes/);
      await visit(vera, chartOf("leak", "water_leak", { span: "1h" }));
      await see(vera, "#latest tr", /leak.*water_leak yes/);
      await see(vera, "#totals", /water_leak: yes \d.*, no \d/);
      assert.ok((await api("report")).totals.every(({ state }) => state?.word !== "yes"));
    },
  },
  {
    name: "a counter's today begins at local midnight, and says when it includes a silence",
    async run({ vera, browser }) {
      // The cases need some minutes of today, and no midnight while they run.
      while ((Date.now() + AHEAD_MS + 2 * MINUTE) % DAY < 3 * MINUTE) await vera.waitForTimeout(1000);
      const [start, now] = [midnight(), Date.now()];
      /** A total that rises by 1 every ten minutes until then, and is 200 today. */
      const silentFrom = end => [...range(20).map(n => ({ at: end - (19 - n) * 10 * MINUTE, m3: 97 + n })), { at: now, m3: 200 }];
      const cases = [
        ["steady", [{ at: start - 20 * MINUTE, m3: 100 }, { at: start - 5 * MINUTE, m3: 110 }, { at: start + 20_000, m3: 111 }, { at: now, m3: 113 }], "3 m³ today"],
        ["new", [{ at: start + 20_000, m3: 100 }, { at: now, m3: 103 }], "3 m³ today"],
        ["daily", range(6).map(n => ({ at: start + 20_000 - (5 - n) * DAY, m3: 24 * n })), "24 m³ today"],
        ["evening", silentFrom(start - 5 * HOUR), "84 m³ today and in the silence before"],
        ["weekend", silentFrom(start - 3 * DAY), "84 m³ today and in the silence before"],
      ];
      const ids = [];
      for (const [name, readings] of cases) {
        await report(`meter-${name}`, ...readings);
        await set(`meter-${name}`, "--field m3 --unit m³ --counter yes");
        ids.push((await tileOf(`meter-${name}`)).id);
      }
      const wall = await watched(browser, "desktop");
      await wall.goto(origin + (await api(`displays/Meters?tiles=${ids}`, "POST")).address);
      await visit(vera, HOME);
      for (const [name, , text] of cases) {
        for (const page of [vera, wall]) assert.equal(await tile(page, `meter-${name}`).locator(".usage").textContent(), text, name);
      }
      await wall.close();
    },
  },
  {
    name: "the band of a state that has not changed for weeks is as long as its total",
    async run({ vera }) {
      await report("hatch", { at: Date.now() - 20 * DAY, contact: true });
      await visit(vera, chartOf("hatch", "contact", { span: "1h" }));
      await see(vera, "#totals", /closed (?:1 h|59 min)/);
      await charted(vera, /hatch contact: 1 state/);
    },
  },
  {
    name: "going back closes a monthly record",
    async run({ vera }) {
      await report("cistern", { level: 3 });
      await visit(vera, HOME);
      await press(vera, "sensors/cistern");
      await press(vera, "Monthly record of sensors/cistern");
      await see(vera, "#record h2", "cistern");
      await vera.goBack();
      await vera.locator("#record").waitFor({ state: "detached" });
    },
  },
];

const MUTE_ROWS = [
  {
    name: "an alarm is handled whatever its tags and its field are called",
    async run({ otto }) {
      await unmuteAll();
      const { id } = await report("tagged", { place: "Hall 2, east=A ", "DS18B20-1": { Temperature: 9 } });
      await cli("point", "set", id, "--field", "DS18B20-1.Temperature", "--high", "5", "--remind", "1m");
      await until(() => alarmOf("tagged"));
      await visit(otto, ALARMS);
      for (const [verb, answer] of [["Acknowledge", "Acknowledge"], ["Mute", "1 hour"], ["Unmute", "Unmute"]]) {
        await press(otto, `${verb} sensors/tagged`);
        await press(otto, answer);
        await says(otto, "good", { Acknowledge: "is acknowledged", Mute: "Muted the DS18B20-1.Temperature limits", Unmute: "has ended" }[verb]);
      }
      await cli("alarm", "mute", "--point", id, "--for", "1h");
      await visit(otto, MUTES);
      await press(otto, "Unmute sensors/tagged");
      await press(otto, "Unmute");
      await says(otto, "good", "has ended");
      assert.deepEqual(await mutes(), []);
    },
  },
  {
    name: "a double click ends no mute",
    async run({ otto }) {
      await unmuteAll();
      for (const name of ["beer", "wine"]) await api(`rules/cellar/mute?for=1h&topic=sensors/cellar/${name}`, "POST");
      await visit(otto, MUTES);
      await otto.getByLabel("Unmute sensors/cellar/beer").dblclick({ delay: 150 });
      await see(otto, "#question", "for sensors/cellar/beer, which ada has set");
      assert.equal((await mutes()).length, 2);
    },
  },
  {
    name: "a mute says whose it replaces, and only the one that was shown is ended",
    async run({ otto }) {
      await unmuteAll();
      await api("rules/cellar/mute?for=7d", "POST");
      await visit(otto, RULES);
      await press(otto, "Mute cellar");
      await see(otto, "#question", "This replaces the mute that ada has set, until");

      await visit(otto, MUTES);
      await press(otto, "Unmute #");
      await api("rules/cellar/mute?for=1d", "POST");
      await press(otto, "Unmute");
      await says(otto, "warn", "Nothing was unmuted");
      assert.equal((await mutes()).length, 1);
    },
  },
];

const openPoll = page => press(page, "Open poll meter").then(() => see(page, "#poll-units tbody"));

const DEVICE_ROWS = [
  {
    name: "test a poll",
    at: "view=polls", reach: openPoll, button: "Test unit 1", request: "POST polls/meter/test",
    state: async () => (await api("polls/meter/test?unit=1", "POST")).fields.map(({ value }) => value),
    said: (_, values) => (assert.deepEqual(values, ["231"]), "Read 1 field of unit 1."),
  },
  {
    name: "the test of a poll shows its values, and its failure",
    async run({ otto }) {
      await visit(otto, "view=polls");
      await openPoll(otto);
      await press(otto, "Test unit 1");
      await see(otto, "#poll-test tbody", /^volts231/);
      await wish("stop_meter");
      await press(otto, "Test unit 1");
      await says(otto, "bad", /connection|bus/);
      assert.doesNotMatch(await otto.textContent("#poll-test tbody"), /231/);
    },
  },
  {
    name: "follow a topic",
    async run({ ada, otto, vera }) {
      for (const [at, page] of [ada, otto, vera].entries()) {
        await visit(page, "view=messages");
        await page.fill("#filter", "sensors/followed");
        for (const [failing, text] of [[refusing, "the test has refused this"], [cutting, "does not answer"]]) {
          await failing(page, "GET tail", async () => {
            await press(page, "Follow");
            await says(page, "bad", text);
          });
        }
        await press(page, "Follow");
        await see(page, "#follow-state", "0 messages");
        await report("elsewhere", { value: at });
        await report("followed", { value: at });
        await see(page, "#followed tbody", `{"value":${at}}`);
        assert.equal(await page.locator("#followed tbody tr").count(), 1);
        await press(page, "Stop");
        await see(page, "#follow-button", "Follow");
      }
    },
  },
];

runTable([...FORM_ROWS, ...VALUE_ROWS, ...MUTE_ROWS, ...DEVICE_ROWS]);
