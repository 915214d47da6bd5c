// The limits of a group in the console, and the members that they miss, on one kind of screen. See test_console.py.
const assert = require("node:assert/strict");
const plant = require("./plant.cjs");
const { device, faults, inspect, open, press, see, seeTile, tile } = require("./page_tools.cjs");

const screen = process.argv[4];
const input = (page, label) => page.locator("dialog[open]").getByLabel(label, { exact: true }).locator("visible=true").first();
const closed = page => page.locator("dialog[open]").waitFor({ state: "detached" });

async function fill(page, texts) {
  for (const [label, text] of Object.entries(texts)) await input(page, label).fill(text);
}

async function groupLimit(page, report) {
  for (const [room, fields] of Object.entries({ Fish: { temperature: -20.5 }, Meat: { temperature: -21 }, Ice: { tC: 6, battery: 90 }, Door: { contact: true } })) {
    report(`sensors/cold/${room}`, fields);
    await seeTile(page, room, "Not watched");
  }
  await press(page, "Limits for Cold store");
  await fill(page, { "Alarm above": "-15" });
  assert.equal(await input(page, "Hysteresis").inputValue(), "2");
  await see(page, "#group-inputs p", "An alarm ends when the value is back at -17 or below.");
  await inspect(page, "limits-group");
  await press(page, "Save");
  await closed(page);

  await seeTile(page, "Fish", "max −15");
  for (const name of ["Ice", "Door"]) await seeTile(page, name, "Limit does not apply");
  await see(page, ".problem", "Ice (Cold store) is not watched: its group's limits are for temperature, but it sends tC");
  await see(page, "#tile-states", "2 missed by a limit");
  await inspect(page, "limits-unwatched");
}

async function resolve(page) {
  await press(page, "Limit does not apply: Ice");
  assert.equal(await page.getByLabel("Which value is its temperature?").inputValue(), "tC");
  await inspect(page, "limits-resolve");
  await press(page, "Watch this value");
  // The sensor has sent nothing since.
  await seeTile(page, "Ice", /max −15, ends at −176Alarm/);

  const problem = page.locator(".problem", { hasText: "Door" });
  await problem.locator("button.link").click();
  await see(page, ".problem code", "--exempt yes");
  await inspect(page, "limits-problem");
  await problem.getByText("Resolve", { exact: true }).click();
  await press(page, "Exempt");
  await seeTile(page, "Door", "Exempt from limits");
  await page.locator(".problem", { hasText: "is not watched" }).waitFor({ state: "detached" });
  await inspect(page, "limits-resolved");
}

async function wholeForm(page, report) {
  report("sensors/hall", { temperature: 5, humidity: 50 });
  const posts = [];
  page.on("request", request => request.method() === "POST" && posts.push(request.url()));
  await press(page, "Edit sensors/hall");
  await fill(page, { Name: "Dairy", Unit: "°C", "Alarm below": "2", "Alarm above": "8" });
  assert.equal(await input(page, "Hysteresis").inputValue(), "1.5", "it leaves room for the present value");
  await inspect(page, "limits-form");
  await page.locator("summary:visible", { hasText: "Reminders" }).click();
  await fill(page, { "Remind every": "30m", "Sensor fault below": "-60", "Only in these hours": "someday", Severity: "warning" });
  await press(page, "Save");
  await see(page, "#caption #notice.bad", "someday");
  await inspect(page, "limits-refused");

  const { name, main: shown } = await page.evaluate(async () => {
    const headers = { Authorization: `Bearer ${Object.values(sessionStorage)[0]}` };
    return (await fetch("api/v1/tiles/sensors%2Fhall", { headers })).json();
  });
  assert.deepEqual([name, shown.unit, shown.limits], ["sensors/hall", null, undefined], "nothing of a refused form is saved");
  await fill(page, { "Only in these hours": "mon-fri 18:00-06:00; sat-sun" });
  await press(page, "Save");
  await closed(page);
  await seeTile(page, "Dairy", "2 to 8 °C");
  assert.equal(posts.length, 2);

  await press(page, "Edit Dairy");
  await fill(page, { "Alarm above": "20" });
  const kept = await Promise.all(["Hysteresis", "Remind every", "Only in these hours"].map(label => input(page, label).inputValue()));
  assert.deepEqual(kept, ["1.5", "30m", "mon-fri 18:00-06:00; sat-sun"]);
  await press(page, "Close");
}

async function noHysteresisForStates(page, report) {
  report("sensors/pump", { stage: 1 });
  await press(page, "Edit sensors/pump");
  await fill(page, { "Alarm above": "2" });
  assert.equal(await page.locator('[name="hysteresis 0"]').inputValue(), "");
  await press(page, "Save");
  await closed(page);
}

async function limitsOfTwoStates(page, report) {
  for (const [topic, fields, word] of [["sensors/leak", { water_leak: true }, "yes"], ["sensors/gate", { contact: false }, "open"]]) {
    report(topic, fields);
    await press(page, `Edit ${topic}`);
    await input(page, "Alarm when").selectOption({ label: word });
    assert.equal(await input(page, "Alarm below").count(), 0);
    await press(page, "Save");
    await closed(page);
    await tile(page, topic).filter({ hasText: new RegExp(`Alarm when ${word}.*Alarm`) }).waitFor();
  }
  await press(page, "Edit sensors/gate");
  await see(page, "dialog summary", "Limits and more: alarm when open");
  assert.equal(await input(page, "Alarm when").locator("option:checked").textContent(), "open");
  await inspect(page, "limits-door");
  await input(page, "Alarm when").selectOption({ label: "never" });
  await press(page, "Save");
  await seeTile(page, "sensors/gate", "Not watched");
}

async function main(browser) {
  const sensor = await device("sensor");
  const report = (topic, fields) => sensor.publish(topic, JSON.stringify(fields));
  const page = await open(browser, screen, "ada");
  page.setDefaultTimeout(30_000);
  for (const task of [groupLimit, resolve, wholeForm, noHysteresisForStates, limitsOfTwoStates]) await task(page, report);
  assert.deepEqual(faults, []);
}

plant.browser().then(async browser => {
  await main(browser).catch(async error => {
    console.error(error, faults, (await browser.contexts().at(-1)?.pages()[0]?.innerText("body"))?.slice(0, 3000));
    process.exitCode = 1;
  });
  await browser.close();
  process.exit();
});
