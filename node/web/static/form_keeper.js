// @ts-check
// Keeps what people enter into a form until it has arrived: through a reload, a new tab and a new sign-in. Signing out
// deletes it (device.js). Visitors cannot sign out, so theirs ends with the tab.
//
// A form that creates something also keeps its request. If the response is lost, the keeper repeats the request as a probe
// (node/http/idempotency.py), which returns the result, or else makes sure that the request never takes effect.

import { STORED, href } from "./addresses.js";
import { ask } from "./announce.js";
import { ENDED, Unreachable, attempt, call, calm } from "./api.js";
import { lastHere, recall, retain } from "./device.js";
import { h, me } from "./dom.js";
import { baseOf, changesAudience, defaultsOf, differing, fill, offersAudience, secretsOf, valuesOf, withLaterAudience } from "./form_values.js";
import { Told, Unsure, outcomeOf } from "./problems.js";
import { t } from "./words.js";

/**
 * @typedef {object} Request
 * @property {string} key
 * @property {string} path
 * @property {any} body without passwords; null if it has a file, and then only its key prevents a second one
 * @property {string} entries of the form when it was sent
 * @property {string} [secrets] the passwords that were sent, which are never stored
 * @property {boolean} [isSuperseded] What it has created is not wanted any more, whatever the entries are.
 * @property {number} at
 * @property {boolean} [isDoubtful] The person may know that it has arrived, so other entries may be for something new.
 */
/** @typedef {Keeper["entries"] & { request: Request | null, base: import("./form_values.js").Values, at: number, isLeft: boolean }} Kept */
/** @typedef {{ body: any, result: any, isChanged: boolean }} Arrival of an earlier request */
/**
 * @typedef {object} Options
 * @property {boolean} [creates] All values are kept, as they were seen. A form that edits keeps only its changes.
 * @property {boolean} [isQuiet] It has one text, whose return needs no note.
 * @property {() => boolean} [isComplete] whether it could be sent, even without entries
 * @property {() => string[]} [files] the names of chosen files
 * @property {() => object} [extra] what was entered outside of fields; empty if nothing
 * @property {(extra: any) => void} [restore] gets that back
 * @property {(error: Error | null) => void} [tell] shows what is known about a request
 * @property {(arrival: Arrival, isRestored: boolean) => unknown} [arrived] continues after a lost response
 * @property {() => void} [parted] The entries are for something new, and the uploads belong to what has arrived.
 * @property {(request: Request, isProbe: boolean) => Promise<any>} [transport]
 */

const DAY_MS = 24 * 3600 * 1000;
const KEPT_MS = 14 * DAY_MS;
const KNOWN_MS = DAY_MS; // how long the server remembers a key
const CORRECTION_MS = 5 * 60 * 1000; // after which other entries may be meant for something new
const ABANDONED_MS = 3600 * 1000; // after which changes return only on request, because they replace saved values
const PROBE_MS = 3000; // before the first probe; doubles with each
const PROBE_MS_MAX = 30000;
const QUOTED_MAX = 200; // characters
const REUSED = "idempotency_key_reused";
const PREFIX = `${STORED}form-`;
const store = me.id ? localStorage : sessionStorage;
const [navigation] = /** @type {PerformanceNavigationTiming[]} */ (performance.getEntriesByType("navigation"));
const isContinued = navigation?.type === "reload" || document.referrer.includes(href("/sign-in")); // Nobody has left the form on purpose.
/** @type {Map<string, Keeper>} by their places in the store */
const keepers = new Map();

/** @type {NonNullable<Options["transport"]>} */
const post = ({ path, body, key }, isProbe) => call("POST", path, /** @type {any} */ ({ body, key, isProbe }));

/** @param {HTMLFormElement} form */
export const keeperOf = (form) => [...keepers.values()].find((keeper) => keeper.form === form);

/** @param {string} name with which the names of forms begin whose entries have arrived */
export function forgetForms(name) {
  for (const place of Object.keys(store)) if (place.startsWith(PREFIX + name)) store.removeItem(place);
}

export class Keeper {
  /** @type {Request | null} */
  request = null;
  /** @type {{ result: any } | null} */
  response = null;
  /** @type {string[]} the names of files that must be chosen again */
  missing = [];
  lacksSecret = false;
  isOwn = false; // the entries were made in this page, and not only restored
  isShared = false; // another tab has sent them
  watching = new AbortController();
  note = h("p", { class: "form-note", role: "status" });

  /**
   * @param {HTMLFormElement} form
   * @param {string} name the same in each page that has this form
   * @param {Options} [options]
   */
  constructor(form, name, options = {}) {
    this.form = form;
    this.options = options;
    this.place = `${PREFIX}${name}-${me.id}`;
    const before = keepers.get(this.place);
    // After a refusal, the server's form has the typed values as its defaults.
    /** @type {import("./form_values.js").Values} */
    this.defaults = before && !before.isEmpty ? before.defaults : defaultsOf(form);
    before?.watching.abort();
    for (const [place, other] of keepers) if (!other.form.isConnected && other.isEmpty) keepers.delete(place);
    keepers.set(this.place, this);
  }

  get files() {
    const inputs = /** @type {HTMLInputElement[]} */ ([...this.form.querySelectorAll('[type="file"]')]);
    const listed = /** @type {HTMLElement[]} */ ([...this.form.querySelectorAll("[data-file]")]);
    return this.options.files?.() ?? [...inputs.flatMap(({ files }) => [...(files ?? [])].map(({ name }) => name)), ...listed.map(({ dataset }) => dataset.file ?? "")];
  }

  get entries() {
    const values = valuesOf(this.form);
    return {
      values: this.options.creates ? values : differing(values, this.defaults),
      files: [...new Set([...this.missing, ...this.files])],
      extra: this.options.extra?.() ?? {},
      hasSecret: this.lacksSecret || Boolean(this.secrets),
    };
  }

  get secrets() {
    return secretsOf(this.form).map(({ value }) => value).join("") || undefined;
  }

  get hasEntries() {
    const { values, files, extra } = this.entries;
    return files.length + Object.keys({ ...differing(values, this.defaults), ...extra }).length > 0;
  }

  get isFilled() {
    return this.hasEntries || this.entries.hasSecret || Boolean(this.options.isComplete?.());
  }

  /** @param {Request} request */
  differsFrom({ entries, secrets, isSuperseded }) {
    return isSuperseded || entries !== JSON.stringify(this.entries) || secrets !== this.secrets;
  }

  get isEmpty() {
    return !this.request && !this.hasEntries;
  }

  // --- entries
  /** Restore the entries, and keep them from now on. */
  start() {
    const kept = recall(store, this.place);
    const isOffered = kept && this.isOutdated(kept);
    if (isOffered) this.offerEntries(kept);
    else if (kept) this.restore(kept);
    for (const type of ["input", "change"]) this.form.addEventListener(type, () => this.save());
    if (isOffered) return this;
    const wasTyped = Object.keys(differing(valuesOf(this.form), { ...this.defaults, ...kept?.values })).length; // before this script
    if (wasTyped || (kept?.isLeft && isContinued)) this.save();
    if (kept && this.isEmpty) store.removeItem(this.place); // The server has them.
    return this;
  }

  /** @param {Kept} kept Whether it has changes that may be abandoned, or older than the saved values. */
  isOutdated({ values, extra, base, at, isLeft }) {
    const { defaults, options } = this;
    if (options.creates || !Object.keys({ ...differing(values, defaults), ...extra }).length) return false;
    if (isLeft && !isContinued && changesAudience(differing(values, defaults))) return true;
    return Date.now() - at > ABANDONED_MS || Object.keys(differing(base, defaults)).some((name) => name in differing({ ...base, ...values }, defaults));
  }

  /** @param {Kept} kept */
  offerEntries(kept) {
    const onclick = () => {
      this.restore({ ...kept, values: withLaterAudience(kept.values, differing(kept.base, this.defaults)) });
      this.save();
    };
    this.say(t("form_outdated"), h("button", { type: "button", class: "link", onclick }, t("form_restore")), this.discarder());
  }

  discarder() {
    const onclick = () => {
      this.forget();
      location.replace(location.href.split("#")[0]); // A reload would let the browser restore the fields.
    };
    return h("button", { type: "button", class: "link", onclick }, t("form_discard"));
  }

  /** @param {Kept} kept */
  restore({ values, files, extra, hasSecret, request }) {
    const { options, form } = this;
    if (!offersAudience(form, values)) this.say(t("form_audience_gone"));
    else {
      const isNews = !options.isQuiet && Object.keys({ ...differing(values, defaultsOf(form)), ...extra }).length > 0;
      fill(form, values);
      options.restore?.(extra);
      this.missing = files.filter((name) => !this.files.includes(name)).length ? files : [];
      // A link whose password is left out would be open to more people.
      this.lacksSecret = hasSecret && (Boolean(request) || !this.isEmpty);
      if (this.lacksSecret) for (const field of secretsOf(form)) field.required = true;
      this.isRestored = isNews && !this.isEmpty;
      this.showNote();
    }
    if (!request) return;
    this.request = Date.now() - request.at < KNOWN_MS ? request : null;
    options.tell?.(this.request ? this.unsure() : new Unsure(t("problem_outcome_unknown")));
    this.watch(true);
  }

  showNote() {
    const names = this.missing.filter((name) => !this.files.includes(name)).join(", ");
    const texts = [this.isRestored && t("form_restored"), names && t("form_files", { names }), this.lacksSecret && t("form_password")].filter(Boolean);
    if (texts.length) this.say(texts.join(" "), this.discarder());
    else this.note.remove();
  }

  /** @param {(string | Node)[]} parts */
  say(...parts) {
    this.note.replaceChildren(...parts.flatMap((part) => [part, " "]));
    this.form.before(this.note);
  }

  save(isLeft = false) {
    if (this.missing.length && this.files.length) {
      if (this.missing.every((name) => this.files.includes(name))) this.missing = [];
      this.showNote();
    }
    if (this.request && !this.hasEntries && !this.secrets && this.differsFrom(this.request)) this.request.isDoubtful = true;
    this.isOwn = !this.isEmpty;
    if (me.id && lastHere() !== me.id) return; // The user has signed out in another tab.
    const { entries } = this;
    const { secrets, ...stored } = this.request ?? {};
    const request = this.request && { ...stored, ...(secrets !== this.secrets && { isSuperseded: true }) };
    if (this.isOwn) retain(store, this.place, { ...entries, request, base: baseOf(this.defaults, entries.values), at: Date.now(), isLeft });
    else store.removeItem(this.place);
  }

  /** @param {import("./form_values.js").Values} values have arrived; what was entered since is still kept */
  saved(values) {
    this.forget();
    this.defaults = values;
    this.save();
  }

  /** The entries have arrived: they are the form's defaults now, or it is empty again. */
  forget() {
    this.watching.abort();
    this.request = this.response = null;
    this.missing = [];
    this.isOwn = this.isShared = this.isRestored = this.lacksSecret = false;
    this.note.remove();
    if (this.options.creates) this.form.reset();
    this.defaults = valuesOf(this.form);
    store.removeItem(this.place);
  }

  /** @param {string} path of what a restored request has created */
  offer(path) {
    this.forget();
    this.options.tell?.(null);
    this.link(path);
  }

  /** @param {string} path */
  link(path) {
    this.say(t("form_arrived"), h("a", { class: "link", href: href(path) }, t("form_open")));
  }

  // --- the request
  /**
   * Send the form, after `settle`. Throws Unsure if the outcome is unknown, and otherwise like `call`.
   * @param {string} path
   * @param {any} body
   * @param {any} probeBody which is stored
   * @returns {Promise<any>}
   */
  async send(path, body, probeBody = body) {
    if (!navigator.onLine) throw new Unreachable("offline");
    this.watching.abort();
    const before = this.request;
    const request = { key: before?.key ?? attempt(), path, body, entries: JSON.stringify(this.entries), secrets: this.secrets, at: Date.now() };
    this.request = { ...request, body: probeBody };
    this.save();
    try {
      this.response = { result: await (this.options.transport ?? post)(request, false) };
      return this.response.result;
    } catch (/** @type {any} */ error) {
      if (error.isUnknown) {
        this.watch(false);
        throw this.unsure();
      }
      if (!before || isRefusal(error)) this.drop();
      if (error.code !== REUSED) throw error;
      throw new Told(t(before ? "form_repeated" : "form_not_sent")); // Another tab has sent a probe.
    }
  }

  /**
   * Resolves with what an earlier request has created, if the entries are meant for that, or else with null. Throws Unsure
   * while that is unknown.
   * @param {(arrival: Arrival) => boolean} isCorrectable
   * @returns {Promise<Arrival | null>}
   */
  async settle(isCorrectable = () => true) {
    this.watching.abort();
    const arrival = await this.probe().catch((error) => {
      this.watch(false);
      throw ENDED.includes(error.code) ? error : this.unsure();
    });
    const { request, files } = this;
    if (!request || !arrival?.isChanged || !isCorrectable(arrival)) return arrival;
    const sent = JSON.parse(request.entries);
    const hasOtherFiles = sent.files.length && files.length && !files.some((name) => sent.files.includes(name));
    const isRetry = !request.isDoubtful && !hasOtherFiles && Date.now() - request.at < CORRECTION_MS;
    if (isRetry || (await isCorrection(sent, this.form))) return arrival;
    this.options.parted?.();
    this.drop();
    return null;
  }

  /**
   * Resolves with the result of a change to what has arrived, or with null if that was deleted since.
   * @param {Promise<any>} changing
   */
  async correct(changing) {
    try {
      return await changing;
    } catch (/** @type {any} */ error) {
      if (error.status !== 404) throw outcomeOf(error);
      this.drop();
      return null;
    }
  }

  /** What the request has created is about to be withdrawn. */
  supersede() {
    if (this.request) this.request.isSuperseded = true;
    this.save();
  }

  /** The request has created nothing, or that was deleted again. */
  drop() {
    this.request = this.response = null;
    this.save();
  }

  unsure() {
    return new Unsure(t(this.request?.body ? "form_unknown" : "problem_unknown"));
  }

  async probe() {
    const { request } = this;
    if (!request?.body) return null;
    try {
      const response = this.response ?? { result: await (this.options.transport ?? post)(request, true) };
      if (request === this.request) this.response = response;
      return { body: request.body, result: response.result, isChanged: this.differsFrom(request) };
    } catch (error) {
      if (!isRefusal(error)) throw error;
      if (request === this.request) this.drop();
      return null;
    }
  }

  /** @param {boolean} isRestored */
  async watch(isRestored) {
    const { signal } = (this.watching = new AbortController());
    for (let delayMs = isRestored ? 0 : PROBE_MS; this.request?.body; delayMs = Math.min(2 * delayMs || PROBE_MS, PROBE_MS_MAX)) {
      const arrival = await calm(delayMs, signal).then(() => this.probe()).catch(() => undefined);
      if (signal.aborted) return;
      if (arrival === undefined) continue;
      if (this.request) this.request.isDoubtful = true;
      if (arrival && !(arrival.isChanged && this.isFilled)) this.options.arrived?.(arrival, isRestored || arrival.isChanged);
      else this.options.tell?.(arrival ? new Unsure(t("form_arrived_changed")) : new Told(t("form_not_sent")));
      return;
    }
  }
}

/**
 * Ask whether the entries replace those that have arrived. Throws Unsure if the question is cancelled.
 * @param {Keeper["entries"]} sent
 * @param {HTMLFormElement} form
 */
async function isCorrection({ values, files }, form) {
  const field = /** @type {HTMLInputElement | null} */ (form.querySelector(":is(textarea, input:not([type]))[name]"));
  const quoted = String(values[field?.name ?? ""] || files.join(", ")).slice(0, QUOTED_MAX);
  const choice = (/** @type {string} */ text) => h("label", { class: "tick" }, h("input", { type: "radio", name: "meaning", required: true }), h("span", {}, text));
  const fields = [choice(t("form_replace")), choice(t("form_send_as_new"))];
  const read = () => ({ replaces: fields[0].control.checked });
  const answer = await ask(/** @type {any} */ ({ title: t("form_arrived"), detail: quoted, confirm: t("send"), fields, read }));
  if (!answer) throw new Unsure(t("form_arrived_changed"));
  return answer.replaces;
}

/** @param {any} error Whether the server has judged the request itself, and not its session or its moment. */
export const isRefusal = ({ status, isUnknown, code }) => status < 500 && status !== 429 && !isUnknown && !ENDED.includes(code) && code !== "session_too_old";

for (const place of Object.keys(store)) {
  if (place.startsWith(PREFIX) && !(Date.now() - recall(store, place)?.at < KEPT_MS)) store.removeItem(place);
}
// Two tabs share the place of a form, so each saves again before it is reloaded.
addEventListener("pagehide", () => keepers.forEach((keeper) => keeper.isOwn && keeper.save(true)));
// A tab that shows the entries which another one sends takes over the request, so that it cannot double them.
addEventListener("storage", ({ key, newValue }) => {
  const keeper = keepers.get(key ?? "");
  if (!keeper) return;
  if (keeper.request) keeper.request.isDoubtful = true; // The other tab may have shown that it has arrived.
  const kept = JSON.parse(newValue ?? "null");
  const isSame = !keeper.request && keeper.hasEntries && kept?.request?.entries === JSON.stringify(keeper.entries);
  if (isSame) Object.assign(keeper, { request: { ...kept.request, isDoubtful: true }, response: null, isOwn: false, isShared: true });
  else if (!kept && keeper.isShared && !keeper.isOwn) keeper.watch(true);
});
