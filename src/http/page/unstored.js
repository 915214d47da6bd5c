// The hint below the tiles about topics on which readings arrive that no route stores.

import { get } from "./api.js";
import { byId, copyBlock, typedById, update } from "./dom.js";
import { counted, MINUTE, SECOND, withoutOverrides } from "./format.js";

/** The gateway walks all its topics for an answer, so only a user who waits for the first tile gets one soon. */
const [PAUSE_MS, EMPTY_PAUSE_MS] = [5 * MINUTE, 3 * SECOND];

const hint = typedById("unstored", HTMLDetailsElement);

let askedAt = -Infinity;
let wasEmpty = false;

/** @param {boolean} isEmpty there is no tile at all */
export async function showUnstored(isEmpty) {
  const hasChanged = isEmpty !== wasEmpty;
  if (!hasChanged && performance.now() - askedAt < (isEmpty ? EMPTY_PAUSE_MS : PAUSE_MS)) return;
  [askedAt, wasEmpty] = [performance.now(), isEmpty];
  if (hasChanged) hint.open = isEmpty;

  /** @type {Api.UnstoredTopics} */
  const { topics, groups, config, binary_topics: binary } = await get(["unstored-topics"]);
  hint.hidden = groups.length === 0;
  if (hint.hidden) return;
  const more = topics > 1 ? ` and ${counted(topics - 1, "more topic")}` : "";
  const leftOut = binary.length > 0 ? ` The route leaves out binary payloads, as on ${withoutOverrides(binary[0])}.` : "";
  byId("unstored-topics").textContent = `Messages arrive on ${withoutOverrides(groups[0].example)}${more}, but are not stored.${leftOut}`;
  // Unlike a new text, this keeps the selection of a user who is copying the lines.
  update(byId("unstored-config"), [copyBlock(config, "route")]);
}
