// What the tables about uplinks share.
const assert = require("node:assert/strict");
const { api, until, visit } = require("./page_actions.cjs");
const { see } = require("./page_tools.cjs");

const uplink = async (name = "cloud") => (await api("uplinks")).find(one => one.name === name);
const order = (verb, name = "cloud") => api(`uplinks/${name}/${verb}`, "POST");

/** Each payload has its own number. */
let published = 0;

/** Returns the payloads. */
async function publish(topic, count = 1) {
  const payloads = Array.from({ length: count }, () => JSON.stringify({ n: ++published }));
  for (const payload of payloads) await api(`publish?topic=${topic}`, "POST", payload);
  return payloads;
}

/** Waits until an uplink has failed, and will not try again by itself. The pause is random, so a further try replaces a short one. */
const rests = () => until(async () => (await uplink()).next_try_in_ms > 60_000 || void (await order("flush")));

/** The last step on a device's page, which must be the gateway's verdict. */
async function seeForwarded(page, name, state, text) {
  await until(async () => {
    const { forwarded, deliveries } = await api(`devices/${encodeURIComponent(name)}`);
    assert.equal(forwarded, state);
    return assert.match(`${deliveries[0].uplink} ${deliveries[0].text}`, text) ?? true;
  });
  await visit(page, `view=device&name=${name}`);
  await see(page, `#device-steps li:last-child[data-state=${state}]`, text);
}

const seeFigure = (page, label, value) => see(page, `#uplink dt:text-is("${label}") + dd`, new RegExp(`^${value}$`));

module.exports = { order, publish, rests, seeFigure, seeForwarded, uplink };
