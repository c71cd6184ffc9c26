// <edit-post>: change the photos, texts and options of a post or a draft.
//
// It works like the form of a new post. Photos that the post has are rows without a file; their crops and focal points are
// saved at once.

import { href } from "./addresses.js";
import { announce } from "./announce.js";
import { call, pause } from "./api.js";
import { NewPost } from "./compose.js";
import { component, me } from "./dom.js";
import { chooseFocus, saveFocus } from "./focus.js";
import { Piece } from "./piece.js";
import { forgetUploads } from "./resumable.js";
import { changedOptions } from "./post_options.js";
import { Told, failureText, problemText } from "./problems.js";
import { t } from "./words.js";

const LOOK_MS = 700;
const PROCESSING_MS = 120000;

const numbered = ({ type }, at, count) => t(type.startsWith("video/") ? "film_number" : "photo_number", { number: at + 1, count });

class EditPost extends NewPost {
  connectedCallback() {
    super.connectedCallback();
    this.querySelector('[data-act="release"]')?.addEventListener("click", () => this.publish({ draft: false }));
    document.getElementById("deletion").addEventListener("submit", (event) => {
      if (this.under) event.preventDefault();
      else this.saved = true; // so that leaving needs no question
    });
    addEventListener("pageshow", ({ persisted }) => persisted && (this.saved = false));
    this.load();
  }

  // The texts are in the page already, and nothing is kept in the browser.
  restore() {}
  keep() {}

  get tagsPeople() {
    return false; // a post has a page for that
  }

  get keepsPhotos() {
    return !this.uploader; // a guest's upload has its one photo
  }

  get unsent() {
    if (this.saved || this.loaded === undefined) return false;
    return JSON.stringify(this.wanted) !== this.loaded || this.pieces.some(({ captions }) => captions?.isChanged);
  }

  async load() {
    try {
      const post = await call("GET", `/v1/posts/${this.dataset.post}`);
      const pieces = post.media.map((medium, at) => {
        const piece = new Piece(this, null, 0, medium, numbered(medium, at, post.media.length));
        piece.alt.value = piece.before = medium.alt;
        if (post.failure?.includes(`medium ${medium.id}:`)) {
          piece.refuse(failureText(post.failure, medium.id)); // it can only be replaced
        } else if (!medium.urls) piece.processing();
        return piece;
      });
      this.pieces = [...pieces, ...this.pieces];
      this.draw();
      this.loaded = JSON.stringify(this.wanted);
      this.listed = this.wanted.media_ids.join();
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

  async focus_(piece) {
    const { medium } = piece;
    if (!medium) {
      await super.focus_(piece);
      return;
    }
    const chosen = await chooseFocus({ src: piece.preview, alt: medium.alt }, medium.focus, (point) => saveFocus(medium.id, point));
    if (!chosen) return;
    medium.focus = chosen;
    announce(t("saved"));
  }

  /** The warning about other servers, if they may have the post. A crop is meant to hide something, so its offer is ticked. */
  cropWarning() {
    const warning = this.querySelector(".abroad")?.cloneNode(true) ?? null;
    const offer = warning?.querySelector("input");
    if (offer) offer.checked = true;
    return warning;
  }

  async resendIfChosen(warning) {
    if (!warning?.querySelector("input")?.checked) return;
    await call("POST", `/v1/posts/${this.dataset.post}/resend`);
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
    if (this.under || this.loaded === undefined || !this.form.reportValidity()) return null;
    return this.work(async () => {
      await this.uploadAll();
      this.status.textContent = t("processing");
      const post = await this.save(this.changes(more));
      await this.resendIfChosen(this.querySelector(".abroad"));
      this.saved = true;
      forgetUploads(this.pieces.map((piece) => piece.media));
      announce(t("saved"));
      location.assign(href(post.draft ? "/drafts" : `/p/${post.id}`));
    });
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
    if (!piece) return error;
    const why = t("photo_failed", { name: piece.name, why: failureText(error.message, piece.media) });
    piece.forget();
    piece.refuse(why);
    return new Told(why, { cause: error });
  }
}

component("edit-post", EditPost);
