// Dialogs that show one thing in detail. While one is open, it is refreshed instead of the view behind it.

import { notify, reason } from "./action.js";
import { loadSchemas } from "./api.js";
import { button, element, typedById, update } from "./dom.js";

/** @type {Details[]} */
const dialogs = [];

export class Details {
  #dialog;
  #title = element("h2");
  #actions = element("span", { class: "controls" });

  /** @param {string} id of a dialog @param {(state: Api.Status) => unknown} show */
  constructor(id, show) {
    this.show = show;
    this.#dialog = typedById(id, HTMLDialogElement);
    this.#dialog.classList.add("details");
    this.#dialog.prepend(element("div", { class: "controls" }, this.#title, this.#actions, button({ autofocus: "" }, closeDetails, "Close")));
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
    this.#dialog.showModal();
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

/** Refreshes the open dialog, and says whether there is one. @param {Api.Status} state */
export async function showDetails(state) {
  const opened = dialogs.find(details => details.isOpen);
  if (!opened) return false;
  try {
    await loadSchemas();
    await opened.show(state);
  } catch (error) {
    notify(reason(error), "bad");
  }
  return true;
}
