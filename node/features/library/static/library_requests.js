// @ts-check
// Sends the library's changes and their *Undo*, so that each takes effect once. The device keeps a change that can be undone
// until its outcome is known, and a later page finds that out with a probe (node/http/idempotency.py).

import { STORED } from "./addresses.js";
import { Refused, Unreachable, attempt, call, pause } from "./api.js";
import { recall, retain } from "./device.js";
import { me } from "./dom.js";
import { forgetForms, isRefusal } from "./form_keeper.js";
import { t } from "./words.js";

/** @typedef {{id: string, name: string, error: {message: string} | null}} Result */
/** @typedef {{action: string, media_ids: string[], key?: string}} Undo A shift has the key of its change, so no tab undoes it twice. */
/** @typedef {{action: string, results: Result[], posts: string[], undo: Undo[], done: string, problem: string, isLate?: boolean, isOpen?: boolean}} Outcome */
/** @typedef {{text: string, key: string, earlier: Undo[]}} Request `earlier` is from the preview before its first try */
/** @typedef {{outcome: Outcome, request: Request, isLast: boolean, isWithdrawn?: boolean, runsUntil?: number}} OpenChange `outcome` is of the parts before `request` */

const OPEN = `${STORED}library-change-${me.id}`;
const UNDONE_AT_ONCE = 1000; // photos, of which each change counts at least ten, because its caption may be long
const RUNNING_MS = 5 * 60 * 1000; // after which other tabs assume that the tab of a request has crashed
const TRIES = 5;
const AGAIN_MS = 3000;

/** A repeated request has the same key, so no time is shifted twice. @param {string} path @param {object} body */
export async function send(path, body, key = attempt(), isProbe = false) {
  for (let tries = 1; ; tries += 1) {
    try {
      return await call("POST", path, /** @type {any} */ ({ body, key, isProbe }));
    } catch (error) {
      const mayPass = error instanceof Unreachable || (error instanceof Refused && [429, 503].includes(error.status));
      if (!mayPass || tries === TRIES) throw error;
      await pause(AGAIN_MS * tries);
    }
  }
}

/** Send the changes, and remove them from the list. After a failure, another try goes on with the rest. @param {Undo[]} undo */
export async function sendUndo(undo) {
  /** @type {Result[]} */
  const results = [];
  while (undo.length) {
    let count = 0;
    const [{ key, ...shift }] = undo;
    const changes = key ? [shift] : undo.filter(({ media_ids: ids }) => (count += Math.max(10, ids.length)) <= UNDONE_AT_ONCE);
    // With a used key, another tab has undone it.
    const answer = await send("/v1/library/undo", { changes }, key).catch((error) => (error.code === "idempotency_key_reused" ? null : Promise.reject(error)));
    results.push(...(answer?.results ?? []));
    undo.splice(0, changes.length);
  }
  return results;
}

/** @param {Undo[]} undo */
const idsOf = (undo) => undo.flatMap(({ media_ids: ids }) => ids);

/** @param {Undo[]} undo @param {Set<string>} ids */
const without = (undo, ids) =>
  undo.map((change) => ({ ...change, media_ids: change.media_ids.filter((id) => !ids.has(id)) })).filter((change) => change.media_ids.length);

/**
 * Return the outcome with the answer to a further request. A photo that had the new value already may have got it from a
 * request whose answer was lost, so its earlier value counts. `undoing_changes` does the same for the page.
 * @param {Outcome} outcome @param {Request} request @param {Pick<Outcome, "results" | "undo" | "done"> & {post_ids: string[]}} answer
 * @returns {Outcome}
 */
export function extended(outcome, { key, earlier }, { results, undo, done, post_ids: posts }) {
  const settled = new Set([...idsOf(undo), ...results.filter(({ error }) => error).map(({ id }) => id)]);
  const changes = [...undo, ...without(earlier, settled)].map((change) => (change.action === "shift" ? { ...change, key } : change));
  return { ...outcome, results: [...outcome.results, ...results], posts: [...outcome.posts, ...posts], undo: [...outcome.undo, ...changes], done: done ?? outcome.done };
}

/** Other tabs leave a running change alone. Without room, an earlier part must not pass for the last. @param {OpenChange} change */
export function keepChange(change, isRunning = false) {
  if (!retain(localStorage, OPEN, { ...change, runsUntil: isRunning ? Date.now() + RUNNING_MS : 0 })) localStorage.removeItem(OPEN);
}

/** Returns whether the change was still kept. @param {OpenChange} change */
export function forgetChange({ request }) {
  const isKept = recall(localStorage, OPEN)?.request.key === request.key;
  if (isKept) localStorage.removeItem(OPEN);
  return isKept;
}

/** Resolves with what a change has done so far. @param {OpenChange} change */
async function probe({ outcome, request, isLast }) {
  const body = JSON.parse(request.text);
  const unlessRefused = (/** @type {Error} */ error) => (isRefusal(error) ? null : Promise.reject(error));
  let answer = await send("/v1/library/change", body, request.key, true).catch(unlessRefused);
  if (!answer && outcome.action !== "shift") {
    // A probe misses a request whose first photo was deleted since. Then the photos that have the new value tell.
    const preview = await send("/v1/library/preview", body).catch(unlessRefused);
    const unchanged = new Set(preview ? [...idsOf(preview.undo), ...preview.failures.map((/** @type {Result} */ { id }) => id)] : body.media_ids);
    request = { ...request, earlier: without(request.earlier, unchanged) };
    answer = { results: [...new Set(idsOf(request.earlier))].map((id) => ({ id, name: "", error: null })), undo: [], post_ids: [] };
  }
  const hasArrived = answer?.results.some((/** @type {Result} */ { error }) => !error);
  return { ...(hasArrived ? extended(outcome, request, answer) : outcome), problem: hasArrived && isLast ? "" : t("library_rest") };
}

/** Undo a change whose outcome is unknown. @param {OpenChange} change */
export async function withdraw(change) {
  keepChange(Object.assign(change, { isWithdrawn: true }));
  await sendUndo([...(await probe(change)).undo]);
}

/**
 * Resolves, once, with the outcome of a change that got no answer; with null if there is none, or if it has done nothing.
 * @returns {Promise<Outcome | null>}
 */
export async function lateOutcome() {
  const change = recall(localStorage, OPEN);
  if (!change || change.runsUntil > Date.now()) return null;
  // A shift may be half undone. Other values are restored only on request, because newer ones may have replaced them.
  const outcome = await (change.isWithdrawn && change.outcome.action === "shift" ? withdraw(change) : probe(change));
  if (!forgetChange(change) || !outcome?.results.length) return null;
  if (outcome.action === "shift") forgetForms("library shift "); // Its restored entries would invite a second shift.
  return { ...outcome, isLate: true };
}
