// The views of collections, uplinks and health.

const collectionTable = new Table("collection-list", "Collection", [
  { label: "name", member: "name", kind: "text", format: String },
  { label: "series", member: "series_count", kind: "number", format: count },
  { label: "readings", member: "readings", kind: "number", format: count },
  { label: "compressed", member: "bytes", kind: "number", format: bytes },
  { label: "not compressed yet", member: "unflushed", kind: "number", format: count },
  { label: "malformed", member: "malformed", kind: "number", format: count },
  { label: "oldest", member: "first", kind: "number", format: localTime },
  { label: "newest", member: "last", kind: "number", format: localTime },
]);

const uplinkTable = new Table("uplink-list", "UplinkStatus", [
  { label: "name", member: "name", kind: "text", format: String },
  { label: "far end", member: "url", kind: "text", format: (url, { reason: why }) => element("div", {}, url, element("div", { class: "dim" }, why)) },
  { label: "state", member: "state", kind: "word", format: (_, uplink) => uplinkPill(uplink) },
  { label: "waiting", member: "waiting_messages", kind: "number", format: count },
  { label: "oldest", member: "oldest_age_ms", kind: "number", format: duration },
  { label: "fill", member: "fill", kind: "number", format: fill => fillBar(fill * 100) },
  { label: "full in", member: "full_in_s", kind: "number", format: seconds },
  { label: "confirmed", member: "confirmed", kind: "number", format: count },
  { label: "parked", member: "parked_waiting", kind: "number", format: count },
  { label: "dropped", member: "dropped", kind: "number", format: count },
  { label: "", member: "state", kind: "number", format: (state, { name }) => {
    const verb = state === "paused" ? "Resume" : "Pause";
    return roleButton("operator", verb, name, () => send("POST", ["uplinks", name, verb.toLowerCase()]));
  } },
]);

/** @param {Api.UplinkStatus} uplink */
const uplinkPill = ({ troubled, state }) => pill(troubled ? "bad" : ["running", "idle"].includes(state) ? "good" : "warn", state);

const [gatewayFigures, trafficFigures, flashFigures] = ["gateway", "traffic", "flash"].map(id => new Figures(id));
const lossTable = new Table("losses", "Loss", [
  { label: "queue", member: "queue", kind: "text", format: String },
  { label: "reason", member: "reason", kind: "word", format: why => why.replaceAll("_", " ") },
  { label: "messages", member: "messages", kind: "number", format: count },
  { label: "unacknowledged", member: "unacknowledged", kind: "number", format: open => (open > 0 ? pill("bad", count(open)) : "0") },
  { label: "size", member: "bytes", kind: "number", format: bytes },
  { label: "from", member: "first_received_at_ms", kind: "number", format: localTime },
  { label: "to", member: "last_received_at_ms", kind: "number", format: localTime },
]);
const LEVELS = ["problem", "note", "ok"];
const doctorTable = new Table("doctor", "Finding", [
  { label: "level", member: "level", kind: "word", format: level => pill(level === "problem" ? "bad" : level === "note" ? "warn" : "good", level) },
  { label: "finding", member: "text", kind: "text", format: String },
]);
const listenerTable = new Table("listeners", "Listener", [
  { label: "name", member: "name", kind: "text", format: String },
  { label: "protocol", member: "kind", kind: "word", format: String },
  { label: "address", member: "address", kind: "text", format: String },
  { label: "TLS", member: "tls", kind: "word", format: flag => (flag ? "yes" : "no") },
]);
const certificateTable = new Table("certificates", "Certificate", [
  { label: "name", member: "name", kind: "text", format: String },
  { label: "valid from", member: "not_before_ms", kind: "number", format: localTime },
  { label: "valid until", member: "not_after_ms", kind: "number", format: localTime },
  { label: "days left", member: "days_left", kind: "number", format: days => pill(days < 0 ? "bad" : days <= 30 ? "warn" : "good", count(days)) },
]);

/** Doctor reads files, so it runs once a minute, and after an action. */
let examinedAt = -Infinity;

/** @param {Api.Status} state */
function showFigures(state) {
  const { connections, sessions, recovery, traffic, flash } = state;
  gatewayFigures.show([
    figure("MQTT clients", "Connections", connections, "mqtt", count),
    figure("AMQP clients", "Connections", connections, "amqp", count),
    figure("under backpressure", "Connections", connections, "held_back", count),
    figure("sessions", "Sessions", sessions, "total", count),
    figure("denied", "Status", state, "denied", denied => count(Object.values(denied).reduce((a, b) => a + b, 0))),
    figure("last stop", "Recovery", recovery, "last_stop", String),
    figure("start took", "Recovery", recovery, "took_ms", ms => `${count(ms)} ms`),
    ...state.uplinks.map(uplink => figure(`uplink ${uplink.name}`, "UplinkStatus", uplink, "state", () => uplinkPill(uplink))),
  ]);
  trafficFigures.show([
    figure("published", "Traffic", traffic, "published", count),
    figure("delivered", "Traffic", traffic, "delivered", count),
    figure("queued", "Sessions", sessions, "queued", count),
    figure("unrouted", "Traffic", traffic, "unrouted", count),
    figure("dropped", "Lost", state.lost, "messages", count),
    figure("QoS 0 skipped", "Traffic", traffic, "dropped_output_full", count),
    figure("retained", "Retained", state.retained, "count", count),
    figure("memory", "Status", state, "memory_bytes", bytes),
  ]);
  flashFigures.show([
    figure("message store", "Flash", flash, "store", String),
    figure("time series store", "Readings", state.readings, "store", String),
    figure("in use", "Flash", flash, "bytes_live", live => `${bytes(live)} of ${bytes(flash.quota_bytes)}`),
    figure("written today", "Flash", flash, "bytes_today", bytes),
    figure("daily budget", "Flash", flash, "budget_bytes_per_day", bytes),
    figure("commits", "Flash", flash, "batches", count),
    figure("syncs", "Flash", flash, "syncs", count),
    figure("writes avoided", "Flash", flash, "elided", count),
  ]);
}

async function acknowledgeLosses() {
  /** @type {Api.Acknowledged} */
  const { acknowledged } = await send("POST", ["losses", "ack"]);
  notify(`Acknowledged the loss of ${counted(acknowledged, "message")}.`);
  examinedAt = -Infinity;
}

async function reloadConfiguration() {
  /** @type {Api.Reloaded} */
  const { changed, needs_restart: restart } = await send("POST", ["reload"]);
  notify(`Reloaded: ${changed.join(", ") || "nothing was different"}.${restart.length > 0 ? ` Needs a restart: ${restart.join(", ")}.` : ""}`);
  examinedAt = -Infinity;
}

async function examine() {
  /** @type {Api.Finding[]} */
  const findings = hasRole("operator") ? await get(["doctor"]) : [];
  doctorTable.show(findings.toSorted((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level)), "Needs the role operator.");
  const toml = hasRole("admin") ? (await get(["config"])).toml : "Needs the role admin.";
  update(byId("configuration"), [new Text(toml)]);
}

/** @param {Api.Status} state */
async function showHealth(state) {
  showFigures(state);
  listenerTable.show(state.listeners, "No listener is open.");
  certificateTable.show(state.certificates, "No listener uses TLS.");
  update(byId("loss-actions"), state.lost.unacknowledged > 0 ? [roleButton("operator", "Acknowledge", "losses", acknowledgeLosses)] : []);
  const backup = () => element("a", { href: `${API}backup`, download: `${state.id}.backup` }).click();
  update(byId("admin-actions"), [roleButton("admin", "Reload", "configuration", reloadConfiguration), roleButton("admin", "Back up", "state", backup)]);
  /** @type {Api.Loss[]} */
  const losses = await get(["losses"]);
  lossTable.show(losses.toSorted((a, b) => b.unacknowledged - a.unacknowledged || b.last_received_at_ms - a.last_received_at_ms), "Nothing was lost.");
  if (performance.now() < examinedAt + MINUTE) return;
  examinedAt = performance.now();
  await examine();
}
