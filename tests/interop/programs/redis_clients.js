// node-redis or ioredis, unchanged: logs in, subscribes, publishes, is cut off, and goes on by itself.
// usage: node redis_clients.js node-redis|ioredis URL RESP
// It prints `ready` when it wants to be cut off, and what it has seen as JSON.

const [library, url, resp] = process.argv.slice(2);
const seen = [];
const pause = () => new Promise(resolve => setTimeout(resolve, 10));
const connect = name => require("redis").createClient({ url, name, RESP: Number(resp) }).on("error", () => {}).connect();

async function nodeRedis() {
  const [publisher, subscriber] = [await connect("publisher"), await connect("subscriber")];
  await subscriber.subscribe("a/b", (text, channel) => seen.push(`${channel} ${text}`));
  await subscriber.pSubscribe("a/*", (text, channel) => seen.push(`a/* ${channel} ${text}`));
  return [publisher, subscriber];
}

async function ioredis() {
  const Redis = require("ioredis");
  const open = connectionName => new Redis(url, { connectionName, protocol: Number(resp) }).on("error", () => {});
  const [publisher, subscriber] = [open("publisher"), open("subscriber")];
  subscriber.on("message", (channel, text) => seen.push(`${channel} ${text}`));
  subscriber.on("pmessage", (pattern, channel, text) => seen.push(`${pattern} ${channel} ${text}`));
  await subscriber.subscribe("a/b");
  await subscriber.psubscribe("a/*");
  return [publisher, subscriber];
}

async function main() {
  const [publisher, subscriber] = await (library === "ioredis" ? ioredis() : nodeRedis());
  const count = await publisher.publish("a/b", "one");
  const refusal = await publisher.set("key", "value").catch(error => error.message);
  await publisher.multi().publish("a/c", "two").publish("b", "three").exec();
  while (seen.length < 3) await pause();
  const back = new Promise(resolve => subscriber.once("ready", resolve));
  console.log("ready");
  await back;
  while ((await publisher.publish("a/d", "four")) === 0) await pause();
  while (seen.length < 4) await pause();
  await Promise.all([publisher.quit(), subscriber.quit()]);
  console.log(JSON.stringify({ count, refusal, seen }));
}

main();
