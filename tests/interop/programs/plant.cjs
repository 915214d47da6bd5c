// What the page's test and its benchmark share: Chromium, and MQTT clients cheap enough to run by the thousand.
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const { chromium } = require("../../../.node/node_modules/playwright-core");

const text = value => Buffer.concat([Buffer.of(0, Buffer.byteLength(value)), Buffer.from(value)]);

function packet(type, ...parts) {
  const body = Buffer.concat(parts);
  const length = body.length < 128 ? [body.length] : [128 + (body.length % 128), body.length >> 7];
  return Buffer.concat([Buffer.of(type, ...length), body]);
}

/** Connects with MQTT 3.1.1; `login` is user and password, or nothing. */
async function connect(address, name, login, isClean) {
  const [host, port] = address.split(":");
  const socket = net.connect({ host, port, noDelay: true });
  socket.write(packet(0x10, text("MQTT"), Buffer.of(4, (login.length > 0 ? 0xc0 : 0) | (isClean ? 2 : 0), 0, 0), ...[name, ...login].map(text)));
  const [connack] = await once(socket, "data");
  if (connack[3] !== 0) throw new Error(`${name} was refused with ${connack[3]}`);
  return {
    socket,
    publish: (topic, payload) => socket.write(packet(0x30, text(topic), Buffer.from(String(payload)))),
    retain: (topic, payload) => socket.write(packet(0x31, text(topic), Buffer.from(String(payload)))),
    subscribe: filter => {
      socket.write(packet(0x82, Buffer.of(0, 1), text(filter), Buffer.of(1)));
      return once(socket, "data");
    },
  };
}

exports.device = (address, name, ...login) => connect(address, name, login, true);

/** A device whose session outlives its connection. */
exports.persistentDevice = (address, name, ...login) => connect(address, name, login, false);

/** A browser that can reach loopback addresses alone. */
exports.browser = () =>
  chromium.launch({
    executablePath: ["/usr/bin/chromium-headless-shell", "/usr/bin/chromium"].find(fs.existsSync),
    args: ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*"],
  });
