// An operator reads why three messages in the queue `dead` have died, and moves them. See test_console.py.
const plant = require("./plant.cjs");
const { go, inspect, MARKUP, open, press, see } = require("./page_tools.cjs");

const [screen] = process.argv.slice(3);

async function main(browser) {
  const page = await open(browser, screen, "ada");
  await go(page, "Delivery");
  await press(page, "Open queue dead");
  await press(page, "Peek dead");
  await see(page, '#peeked [data-label="dead letter"]', /rejected.*in work/);
  await see(page, '#peeked [data-label="properties, headers"]', "content_type=text/plain");
  await see(page, '#peeked [data-label="properties, headers"]', `note=${MARKUP}`);
  await inspect(page, "dead-letters");

  await page.locator("#peeked tbody tr", { hasText: "job 1" }).getByRole("button").click();
  await page.getByLabel("To the queue").fill("other");
  await press(page, "Move");
  await see(page, "#notice", "Moved 1 message.");
  await press(page, "Move dead");
  await press(page, "Move");
  await see(page, "#notice", "Moved 2 messages.");
  await see(page, "#peeked", "No messages to show.");
}

plant.browser().then(browser => main(browser).finally(() => browser.close()));
