// The headings, the views under each, and the rows of links that lead to them.

import { showAlarmHistory, showAlarms, showMutes, showRules } from "./alarms.js";
import { showCaptions } from "./captions.js";
import { enterDevice, showDevice } from "./device.js";
import { enterDevices, showDevices } from "./devices.js";
import { showDisplays } from "./displays.js";
import { byId, element, update } from "./dom.js";
import { collectionTable, showDenials, showHealth, showUsers } from "./health.js";
import { addressOf } from "./links.js";
import { showBindings, showClientErrors, showClients, showDelivery, showDisconnects, showExchanges, showSessions, showSubscriptions } from "./lists.js";
import { showLog } from "./log.js";
import { enterMessages, showFollowed } from "./messages.js";
import { showOverview } from "./overview.js";
import { showPlant } from "./plant.js";
import { showDrivers, showPolls } from "./polls.js";
import { enterQueue, showQueue } from "./queue.js";
import { enterReadings, showReadings } from "./readings.js";
import { showSites } from "./sites.js";
import { enterTree, showRetained, showTree } from "./topics.js";
import { enterTrace, showTrace } from "./trace.js";
import { enterUplink, showUplink } from "./uplinks.js";

/**
 * `id` is that of its element, and its name in the address. `enter` reads the rest of the address. Views of one `part` share a link below
 * the heading, and are told apart by their `label` in a second row. The page of one object has no link, and is `listedIn` another view.
 * @typedef {{
 *   id: string, part?: string, label?: string, listedIn?: string, show: (state: Api.Status) => unknown, enter?: (address: URLSearchParams) => void,
 * }} View
 */

/** The style sheet hides Sites, except on a central gateway. @type {Record<string, View[]>} */
const HEADINGS = {
  Home: [
    { id: "plant", part: "Now", show: showPlant },
    { id: "overview", part: "Traffic", show: showOverview },
    { id: "captions", part: "Names and units", show: showCaptions },
    { id: "displays", part: "Wall displays", show: showDisplays },
  ],
  Sites: [{ id: "sites", show: showSites }],
  Devices: [
    { id: "devices", part: "All", show: showDevices, enter: enterDevices },
    { id: "device", listedIn: "devices", show: showDevice, enter: enterDevice },
    { id: "clients", part: "Clients", label: "Connected", show: showClients },
    { id: "sessions", part: "Clients", label: "Sessions", show: showSessions },
    { id: "subscriptions", part: "Clients", label: "Subscriptions", show: showSubscriptions },
    { id: "disconnects", part: "Clients", label: "Disconnects", show: showDisconnects },
    { id: "errors", part: "Clients", label: "Errors", show: showClientErrors },
    { id: "topics", part: "Topics", label: "Tree", show: showTree, enter: enterTree },
    { id: "retained", part: "Topics", label: "Retained", show: showRetained },
    { id: "trace", part: "Topics", label: "Trace", show: showTrace, enter: enterTrace },
    { id: "messages", part: "Topics", label: "Publish and follow", show: showFollowed, enter: enterMessages },
    { id: "denials", part: "Access", label: "Denials", show: showDenials },
    { id: "users", part: "Access", label: "Users", show: showUsers },
    { id: "polls", part: "Modbus", show: showPolls },
    { id: "drivers", part: "Drivers", show: showDrivers },
  ],
  Charts: [{ id: "readings", show: showReadings, enter: enterReadings }],
  Alarms: [
    { id: "alarms", part: "Open", show: showAlarms },
    { id: "history", part: "History", show: showAlarmHistory },
    { id: "mutes", part: "Mutes", show: showMutes },
    { id: "rules", part: "Rules", show: showRules },
  ],
  Delivery: [
    { id: "delivery", part: "Uplinks and queues", show: showDelivery },
    { id: "queue", listedIn: "delivery", show: showQueue, enter: enterQueue },
    { id: "uplink", listedIn: "delivery", show: showUplink, enter: enterUplink },
    { id: "exchanges", part: "Exchanges", show: showExchanges },
    { id: "bindings", part: "Bindings", show: showBindings },
  ],
  System: [
    { id: "health", part: "Health", show: showHealth },
    { id: "log", part: "Log", show: showLog },
    { id: "collections", part: "Collections", show: state => collectionTable.show(state.collections, "There is no collection.") },
  ],
};
const VIEWS = Object.values(HEADINGS).flat();
/** Released addresses of views that are now sections of another. */
const MERGED = new Map([["uplinks", "delivery"], ["queues", "delivery"]]);

/** @param {URLSearchParams} address */
export function viewAt(address) {
  // The address of a chart need not name its view.
  const wanted = address.get("view") ?? (address.has("topic") ? "readings" : "");
  return VIEWS.find(({ id }) => id === (MERGED.get(wanted) ?? wanted)) ?? VIEWS[0];
}

/** @param {View} view @param {string} text @param {boolean} isCurrent */
const link = ({ id }, text, isCurrent) => element("a", { href: addressOf(id), ...(isCurrent ? { "aria-current": "page" } : null) }, text);

/** Shows the element of a view, and marks the links that lead to it. @param {View} view */
export function showNavigation(view) {
  for (const { id } of VIEWS) byId(id).hidden = id !== view.id;
  const siblings = Object.values(HEADINGS).find(views => views.includes(view)) ?? [];
  const { part } = siblings.find(({ id }) => id === view.listedIn) ?? view;
  const firstOfParts = siblings.filter(one => one === siblings.find(other => other.part === one.part));
  const rows = [
    firstOfParts.flatMap(one => (one.part ? link(one, one.part, one.part === part) : [])),
    siblings.flatMap(one => (one.part === part && one.label ? link(one, one.label, one === view) : [])),
  ];
  update(byId("views"), Object.entries(HEADINGS).map(([heading, views]) => link(views[0], heading, views === siblings)));
  update(byId("parts"), rows.filter(row => row.length > 0).map(row => element("div", {}, ...row)));
}
