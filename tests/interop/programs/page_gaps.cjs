// The console of a gateway that has lost some hours of sensors/a. See test_gaps.py.
const assert = require("node:assert/strict");
const plant = require("./plant.cjs");
const { charted, faults, go, inspect, open, see } = require("./page_tools.cjs");

async function main(browser) {
  const page = await open(browser, "desktop", "ada", "ada");
  await go(page, "Home");
  await see(page, ".tile", "Incomplete");
  await inspect(page, "incomplete-tile");

  // The click fails if both tiles say so.
  await page.locator(".tile", { hasText: "Incomplete" }).locator("h3 a").click();
  await charted(page, /sensors\/a.*readings missing/);
  await see(page, "#said", "readings of sensors/a are missing because of damage");
  await inspect(page, "incomplete-chart");
  assert.deepEqual(faults, []);
}

plant.browser().then(browser => main(browser).finally(() => browser.close()));
