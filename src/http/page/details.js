// Dialogs that show one thing in detail. While one is open, it is refreshed instead of the view behind it.

import { reason } from "./action.js";
import { loadSchemas } from "./api.js";
import { button, element, typedById, update } from "./dom.js";

/** @type {Details[]} */
const dialogs = [];

export class Details {
  #dialog;
  #title = element("h2");
  #actions = element("span", { class: "controls" });
  #outdated = element("p", { class: "problem bad", role: "status", hidden: "" });

  /** @param {string} id of a dialog @param {(state: Api.Status) => unknown} show */
  constructor(id, show) {
    this.show = show;
    this.#dialog = typedById(id, HTMLDialogElement);
    this.#dialog.classList.add("details");
    this.#dialog.prepend(element("div", { class: "controls" }, this.#title, this.#actions, button({ autofocus: "" }, closeDetails, "Close")), this.#outdated);
    dialogs.push(this);
  }

  get isOpen() {
    return this.#dialog.open;
  }

  /** @param {string} title */
  open(title) {
    closeDetails();
    this.#dialog.ariaLabel = this.#title.textContent = title;
    this.#actions.replaceChildren();
    this.markOutdated("");
    this.#dialog.showModal();
  }

  /** @param {string} why the last refresh has failed; empty if it has not */
  markOutdated(why) {
    this.#outdated.hidden = !why;
    this.#outdated.textContent = why && `Out of date: ${why}`;
  }

  close() {
    this.#dialog.close();
  }

  /** @param {(HTMLButtonElement | false | undefined)[]} actions those that do not apply are false or undefined */
  offer(...actions) {
    update(this.#actions, actions.flatMap(action => action || []));
  }
}

export function closeDetails() {
  for (const details of dialogs) details.close();
}

export const openedDetails = () => dialogs.find(details => details.isOpen);

/** Refreshes the open dialog, and says whether there is one. @param {Api.Status} state */
export async function showDetails(state) {
  const opened = openedDetails();
  if (!opened) return false;
  try {
    await loadSchemas();
    await opened.show(state);
    opened.markOutdated("");
  } catch (error) {
    opened.markOutdated(reason(error));
  }
  return true;
}
