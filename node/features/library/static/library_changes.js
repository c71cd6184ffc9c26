// @ts-check
// Changes the selected photos of the library: asks for the value, warns, and sends the photos in parts with a progress
// bar. The fields are those of the page without scripts.

import { href } from "./addresses.js";
import { ask } from "./announce.js";
import { attempt, call } from "./api.js";
import { h } from "./dom.js";
import { mistake } from "./before_upload.js";
import { Keeper, isRefusal, keeperOf } from "./form_keeper.js";
import { extended, forgetChange, keepChange, lateOutcome, send, withdraw } from "./library_requests.js";
import { Told, problemText } from "./problems.js";
import { loadPage } from "./steps.js";
import { t } from "./words.js";

const PART = 100; // photos of one request, and so of one step of the progress bar
const LARGE_PART = 500; // of a selection with more than ten of these
const REQUEST_MAX = 1000;
const UNITS_S = { days: 86400, hours: 3600, minutes: 60, seconds: 1 };

/** @typedef {import("./library_requests.js").Outcome} Outcome */

/** The body of a change, as `forms.py` reads it. @param {string} action @param {HTMLFormElement} form */
function changeOf(action, form) {
  const { keywords, direction, file_texts: texts, ...fields } = Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, String(value)]));
  for (const name of ["title", "new_title", "new_audience"]) delete fields[name]; // These only lead to an album.
  if (direction) {
    const seconds = Object.entries(UNITS_S).reduce((sum, [name, unit]) => sum + Number(fields[name]) * unit, 0);
    return { action, shift_s: direction === "earlier" ? -seconds : seconds };
  }
  const words = keywords?.split(",").map((word) => word.trim()).filter(Boolean);
  return { action, ...fields, keywords: words, file_texts: texts && texts === "true" };
}

/** @param {string[]} ids @param {number} size */
export const partsOf = (ids, size) => Array.from({ length: Math.ceil(ids.length / size) }, (_, at) => ids.slice(at * size, (at + 1) * size));

/** The fields open with the present values of the photos. @param {string} action @param {string[]} ids @param {string} title */
async function fieldsOf(action, ids, title = "") {
  const named = ids.length > PART ? [["differ", "on"]] : ids.map((id) => ["media", id]);
  const page = await loadPage(href(`/library/change?${new URLSearchParams([["action", action], ["title", title], ...named])}`));
  const fields = page?.querySelector("[data-fields]");
  if (!fields) throw new Told(t("load_failed"));
  fields.querySelector("noscript")?.remove();
  return /** @type {HTMLElement} */ (fields);
}

/** Make the new album if the form asks for one, and choose it, so that another try makes no second one.
 * @param {HTMLFormElement} form */
async function makeAlbum(form) {
  if (form.album_id?.value !== "new") return;
  const title = form.new_title.value.trim();
  if (!title) throw mistake(form.new_title, t("library_needs_title"));
  const group = form.new_audience.value.match(/\d+$/)?.[0];
  const body = { title, ...(group ? { group_id: group } : { audience: form.new_audience.value }) };
  const keeper = keeperOf(form) ?? new Keeper(form, "album of the library");
  const earlier = await keeper.settle();
  const changed = earlier && (await keeper.correct(call("PATCH", `/v1/albums/${earlier.result.id}`, /** @type {any} */ ({ body }))));
  const { id } = changed ?? (await keeper.send("/v1/albums", body));
  keeper.forget();
  form.album_id.prepend(new Option(title, id));
  form.album_id.value = id;
}

class Change {
  progress = /** @type {HTMLProgressElement} */ (h("progress", { "aria-label": t("library_progress"), hidden: true }));
  /** @type {string[]} */
  warnings = [];
  /** @type {string[][]} parts of the selection; the photos of one post are in the same part */
  parts = [];
  /** @type {object} */
  body = {};
  /** @type {Record<string, string>} the keys of requests whose outcome is unknown, by their bodies */
  keys = {};
  /** @type {Record<string, Outcome["undo"]>} from before the first try, which may have arrived; by the same texts */
  undos = {};
  /** @type {import("./library_requests.js").OpenChange | null} */
  open = null;

  /** @param {string} action @param {string[]} ids */
  constructor(action, ids) {
    this.ids = [...ids];
    /** @type {Outcome} */
    this.outcome = { action, results: [], posts: [], undo: [], done: "changed", problem: "" };
  }

  /** @param {number} done */
  show(done) {
    Object.assign(this.progress, { hidden: false, max: this.ids.length, value: done });
  }

  /** Learn what the change would do. @param {object} body */
  async check(body) {
    const { open } = this;
    if (open && (open.isWithdrawn || JSON.stringify(body) !== JSON.stringify(this.body))) {
      await withdraw(open);
      this.end();
    }
    const { action } = this.outcome;
    const [left, selected, others] = [new Set(this.ids), new Set(this.ids), new Set()];
    const counts = { widened: 0, still_shared: 0, for_good: 0, erased: 0, will_fail: 0 };
    [this.body, this.parts] = [body, []];
    let isForGuests = false;
    for (const all of partsOf(this.ids, this.ids.length > 10 * LARGE_PART ? LARGE_PART : PART)) {
      const part = all.filter((id) => left.delete(id));
      if (!part.length) continue;
      this.show(selected.size - left.size - part.length);
      let preview = await send("/v1/library/preview", { ...body, media_ids: part });
      const related = preview.other_ids.filter((/** @type {string} */ id) => left.has(id)).slice(0, REQUEST_MAX - part.length);
      if (related.length) {
        for (const id of related) left.delete(id);
        part.push(...related);
        preview = await send("/v1/library/preview", { ...body, media_ids: part });
      }
      this.parts.push(part);
      this.undos[JSON.stringify({ ...body, media_ids: part })] ??= preview.undo;
      for (const id of preview.other_ids) if (!selected.has(id)) others.add(id);
      isForGuests ||= preview.shared_with_guests;
      counts.widened += preview.widened;
      counts.erased += preview.erased;
      counts.still_shared += preview.still_shared;
      counts.for_good += preview.deletes ? preview.photos : 0;
      counts.will_fail += preview.failures.length;
    }
    const { widened, erased, will_fail: failing, ...rest } = counts;
    const named = { [action === "trash" ? "others_stay" : "others"]: others.size, [["file_texts", "keywords", "caption"].includes(action) ? "widened_texts" : "widened"]: widened, [`erased_${action}`]: erased, ...rest };
    const told = Object.entries(named).filter(([, count]) => count);
    if (told.length && failing) told.push(["will_fail", failing]);
    this.warnings = told.map(([key, count]) => t(`library_${key}`, { count }));
    if (isForGuests) {
      this.warnings.push(t("library_for_guests"));
      this.body = { ...body, for_guests: true };
    }
  }

  /** A problem of the first part is thrown, so that its dialog stays. A later one ends the change. */
  async act() {
    const release = () => this.open && keepChange(this.open);
    addEventListener("pagehide", release);
    await this.sendParts().finally(() => {
      removeEventListener("pagehide", release);
      release();
    });
  }

  async sendParts() {
    for (const part of this.parts) {
      const { outcome } = this;
      this.show(outcome.results.length);
      const body = { ...this.body, media_ids: part };
      const text = JSON.stringify(body);
      const request = { text, key: (this.keys[text] ??= attempt()), earlier: this.undos[text] ?? [] };
      if (request.earlier.length || this.open) keepChange((this.open = { outcome, request, isLast: part === this.parts.at(-1) }), true);
      try {
        this.outcome = extended(outcome, request, await send("/v1/library/change", body, request.key));
      } catch (/** @type {any} */ error) {
        this.progress.hidden = true;
        if (isRefusal(error)) this.end();
        if (!outcome.results.length) throw error;
        this.outcome = { ...outcome, problem: problemText(error), isOpen: Boolean(this.open) };
        return;
      }
    }
    this.end();
  }

  /** The outcome is known. Another try needs new keys, or a refusal would be repeated. */
  end() {
    if (this.open) forgetChange(this.open);
    [this.open, this.keys] = [null, {}];
  }
}

/** Run `act` while a dialog shows its progress. Closing the dialog does not stop it. @param {Change} change */
function watched(change, /** @type {(dialog: HTMLFormElement) => Promise<void>} */ act, /** @type {object} */ options) {
  /** @type {Promise<void>} */
  let running = Promise.resolve();
  const warn = (/** @type {Event} */ event) => event.preventDefault();
  const run = async (/** @type {any} */ form) => {
    addEventListener("beforeunload", warn);
    await (running = act(form).finally(() => removeEventListener("beforeunload", warn)));
  };
  const read = (/** @type {any} */ dialog) => dialog.querySelector("form");
  const asked = ask(/** @type {any} */ ({ detail: t("library_selected", { count: change.ids.length }), read, act: run, ...options }));
  return asked.then((answer) => Promise.allSettled([running]).then(() => answer));
}

/**
 * Resolves with the outcome, or with null if nothing was changed.
 * @param {string} action @param {string} title @param {string[]} ids @param {HTMLElement} place for the progress of `trash`
 */
export async function changePhotos(action, title, ids, place) {
  const late = await lateOutcome();
  if (late) return late; // The person must see it first, or would repeat it.
  const change = new Change(action, ids);
  const checkAndAct = async (/** @type {object} */ body) => {
    await change.check(body).finally(() => (change.progress.hidden = true));
    if (!change.warnings.length && change.progress.isConnected) await change.act();
  };
  if (action === "trash") {
    place.replaceChildren(change.progress);
    place.hidden = false;
    await checkAndAct({ action }).finally(() => (place.hidden = true));
  } else {
    const fields = await fieldsOf(action, ids);
    fields.querySelector("#title")?.addEventListener("input", async ({ target }) => {
      const { value } = /** @type {HTMLInputElement} */ (target);
      const albums = (await fieldsOf(action, [], value).catch(() => null))?.querySelector("[data-albums]");
      if (albums && value === /** @type {HTMLInputElement} */ (target).value) fields.querySelector("[data-albums]")?.replaceWith(albums);
    });
    fields.querySelector("[data-new]")?.addEventListener("click", () => {
      const form = /** @type {HTMLFormElement} */ (fields.closest("form"));
      form.album_id.value = "new";
      form.new_title.focus();
    });
    const options = { title, confirm: t("library_continue"), fields: [fields, change.progress], kept: `library ${action} ${ids.length} ${ids[0]} ${ids.at(-1)}` };
    if (!(await watched(change, (form) => makeAlbum(form).then(() => checkAndAct(changeOf(action, form))), options))) change.warnings = [];
  }
  if (change.warnings.length) {
    const list = h("ul", { class: "library-warnings" }, ...change.warnings.map((text) => h("li", {}, text)));
    await watched(change, () => change.act(), { title, confirm: title, danger: action === "trash", fields: [list, change.progress] });
  }
  return change.outcome.results.length ? change.outcome : null;
}
