// What the console costs while 2 000 series get a reading a second each: the time until Chromium shows the first page, and the gateway's CPU
// time without viewers, with ten on the first page, and with ten who each have the latest values and a live chart of three series open.
// Usage: node bench/scripts/measure-page.mjs PROGRAM [SECONDS]
import { spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import os from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import plant from "../../tests/interop/programs/plant.cjs";

const [program, seconds = "60"] = process.argv.slice(2);
const [TOPICS, VIEWERS, VISITS] = [2000, 10, 5];
/** A loopback address of this process alone. */
const host = `127.${64 + ((process.pid >> 16) % 64)}.${(process.pid >> 8) % 256}.${process.pid % 256}`;
const folder = fs.mkdtempSync(`${os.tmpdir()}/measure-page-`);
const listeners = ["mqtt", "amqp", "http"].map((name, at) => `listener.${name}.bind = "${host}:${20_000 + at}"\n`);
fs.writeFileSync(`${folder}/gateway.toml`, `${listeners.join("")}storage.path = "${folder}/state"\n`);
const gateway = spawn(program, ["--config", `${folder}/gateway.toml`], { stdio: "ignore" });
process.on("exit", () => gateway.kill());

/** @returns {number} hundredths of a second, of all threads */
function cpuTicks() {
  const fields = fs.readFileSync(`/proc/${gateway.pid}/stat`, "utf8").split(" ");
  return Number(fields[13]) + Number(fields[14]);
}

/** @returns {Promise<string>} percent of one core */
async function load() {
  const [ticks, start] = [cpuTicks(), performance.now()];
  await sleep(Number(seconds) * 1000);
  return (((cpuTicks() - ticks) * 1000) / (performance.now() - start)).toFixed(2);
}

await sleep(2000);
const sensor = await plant.device(`${host}:20000`, "sensors");
const began = performance.now();
let [sent, answers, refusals] = [0, 0, 0];
const publisher = setInterval(() => {
  for (; sent < ((performance.now() - began) / 1000) * TOPICS; sent++) sensor.publish(`sensors/${sent % TOPICS}`, `{"value": ${(sent % 997) / 10}}`);
}, 20);
console.log(`no viewer: ${await load()} % of one core`);

const browser = await plant.browser();
const origin = `http://${host}:20002/`;

/** @returns {Promise<number>} milliseconds from the start of a visit with an empty cache until the first page has been painted with its values */
async function firstPageMs() {
  const page = await browser.newPage();
  await page.goto(origin, { waitUntil: "commit" });
  // The first page of 0.4.0 has figures in place of tiles.
  const shown = await page.waitForFunction(() => document.querySelector(".tile a, #path dd")
    && new Promise(resolve => requestAnimationFrame(() => setTimeout(() => resolve(performance.now())))));
  const tookMs = Math.round(await shown.jsonValue());
  await page.close();
  return tookMs;
}

/** @param {string} what @param {(viewer: number) => string} fragment */
async function measureViewers(what, fragment) {
  const pages = [];
  for (let viewer = 0; viewer < VIEWERS; viewer++) {
    // A small window asks for the same, and leaves the processors to the gateway.
    const page = await browser.newPage({ viewport: { width: 320, height: 200 } });
    page.on("response", response => (response.ok() ? answers++ : refusals++));
    await page.goto(origin + fragment(viewer));
    pages.push(page);
  }
  [answers, refusals] = [0, 0];
  console.log(`${VIEWERS} viewers of ${what}: ${await load()} % of one core; ${answers} answers, ${refusals} refusals`);
  for (const page of pages) await page.close();
}

const visits = [];
for (let visit = 0; visit < VISITS; visit++) visits.push(await firstPageMs());
console.log(`the first page is usable after ${visits[0]} ms, and at later visits after ${visits.slice(1).join(", ")} ms`);
await measureViewers("the first page", () => "");
await measureViewers("a chart", viewer => `#span=1h${[0, 1, 2].map(n => `&topic=sensors/${viewer * 3 + n}`).join("")}`);
console.log(`the page: ${(await (await fetch(origin)).arrayBuffer()).byteLength} bytes`);

clearInterval(publisher);
sensor.socket.destroy();
await browser.close();
gateway.kill();
await once(gateway, "exit");
fs.rmSync(folder, { recursive: true });
