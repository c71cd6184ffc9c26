// @ts-check
// A photo of the library in the form of a post or a story. A post shows the medium itself, so the tools that would change it
// in other posts are left out. A story gets a copy, which can be cropped.

import { attempt, call } from "./api.js";
import { Piece } from "./piece.js";
import { t } from "./words.js";

export class LibraryPiece extends Piece {
  /**
   * @param {HTMLElement} form
   * @param {import("./library_picker.js").Picked} photo
   */
  constructor(form, { id, kind, name, alt, preview }, { isCopied = false } = {}) {
    const medium = { id, type: "image/", urls: { large: { jpeg: preview } } };
    super(form, null, 0, /** @type {any} */ (medium), name || t("photos", { count: 1 }));
    this.original = id;
    this.isCopied = isCopied;
    this.mark = `library ${id}`;
    this.alt.defaultValue = alt;
    for (const tool of [this.focal, this.detailer, (!isCopied || kind === "video") && this.cropper, kind === "video" && this.tagger]) if (tool) tool.remove();
    this.medium = /** @type {any} */ (null);
    this.forget();
  }

  forget() {
    this.media = this.isCopied ? null : this.original;
    this.stored = !this.isCopied;
    this.key = attempt();
  }

  /** @param {AbortSignal} signal */
  async store(signal) {
    this.media = (await call("POST", `/v1/library/${this.original}/copies`, /** @type {any} */ ({ key: this.key, signal }))).id;
    this.stored = true;
  }

  async whole() {
    await (this.storing ?? this.begin());
    return super.whole();
  }

  /**
   * A post begins with the description of its medium, so that must be the one which the author has seen.
   * @param {AbortSignal} signal
   */
  async upload(signal) {
    await super.upload(signal);
    const [path, alt] = [`/v1/media/${this.media}`, this.alt.value.trim()];
    const medium = await call("GET", path, /** @type {any} */ ({ signal }));
    if (medium.alt !== alt || medium.alt_restricted) await call("PATCH", path, /** @type {any} */ ({ body: { alt }, signal }));
  }
}
