// The charts of a pumping station's states and counter, on one kind of screen. See test_console.py.
const assert = require("node:assert/strict");
const plant = require("./plant.cjs");
const { charted, device, faults, go, inspect, open, press, range, see, tile } = require("./page_tools.cjs");

const screen = process.argv[4];
const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const first = (Math.floor(Date.now() / DAY) - 4) * DAY;

/** For three days the pump runs twice for three hours, and delivers 42 m³ an hour. */
function populate(sensor) {
  const report = (topic, at, fields) => sensor.publish(topic, JSON.stringify({ at, ...fields }));
  let m3 = 120_500;
  for (const hour of range(3 * 24 + 1)) {
    const running = [4, 5, 6].includes(hour % 12);
    report("sensors/pump", first + hour * HOUR, { running });
    report("sensors/mixer", first + hour * HOUR, { value: Math.floor(hour / 4) % 3 });
    if (hour < 3 * 24) report("sensors/meter", first + hour * HOUR, { m3 });
    if (running) m3 += 42;
  }
}

async function showDays(page, from, to) {
  const address = new URLSearchParams(new URL(page.url()).hash.slice(1));
  for (const [name, day] of Object.entries({ from, to })) address.set(name, first + day * DAY);
  await page.evaluate(hash => (location.hash = hash), String(address));
}

async function openTile(page, name) {
  await go(page, "Home");
  await tile(page, name).locator("h3 a").click();
}

/** The texts of the next picture, and the share of its height in which something is filled. */
function picture(page) {
  return page.locator("#chart canvas").evaluate(canvas => {
    const [pen, texts] = [canvas.getContext("2d"), []];
    pen.fillText = (text, ...place) => {
      texts.push(text);
      CanvasRenderingContext2D.prototype.fillText.call(pen, text, ...place);
    };
    canvas.onblur();
    const { data, width, height } = pen.getImageData(0, 0, canvas.width, canvas.height);
    const filled = y => data.subarray(4 * y * width, 4 * (y + 1) * width).filter((alpha, at) => at % 4 === 3 && alpha > 90).length / width;
    return { texts, share: Array.from({ length: height }, (_, y) => filled(y)).filter(share => share > 0.15).length / height };
  });
}

async function state(page) {
  await openTile(page, "Pump");
  await charted(page, /Pump running/);
  await showDays(page, 0, 3);
  await see(page, "#totals", "running 18 h 0 min (6 times), stopped 54 h 0 min");
  const { texts, share } = await picture(page);
  assert.deepEqual(texts.filter(text => /^(?:running|stopped|true|false)$/.test(text)), ["stopped", "running"]);
  assert.ok(share > 0.6, `the states fill ${share} of the height`);
  await see(page, "#said", "The last state of each 15 min");
  assert.doesNotMatch(await page.textContent("#said"), /mean/);
  await page.focus("#chart canvas");
  await page.keyboard.press("ArrowLeft");
  await see(page, "#chart .hover", /Pump running stopped$/);
  await inspect(page, "chart-state");

  await press(page, "Show daily hours of Pump running");
  await showDays(page, 0, 3);
  await see(page, "#totals", "(running): 18.0 h in 3 days");
  await inspect(page, "chart-hours");
  await press(page, "Show hours stopped of Pump running");
  await page.reload();
  await see(page, "#totals", "(stopped): 54.0 h in 3 days");
}

async function numberedState(page) {
  // The address names no form, so the kind decides.
  await page.evaluate(hash => (location.hash = hash), `topic=sensors/mixer&from=${first}&to=${first + DAY}`);
  await charted(page, /Mixer: 3 states/);
  await see(page, "#totals", /slow 8 h 0 min \(2 times\), fast 8 h 0 min \(2 times\), off 8 h/);
  assert.deepEqual((await picture(page)).texts.filter(text => /^[a-z]+$/.test(text)), ["off", "slow", "fast"]);
  await inspect(page, "chart-lanes");
}

async function counter(page) {
  await openTile(page, "Meter");
  await see(page, "#totals", "756 m³ in 3 days");
  await showDays(page, 1, 3);
  await see(page, "#totals", "504 m³ in 2 days");
  await press(page, "Chart Pump running");
  await charted(page, /2 bars; Pump running: 2 states/);
  await inspect(page, "chart-bars");
}

async function wholePage(page) {
  const before = await page.locator("#chart canvas").boundingBox();
  await press(page, "Whole page");
  await page.reload();
  await charted(page, /2 bars/);
  const [{ y, width, height }, viewport] = [await page.locator("#chart canvas").boundingBox(), page.viewportSize()];
  assert.ok(width > 0.85 * viewport.width && height > 1.2 * before.height, `${width} by ${height}`);
  assert.ok(y >= 0 && y + height <= viewport.height, "all of it is in view");
  assert.ok(await page.isHidden("#latest"));
  await inspect(page, "chart-whole");
  await press(page, "Whole page");
  await see(page, "#latest", "Mixer");
}

async function main(browser) {
  populate(await device("sensor"));
  const page = await open(browser, screen, "ada");
  page.setDefaultTimeout(30_000);
  for (const task of [state, numberedState, counter, wholePage]) await task(page);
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
