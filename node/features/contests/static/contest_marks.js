// @ts-check
// What the marking page and the projection share: the entries with their marks, typed marks, and the photos.

import { announce } from "./announce.js";
import { attempt } from "./api.js";
import { MarkQueue, backOff, causeOf, request } from "./contest_queue.js";
import { h } from "./dom.js";
import { forward, language, t } from "./words.js";

/**
 * @typedef {import("./contest_queue.js").Change} Change
 * @typedef {{id: string, number: number, title: string, description: string, class_name: string, photo_url: string,
 *   thumbnail_url: string, sensitive: boolean, mark: ?number, comment: string, held: boolean, award?: string,
 *   author?: {username: string, display_name: string}}} Entry
 */

const PHOTOS_KEPT_MAX = 12;
const TYPING_MS = 800; // without a key, after which a comment is sent
const PAUSE_MS = 1500; // after which a digit that does not continue a mark begins a new one

/** Presenter remotes send PageDown and PageUp. @type {Record<string, number>} */
export const STEPS = { ArrowRight: forward, ArrowLeft: -forward, PageDown: 1, PageUp: -1 };

/** @param {string} id */
export const part = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** Set a text only if it differs, because screen readers would repeat it. @param {string} id @param {string} text */
export function write(id, text) {
  if (part(id).textContent !== text) part(id).textContent = text;
}

/** @param {unknown[]} texts */
export const joined = (...texts) => texts.filter(Boolean).join(" · ");

/** @param {Entry} entry */
export const titleOf = (entry) => joined(entry.number, entry.title, entry.class_name);

/** @param {Entry} entry */
export const verdictOf = (entry) => joined(entry.mark?.toLocaleString(language), entry.held && t("contests_sheet_held"));

/** Load all pages of a list. @param {string} path @param {string} query @returns {Promise<Entry[]>} */
export async function loadEntries(path, query) {
  const [entries, parameters] = [/** @type {Entry[]} */ ([]), new URLSearchParams(query)];
  parameters.set("limit", "100");
  for (;;) {
    const page = await request("GET", `${path}?${parameters}`);
    entries.push(...page.entries);
    if (!page.next_cursor) return entries;
    parameters.set("cursor", page.next_cursor);
  }
}

/** One marker's entries. It reports on saving in the elements `saving` and `refusals`. */
export class Sheet {
  /** As they were loaded; `current` adds later changes. @type {Entry[]} */
  entries = [];
  /** The changes that were saved since the page was opened, by entry. @type {Record<string, Partial<Entry>>} */
  #saved = {};
  /** @type {Change[]} */
  #unsaved = [];
  #typed = { entry: "", digits: "", before: /** @type {?number} */ (null) };
  #shownRefusals = "";
  #timer = 0;
  #typedAt = 0;
  #updates = 0;

  /** @param {HTMLElement} root @param {() => void} render */
  constructor(root, render) {
    /** @type {import("./contest_queue.js").Setup} */
    this.setup = JSON.parse(root.dataset.setup ?? "");
    this.render = render;
    this.queue = new MarkQueue(this.setup, (saved) => this.#update(saved));
  }

  /** Send what an earlier visit left, and load the entries. */
  async load() {
    this.#update();
    this.queue.send();
    for (let failures = 0; ; failures += 1) {
      try {
        this.entries = await this.#fetch();
        return this.#update();
      } catch (error) {
        write("saving", causeOf(error));
        await backOff(failures);
      }
    }
  }

  #fetch() {
    const { contest, query, chosenJudge } = this.setup;
    return loadEntries(`/v1/contests/${contest}/marks`, chosenJudge ? `judge_id=${chosenJudge}` : query);
  }

  /** Take over the changes of other devices. Without a network, the entries stay as they are. */
  async refresh() {
    const updates = this.#updates;
    const entries = navigator.onLine && (await this.#fetch().catch(causeOf));
    if (!Array.isArray(entries) || updates !== this.#updates) return; // this page's own change may be newer
    this.entries = entries;
    for (const { id, mark, held, comment } of entries) this.#saved[id] = { ...this.#saved[id], mark, held, comment };
    this.render();
  }

  /** A refused comment stays, so that it can be corrected. @param {Entry} entry @returns {Entry} */
  current(entry) {
    const changes = this.#unsaved.filter((change) => change.entry === entry.id);
    const shown = changes.filter(({ refusal, field }) => !refusal || field === "comment");
    return { ...entry, ...this.#saved[entry.id], ...Object.fromEntries(shown.map(({ field, value }) => [field, value])) };
  }

  /** @param {Entry} entry @param {Change["field"]} field @param {Change["value"]} value */
  set(entry, field, value) {
    this.queue.add({ id: attempt(), entry: entry.id, number: entry.number, judge: this.setup.chosenJudge, field, value });
    this.#update();
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.queue.send(), field === "comment" ? TYPING_MS : 0);
  }

  /** Let the next digit begin a new mark. */
  endTyping() {
    this.#typed.entry = "";
  }

  /** Handle a key of a mark such as 17, 17.5 or 17+; false for other keys. @param {Entry} entry @param {string} key */
  type(entry, key) {
    if (key === "Backspace" || key === "Delete") {
      this.endTyping();
      this.set(entry, "mark", null);
      return true;
    }
    if (!/^[\d.,+½]$/.test(key)) return false;
    const [scale, { mark }] = [this.setup.scale, this.current(entry)];
    const isComplete = new RegExp(`^\\d{${String(scale.at(-1)).length}}$|\\.\\d$`).test(this.#typed.digits);
    const isLate = Date.now() - this.#typedAt > PAUSE_MS && !scale.includes(Number(this.#typed.digits + key));
    this.#typedAt = Date.now();
    if (this.#typed.entry !== entry.id || ((isComplete || isLate) && /\d/.test(key))) {
      this.#typed = { entry: entry.id, digits: "", before: mark };
    }
    const digits = "+½".includes(key) ? `${Math.floor(mark ?? 0)}.5` : this.#typed.digits + key.replace(",", ".");
    const isValid = scale.includes(Number(digits));
    this.#typed.digits = digits;
    // "25" on a scale to 20 must not leave a 2.
    const points = isValid ? Number(digits) : this.#typed.before;
    if (points !== mark) this.set(entry, "mark", points);
    if (!isValid && digits !== "0" && !scale.some((allowed) => String(allowed).startsWith(digits))) {
      announce(t("contests_marking_off_scale", { mark: digits }), { wrong: true });
      this.endTyping();
    }
    return true;
  }

  /** @param {Change} [saved] */
  #update(saved) {
    this.#updates += 1;
    const { changes, obstacle, unstored } = this.queue;
    const isOwn = (/** @type {Change} */ { judge }) => !judge || judge === this.setup.chosenJudge;
    // A change that has left the queue without a successor was sent by this tab or by another one.
    const queued = new Set(changes.map(({ entry, field }) => entry + field));
    const sent = this.#unsaved.filter(({ entry, field, refusal }) => !refusal && !queued.has(entry + field));
    for (const { entry, field, value } of saved && isOwn(saved) ? [...sent, saved] : sent) {
      this.#saved[entry] = { ...this.#saved[entry], [field]: value };
    }
    this.#unsaved = changes.filter(isOwn);
    const refused = changes.filter((change) => change.refusal);
    const count = changes.length - refused.length;
    let status = t(refused.length ? "contests_marking_others_saved" : "contests_marking_saved");
    if (count && !obstacle) status = t("contests_marking_saving");
    else if (count) status = `${obstacle} ${t(unstored ? "contests_marking_keep_open" : "contests_marking_waiting", { count })}`;
    write("saving", status);
    part("saving").classList.toggle("is-late", Boolean(count && obstacle));
    this.#showRefusals(refused);
    this.render();
  }

  /** @param {Change[]} refused */
  #showRefusals(refused) {
    const ids = refused.map(({ id }) => id).join();
    if (ids === this.#shownRefusals) return;
    this.#shownRefusals = ids;
    const lines = refused.map((change) => {
      const onclick = () => {
        this.queue.remove(change);
        this.#update();
      };
      const values = { number: change.number, field: t(`contests_sheet_${change.field}`), cause: change.refusal };
      const button = h("button", { type: "button", class: "link", onclick }, t("contests_marking_discard"));
      return h("p", { class: "wrong" }, t("contests_marking_refused", values), " ", button);
    });
    part("refusals").replaceChildren(...lines);
  }
}

/** Shows photos in the element `stage`. Browsers may not cache them, so it keeps their elements. */
export class Stage {
  /** By address, in the order of their last use. @type {Map<string, HTMLElement>} */
  #kept = new Map();

  constructor() {
    const [photo, address] = [part("stage").firstElementChild, part("stage").querySelector("img")?.getAttribute("src")];
    if (photo instanceof HTMLElement && address) this.#kept.set(address, photo);
  }

  /** @param {Entry | undefined} entry @param {(Entry | undefined)[]} neighbours to load ahead */
  show(entry, neighbours) {
    const photo = entry && this.#photo(entry);
    if (!photo?.isConnected) part("stage").replaceChildren(photo ?? "");
    for (const neighbour of neighbours) if (neighbour) this.#photo(neighbour);
    for (const address of [...this.#kept.keys()].slice(0, -PHOTOS_KEPT_MAX)) this.#kept.delete(address);
  }

  /** @param {Entry} entry */
  #photo({ photo_url: src, description, title, sensitive }) {
    let photo = this.#kept.get(src);
    const image = photo instanceof HTMLImageElement ? photo : photo?.querySelector("img");
    const hasFailed = image?.complete && !image.naturalWidth;
    if (!photo || (hasFailed && navigator.onLine)) {
      const fresh = h("img", { src, alt: description || title });
      const cover = sensitive && h("details", {}, h("summary", {}, t("contests_marking_covered")), fresh);
      photo = /** @type {HTMLElement} */ (cover || fresh);
    }
    this.#kept.delete(src);
    this.#kept.set(src, photo);
    return photo;
  }
}
