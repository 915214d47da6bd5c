// A freezer's life in the console, from its name to the monthly record, on one kind of screen. See test_console.py.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const plant = require("./plant.cjs");
const { charted, device, faults, go, inspect, logIn, MARKUP, open, press, range, saved, see, seeTile, tile } = require("./page_tools.cjs");

const [origin, , screen, mailFolder] = process.argv.slice(2);
const [OLD, NEW, DOOR, PROBES] = ["sensors/0x15a2", "sensors/0x77b0", "sensors/door", "sensors/probes"];
const NAME = "Meat freezer";
const NOTE = `Door was ajar ${MARKUP}`;

const subjects = () => fs.readdirSync(mailFolder).filter(name => name.endsWith(".json")).map(name => JSON.parse(fs.readFileSync(`${mailFolder}/${name}`)).subject);

/** Waits for a mail whose subject matches. */
async function mailed(pattern) {
  const deadline = Date.now() + 60_000;
  while (!subjects().some(subject => pattern.test(subject))) {
    assert.ok(Date.now() < deadline, `no mail matches ${pattern}:\n${subjects().join("\n")}`);
    await sleep(100);
  }
}

const input = (page, label, within = "dialog[open]") => page.locator(within).getByLabel(label, { exact: true }).locator("visible=true").first();

async function fill(page, texts, within) {
  for (const [label, text] of Object.entries(texts)) await input(page, label, within).fill(text);
}

async function save(page) {
  await press(page, "Save");
  await page.locator("dialog[open]").waitFor({ state: "detached" });
}

async function edit(page, name, texts) {
  await press(page, `Edit ${name}`);
  await fill(page, texts);
  await save(page);
}

async function unstoredTopics(page, report) {
  for (const n of range(3)) report("zigbee2mqtt/Ice cream", { temperature: -20 - n });
  await see(page, "#unstored-topics", "zigbee2mqtt/Ice cream");
  await see(page, "#unstored-config", /\[ingest\..*zigbee2mqtt\//s);
  await inspect(page, "unstored");
}

async function nameAndLimit(page, report) {
  for (const n of range(300).toReversed()) report(OLD, { at: Date.now() - n * 900_000, temperature: -20 + (n % 7) / 4, battery: 97 });
  await seeTile(page, OLD, "−20");
  assert.equal(await page.locator("#views a:visible").count(), 6);
  await press(page, `Edit ${OLD}`);
  await fill(page, { Name: NAME, Group: "Cold store", Unit: "°C", Decimals: "1", "Alarm above": "-10", "Alarm if no data for": "soon" });
  await press(page, "Save");
  await see(page, "#caption #notice.bad", "soon");
  await fill(page, { "Alarm if no data for": "90m" });
  await inspect(page, "set-limit");
  await save(page);
  await seeTile(page, NAME, /max −10 °C−20.0 °C/);
}

async function alarmAndNote(page, report) {
  report(OLD, { temperature: -6.1, battery: 97 });
  await mailed(/Meat freezer.* is -6.1 °C, above -10 °C/);
  await seeTile(page, NAME, /−6.1 °CAlarm/);
  const { y, height } = await tile(page, NAME).boundingBox();
  assert.ok(y + height < page.viewportSize().height, "the tile is seen without scrolling");
  await press(page, `Acknowledge ${OLD}`);
  await page.keyboard.insertText(NOTE);
  await inspect(page, "acknowledge");
  await page.keyboard.press("Enter");
  await see(page, ".alarm p", NOTE);
  assert.equal((await page.textContent(".alarm p")).match(/acknowledged by ada/g).length, 1);
  await press(page, `Chart ${OLD}`);
  await charted(page, /above -10 °C, 1 time in alarm/);
  await go(page, "Home");
}

async function meterChange(page) {
  await press(page, `Edit ${NAME}`);
  await press(page, "Replace sensor");
  await input(page, "Replaced at (default for another sensor: now)").fill("2020-02-03T04:05:06");
  await press(page, "New meter, same topic");
  const answer = page.waitForResponse(/\/replace\?/);
  await press(page, "Record");
  const { caption } = await (await answer).json();
  assert.deepEqual(caption.meter_changes.map(change => change.at_ms), [Date.parse("2020-02-03T04:05:06Z")]);
  await page.locator("dialog[open]").waitFor({ state: "detached" });
}

async function replacement(page, report) {
  report(NEW, { temperature: -19, battery: 100 });
  await seeTile(page, NEW, "−19");
  await press(page, `Edit ${NAME}`);
  assert.equal(await input(page, "Alarm if no data for").inputValue(), "90m");
  await press(page, "Replace sensor");
  await see(page, "#replacement tbody", NEW);
  await inspect(page, "replace");
  await press(page, `Use ${NEW}`);
  await press(page, "Replace");
  await tile(page, NEW).waitFor({ state: "detached" });
  report(NEW, { temperature: -19.5, battery: 100 });
  await seeTile(page, NAME, "−19.5 °C");
  await page.locator(".alarm").waitFor({ state: "detached" });

  report(NEW, { temperature: -4.5, battery: 100 });
  await mailed(/Meat freezer.* is -4.5 °C, above -10 °C/);
  await seeTile(page, NAME, /−4.5 °CAlarm/);
  await press(page, `Mute ${NEW}`);
  await see(page, "#question", "Mute the temperature limits");
  await page.keyboard.insertText("Technician called");
  await press(page, "1 hour");
  await see(page, ".alarm p", /muted until .* by ada: “Technician called”/);
}

async function monthlyRecord(page) {
  await tile(page, NAME).locator("a").click();
  await charted(page, /2 times in alarm/);
  await inspect(page, "point-chart");
  await press(page, `Monthly record of ${NAME}`);
  await see(page, '#record table[aria-label^="Daily"]', "-4.5");
  for (const text of [NOTE, "Technician called", "-6.1 °C", NEW]) await see(page, "#record-sheet", text);
  await page.getByLabel("Gap length").selectOption("2h");
  await see(page, "#record-sheet", "Gaps of more than 2 h");
  await inspect(page, "record");
  assert.match(await saved(page, "CSV"), /-4\.5.*Door was ajar/s);

  // A test cannot close the browser's print dialog, so it notes the call and then looks at the page as a printer would.
  await page.evaluate(() => {
    window.print = () => document.body.toggleAttribute("data-printed");
  });
  await press(page, "Print");
  await see(page, "body[data-printed]");
  await page.emulateMedia({ media: "print" });
  assert.deepEqual(await Promise.all(["header", "#record-print", "#record-sheet"].map(part => page.isVisible(part))), [false, false, true]);
  if (process.env.PAGE_SCREENSHOTS) await page.pdf({ path: `${process.env.PAGE_SCREENSHOTS}/${screen}-record.pdf`, format: "A4" });
  await page.emulateMedia({ media: null });
  await press(page, "Close");
  await go(page, "Home");
}

async function wordsAndProbes(page, report) {
  report(DOOR, { contact: false });
  await seeTile(page, DOOR, "open");
  await edit(page, DOOR, { Name: "Door", Group: "Cold store", "State words": "true=shut, false=ajar" });
  await seeTile(page, "Door", "ajar");

  const probes = second => report(PROBES, { "DS18B20-1": { Temperature: -19.2 }, "DS18B20-2": { Temperature: second } });
  const second = 'fieldset[aria-label*="DS18B20-2"]';
  probes(4.4);
  await press(page, `Edit ${PROBES}`);
  await fill(page, { Name: "Ice cream", Group: "Shop", Unit: "°C" });
  await page.click(`${second} summary`);
  await fill(page, { "Own tile, named": "Dairy", Unit: "°C", "Alarm above": "7" }, second);
  await save(page);
  await seeTile(page, "Dairy", "max 7 °C4.4 °C");
  await edit(page, "Dairy", { "Calibration offset": "-0.5" });
  probes(9.4);
  await seeTile(page, "Dairy", "8.9 °CAlarm");
  await seeTile(page, "Ice cream", /−19.2 °C(?!Alarm)/);
  await press(page, `Chart ${PROBES}`);
  await charted(page, /Dairy.*above 7 °C/);
  await go(page, "Home");
}

async function groupLimits(page, report) {
  await press(page, "Limits for Cold store");
  await fill(page, { "Alarm below": "-30", "Alarm above": "-15" });
  await inspect(page, "group-limits");
  await save(page);
  await seeTile(page, NAME, "−30 to −10 °C");
  report("sensors/fish", { temperature: -21 });
  await edit(page, "sensors/fish", { Name: "Fish", Group: "Cold store", Unit: "°C" });
  report("sensors/fish", { temperature: -12 });
  await mailed(/Fish.* is -12 °C, above -15 °C/);
  await seeTile(page, "Fish", "−12 °CAlarm");
  await inspect(page, "points");
  await edit(page, NAME, { "Alarm above": "" });
  await seeTile(page, NAME, "−30 to −15 °C");

  await go(page, "Home", "Names and units");
  const toml = await saved(page, "Export as configuration");
  for (const text of [NAME, OLD, NEW, "-30", "Dairy", "-0.5", "ajar"]) assert.ok(toml.includes(text), `${text} is not in ${toml}`);
  await see(page, "#caption-list tbody", `replaces ${OLD}`);
  await inspect(page, "names");
  await press(page, "Edit Cold store");
  assert.equal(await input(page, "Alarm below").inputValue(), "-30");
  await press(page, "Close");
  await press(page, "Remove Cold store");
  await press(page, "Remove");
  await see(page, "#alarm-count", /^1 alarm$/);
  await go(page, "Home");
}

/** Tabs share a login and a logout. The next user has no line in the access rules. */
async function secondTab(page) {
  const other = await page.context().newPage();
  await other.goto(origin);
  await seeTile(other, NAME, "−4.5");
  await Promise.all([other.waitForEvent("load"), press(other, "Log out")]);
  await see(page, "#login");
  assert.doesNotMatch(await page.textContent("main"), /Meat/);
  await logIn(other, "otto", "secret");
  await see(page, "#no-tiles", "The access rules hide 5 tiles from you.");
  await inspect(page, "hidden");
}

async function main(browser) {
  const sensor = await device("sensor");
  const report = (topic, fields) => sensor.publish(topic, JSON.stringify({ at: Date.now(), ...fields }));
  const page = await open(browser, screen, "ada");
  for (const task of [unstoredTopics, nameAndLimit, alarmAndNote, meterChange, replacement, monthlyRecord, wordsAndProbes, groupLimits, secondTab]) await task(page, report);
  assert.deepEqual(faults, []);
}

plant.browser().then(async browser => {
  await main(browser).catch(async error => {
    const page = browser.contexts().at(-1)?.pages()[0];
    console.error(error, faults, await page?.getAttribute("#chart canvas", "aria-label"), (await page?.innerText("body"))?.slice(0, 3000));
    process.exitCode = 1;
  });
  await browser.close();
  process.exit();
});
