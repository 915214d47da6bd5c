// The frame: header, navigation, and the one loop that refreshes the open view.

import { showAlarmHistory, showAlarms, showMutes, showRules } from "./alarms.js";
import { callerLabel, forgetCallerAndSchemas, loadSchemas, loadStatus, needsLogin, Refusal } from "./api.js";
import { showCaptions } from "./captions.js";
import { closeDetails, showDetails } from "./details.js";
import { showDisplays } from "./displays.js";
import { button, byId, element, reason, update } from "./dom.js";
import { counted, SECOND, seconds, setGatewayTime } from "./format.js";
import { collectionTable, showDenials, showHealth, showUsers } from "./health.js";
import { showBindings, showClientErrors, showClients, showDisconnects, showExchanges, showQueues, showSessions, showSubscriptions } from "./lists.js";
import { askForLogin, awaitsLogin, resumeLogin } from "./login.js";
import { enterMessages, showFollowed, stopFollowing } from "./messages.js";
import { showOverview } from "./overview.js";
import { showPlant } from "./plant.js";
import { showDrivers, showPolls } from "./polls.js";
import { showOutage, showProblems } from "./problems.js";
import { enterReadings, readingsChart, showReadings } from "./readings.js";
import { refresh, refreshWanted } from "./refresh.js";
import { showSites } from "./sites.js";
import { showRetained, showTree } from "./topics.js";
import { enterTrace, showTrace } from "./trace.js";
import { uplinkTable } from "./uplinks.js";
import { startWall } from "./wall.js";

/** @import { Tone } from "./dom.js" */

/**
 * `id` is that of its element, and its name in the address. `enter` reads the rest of the address.
 * @typedef {{id: string, label?: string, show: (state: Api.Status) => unknown, enter?: (address: URLSearchParams) => void}} View
 */

const REFRESH_MS = 2 * SECOND;
/** The tiles count as out of date when a refresh takes longer. Other views may wait for a long query. */
const TILES_PATIENCE_MS = 8 * SECOND;
/** The headings that a phone always shows. The style sheet hides Sites, except on a central gateway. */
const PHONE_HEADINGS = 4;

/** The views under each heading of the navigation. @type {Record<string, View[]>} */
const HEADINGS = {
  Plant: [
    { id: "plant", label: "Tiles", show: showPlant },
    { id: "captions", label: "Names and units", show: showCaptions },
    { id: "displays", label: "Wall displays", show: showDisplays },
  ],
  Sites: [{ id: "sites", show: showSites }],
  Readings: [{ id: "readings", show: showReadings, enter: enterReadings }],
  Alarms: [
    { id: "alarms", label: "Open", show: showAlarms },
    { id: "history", label: "History", show: showAlarmHistory },
    { id: "mutes", label: "Mutes", show: showMutes },
    { id: "rules", label: "Rules", show: showRules },
  ],
  Overview: [{ id: "overview", show: showOverview }],
  Topics: [
    { id: "topics", label: "Tree", show: showTree },
    { id: "retained", label: "Retained", show: showRetained },
    { id: "trace", label: "Trace", show: showTrace, enter: enterTrace },
    { id: "messages", label: "Publish and follow", show: showFollowed, enter: enterMessages },
  ],
  Clients: [
    { id: "clients", label: "Connected", show: showClients },
    { id: "sessions", label: "Sessions", show: showSessions },
    { id: "subscriptions", label: "Subscriptions", show: showSubscriptions },
    { id: "disconnects", label: "Disconnects", show: showDisconnects },
    { id: "errors", label: "Errors", show: showClientErrors },
    { id: "polls", label: "Modbus polls", show: showPolls },
    { id: "drivers", label: "Drivers", show: showDrivers },
  ],
  Queues: [
    { id: "queues", label: "Queues", show: showQueues },
    { id: "exchanges", label: "Exchanges", show: showExchanges },
    { id: "bindings", label: "Bindings", show: showBindings },
  ],
  Collections: [{ id: "collections", show: state => collectionTable.show(state.collections, "There is no collection.") }],
  Uplinks: [{ id: "uplinks", show: state => uplinkTable.show(state.uplinks, "No uplink is configured. An [uplink.NAME] table adds one.") }],
  Access: [{ id: "denials", label: "Denials", show: showDenials }, { id: "users", label: "Users", show: showUsers }],
  Health: [{ id: "health", show: showHealth }],
};
const VIEWS = Object.values(HEADINGS).flat();

let [view] = VIEWS;

/** @param {string} id @param {string} label @param {boolean} isCurrent */
const link = (id, label, isCurrent) => element("a", { href: `#view=${id}`, ...(isCurrent ? { "aria-current": "page" } : null) }, label);

/** On a phone, the style sheet shows only the first headings until this button is pressed. */
function moreButton() {
  return button({ id: "more", class: "link", "aria-expanded": "false" }, () => {
    byId("more").ariaExpanded = String(byId("more").ariaExpanded !== "true");
  }, "More");
}

function navigate() {
  const address = new URLSearchParams(location.hash.slice(1));
  // The address of a chart need not name its view.
  const wanted = address.get("view") ?? (address.has("topic") ? "readings" : "");
  view = VIEWS.find(({ id }) => id === wanted) ?? VIEWS[0];
  stopFollowing();
  closeDetails();
  for (const { id } of VIEWS) byId(id).hidden = id !== view.id;
  const siblings = Object.values(HEADINGS).find(views => views.includes(view)) ?? [];
  const headings = Object.entries(HEADINGS).map(([heading, views]) => link(views[0].id, heading, views === siblings));
  update(byId("views"), [...headings.slice(0, PHONE_HEADINGS), moreButton(), ...headings.slice(PHONE_HEADINGS)]);
  update(byId("parts"), siblings.flatMap(({ id, label }) => (label ? link(id, label, id === view.id) : [])));
  byId("skip").textContent = view.id === "readings" ? "Skip to the chart" : "Skip to the content";
  view.enter?.(address);
  refresh();
}

/** @param {Tone} tone @param {string} text */
function showState(tone, text) {
  byId("state").className = `pill ${tone}`;
  byId("state").textContent = text;
}

/** @param {Api.Status} state */
function showFrame({ id, version, uptime_s: uptime, healthy, lost, drops, problems, incidents, alarms, sites }) {
  byId("views").classList.toggle("central", Boolean(sites));
  document.title = byId("id").textContent = id;
  byId("summary").textContent = `gatewayd ${version} · up ${seconds(uptime)}`;
  byId("alarm-count").hidden = alarms.raised + alarms.silent === 0;
  byId("alarm-count").textContent = counted(alarms.raised + alarms.silent, "alarm");
  const isAllOwed = drops?.lost === 0 && drops.to_backfill >= lost.unacknowledged;
  if (!healthy) showState("bad", "not healthy");
  else if (lost.unacknowledged > 0 && lost.dropping > 0) showState("bad", "dropping messages");
  else if (lost.unacknowledged > 0) showState("bad", isAllOwed ? "backfill pending" : "messages lost");
  else if (problems.length > 0) showState("warn", "needs attention");
  else showState("good", "healthy");
  showProblems(problems, incidents, view.id === "health");
}

async function refreshOnce() {
  const state = await loadStatus();
  byId("caller").textContent = callerLabel();
  setGatewayTime(state.clock.now_ms);
  showFrame(state);
  // Tiles explain no member of a document.
  if (view.id !== "plant") await loadSchemas();
  if (!(await showDetails(state))) await view.show(state);
  byId("connection").textContent = "live";
  byId("main").classList.remove("outdated");
}

/** @param {unknown} error */
function showFailure(error) {
  // The gateway may come back as another version, or with another role for this user.
  forgetCallerAndSchemas();
  const state = needsLogin(error) ? "not logged in" : error instanceof Refusal && error.status === 403 ? "not allowed" : "no answer";
  if (!needsLogin(error)) return showOutdated(state, reason(error));
  byId("connection").textContent = state;
  askForLogin();
}

/** @param {string} state @param {string} why */
function showOutdated(state, why) {
  byId("connection").textContent = state;
  showState("bad", state);
  byId("main").classList.add("outdated");
  showOutage(why, "The figures below are out of date. The page keeps trying.");
}

/** Refreshes never overlap, so an old answer cannot replace a newer one. A hidden page asks nothing, nor does the login form. */
async function keepRefreshing() {
  for (;;) {
    const wanted = refreshWanted();
    const overdue = setTimeout(() => view.id === "plant" && showOutdated("no answer", "The gateway does not answer."), TILES_PATIENCE_MS);
    if (!document.hidden && !awaitsLogin()) await refreshOnce().catch(showFailure);
    clearTimeout(overdue);
    const timer = setTimeout(refresh, REFRESH_MS);
    await wanted;
    clearTimeout(timer);
  }
}

function startConsole() {
  resumeLogin();
  byId("skip").onclick = () => (view.id === "readings" ? readingsChart : byId("main")).focus();
  document.addEventListener("visibilitychange", () => refresh());
  navigate();
  keepRefreshing();
}

const wallKey = () => new URLSearchParams(location.hash.slice(1)).get("wall");
const startKey = wallKey();

// A page is a wall display or the console for as long as it is loaded.
addEventListener("hashchange", () => (wallKey() === null && startKey === null ? navigate() : location.reload()));
if (startKey === null) startConsole();
else startWall(startKey);
