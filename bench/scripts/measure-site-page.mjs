// Lets 1 000 sites report, each with a problem and an alarm, and times the console's list of sites in Chromium on a desktop and a phone.
// Every tenth site is dark. Each load begins with an empty cache.
// Usage: node bench/scripts/measure-site-page.mjs PROGRAM [SITES]
import { spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import os from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import plant from "../../tests/interop/programs/plant.cjs";
import { report, withAlarm, withProblem } from "../../tests/interop/programs/site_report.cjs";

const [program, sites = "1000"] = process.argv.slice(2);
const [SITES, LOADS] = [Number(sites), 5];
const SCREENS = { desktop: { width: 1280, height: 860 }, phone: { width: 390, height: 844 } };
/** A loopback address of this process alone. */
const host = `127.${64 + ((process.pid >> 16) % 64)}.${(process.pid >> 8) % 256}.${process.pid % 256}`;
const origin = `http://${host}:20002`;
const folder = fs.mkdtempSync(`${os.tmpdir()}/measure-site-page-`);
const listeners = ["mqtt", "amqp", "http"].map((name, at) => `listener.${name}.bind = "${host}:${20_000 + at}"\n`);
fs.writeFileSync(`${folder}/gateway.toml`, `${listeners.join("")}storage.path = "${folder}/state"\nsites = { enabled = true, sites_max = ${SITES} }\n`);
const gateway = spawn(program, ["--config", `${folder}/gateway.toml`], { stdio: "ignore", env: { ...process.env, GATEWAYD_CLOCK: "trusted" } });
process.on("exit", () => gateway.kill());

/** @param {number} total @param {number} dark */
async function waitForSites(total, dark) {
  for (const deadline = Date.now() + 90_000; Date.now() < deadline; await sleep(200)) {
    const status = await fetch(`${origin}/api/v1/status`).then(answer => answer.json(), () => null);
    if (status?.sites.total === total && status.sites.dark === dark) return;
  }
  throw new Error(`the gateway never listed ${total} sites, of which ${dark} are dark`);
}

/** Runs in the page. @param {string} text @returns {Promise<number>} milliseconds until only one row is left */
async function timeSearch(text) {
  const start = performance.now();
  Object.assign(document.querySelector("#site-list [type=search]"), { value: text }).dispatchEvent(new Event("input", { bubbles: true }));
  while (document.querySelectorAll("#site-list tbody tr").length !== 1) await new Promise(requestAnimationFrame);
  return Math.round(performance.now() - start);
}

await waitForSites(0, 0);
const sender = await plant.device(`${host}:20000`, "sites");
const troubles = { ...withProblem("bus cellar is down: connection refused", false), ...withAlarm("Alarm warm for Milk cooler is raised: 9.5 °C is above 8 °C") };
for (let at = 0; at < SITES; at++) {
  sender.publish(`gateway/shop-${at}/status`, JSON.stringify(report(`shop-${at}`, { ...troubles, interval_s: at % 10 === 0 ? 1 : 3600 })));
}
await waitForSites(SITES, Math.ceil(SITES / 10));

const browser = await plant.browser();
for (const [screen, viewport] of Object.entries(SCREENS)) {
  const [loads, searches] = [[], []];
  for (let load = 0; load < LOADS; load++) {
    const page = await browser.newPage({ viewport });
    await page.goto(`${origin}/#view=sites`, { waitUntil: "commit" });
    const shownAt = await page.waitForFunction(() => document.querySelector("#site-list tbody tr")?.clientHeight && performance.now());
    loads.push(Math.round(await shownAt.jsonValue()));
    searches.push(await page.evaluate(timeSearch, `shop-${SITES - 1}`));
    await page.close();
  }
  console.log(`${screen}: the list of ${SITES} sites is there after ${loads.join(", ")} ms; a search takes ${searches.join(", ")} ms`);
}

await browser.close();
sender.socket.destroy();
gateway.kill();
await once(gateway, "exit");
fs.rmSync(folder, { recursive: true });
