// @ts-check
// The page of the library: the selection, its actions and their report, the viewer, and the keys.

import { href } from "./addresses.js";
import { announce } from "./announce.js";
import { call } from "./api.js";
import { feedChanged } from "./device.js";
import { h, icon, me } from "./dom.js";
import { changePhotos, partsOf } from "./library_changes.js";
import { lateOutcome, send, sendUndo } from "./library_requests.js";
import { Wall, idOf } from "./library_wall.js";
import { problemText } from "./problems.js";
import { forward, t } from "./words.js";

const SELECTION = `heliograph-library-${me.id}`; // in the session's storage, so that it outlasts paging
const REPORT = `${SELECTION}-report`;
const POST_MAX = 20;
const DOWNLOAD_MAX = 10000;
const RESTORED_AT_ONCE = 1000;

/** @typedef {import("./library_requests.js").Outcome} Outcome */

/** @param {string} key @param {unknown} [value] is stored if it is given */
function stored(key, value) {
  try {
    if (value !== undefined) sessionStorage.setItem(key, JSON.stringify(value));
    return JSON.parse(sessionStorage.getItem(key) ?? "null");
  } catch (error) {
    return console.info("the selection ends with this page:", error);
  }
}

/** @param {unknown} error */
const tell = (error) => announce(problemText(error), { wrong: true });

class Library {
  /** @type {Set<string>} */
  selected = new Set();
  anchor = ""; // the photo from which Shift selects
  isBusy = false;

  /** @param {HTMLFormElement} form */
  constructor(form) {
    this.form = form;
    const query = new URLSearchParams(form.dataset.filter);
    if (!query.has("year") && !query.has("month")) query.delete("sort"); // Otherwise it says which date they mean.
    this.filter = String(query);
    this.report = /** @type {HTMLElement | null} */ (form.querySelector(".library-report"));
    const months = /** @type {HTMLElement} */ (form.querySelector(".library-months"));
    this.wall = new Wall(months, form.dataset.back ?? "", (tile) => this.tick(tile));
    months.addEventListener("click", (event) => this.clicked(event));
    months.addEventListener("keydown", (event) => this.pressed(event));
    if (!this.report) return;
    this.control("clear").addEventListener("click", () => (this.select([...this.selected], false), this.control("all").focus()));
    this.control("all").addEventListener("click", () => this.found("").then((ids) => this.select(ids, true), tell));
    form.addEventListener("submit", (event) => this.submitted(event));
    // The selection of another search is dropped, because its photos are not on the screen.
    const { filter, ids } = stored(SELECTION) ?? {};
    this.select(ids && filter === this.filter ? ids : [], true);
    if (stored(REPORT)) this.showReport(stored(REPORT));
    stored(REPORT, null);
    this.findOut();
  }

  /** Report a change that got no answer. */
  findOut() {
    lateOutcome().then((outcome) => outcome && this.finish(outcome), tell);
  }

  /** @param {string} name */
  control(name) {
    return /** @type {HTMLElement} */ (this.form.querySelector(`.library-bar [name="${name}"]`));
  }

  /** @param {HTMLElement} tile */
  tick(tile) {
    const box = tile.querySelector("input");
    if (box) box.checked = this.selected.has(idOf(tile));
  }

  /** @param {string[]} ids @param {boolean} is */
  select(ids, is) {
    for (const id of ids) {
      this.selected[is ? "add" : "delete"](id);
      const tile = this.wall.tiles.get(id);
      if (tile) this.tick(tile);
    }
    const count = this.selected.size;
    this.control("count").textContent = count ? t("library_selected", { count }) : "";
    this.control("clear").hidden = !count;
    stored(SELECTION, { filter: this.filter, ids: [...this.selected] });
  }

  /** The ids of all photos that the filter finds, also of those that are not loaded. @param {string} month */
  async found(month) {
    const query = new URLSearchParams(this.form.dataset.filter);
    if (query.has("year")) query.set("year", String(Number(query.get("year"))));
    if (month) query.set("month", month);
    const ids = [];
    for (;;) {
      const page = await call("GET", `/v1/library/ids?${query}`);
      ids.push(...page.media_ids);
      if (!page.next_cursor) return ids;
      query.set("cursor", page.next_cursor);
    }
  }

  /** A tap opens a photo, or selects it while others are selected. @param {MouseEvent} event */
  clicked(event) {
    const target = /** @type {HTMLElement} */ (event.target);
    const tile = target.closest("[data-photo]");
    if (target.matches('[name="month"]')) {
      const toggle = (/** @type {string[]} */ ids) => this.select(ids, !ids.every((id) => this.selected.has(id)));
      this.found(target.closest("section")?.dataset.month ?? "").then(toggle, tell);
    }
    if (!tile || target.matches("label") || event.ctrlKey || event.metaKey || event.altKey) return;
    if (!target.matches("input")) event.preventDefault();
    const isByKey = event.detail === 0;
    if (target.matches("input") || (this.report && (event.shiftKey || (this.selected.size && !isByKey)))) this.toggle(idOf(tile), event.shiftKey);
    else if (tile.querySelector("img")) this.view(idOf(tile));
    else location.assign(href(`/library/${idOf(tile)}`));
  }

  /** @param {string} id @param {boolean} isRange */
  toggle(id, isRange) {
    const ids = [...this.wall.tiles.keys()];
    const ends = [ids.indexOf(id), ids.indexOf(isRange && ids.includes(this.anchor) ? this.anchor : id)];
    this.select(ids.slice(Math.min(...ends), Math.max(...ends) + 1), !this.selected.has(id));
    this.anchor = id;
  }

  /** Arrows move, Space selects, and Escape leads to the actions. @param {KeyboardEvent} event */
  async pressed(event) {
    const tile = /** @type {HTMLElement} */ (event.target).closest("[data-photo]");
    if (!tile || event.ctrlKey || event.metaKey || event.altKey) return;
    /** @type {Record<string, number>} */
    const steps = { ArrowLeft: -forward, ArrowRight: forward, ArrowUp: -1, ArrowDown: 1 };
    const by = steps[event.key];
    if (!by && !(this.report && [" ", "Escape"].includes(event.key))) return;
    event.preventDefault();
    if (event.key === " ") return this.toggle(idOf(tile), event.shiftKey);
    if (!by) return this.control(this.selected.size ? "action" : "all").focus();
    const from = tile.getBoundingClientRect();
    const isVertical = ["ArrowUp", "ArrowDown"].includes(event.key);
    let [next, rowTop] = [tile, from.top];
    for (let id = await this.wall.neighbour(idOf(tile), by); id; id = await this.wall.neighbour(id, by)) {
      const other = this.wall.reveal(id) ?? tile;
      const { top, left, right } = other.getBoundingClientRect();
      const isNewRow = Math.abs(top - rowTop) > 2;
      if (isVertical && isNewRow && rowTop !== from.top) break;
      [next, rowTop] = [other, isNewRow ? top : rowTop];
      const middle = (from.left + from.right) / 2;
      if (!isVertical || (rowTop !== from.top && left - 2 <= middle && middle <= right + 2)) break;
    }
    next.querySelector("a")?.focus();
  }

  /** @param {string} first */
  async view(first) {
    const { wall } = this;
    const request = async (/** @type {string} */ id) => {
      const [photo, before, after] = await Promise.all([call("GET", `/v1/library/${id}`), wall.neighbour(id, -1), wall.neighbour(id, 1)]);
      return { photo: { ...photo, alt: photo.alt || photo.name, may_download: true, like_count: 0, comment_count: 0 }, previous_id: before, next_id: after };
    };
    const presented = (/** @type {any} */ viewer, /** @type {any} */ photo) => {
      viewer.status.textContent = photo.name;
      const uses = wall.tiles.get(photo.id)?.querySelector(".album-counts [title]")?.getAttribute("title");
      viewer.caption.replaceChildren(h("strong", {}, uses), h("br", {}), photo.caption || photo.file_caption);
      viewer.heart.remove();
      viewer.talk.remove();
    };
    const album = { at: "/library", slides: "/v1/library/", query: "", count: 0, downloads: "", request, presented, first: () => wall.tiles.keys().next().value };
    try {
      const { last } = await (await import("./album_viewer.js")).viewAlbum(album, first, false);
      wall.reveal(last)?.querySelector("a")?.focus();
    } catch (error) {
      tell(error);
    }
  }

  /** @param {SubmitEvent} event */
  async submitted(event) {
    event.preventDefault();
    const { value: action, textContent: title } = /** @type {HTMLButtonElement} */ (event.submitter);
    const menu = this.form.querySelector("details[open]");
    menu?.removeAttribute("open");
    menu?.querySelector("summary")?.focus();
    // The order of the list is the latest first, but albums and posts tell a story from its beginning.
    const loaded = [...this.wall.tiles.keys()].filter((id) => this.selected.has(id));
    const ids = [...new Set([...loaded, ...this.selected])].reverse();
    if (!ids.length || this.isBusy || !this.report) return;
    if (!action) return this.download(ids);
    if (action === "post" && ids.length > POST_MAX) return announce(t("library_post_max"), { wrong: true });
    if (action === "post") {
      this.select(ids, false);
      return location.assign(href(`/new?${new URLSearchParams(ids.map((id) => ["media", id]))}`));
    }
    this.isBusy = true;
    const outcome = await changePhotos(action, title ?? "", ids, this.report).catch(tell);
    this.isBusy = false;
    if (outcome instanceof Object && "results" in outcome) this.finish(outcome);
    // A page that is about to be loaded again would lose the report.
    if (!stored(REPORT)) this.findOut();
  }

  /** @param {string[]} ids */
  download(ids) {
    if (ids.length > DOWNLOAD_MAX) return announce(t("library_download_max", { count: DOWNLOAD_MAX }), { wrong: true });
    const fields = ids.map((id) => h("input", { type: "hidden", name: `photo_${id}`, value: "on" }));
    const form = /** @type {HTMLFormElement} */ (h("form", { method: "post", action: href("/library/download"), hidden: true }, this.form.csrf.cloneNode(), fields));
    document.body.append(form);
    form.submit();
    form.remove();
  }

  /** Photos that failed stay selected. @param {Outcome} outcome */
  finish(outcome) {
    const changed = outcome.results.filter(({ error }) => !error).map(({ id }) => id);
    feedChanged();
    this.select(changed, false);
    if (["taken", "shift"].includes(outcome.action)) return this.reload(outcome); // the order has changed
    if (outcome.action === "trash") this.wall.remove(changed);
    else this.wall.refresh(changed);
    this.showReport(outcome);
  }

  /** @param {Outcome} outcome */
  reload(outcome) {
    stored(REPORT, outcome);
    location.reload();
  }

  /** @param {Outcome} outcome */
  showReport(outcome) {
    const report = /** @type {HTMLElement} */ (this.report);
    const failures = outcome.results.filter(({ error }) => error);
    const count = outcome.results.length - failures.length;
    const done = outcome.action === "add_to_album" ? "added" : outcome.done;
    const wrong = [failures.length && t("library_failed", { count: failures.length }), outcome.problem && `${t("library_stopped")} ${outcome.problem}`];
    const close = () => ((report.hidden = true), this.control("all").focus());
    const line = (/** @type {import("./library_requests.js").Result} */ { id, name, error }) =>
      h("li", {}, h("a", { class: "mention", href: href(`/library/${id}`), dir: "auto" }, name || id), ": ", error?.message);
    const status = h("p", { role: "status", tabindex: -1 }, outcome.isLate ? `${t("library_late")} ` : "", count ? t(`library_${done}`, { count }) : "", " ", h("strong", {}, wrong.filter(Boolean).join(" ")));
    report.replaceChildren(
      h(
        "div",
        { class: "choice" },
        status,
        ((done === "trashed" && count > 0) || outcome.undo?.length > 0) && h("button", { class: "button", type: "button", onclick: () => this.undoOnce(outcome) }, t("trash_undo")),
        h("button", { class: "step", type: "button", "aria-label": t("close"), onclick: close }, icon("close")),
      ),
      failures.length ? h("ul", { class: "library-failures" }, failures.map(line)) : "",
    );
    report.hidden = false;
    status.focus({ preventScroll: true });
  }

  /** @param {Outcome} outcome */
  async undoOnce(outcome) {
    if (this.isBusy) return;
    this.isBusy = true;
    try {
      await (outcome.action === "trash" ? this.restore(outcome) : this.undo(outcome));
    } catch (error) {
      this.isBusy = false;
      tell(error);
    }
  }

  /** @param {Outcome} outcome */
  async undo(outcome) {
    if (outcome.isOpen) Object.assign(outcome, await lateOutcome(), { isOpen: false }); // Its last part may have arrived.
    const results = new Map(outcome.results.filter(({ error }) => !error).map((result) => [result.id, result]));
    for (const result of await sendUndo(outcome.undo)) if (result.error) results.set(result.id, result);
    this.reload({ ...outcome, results: [...results.values()], done: "restored", problem: "", isLate: false });
  }

  /** @param {Outcome} trashed */
  async restore(trashed) {
    let failed = 0;
    for (const part of partsOf(trashed.posts, RESTORED_AT_ONCE)) failed += (await send("/v1/trash/restore", { post_ids: part, guest_links: true })).failed;
    const results = failed ? [] : trashed.results.filter(({ error }) => !error);
    this.reload({ ...trashed, results, done: "restored", problem: failed ? t("trash_not_restored", { count: failed }) : "" });
  }
}

const form = document.querySelector("form.library");
if (form instanceof HTMLFormElement) new Library(form);
