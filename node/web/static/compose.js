// <new-post>: select, edit, sort and describe photos, and post them.
//
// Each photo has its own upload URL, so photos that have arrived are not sent again after a failure or a stop. Only
// success clears the form (form_keeper.js). Retries never create a second post.

import { href } from "./addresses.js";
import { announce } from "./announce.js";
import { ENDED, Unreachable, call, pause } from "./api.js";
import { requireRoom } from "./before_upload.js";
import { component, hold } from "./dom.js";
import { Keeper } from "./form_keeper.js";
import { KeptPieces } from "./kept_pieces.js";
import { saveTags } from "./people_tags.js";
import { isVideo } from "./photo_types.js";
import { PieceList, SUBMITS } from "./piece_list.js";
import { changedOptions, checkOptions, chosenOptions } from "./post_options.js";
import { Told, Unsure, failureText, outcomeOf, problemText } from "./problems.js";
import { forgetUploads } from "./resumable.js";
import { showLocalTime } from "./time_fields.js";
import "./uploader.js";
import { t } from "./words.js";

const LOOK_MS = 400;
const CHECKED_BYTES = 8 * 1024 * 1024; // a post of so many bytes is created only after its files were processed
const PROCESSING_MS = 120000;
const REFUSED = ["not_found", "conflict", "invalid_field", "invalid_media"]; // there is no post

const AWAY_LOOK_MS = 2000; // between retries while the server does not respond
const isAway = (error) => error instanceof Unreachable || error.status === 503;

export class NewPost extends PieceList {
  connectedCallback() {
    this.pieces = [];
    this.uploads = Promise.resolve(); // one after the other, from the moment of their selection
    this.form = this.querySelector("form");
    this.list = this.querySelector(".chosen");
    this.uploader = this.querySelector("photo-uploader");
    this.wrong = this.querySelector(".posting > .wrong");
    this.status = this.querySelector(".progress");
    this.submit = this.form.querySelector("button:not([type])");
    this.stop = this.querySelector('[data-act="cancel"]');
    this.querySelector('[data-act="draft"]')?.addEventListener("click", () => this.publish({ draft: true }));
    if (this.form.elements.publish_at) showLocalTime(this.form.elements.publish_at);
    this.form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.publish();
    });
    this.form.addEventListener("invalid", ({ target }) => target.closest("details")?.setAttribute("open", ""), true);
    this.form.addEventListener("input", () => this.nameSubmit());
    this.stop.addEventListener("click", (event) => {
      if (event.detail > 1) return; // the second half of a double click on "Post", whose place the button took
      this.under?.abort();
      this.status.textContent = t("stopping");
    });
    for (const name of ["beforeunload", "heliograph-ended"]) addEventListener(name, this.leave);
    this.restore();
    this.nameSubmit();
    this.uploader?.handTo(this); // A guest's upload gets no other photos.
  }

  /** Files cannot be kept. */
  leave = (event) => {
    if (this.unsent) event.preventDefault();
  };

  get tagsPeople() {
    return true;
  }

  get unsent() {
    return this.pieces.length > 0;
  }

  // --- what is kept
  restore() {
    this.keeper = new Keeper(this.form, "post", {
      ...this.keeping,
      creates: true,
      parted: () => this.forgetPosted(this.keeper.request.body.media_ids),
      arrived: ({ body, result }, isRestored) => (isRestored ? this.offer(body, result) : this.resume(body)),
    }).start();
  }

  get keeping() {
    return {
      files: () => this.pieces.filter(({ medium }) => !medium).map(({ name }) => name),
      extra: () => this.kept.of(this.pieces),
      restore: (extra) => (this.kept = new KeptPieces(extra)),
      tell: (error) => this.tell(error),
    };
  }

  nameSubmit() {
    this.submit.textContent = t(this.form.elements.publish_at.value ? "schedule" : "publish");
  }

  /** The response was lost, but the post has arrived. */
  resume(body) {
    if (!this.isStopped) return this.publish(body);
    return this.work(async () => {
      await this.settle();
      await this.withdraw();
      throw new Told(t("upload_cancelled"));
    });
  }

  /** The post of an earlier page has arrived, perhaps without its tags. */
  async offer({ media_ids: media }, post) {
    const tags = Object.values(this.kept.states).filter((state) => state.tags && media.includes(state.media));
    const failure = tags.length && (await saveTags(post.id, tags.map((state) => [state.media, state.tags])).then(() => null, (error) => error));
    forgetUploads(media);
    this.clear();
    this.keeper.offer(post.draft ? "/drafts" : `/p/${post.id}`);
    if (failure) this.tell(new Told(t("compose_not_tagged", { why: problemText(failure) })));
  }

  clear() {
    this.pieces.forEach((piece) => piece.release(false));
    [this.pieces, this.last, this.kept] = [[], null, new KeptPieces()];
    this.keeper.forget();
    this.nameSubmit();
    this.draw();
  }

  // --- posting
  publish({ draft = false } = {}) {
    if (this.under || !this.form.reportValidity()) return null; // what is under way stays a draft, or public
    this.isDraft = draft;
    return this.work(async () => {
      await this.settle();
      await this.uploadAll();
      await this.check();
      await this.post();
    });
  }

  again(piece) {
    return this.work(() => this.upload([piece]));
  }

  async work(act) {
    if (this.under || !this.pieces.length) return;
    this.under = new AbortController();
    this.busy(true);
    this.tell(null);
    try {
      await act();
    } catch (error) {
      this.tell(error.name === "AbortError" ? new Told(t("upload_cancelled")) : error);
    } finally {
      this.under = null;
      this.busy(false);
      this.status.textContent = "";
    }
  }

  busy(is) {
    for (const button of this.form.querySelectorAll(SUBMITS)) hold(button, is);
    if (document.activeElement === this.stop) this.submit.focus();
    this.stop.hidden = !is;
    if (this.uploader) this.uploader.disabled = is;
    if (!is) this.lock(false);
    this.form.setAttribute("aria-busy", String(is));
  }

  /** Lock the fields while the post is being sent. */
  lock(is) {
    for (const field of this.form.querySelectorAll("input, textarea")) field.readOnly = is;
  }

  /** Upload all photos, and stop once for raw files whose warning the author could not read before posting. */
  async uploadAll() {
    if (!this.last) checkOptions(this.form, this.isDraft);
    const unread = this.pieces.filter((piece) => !piece.isReady && !piece.note.textContent);
    await this.upload(this.pieces);
    const names = [];
    for (const piece of unread) if (await piece.hasSmallPreview(this.under.signal)) names.push(piece.name);
    if (names.length) throw new Told(t("compose_raw_again", { names: names.join(", ") }));
  }

  /** Upload photos. A rejected photo does not stop the others, but a lost connection does. */
  async upload(pieces) {
    const count = pieces.length;
    let first = null;
    for (const [done, piece] of pieces.entries()) {
      this.status.textContent = t("uploading", { done: done + 1, count });
      try {
        await piece.upload(this.under.signal);
      } catch (error) {
        piece.bar.hidden = true;
        if (error.name === "AbortError" || ENDED.includes(error.code)) throw error;
        const why = this.notUploaded(piece, error);
        first ??= new Told(why);
        if (error instanceof Unreachable) break;
      }
    }
    if (first) throw first;
  }

  /**
   * Wait until the files are processed: a post with an unusable one would fail, and be deleted with all of them. A single photo
   * need not wait, nor what is quickly sent again.
   */
  async check() {
    const until = Date.now() + PROCESSING_MS;
    if (this.pieces.reduce((sum, { file }) => sum + (file?.size ?? 0), 0) < CHECKED_BYTES) return;
    if (this.isDraft) return; // the page of a draft shows which photos failed
    if (this.pieces.length === 1 && !isVideo(this.pieces[0].file)) return;
    const whys = new Map();
    this.status.textContent = t("processing");
    for (const piece of this.pieces) {
      const failure = await this.failureOf(piece, until);
      if (failure) whys.set(piece, failureText(`medium ${piece.media}: ${failure}`, piece.media));
    }
    if (!whys.size) return;
    whys.forEach((_, piece) => piece.forget());
    throw this.unusable(whys);
  }

  /** Why a medium cannot be used; null if it can, or if that takes too long to find out. */
  async failureOf(piece, until) {
    const { signal } = this.under;
    for (;;) {
      try {
        const { state, failure } = await call("GET", `/v1/media/${piece.media}`, { signal });
        if (state === "failed") return failure;
        if (state === "ready") return null;
        this.say("processing");
      } catch (error) {
        if (error.status === 404) return null; // it was deleted, as the response to the post will say
        if (!isAway(error)) throw error;
        this.say("node_away");
      }
      if (Date.now() > until) return null;
      await pause(LOOK_MS);
      signal.throwIfAborted();
    }
  }

  /** Show why some photos cannot be used. Returns the error for the whole post. */
  unusable(whys) {
    const texts = [...whys].map(([piece, why]) => t("photo_failed", { name: piece.name, why }));
    [...whys.keys()].forEach((piece, at) => piece.refuse(texts[at]));
    const rest = this.pieces.length > whys.size && whys.size ? ` ${t("post_without")}` : "";
    return new Told(t("post_failed", { why: (texts.join(" ") || t("photo_unusable")) + rest }));
  }

  get wanted() {
    const { caption, location: place } = this.form.elements;
    return {
      caption: caption.value.trim(),
      location: place.value.trim(),
      media_ids: this.pieces.map((piece) => piece.media),
      audience: this.form.elements.audience.value, // The preferences may have changed since the page was loaded.
      ...changedOptions(this.form),
      ...(this.isDraft ? { draft: true, publish_at: undefined } : {}), // With a time, it would be published.
    };
  }

  /**
   * An earlier attempt may have created a post although its response was lost. If something has changed since, that post is
   * edited; or deleted, if its photos have changed or it must become a draft again.
   */
  async settle() {
    const earlier = await this.keeper.settle();
    this.last = earlier && (this.last ?? { text: JSON.stringify(earlier.body), media: earlier.body.media_ids, post: earlier.result });
    const { last, wanted } = this;
    if (!last || last.text === JSON.stringify(wanted)) return;
    this.status.textContent = t("processing");
    try {
      const isHeld = Boolean(wanted.draft || wanted.publish_at);
      if (last.media.join() !== wanted.media_ids.join() || (isHeld && !last.post.draft)) {
        checkOptions(this.form, this.isDraft);
        const size = this.pieces.reduce((sum, { file, stored, storing }) => sum + (stored || storing ? 0 : file.size), 0);
        await requireRoom({ size, posts: 1 }); // The post must not go unless another one can follow.
        await this.withdraw();
      } else {
        const before = JSON.parse(last.text);
        const reset = Object.entries(chosenOptions(this.form)).filter(([name]) => name in before);
        const { media_ids: _, ...changes } = { ...Object.fromEntries(reset), ...wanted };
        if (wanted.draft && before.publish_at) changes.publish_at = null;
        if (last.post.draft && !isHeld) changes.draft = false;
        last.post = await call("PATCH", `/v1/posts/${last.post.id}`, { body: changes });
        last.text = JSON.stringify(wanted);
      }
    } catch (error) {
      throw this.failed(outcomeOf(error));
    }
  }

  /** Delete the created post. Returns false if the server is unreachable. */
  async delete_() {
    try {
      await call("DELETE", `/v1/posts/${this.last.post.id}`);
    } catch (error) {
      if (isAway(error)) return false;
      if (error.status !== 404) throw new Told(t("delete_failed"));
    }
    return true;
  }

  /** Delete the created post with its media. Waits for an unreachable server, which would publish the post otherwise. */
  async withdraw() {
    this.pieces.forEach((piece) => piece.stop());
    const until = Date.now() + PROCESSING_MS;
    while (!(await this.delete_())) {
      if (Date.now() > until) throw new Told(t("delete_failed"));
      this.status.textContent = t("node_away");
      await pause(AWAY_LOOK_MS);
    }
    this.forgetPosted(this.last.media);
    this.last = null;
    this.keeper.drop();
  }

  /** The files of these media must be sent again. Others stay, because a second copy might not fit. */
  forgetPosted(media) {
    for (const piece of this.pieces) if (media.includes(piece.media)) piece.forget();
  }

  /** Explain why there is no post. Rejected uploads are reset, so that the next attempt sends them again. */
  failed(error) {
    if (this.last?.post ? error.code === "not_found" : REFUSED.includes(error.code)) {
      const named = this.pieces.filter((piece) => piece.media && error.message.includes(piece.media));
      this.last = null;
      this.keeper.drop();
      const isOfMedia = error.code !== "invalid_field" || error.message.startsWith("media_ids"); // not of an invalid date
      if (isOfMedia) (named.length ? named : this.pieces).forEach((piece) => piece.forget());
      named.forEach((piece) => piece.blame(t("photo_unusable")));
    }
    if (error instanceof Told || ENDED.includes(error.code)) return error;
    const why = error.code === "conflict" && error.message.startsWith("medium") ? t("photo_unusable") : problemText(error);
    return new Told(t("post_failed", { why }), { cause: error });
  }

  async post() {
    const { wanted } = this;
    const { signal } = this.under;
    const text = JSON.stringify(wanted);
    signal.throwIfAborted();
    this.status.textContent = t("processing");
    this.lock(true);
    try {
      // Stopping does not cancel this request: its result is needed to delete the post.
      this.last ??= { text, media: wanted.media_ids, post: await this.keeper.send("/v1/posts", wanted) };
      forgetUploads(wanted.media_ids);
      const alts = Object.fromEntries(
        this.last.post.media
          .map(({ id, alt }) => [id, this.pieces.find((piece) => piece.media === id).alt.value.trim(), alt])
          .filter(([, now, before]) => now !== before),
      );
      if (Object.keys(alts).length) this.last.post = await call("PATCH", `/v1/posts/${this.last.post.id}`, { body: { alts } });
    } catch (error) {
      this.isStopped = signal.aborted;
      const told = this.failed(outcomeOf(error));
      if (!(told instanceof Unsure)) signal.throwIfAborted();
      throw told;
    }
    await this.sendTags();
    await this.processed();
  }

  /** The post exists, so a failure only says that its tags are missing. The next attempt sends them again. */
  async sendTags() {
    if (!this.last.hasTags && !this.pieces.some(({ tags }) => tags.length)) return;
    this.last.hasTags = true;
    try {
      await saveTags(this.last.post.id, this.pieces.map(({ media, tags }) => [media, tags]));
    } catch (error) {
      throw new Told(t("compose_not_tagged", { why: problemText(error) }), { cause: error });
    }
  }

  /** Show the progress, unless the user has stopped it. */
  say(word) {
    const text = t(word);
    if (!this.under.signal.aborted && this.status.textContent !== text) this.status.textContent = text;
  }

  /** Wait until the post is published. */
  async processed() {
    const { signal } = this.under;
    const until = Date.now() + PROCESSING_MS;
    let seen = this.last.post;
    const canWait = seen.draft && !seen.publish_at; // the page of a draft shows which photos failed
    while (!canWait && seen.upload_status !== "complete" && seen.upload_status !== "failed" && Date.now() < until && !signal.aborted) {
      await pause(LOOK_MS);
      try {
        seen = await call("GET", `/v1/posts/${seen.id}`);
        this.say("processing");
      } catch (error) {
        if (isAway(error)) this.say("node_away");
      }
    }
    if (signal.aborted) {
      await this.withdraw();
      throw signal.reason;
    }
    if (seen.upload_status === "failed") {
      // `failure` names each failed medium.
      const failed = this.pieces.filter((piece) => seen.failure.includes(`medium ${piece.media}:`));
      const whys = new Map(failed.map((piece) => [piece, failureText(seen.failure, piece.media)]));
      await this.withdraw();
      throw this.unusable(whys);
    }
    this.clear();
    announce(t(seen.draft ? "saved" : "posted"));
    if (seen.draft) location.assign(href("/drafts"));
    else location.assign(href(seen.upload_status === "complete" ? "/" : `/p/${seen.id}`));
  }
}

component("new-post", NewPost);
