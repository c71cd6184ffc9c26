// @ts-check
// A dialog in which members choose photos of their library. The selection is kept apart from the list, so it outlasts
// searches and further pages.

import { call } from "./api.js";
import { h, hold, icon, isHeld } from "./dom.js";
import { problemText } from "./problems.js";
import { t } from "./words.js";

/** @typedef {{ id: string, kind: string, name: string, alt: string, preview: string }} Picked as in reuse/views.py */
/** @typedef {{ most?: number, hasVideos: boolean, warning?: (photos: Picked[]) => Promise<string> }} Options */

const PAGE = 48;
const SELECTED_MAX = 1000; // of one change of the library
const TYPING_MS = 300;
const [TILE, PREVIEW] = [0, 2]; // among a photo's files, which ascend by size

class Picker {
  /** @type {Map<string, Picked>} */
  selected = new Map();
  cursor = "";
  request = new AbortController();
  timer = 0;

  /** @param {Options} options */
  constructor({ most = SELECTED_MAX, hasVideos, warning }) {
    this.most = most;
    this.hasVideos = hasVideos;
    this.warning = warning;
    /** @type {(event: Event) => void} */
    const search = (event) => {
      event.preventDefault();
      clearTimeout(this.timer);
      this.timer = setTimeout(() => this.load(""), event.type === "input" ? TYPING_MS : 0);
    };
    this.query = h("input", { type: "search", maxlength: 100, dir: "auto", "aria-label": t("uploader_search"), placeholder: t("uploader_search"), oninput: search });
    this.photos = h("div", { class: "picker-photos", role: "group", "aria-labelledby": "picker-title", onkeydown: (/** @type {KeyboardEvent} */ event) => this.pressed(event) });
    this.status = h("p", { role: "status" });
    this.more = h("button", { type: "button", class: "button quiet", hidden: true, onclick: () => isHeld(this.more) || this.load(this.cursor) });
    this.note = h("p", { role: "alert" });
    this.count = h("output", {});
    this.use = h("button", { type: "button", class: "button", onclick: () => this.confirm() });
    const cancel = h("button", { type: "button", class: "button quiet", onclick: () => this.dialog.close() }, t("cancel"));
    this.dialog = h(
      "dialog",
      { class: "picker", "aria-labelledby": "picker-title" },
      h("h2", { id: "picker-title", tabindex: -1, autofocus: true }, t("uploader_library")), // A phone's keyboard would hide the photos.
      h("form", { class: "picker-search", role: "search", onsubmit: search }, this.query),
      h("div", { class: "picker-list" }, this.photos, this.status, this.more),
      h("div", { class: "picker-foot" }, this.note, h("div", { class: "choice" }, this.count, cancel, this.use)),
    );
    this.showSelection();
  }

  /** @param {string} cursor "" begins a new list */
  async load(cursor) {
    this.request.abort();
    const { signal } = (this.request = new AbortController());
    const q = this.query.value.trim();
    const fields = { q, cursor, kind: this.hasVideos ? "" : "photo", sort: "uploaded", limit: String(PAGE) };
    const query = new URLSearchParams(Object.entries(fields).filter(([, value]) => value));
    const hadFocus = document.activeElement === this.more;
    this.cursor = cursor;
    this.status.textContent = t("loading");
    hold(this.more, true);
    try {
      const page = await call("GET", `/v1/library?${query}`, /** @type {any} */ ({ signal }));
      if (signal.aborted) return;
      const tiles = page.photos.filter((/** @type {any} */ photo) => photo.files.length).map((/** @type {any} */ photo) => this.tile(photo));
      if (!cursor) this.photos.replaceChildren();
      this.photos.append(...tiles);
      this.cursor = page.next_cursor ?? "";
      if (hadFocus) (tiles.map((/** @type {any} */ tile) => tile.control).find((/** @type {any} */ box) => !box.disabled) ?? this.use).focus();
      this.status.textContent = this.photos.children.length || this.cursor ? "" : t(q ? "uploader_no_match" : "uploader_empty");
      Object.assign(this.more, { hidden: !this.cursor, textContent: t("older") });
    } catch (error) {
      if (signal.aborted) return;
      this.status.textContent = problemText(error);
      Object.assign(this.more, { hidden: false, textContent: t("retry") });
    }
    hold(this.more, false);
  }

  /** @param {any} photo as the API has it */
  tile({ id, kind, name, alt, caption, files, reusable, state, uploaded_at: uploadedAt }) {
    const fileAt = (/** @type {number} */ at) => files[Math.min(at, files.length - 1)].webp;
    const photo = { id, kind, name: name ?? "", alt: alt ?? "", preview: fileAt(PREVIEW) };
    const box = h("input", {
      type: this.most === 1 ? "radio" : "checkbox", name: "picked", checked: this.selected.has(id), disabled: !reusable || state !== "ready",
      onchange: () => this.toggle(photo, box),
    });
    const text = alt || caption?.slice(0, 80) || name || uploadedAt.slice(0, 10);
    const mark = reusable ? kind === "video" && icon("play") : icon("lock");
    return h("label", { title: reusable ? name : t("uploader_locked") }, box, h("img", { src: fileAt(TILE), alt: text, loading: "lazy", decoding: "async" }), mark);
  }

  /**
   * @param {Picked} photo
   * @param {HTMLInputElement} box
   */
  toggle(photo, box) {
    if (this.most === 1) this.selected.clear();
    const isTooMany = box.checked && this.selected.size >= this.most;
    if (isTooMany) box.checked = false;
    if (box.checked) this.selected.set(photo.id, photo);
    else this.selected.delete(photo.id);
    this.showSelection();
    if (isTooMany) this.note.textContent = t("uploader_most", { count: this.most });
  }

  showSelection() {
    this.isWarned = false;
    this.note.textContent = "";
    this.count.textContent = t("albums_selected", { count: this.selected.size });
    this.use.textContent = t("uploader_use");
    hold(this.use, !this.selected.size);
  }

  /**
   * Enter confirms, so that nobody has to tab through all photos.
   * @param {KeyboardEvent} event
   */
  pressed(event) {
    if (event.key !== "Enter" || event.repeat) return;
    event.preventDefault();
    if (!this.selected.size) /** @type {HTMLElement} */ (event.target).click();
    this.confirm();
  }

  async confirm() {
    if (isHeld(this.use)) return;
    if (this.warning && !this.isWarned) {
      const ids = () => [...this.selected.keys()].join();
      const asked = ids();
      hold(this.use, true);
      const text = await this.warning([...this.selected.values()]).catch((error) => {
        this.note.textContent = problemText(error);
        return null;
      });
      hold(this.use, !this.selected.size);
      if (text === null || asked !== ids()) return;
      if (text) {
        [this.isWarned, this.note.textContent, this.use.textContent] = [true, text, t("uploader_use_anyway")];
        return;
      }
    }
    this.dialog.close("use");
  }
}

/**
 * Return the chosen photos in the order in which they were ticked; none if the dialog was dismissed.
 * @param {Options} options
 * @returns {Promise<Picked[]>}
 */
export function pickPhotos(options) {
  const picker = new Picker(options);
  const { dialog } = picker;
  document.body.append(dialog);
  dialog.showModal();
  picker.load("");
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      clearTimeout(picker.timer);
      picker.request.abort();
      dialog.remove();
      resolve(dialog.returnValue ? [...picker.selected.values()] : []);
    });
  });
}
