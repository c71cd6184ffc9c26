// <new-story>: select a photo or video, upload or copy it, and post it as a story.

import { href } from "./addresses.js";
import { announce } from "./announce.js";
import { call, pause } from "./api.js";
import { checkTexts, requireRoom } from "./before_upload.js";
import { component, hold, isHeld } from "./dom.js";
import { Keeper } from "./form_keeper.js";
import { KeptPieces } from "./kept_pieces.js";
import { LibraryPiece } from "./library_piece.js";
import { isVideo, look, notTaken, tooLarge, typeOf } from "./photo_types.js";
import { Piece } from "./piece.js";
import { Told, failureText, tellProblem } from "./problems.js";
import { forgetUploads } from "./resumable.js";
import "./uploader.js";
import { t } from "./words.js";

const PROCESSING_MS = 120000;
const LOOK_MS = 500;

class NewStory extends HTMLElement {
  kept = new KeptPieces();

  connectedCallback() {
    this.form = this.querySelector("form");
    this.list = this.querySelector(".chosen");
    this.wrong = this.querySelector(".posting > .wrong");
    this.status = this.querySelector(".progress");
    this.button = this.form.querySelector(".publishing .button");
    this.form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.publish();
    });
    this.keeper = new Keeper(this.form, "story", {
      creates: true,
      parted: () => this.piece.forget(),
      files: () => (this.piece ? [this.piece.name] : []),
      extra: () => this.kept.of(this.piece ? [this.piece] : []),
      restore: (extra) => (this.kept = new KeptPieces(extra)),
      tell: (error) => tellProblem(this.wrong, error),
      arrived: ({ result }, isRestored) => (isRestored ? this.offer(result) : this.publish()),
    }).start();
    this.querySelector("photo-uploader").handTo(this);
  }

  offer({ id }) {
    this.kept = new KeptPieces();
    this.drop();
    this.keeper.offer(`/stories/${id}`);
  }

  reuse([photo]) {
    if (!this.under) this.show(new LibraryPiece(this, photo, { isCopied: true }));
  }

  async add([file]) {
    if (isHeld(this.button)) return;
    await look(file);
    const videoBytes = isVideo(file) ? Number(this.dataset.videoBytes) : 0; // 0: not accepted
    if (!(typeOf(file) || videoBytes) || !file.size) tellProblem(this.wrong, new Told(notTaken(file, Number(this.dataset.videoBytes) > 0)));
    else if (videoBytes && file.size > videoBytes) tellProblem(this.wrong, tooLarge(file.name, videoBytes));
    else this.show(new Piece(this, file, videoBytes || Number(this.dataset.bytes)));
  }

  show(piece) {
    this.drop();
    this.piece = piece;
    for (const button of [piece.up, piece.down, piece.focal]) if (button) button.remove();
    this.list.replaceChildren(piece.row);
    this.button.disabled = false;
    this.kept.restore(piece);
    this.changed();
  }

  // --- called by the piece
  changed() {
    this.keeper.save();
  }

  get under() {
    return isHeld(this.button);
  }

  drop() {
    this.piece?.release(false);
    this.piece = null;
    this.list.replaceChildren();
    this.button.disabled = true;
    tellProblem(this.wrong, null);
    this.changed();
  }

  unseen() {}

  again() {
    this.publish();
  }

  drag() {}

  over() {}

  async publish() {
    if (isHeld(this.button) || !this.piece) return;
    hold(this.button, true);
    tellProblem(this.wrong, null);
    try {
      checkTexts(this.form);
      const earlier = await this.settle();
      this.status.textContent = t("uploading", { done: 1, count: 1 });
      const isUnread = !this.piece.note.textContent;
      await this.piece.upload();
      if (isUnread && (await this.piece.hasSmallPreview())) throw new Told(t("compose_raw_again", { names: this.piece.name }));
      this.status.textContent = t("processing");
      await this.post(earlier);
      this.keeper.forget();
      announce(t("posted"));
      location.assign(href("/"));
    } catch (error) {
      tellProblem(this.wrong, error);
    } finally {
      this.status.textContent = "";
      hold(this.button, false);
    }
  }

  /** The story of an earlier attempt, if nothing has changed since. A story cannot be edited, so it is deleted otherwise. */
  async settle() {
    const earlier = await this.keeper.settle();
    if (!earlier?.isChanged) return earlier?.result;
    await requireRoom({ size: 0, posts: 1 });
    await this.withdraw(earlier.result);
    return null;
  }

  async withdraw({ id }) {
    await call("DELETE", `/v1/stories/${id}`).catch((error) => error.status === 404 || Promise.reject(error));
    this.keeper.drop();
    this.piece.forget();
  }

  async post(earlier) {
    const { caption, audience } = this.form.elements;
    const body = { media_id: this.piece.media, caption: caption.value.trim(), audience: audience.value };
    let story = earlier ?? (await this.keeper.send("/v1/stories", body));
    forgetUploads([this.piece.media]);
    for (const until = Date.now() + PROCESSING_MS; !["complete", "failed"].includes(story.upload_status) && Date.now() < until; ) {
      await pause(LOOK_MS);
      story = await call("GET", `/v1/stories/${story.id}`).catch(() => story);
    }
    if (story.upload_status !== "failed") return;
    await this.withdraw(story);
    throw new Told(failureText(story.failure, story.media.id));
  }
}

component("new-story", NewStory);
