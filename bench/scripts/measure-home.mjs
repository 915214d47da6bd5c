// What the console's Home costs while it stays open in Chromium: the bytes on its connections in both directions, with TLS and
// without the headers of TCP and IP, and the gateway's CPU time. The site has a login, an uplink, a queue with a backlog, and
// 300 devices with a day of readings, each of which reports every ten seconds. Home shows 60 of them as tiles.
// Usage: node bench/scripts/measure-home.mjs PROGRAM [SECONDS]      It fails if an hour costs 15 MB or more.
import { execFileSync, spawn } from "node:child_process";
import { pbkdf2Sync } from "node:crypto";
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import net from "node:net";
import os from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import plant from "../../tests/interop/programs/plant.cjs";

const [program, seconds = "120"] = process.argv.slice(2);
const [DEVICES, TILES, DAY_READINGS, REPORT_MS, MB_PER_HOUR_MAX] = [300, 60, 288, 10_000, 15];
/** A loopback address of this process alone. */
const host = `127.${64 + ((process.pid >> 16) % 64)}.${(process.pid >> 8) % 256}.${process.pid % 256}`;
const [MQTT, AMQP, HTTP, HTTPS, COUNTER, CLOUD] = [20_000, 20_001, 20_002, 20_003, 20_004, 20_005];
const folder = fs.mkdtempSync(`${os.tmpdir()}/measure-home-`);

execFileSync("openssl", "req -x509 -newkey rsa:2048 -nodes -subj /CN=gateway -keyout own.key -out own.pem".split(" "), { cwd: folder, stdio: "ignore" });
const salt = Buffer.from("twelve bytes");
const digest = pbkdf2Sync("secret", salt, 101, 64, "sha512").toString("base64");
fs.writeFileSync(`${folder}/passwords`, `ada:$7$101$${salt.toString("base64")}$${digest}\n`, { mode: 0o600 });
fs.writeFileSync(`${folder}/gateway.toml`, `storage.path = "${folder}/state"
listener.mqtt.bind = "${host}:${MQTT}"
listener.amqp.bind = "${host}:${AMQP}"
listener.http.bind = "${host}:${HTTP}"
listener.https = { kind = "http", bind = "${host}:${HTTPS}", tls = "own" }
tls.own = { cert = "${folder}/own.pem", key = "${folder}/own.key" }
auth = { password_file = "${folder}/passwords", admins = ["ada"] }
ingest.readings = { topics = ["sensors/#"], time = "ts", each = "rows" }
caption.all = { topic = "sensors/+hall/+shelf", name = "Shelf {shelf}", group = "Hall {hall}", units = { temperature = "°C", humidity = "%" } }
uplink.cloud = { url = "http://${host}:${CLOUD}/", source = ["sensors/#"] }
`);
http.createServer((request, response) => request.resume().on("end", () => response.end())).listen(CLOUD, host);
const gateway = spawn(program, ["--config", `${folder}/gateway.toml`], { stdio: "ignore", env: { ...process.env, GATEWAYD_CLOCK: "trusted" } });
process.on("exit", () => gateway.kill());

let wireBytes = 0;
net.createServer(near => {
  const far = net.connect(HTTPS, host);
  for (const [from, to] of [[near, far], [far, near]]) {
    from.on("data", data => (wireBytes += data.length)).on("error", () => to.destroy()).pipe(to);
  }
}).listen(COUNTER, host);

/** @param {string} path @returns {Promise<any>} */
async function ask(path, method = "GET") {
  const answer = await fetch(`http://${host}:${HTTP}/api/v1/${path}`, { method, headers: { Authorization: `Basic ${btoa("ada:secret")}` } });
  if (!answer.ok) throw new Error(`${path}: ${answer.status} ${await answer.text()}`);
  return answer.json();
}

/** @returns {number} of all threads */
function cpuSeconds() {
  const fields = fs.readFileSync(`/proc/${gateway.pid}/stat`, "utf8").split(" ");
  return (Number(fields[13]) + Number(fields[14])) / 100;
}

/** Lets the time pass, and scales what it has cost to an hour. */
async function costPerHour() {
  const [bytes, cpu, start] = [wireBytes, cpuSeconds(), performance.now()];
  await sleep(Number(seconds) * 1000);
  const hours = (performance.now() - start) / 3_600_000;
  return { megabytes: (wireBytes - bytes) / 1e6 / hours, cpuSeconds: (cpuSeconds() - cpu) / hours };
}

/** Noise keeps the sparklines from compressing better than those of real sensors. @param {number} device @param {number} ts */
const reading = (device, ts) => ({
  ts,
  temperature: Number((4 + (device % 17) + 3 * Math.sin(ts / 7e6 + device) + Math.random()).toFixed(2)),
  humidity: Number((40 + (device % 23) + 5 * Math.random()).toFixed(1)),
});

while (!(await ask("status").catch(() => gateway.exitCode !== null && Promise.reject(new Error("the gateway has ended"))))) await sleep(200);
const sensor = await plant.device(`${host}:${MQTT}`, "sensors", "ada", "secret");
/** @param {number} device @param {number[]} times */
const report = (device, times) => sensor.publish(`sensors/${device % 5}/${device}`, JSON.stringify({ rows: times.map(ts => reading(device, ts)) }));
for (let device = 0; device < DEVICES; device++) {
  const day = Array.from({ length: DAY_READINGS }, (_, step) => Date.now() - (DAY_READINGS - step) * 300_000);
  // The test client's packets hold at most 16 KiB.
  for (const half of [day.slice(0, DAY_READINGS / 2), day.slice(DAY_READINGS / 2)]) report(device, half);
}
while (!((await ask("collections"))[0]?.readings >= DEVICES * DAY_READINGS)) await sleep(500);
await ask("queues/jobs?topic=sensors/0/0", "PUT");
let sent = 0;
setInterval(() => report(sent++ % DEVICES, [Date.now()]), REPORT_MS / DEVICES);
await sleep(REPORT_MS);
const idle = await costPerHour();

const browser = await plant.browser();
const page = await browser.newPage({ ignoreHTTPSErrors: true });
await page.goto(`https://${host}:${COUNTER}/`);
await page.getByLabel("User", { exact: true }).fill("ada");
await page.getByLabel("Password").fill("secret");
await page.keyboard.press("Enter");
await page.locator(".tile").nth(TILES - 1).waitFor();
console.log(`the first visit: ${wireBytes} bytes until ${await page.locator(".tile").count()} tiles show`);

/** @type {Record<string, number>} */
const requests = {};
page.on("response", response => {
  const name = `${new URL(response.url()).pathname.split("/").pop()} ${response.status()}`;
  requests[name] = (requests[name] ?? 0) + 1;
});
const open = await costPerHour();
console.log(`answers in ${seconds} s: ${JSON.stringify(requests)}`);
console.log(`Home: ${open.megabytes.toFixed(1)} MB an hour`);
console.log(`CPU time an hour: ${open.cpuSeconds.toFixed(0)} s with Home open, ${idle.cpuSeconds.toFixed(0)} s without`);

await browser.close();
sensor.socket.destroy();
gateway.kill();
await once(gateway, "exit");
fs.rmSync(folder, { recursive: true });
process.exit(open.megabytes < MB_PER_HOUR_MAX ? 0 : 1);
