// Every button, form and question runs its action through `attempt`, which says what came of it.
//
// An action throws the gateway's refusal, or returns `done` or `warned` with words made from the gateway's answer. It closes or resets
// its form only after that answer, so a failure keeps what was typed.

import { refresh } from "./refresh.js";

/** @import { Tone } from "./dom.js" */

const notice = /** @type {HTMLElement} */ (document.getElementById("notice"));
let noticeTimer = 0;

class Outcome {
  /** @param {Tone} tone @param {string} text */
  constructor(tone, text) {
    this.tone = tone;
    this.text = text.replaceAll(/`(gatewayd [^`]*)`/gu, "$1");
  }

  /** @param {HTMLElement} [place] */
  show(place) {
    if (place) [place.className, place.textContent] = [this.tone, this.text];
    else notify(this.text, this.tone);
  }
}

/** The gateway has done what was asked. Its warning, if it has one, is shown instead. @param {string} text @param {string | null} [warning] */
export const done = (text, warning) => (warning ? warned(warning) : new Outcome("good", text));

/** The gateway has done nothing, or only a part. @param {string} text */
export const warned = text => new Outcome("warn", text);

/** @param {unknown} error */
export const reason = error => (error instanceof Error ? error.message : String(error));

/** Shows a notice in the foremost dialog. It is for progress: an action returns its result. @param {string} text @param {Tone} tone */
export function notify(text, tone = "good") {
  const [host] = ["#confirmation[open] .notices", "dialog[open] .notices", "dialog[open]"].flatMap(selector => document.querySelector(selector) ?? []);
  (host ?? document.body).append(notice);
  notice.className = tone;
  notice.textContent = text;
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => notice.replaceChildren(), tone === "good" ? 5000 : 15_000);
}

/**
 * Runs what the user asked for, shows its outcome in place of the last one, and refreshes the view.
 * @param {() => unknown} action @param {HTMLElement} [place] shows the outcome for good, instead of the notice
 */
export async function attempt(action, place) {
  (place ?? notice).replaceChildren();
  let outcome;
  try {
    outcome = await action();
  } catch (error) {
    outcome = new Outcome("bad", reason(error));
  }
  if (outcome instanceof Outcome) outcome.show(place);
  refresh();
}
