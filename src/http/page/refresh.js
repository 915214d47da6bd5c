// The pause between two refreshes of the open view, which any action of the user can end, and the answers that outlast a refresh.

/** What changes slowly is fetched this often. */
export const SLOW_MS = 10_000;

let endPause = () => {};
/** @type {Map<string, {askedAt: number, answer: Promise<any>}>} */
const kept = new Map();

/** Makes `slowly` ask for everything again. */
export const forgetKept = () => kept.clear();

/** Makes the open view refresh now, including what changes slowly. */
export function refresh() {
  forgetKept();
  endPause();
}

/** Resolves at the next call of `refresh` or `endWait`. @returns {Promise<void>} */
export function refreshWanted() {
  return new Promise(resolve => {
    endPause = resolve;
  });
}

/** Starts a routine refresh, which reuses the answers that `slowly` has kept. */
export const endWait = () => endPause();

/**
 * Calls `load` at most once in ten seconds, and again after each action of the user. A failure is not kept.
 * @template Answer
 * @param {string} key @param {() => Promise<Answer>} load @returns {Promise<Answer>}
 */
export function slowly(key, load) {
  const old = kept.get(key);
  if (old && performance.now() - old.askedAt < SLOW_MS) return old.answer;
  const answer = load();
  kept.set(key, { askedAt: performance.now(), answer });
  answer.catch(() => kept.delete(key));
  return answer;
}
