// Does each action of a table as an administrator, an operator and a viewer, and compares what the page says with what the API has.
// A role that may act meets a refusal, then a cut connection, then the sound gateway, all without typing again.
// helpers/actions.py starts a table. `PAGE_ROWS=PATTERN` picks rows by name. Standard output carries the wishes, so print with console.error.
//
// A row of an action:
//   name
//   role      the least role that may do it; "operator" unless given
//   prepare   () => ...; brings the gateway into a state in which the action has an effect; runs before each role that may act
//   at        the address of the view, such as "view=retained"
//   reach     page => ...; optional; the steps to the button, which every role can take
//   button    its label; for a lesser role it must be disabled, or absent if the row has `hidden: true`
//   fill      page => ...; optional; the steps in the dialog that the button opens
//   typed     optional; { label: text } is typed after that, or before the button if there is no `confirm`, and must outlast a failure
//   confirm   the label of the dialog's button, or page => ...; left out if `button` itself sends the request
//   request   the request to refuse and to cut, as "METHOD path" below api/v1/ without the query, or a RegExp for that
//   state     () => ...; what the API has of the things that the action changes; a failure must leave it equal
//   said      (before, after) => the text or RegExp that the page must show; it also asserts that `after` is right
//   tone      the class of that text; "good" unless given
//   place     the selector of the outcome; "#notice" unless given
//
// Any other case is a row { name, run: ({ ada, otto, vera, browser }) => ... }, which gets the three pages.
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const readline = require("node:readline");
const { promisify } = require("node:util");
const plant = require("./plant.cjs");
const { faults, open, press, see } = require("./page_tools.cjs");

const [origin] = process.argv.slice(2);
const USERS = { admin: "ada", operator: "otto", viewer: "vera" };
const ROLES = Object.keys(USERS);
const PATIENCE_MS = 20_000;
const API = `${origin}/api/v1/`;

const basic = user => ({ Authorization: `Basic ${btoa(`${user}:secret`)}` });

/** The document that the API gives the administrator. @param path with its query, such as "queues?search=work" */
async function api(path, method = "GET", body = undefined) {
  const answer = await fetch(API + path, { method, headers: basic("ada"), ...(body === undefined ? null : { body }) });
  const text = await answer.text();
  assert.ok(answer.ok, `${method} ${path}: ${answer.status} ${text}`);
  return text ? JSON.parse(text) : null;
}

/** The output of a command, such as cli("queue", "ls"). */
async function cli(...words) {
  const { stdout } = await promisify(execFile)(process.env.GATEWAYD_PROGRAM, [...words, "--config", "gateway.toml"], { cwd: process.env.GATEWAY_FOLDER });
  return stdout;
}

let answers;

/** Calls a function of the Python test. */
async function wish(...nameAndArguments) {
  answers ??= readline.createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  console.log(JSON.stringify(nameAndArguments));
  return JSON.parse((await answers.next()).value);
}

/** The first result of `look` that is true and is no exception. */
async function until(look, what = String(look)) {
  for (const end = Date.now() + PATIENCE_MS; ; await new Promise(resolve => setTimeout(resolve, 50))) {
    try {
      const found = await look();
      assert.ok(found, `never happened: ${what}`);
      return found;
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

/** Opens a view anew, without loading the page again. */
async function visit(page, address) {
  await page.evaluate(hashes => {
    for (const dialog of document.querySelectorAll("dialog[open]")) dialog.close();
    document.getElementById("notice").replaceChildren();
    for (const hash of hashes) {
      history.replaceState(null, "", `#${hash}`);
      dispatchEvent(new HashChangeEvent("hashchange"));
    }
  }, ["view=collections", address]);
  await see(page, "#main[aria-busy=false]");
}

/** Runs `steps` while `handle` takes the page's requests of this kind. */
async function intercepting(page, request, handle, steps) {
  const handler = route => {
    const line = `${route.request().method()} ${decodeURIComponent(new URL(route.request().url()).pathname.replace("/api/v1/", ""))}`;
    return (request instanceof RegExp ? request.test(line) : request === line) ? handle(route) : route.fallback();
  };
  await page.route(`${API}**`, handler);
  try {
    await steps();
  } finally {
    await page.unroute(`${API}**`, handler);
  }
}

const cutting = (page, request, steps) => intercepting(page, request, route => route.abort("connectionreset"), steps);

const REFUSAL = "the test has refused this";
const refusing = (page, request, steps) => intercepting(page, request, route => route.fulfill({ status: 409, json: { error: REFUSAL } }), steps);

/** Waits until the page says this, and else fails with what it says. */
async function says(page, tone, text, place = "#notice") {
  await page.locator(`:is(${place}).${tone}:visible, :is(${place}) .${tone}:visible`, { hasText: text }).first().waitFor().catch(async () => {
    const shown = await page.locator(place).evaluateAll(all => all.map(one => `${one.className}: ${one.textContent}`));
    assert.fail(`expected ${tone}: ${text}, found ${shown}`);
  });
}

const buttons = (page, name) => page.locator(`button[aria-label="${name}"]:visible, button:not([aria-label]):text-is("${name}"):visible`);
const input = (page, label) => page.getByLabel(label).and(page.locator(":is(input, textarea):visible")).last();

async function isDenied(page, row) {
  await visit(page, row.at);
  await row.reach?.(page);
  if (row.hidden) return assert.equal(await buttons(page, row.button).count(), 0, "the button is offered");
  await buttons(page, row.button).last().and(page.locator(`:disabled[title*="${row.role ?? "operator"}"]`)).waitFor();
}

async function acts(page, row) {
  const { button, confirm, request, state, place } = row;
  const typed = Object.entries(row.typed ?? {});
  await visit(page, row.at);
  await row.reach?.(page);
  if (confirm) await press(page, button);
  await row.fill?.(page);
  for (const [label, text] of typed) await input(page, label).fill(text);
  const send = () => (typeof confirm === "function" ? confirm(page) : press(page, confirm ?? button));
  const before = await state();

  for (const [failing, text] of [[refusing, REFUSAL], [cutting, /does not answer|has not answered/]]) {
    await failing(page, request, async () => {
      await send();
      await says(page, "bad", text, place);
    });
    assert.deepEqual(await state(), before, "a failed action has changed something");
    for (const [label, kept] of typed) assert.equal(await input(page, label).inputValue(), kept, `${label} after a failure`);
  }

  await send();
  // The notice goes after some seconds, so it is read before the API has settled.
  const outcome = page.locator(`:is(${place ?? "#notice"}):visible`, { hasText: /\S/, hasNotText: /does not answer|has not answered/ });
  await outcome.first().waitFor();
  const expected = await until(async () => row.said(before, await state()));
  await says(page, row.tone ?? "good", expected, place);
}

async function runRow(row, pages, step) {
  if (row.run) return row.run(pages);
  const allowed = ROLES.slice(0, ROLES.indexOf(row.role ?? "operator") + 1);
  for (const role of allowed) {
    await row.prepare?.();
    // The lesser roles look while there is something to act on.
    for (const lesser of role === "admin" ? ROLES.slice(allowed.length) : []) {
      step(lesser);
      await isDenied(pages[USERS[lesser]], row);
    }
    step(role);
    await acts(pages[USERS[role]], row);
  }
}

/** Runs all rows, also after one has failed, and ends the process. */
async function runTable(rows) {
  const browser = await plant.browser();
  const pages = { browser };
  let failures = 0;
  try {
    for (const user of Object.values(USERS)) {
      pages[user] = await open(browser, "desktop", user);
      pages[user].setDefaultTimeout(PATIENCE_MS);
    }
    for (const row of rows.filter(({ name }) => new RegExp(process.env.PAGE_ROWS ?? "").test(name))) {
      const start = Date.now();
      let as = "";
      try {
        await runRow(row, pages, role => (as = ` as ${role}`));
        assert.deepEqual(faults.splice(0), []);
        console.error(`ok     ${row.name} (${Date.now() - start} ms)`);
      } catch (error) {
        failures++;
        console.error(`FAILED ${row.name}${as}: ${error.stack}`, ...faults.splice(0));
      }
    }
  } finally {
    await browser.close();
  }
  process.exit(failures > 0 ? 1 : 0);
}

module.exports = { api, buttons, cli, cutting, intercepting, refusing, runTable, says, until, visit, wish };
