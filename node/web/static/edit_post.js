// <edit-post>: change the photos, texts and options of a post or a draft.
//
// It works like the form of a new post. Photos that the post has are rows without a file. Nothing changes before the
// form is saved.

import { href } from "./addresses.js";
import { announce } from "./announce.js";
import { call, pause } from "./api.js";
import { NewPost } from "./compose.js";
import { component } from "./dom.js";
import { Keeper } from "./form_keeper.js";
import { saveTags } from "./people_tags.js";
import { Piece } from "./piece.js";
import { forgetUploads } from "./resumable.js";
import { changedOptions } from "./post_options.js";
import { Told, failureText, outcomeOf, problemText } from "./problems.js";
import { t } from "./words.js";

const LOOK_MS = 700;
const PROCESSING_MS = 120000;

const numbered = ({ type }, at, count) => t(type.startsWith("video/") ? "film_number" : "photo_number", { number: at + 1, count });

class EditPost extends NewPost {
  connectedCallback() {
    super.connectedCallback();
    this.querySelector('[data-act="release"]')?.addEventListener("click", () => this.publish({ draft: false }));
    document.getElementById("deletion").addEventListener("submit", (event) => this.under && event.preventDefault());
    addEventListener("pageshow", ({ persisted }) => persisted && (this.saved = false));
    this.load();
  }

  restore() {} // only when the photos are known

  nameSubmit() {
    const { publish_at: at } = this.form.elements;
    this.submit.textContent = t(at?.value && !at.defaultValue ? "schedule" : "save");
  }

  get tagsPeople() {
    return "draft" in this.dataset; // a post has a page for that
  }

  get keepsPhotos() {
    return !this.uploader; // a guest's upload has its one photo
  }

  get unsent() {
    const isDone = this.saved || !this.isConnected || document.getElementById("deletion").ariaBusy;
    return !isDone && (this.keeper?.isEmpty === false || this.pieces.some(({ captions }) => captions?.isChanged));
  }

  /** The dialogs of photos have a button "Save", too. */
  changed() {
    super.changed();
    if (this.keeper && !this.under) this.status.textContent = this.unsent ? t("compose_unsaved") : "";
  }

  get order() {
    return this.pieces.filter(({ medium }) => medium).map(({ media }) => media);
  }

  /** Keep the changes. Those of the order count only while the post has the same photos. */
  keep() {
    const { listed, keeping } = this;
    const extra = () => ({ ...keeping.extra(), ...(this.order.join() !== listed && { arranged: { listed, order: this.order } }) });
    const restore = ({ arranged, ...states }) => {
      keeping.restore(states);
      if (arranged?.listed === listed) this.pieces = [...arranged.order.map((id) => this.pieces.find(({ media }) => media === id)), ...this.pieces.filter(({ medium }) => !medium)];
      for (const piece of this.pieces) this.kept.restore(piece);
      this.draw();
    };
    this.keeper = new Keeper(this.form, `post ${this.dataset.post}`, { ...keeping, extra, restore }).start();
  }

  async load() {
    try {
      const path = `/v1/posts/${this.dataset.post}`;
      const [post, { people }] = await Promise.all([call("GET", path), this.tagsPeople ? call("GET", `${path}/people`) : { people: [] }]);
      const pieces = post.media.map((medium, at) => {
        const piece = new Piece(this, null, 0, medium, numbered(medium, at, post.media.length));
        piece.alt.defaultValue = piece.before = medium.alt;
        piece.savedTags = people.filter(({ media_id: id }) => id === medium.id);
        piece.setTags(piece.savedTags);
        if (post.failure?.includes(`medium ${medium.id}:`)) {
          piece.refuse(failureText(post.failure, medium.id)); // it can only be replaced
        } else if (!medium.urls) piece.processing();
        return piece;
      });
      this.pieces = [...pieces, ...this.pieces];
      this.draw();
      this.listed = this.order.join();
      this.keep();
    } catch (error) {
      this.tell(new Told(`${t("load_failed")} ${problemText(error)}`));
    }
  }

  /** The names of the photos that the post has contain their numbers. */
  draw() {
    super.draw();
    const count = this.pieces.length;
    this.pieces.forEach((piece, at) => piece.medium && piece.rename(numbered(piece.medium, at, count)));
  }

  /** The warning about other servers, if they may have the post. A crop is meant to hide something, so its offer is ticked. */
  cropWarning() {
    const warning = this.querySelector(".abroad")?.cloneNode(true) ?? null;
    const offer = warning?.querySelector("input");
    if (offer) offer.checked = true;
    return warning;
  }

  heed(warning) {
    const offer = this.querySelector(".abroad input");
    if (offer) offer.checked = warning.querySelector("input").checked;
  }

  get wanted() {
    const { caption, location: place } = this.form.elements;
    const alts = this.pieces.filter((piece) => piece.media && piece.alt.value.trim() !== piece.before);
    return {
      caption: caption.value.trim(),
      location: place.value.trim(),
      media_ids: this.pieces.map((piece) => piece.media),
      alts: Object.fromEntries(alts.map((piece) => [piece.media, piece.alt.value.trim()])),
      ...changedOptions(this.form),
    };
  }

  /** What has changed, with `more`. Nodes that are being upgraded reject a list of photos, so it is sent only if it differs. */
  changes(more) {
    const { media_ids: media, publish_at: at, ...body } = { ...this.wanted, ...more };
    if (media.join() !== this.listed) body.media_ids = media;
    if (at !== undefined && more.draft !== false) body.publish_at = at; // a post that is published now has no such time
    return body;
  }

  publish(more = {}) {
    if (this.under || !this.keeper || !this.form.reportValidity()) return null;
    return this.work(async () => {
      await this.narrow();
      await this.uploadAll();
      this.status.textContent = t("processing");
      // Tags need the photos, and a draft is published with them.
      const hasTags = this.pieces.some(({ tags, savedTags = [] }) => JSON.stringify(tags) !== JSON.stringify(savedTags));
      const { draft, ...changes } = this.changes(more);
      let post = await this.save(hasTags ? changes : { ...changes, draft });
      if (hasTags) await saveTags(post.id, this.pieces.map(({ media, tags }) => [media, tags]));
      if (hasTags && draft === false) post = await this.save({ draft });
      if (this.querySelector(".abroad input")?.checked) await call("POST", `/v1/posts/${post.id}/resend`);
      this.saved = true;
      this.keeper.forget();
      forgetUploads(this.pieces.map((piece) => piece.media));
      announce(t("saved"));
      location.assign(href(post.draft ? "/drafts" : `/p/${post.id}`));
    });
  }

  /** A narrower audience comes first, because crops and details may be meant only for it. */
  async narrow() {
    const { audience } = this.form.elements;
    const isNarrower = audience.selectedIndex > audience.querySelector("[selected]")?.index;
    if (isNarrower && this.pieces.some(({ medium, edit, facts }) => medium && (edit || Object.keys(facts).length))) await this.save({ audience: audience.value });
  }

  /** Send the changes, again while a new photo is being processed. */
  async save(body) {
    const until = Date.now() + PROCESSING_MS;
    for (;;) {
      try {
        return await call("PATCH", `/v1/posts/${this.dataset.post}`, { body });
      } catch (error) {
        const waits = error.code === "conflict" && / is (stored|awaiting)/.test(error.message);
        if (!waits || Date.now() > until) throw this.blamed(error);
        await pause(LOOK_MS);
        this.under.signal.throwIfAborted();
      }
    }
  }

  /** The error, in words about the new photo or video that caused it. The next attempt uploads this file again. */
  blamed(error) {
    const piece = this.pieces.find((one) => one.file && error.message.includes(`medium ${one.media} `));
    if (!piece) return outcomeOf(error);
    const why = t("photo_failed", { name: piece.name, why: failureText(error.message, piece.media) });
    piece.forget();
    piece.refuse(why);
    return new Told(why, { cause: error });
  }
}

component("edit-post", EditPost);
