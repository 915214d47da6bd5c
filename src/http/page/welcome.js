// What a gateway without readings shows in place of its tiles: a command that sends the first one.

import { token } from "./api.js";
import { byId, copyBlock, element, prose, update } from "./dom.js";

const TOPIC = "sensors/hall";
const PAYLOAD = `'{"value": 21.5}'`;

/** @param {string} host */
const isLoopback = host => host === "localhost" || host === "::1" || host.startsWith("127.");

/** @param {string} host */
const withoutBrackets = host => host.replaceAll(/[[\]]/gu, "");

/** The MQTT listener that is easiest to reach from where the browser runs. @param {Api.Listener[]} listeners */
function nearestListener(listeners) {
  const pageHost = withoutBrackets(location.hostname);
  const candidates = [];
  for (const { kind, address, tls } of listeners) {
    const parts = /^([^/]+):(\d+)$/u.exec(address);
    if (kind !== "mqtt" || !parts) continue;
    const bound = withoutBrackets(parts[1]);
    const host = ["0.0.0.0", "::"].includes(bound) ? pageHost : bound;
    candidates.push({ host, port: parts[2], tls, isOutOfReach: isLoopback(host) && !isLoopback(pageHost) });
  }
  return candidates.toSorted((a, b) => Number(a.isOutOfReach) - Number(b.isOutOfReach) || Number(a.tls) - Number(b.tls)).at(0);
}

/** @param {Api.Listener[]} listeners @param {boolean} hasLogins */
function publishCommand(listeners, hasLogins) {
  const listener = nearestListener(listeners);
  if (listener) {
    const { host, port, tls } = listener;
    const options = `${tls ? " --cafile ca.pem" : ""}${hasLogins ? " -u USER -P PASSWORD" : ""}`;
    return { host, tls, command: `mosquitto_pub -h ${host} -p ${port}${options} -q 1 -t ${TOPIC} -m ${PAYLOAD}` };
  }

  const url = new URL(`api/v1/publish?topic=${TOPIC}`, location.origin + location.pathname);
  const tls = url.protocol === "https:";
  const options = `${tls ? " --cacert ca.pem" : ""}${hasLogins ? " -u USER:PASSWORD" : ""}`;
  return { host: withoutBrackets(url.hostname), tls, command: `curl${options} -d ${PAYLOAD} '${url}'` };
}

/** @param {boolean} isEmpty there is no tile at all @param {Api.Listener[]} listeners */
export function showWelcome(isEmpty, listeners) {
  byId("welcome").hidden = !isEmpty;
  if (!isEmpty) return;

  const hasLogins = Boolean(token());
  const { host, tls, command } = publishCommand(listeners, hasLogins);
  const notes = [
    hasLogins && "Fill in a user who may publish on this topic.",
    tls && "`ca.pem` is the certificate of the gateway's CA.",
    "The value then appears here. Press its pencil to give it a name and alarm limits.",
  ];
  update(byId("welcome"), [
    element("h2", {}, "No readings yet"),
    element("p", {}, `To send the first one, run this command${isLoopback(host) ? " on the gateway" : ""}:`),
    copyBlock(command, "command"),
    element("p", { class: "dim" }, prose(notes.filter(Boolean).join(" "))),
  ]);
}
