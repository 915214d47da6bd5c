// The server's side of the console's first page, with 2 000 series that have a day of readings and get one more each second:
// how long the first answer takes, and the gateway's CPU time with and without ten viewers.
// Usage: node bench/scripts/measure-tiles.mjs PROGRAM [SECONDS] [SERIES]
import { spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import os from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import plant from "../../tests/interop/programs/plant.cjs";

const [program, seconds = "60", series = "2000"] = process.argv.slice(2);
const [SERIES, VIEWERS, TILES, DAY_READINGS, AT_ONCE] = [Number(series), 10, 60, 288, 8];
/** A loopback address of this process alone. */
const host = `127.${64 + ((process.pid >> 16) % 64)}.${(process.pid >> 8) % 256}.${process.pid % 256}`;
const api = `http://${host}:20002/api/v1`;
const folder = fs.mkdtempSync(`${os.tmpdir()}/measure-tiles-`);
const listeners = ["mqtt", "amqp", "http"].map((name, at) => `listener.${name}.bind = "${host}:${20_000 + at}"\n`);
fs.writeFileSync(`${folder}/gateway.toml`, `${listeners.join("")}storage.path = "${folder}/state"
ingest.readings = { topics = ["sensors/#"], time = "ts", each = "day" }
caption.all = { topic = "sensors/+hall/+shelf", name = "Shelf {shelf}", group = "Hall {hall}", units = { value = "°C" } }
`);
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

/** @param {string} path @returns {Promise<any>} */
async function get(path) {
  const answer = await fetch(`${api}/${path}`);
  if (!answer.ok) throw new Error(`${path}: ${answer.status} ${await answer.text()}`);
  return answer.json();
}

/** @param {number} at */
const topicOf = at => `sensors/${at % 20}/${at % SERIES}`;

/** @param {number} at */
async function publishDay(at) {
  const day = Array.from({ length: DAY_READINGS }, (_, step) => ({ ts: Date.now() - (DAY_READINGS - step) * 300_000, value: (at + step) % 97 }));
  await (await fetch(`${api}/publish?topic=${topicOf(at)}`, { method: "POST", body: JSON.stringify({ day }) })).arrayBuffer();
}

await sleep(2000);
for (let from = 0; from < SERIES; from += AT_ONCE) {
  await Promise.all(Array.from({ length: Math.min(AT_ONCE, SERIES - from) }, (_, at) => publishDay(from + at)));
}
while ((await get("collections"))[0].readings < SERIES * DAY_READINGS) await sleep(500);

const sensor = await plant.device(`${host}:20000`, "sensors");
const began = performance.now();
let sent = 0;
const publisher = setInterval(() => {
  for (; sent < ((performance.now() - began) / 1000) * SERIES; sent++) {
    sensor.publish(topicOf(sent % SERIES), JSON.stringify({ day: [{ ts: Date.now(), value: (sent % 997) / 10 }] }));
  }
}, 20);
console.log(`no viewer: ${await load()} % of one core`);

const asked = performance.now();
const first = await get("tiles");
const lines = first.tiles.filter((/** @type {{line: unknown}} */ tile) => tile.line).length;
console.log(`the first answer: ${(performance.now() - asked).toFixed(0)} ms for ${first.tiles.length} of ${first.total} tiles, ${lines} with their line`);

for (const [what, offset] of Object.entries({ "the same page": 0, "a page each": TILES })) {
  const ask = (/** @type {number} */ viewer) => sleep(viewer * 200).then(() => get(`tiles?offset=${viewer * offset}`));
  const viewers = setInterval(() => Promise.all(Array.from({ length: VIEWERS }, (_, viewer) => ask(viewer))), 2000);
  console.log(`${VIEWERS} viewers, ${what}: ${await load()} % of one core`);
  clearInterval(viewers);
  await sleep(3000);
}

clearInterval(publisher);
sensor.socket.destroy();
gateway.kill();
await once(gateway, "exit");
fs.rmSync(folder, { recursive: true });
