// One photo of a new post: its row in the list, its edit, and its upload, which begins as soon as it is selected.

import { href } from "./addresses.js";
import { announce } from "./announce.js";
import { attempt, call, put } from "./api.js";
import { requireRoom } from "./before_upload.js";
import { chooseEdit, edited, loaded, movedSpots } from "./crop.js";
import { h, hold, icon, isHeld } from "./dom.js";
import { saveFocus } from "./focus.js";
import { chooseFacts, saveFacts } from "./photo_facts.js";
import { fitting, isVideo, typeOf } from "./photo_types.js";
import { CaptionFiles, previewOf } from "./new_video.js";
import { isProcessed, processed } from "./own_media.js";
import { Told, failureText, problemText } from "./problems.js";
import { NotYet, forgetUploads, uploadResumable } from "./resumable.js";
import { t } from "./words.js";

const MB = 1e6;
const RESUMABLE_BYTES = 8 * 1024 * 1024; // from which an upload continues after an interruption

const hashtagOf = (keyword) => `#${(keyword.match(/[\p{L}\p{N}_]\p{M}*(?:[\u200c\u200d](?=\p{L}))?/gu) ?? []).join("")}`;

/** The beginning of a text, without half an emoji at its end. */
const cut = (text, most) => text.slice(0, (Intl.Segmenter && new Intl.Segmenter().segment(text).containing(most)?.index) ?? most);

export class Piece {
  /** `bytes`: the maximum size of the file. A photo that a post already has is a `medium` with a name, without a file. */
  constructor(form, file, bytes, medium = null, name = "") {
    this.form = form;
    this.file = file;
    this.bytes = bytes;
    this.medium = medium;
    this.name = name || file.name || t("photos", { count: 1 });
    this.media = medium?.id ?? null; // its id, once there is an upload URL
    this.stored = medium !== null;
    this.source = file ? URL.createObjectURL(file) : ""; // the whole photo
    this.preview = this.source || (medium.urls?.large.jpeg ?? ""); // what others will see
    this.edit = null; // as the API takes it
    this.edited = null; // the medium for which it is saved
    this.facts = {}; // the details that the author changed
    this.detailed = null; // the medium for which they are saved
    this.tags = []; // of people
    this.early = new AbortController(); // of the upload before the author posts
    this.mark = file ? `${file.name} ${file.size}` : medium.id; // identifies it after a reload (kept_pieces.js)
    const number = `alt-${attempt().slice(0, 8)}`;
    const button = (name, text, act, kind) => h("button", { type: "button", class: kind, "aria-label": `${t(text)}: ${this.name}`, onclick: act }, icon(name));
    this.alt = h("textarea", { id: number, rows: 1, maxlength: 5000, dir: "auto" });
    const isFilm = isVideo(file) || Boolean(medium?.type.startsWith("video/"));
    this.captions = isFilm ? new CaptionFiles(this.name, medium?.video?.captions) : null;
    this.point = null; // the focal point that was chosen before the upload
    this.pointed = null; // the medium for which it is saved
    const hasPoint = file ? !isVideo(file) : medium.urls;
    this.focal = hasPoint && h("button", { type: "button", class: "link", "aria-label": `${t("focus")}: ${this.name}`, onclick: () => form.focus_(this) }, t("focus"));
    const tool = (text, act) => h("button", { type: "button", class: "link", "aria-label": `${text}: ${this.name}`, onclick: act }, text);
    this.cropper = hasPoint && !isFilm && !medium?.video && tool(t("compose_crop"), () => this.crop());
    this.tagger = hasPoint && form.tagsPeople && tool(t("tag_people"), () => form.tag(this));
    this.factBoxes = [...form.querySelectorAll('[name="fact"]')];
    this.detailer = hasPoint && !isFilm && this.factBoxes.length > 0 && tool(t("compose_facts"), () => this.changeFacts());
    this.offers = h("div", { class: "offers", role: "group", "aria-label": `${t("compose_offers")}: ${this.name}` });
    this.note = h("p", { class: "hint", role: "status" });
    this.bar = h("progress", { max: 1, value: 0, hidden: true, "aria-label": this.name });
    this.pace = h("p", { class: "hint", hidden: true });
    this.wrong = h("p", { class: "wrong", role: "alert", hidden: true });
    this.again = h("button", { type: "button", class: "link again", hidden: true, "aria-label": `${t("retry")}: ${this.name}`, onclick: () => form.again(this) }, t("retry"));
    this.up = button("left", "move_up", () => form.move(this, -1), "up");
    this.down = button("right", "move_down", () => form.move(this, 1), "down");
    this.label = h("span", { class: "hint" }, this.name);
    const unseen = (event) => {
      event.target.replaceWith(h("span", { class: "thumb" }, icon("camera")));
      this.showTools(false);
      this.isUnseen = true;
      form.unseen(this);
      if (this.isReady) this.showFromServer();
    };
    let thumb;
    if (isVideo(file)) thumb = previewOf(this.preview, this.name);
    else if (this.preview) thumb = h("img", { class: "thumb", src: this.preview, alt: "", onerror: unseen });
    else thumb = h("span", { class: "thumb" }, icon(isFilm ? "film" : "camera")); // still being processed
    this.row = h(
      "li",
      { class: "piece", draggable: "true" },
      thumb,
      h(
        "div",
        {},
        this.note,
        h("label", { for: number }, t("alt")),
        this.alt,
        this.offers,
        h("div", { class: "row" }, this.up, this.down, !form.keepsPhotos && button("close", "remove", () => form.drop(this), "remove"), this.label),
        file && file.size > bytes && h("p", { class: "hint" }, t("made_smaller")),
        this.bar,
        this.pace,
        this.wrong,
        this.again,
      ),
      h("div", { class: "photo-tools" }, this.cropper || null, this.tagger || null, this.focal || null, this.detailer || null),
      this.captions?.element,
    );
    this.row.addEventListener("dragstart", (event) => {
      event.dataTransfer.setData("text/plain", this.name); // some browsers need data to start dragging
      form.drag(this);
    });
    this.row.addEventListener("dragend", () => form.drag(null));
    this.row.addEventListener("dragover", (event) => form.over(this, event));
  }

  /** The vertical centre of its row in the window. */
  get middle() {
    const { top, height } = this.row.getBoundingClientRect();
    return top + height / 2;
  }

  /** Change its name, also in the labels of its buttons. */
  rename(name) {
    if (name === this.name) return;
    for (const element of this.row.querySelectorAll("[aria-label]")) {
      element.setAttribute("aria-label", element.getAttribute("aria-label").replace(this.name, () => name));
    }
    this.name = this.label.textContent = name;
  }

  // --- the picture
  showTools(are) {
    for (const tool of [this.cropper, this.tagger, this.focal]) if (tool) tool.hidden = !are;
  }

  show(preview) {
    if (this.preview !== this.source) URL.revokeObjectURL(this.preview);
    this.preview = preview;
    this.row.querySelector(".thumb").replaceWith(h("img", { class: "thumb", src: preview, alt: "" }));
  }

  /** Get the whole photo from the server, which reads more formats than browsers do. */
  async fetchSource() {
    const answer = await fetch(href(`/v1/media/${this.media}/unedited`)).catch(() => null);
    const blob = answer?.ok && (await answer.blob().catch(() => null));
    if (!blob) throw new Told(t("load_failed"));
    URL.revokeObjectURL(this.source);
    this.source = URL.createObjectURL(blob);
  }

  async showFromServer() {
    this.isUnseen = false;
    try {
      await this.fetchSource();
      if (this.edit) await this.showEdit();
      else this.show(this.source);
      this.showTools(true);
    } catch (error) {
      this.note.textContent = error.message; // it can be posted anyway
    }
  }

  async crop() {
    if (this.form.under || this.isCropping) return;
    this.isCropping = true;
    try {
      await this.changeEdit();
    } catch (error) {
      announce(problemText(error), { wrong: true });
    } finally {
      this.isCropping = false;
    }
  }

  /** Resolves with the whole photo. */
  async whole() {
    if (!this.source) {
      const { edit } = await call("GET", `/v1/media/${this.media}`);
      this.savedEdit = edit;
      await this.fetchSource();
    }
    return loaded(this.source);
  }

  /** Let the author edit the photo. The edit is saved with the form. */
  async changeEdit() {
    const warning = this.medium && this.form.cropWarning();
    const image = await this.whole();
    const before = this.edit ?? this.savedEdit;
    const edit = await chooseEdit(image, before, warning);
    if (!edit) return;
    if (warning) this.form.heed(warning);
    if (this.medium) this.medium.focus = null;
    [this.edit, this.edited, this.point] = [edit, null, null];
    this.setTags(movedSpots(this.tags, image, before, edit));
    await this.showEdit();
  }

  async showEdit() {
    this.show(URL.createObjectURL(await edited(await this.whole(), this.edit)));
  }

  setTags(tags) {
    if (tags.length || this.tags.length) this.note.textContent = tags.map(({ user }) => `@${user.username}`).join(" ");
    this.tags = tags;
    this.form.changed();
  }

  /** Let the author edit the details, once the server has read those in the file. */
  async changeFacts() {
    if (this.form.under || isHeld(this.detailer)) return;
    hold(this.detailer, true);
    try {
      await (this.storing ?? this.begin());
      // Readers of a post see its details, so they are saved with the form. The post of a lost response may have arrived.
      const isPosted = Boolean(this.medium || this.form.keeper?.request);
      if (!isPosted) await this.sendFacts(this.early.signal);
      const medium = await processed(this.media, this.early.signal);
      if (medium.state !== "ready") throw new Told(t(medium.state === "failed" ? "photo_unusable" : "processing"));
      if (this.form.under) return;
      const unsaved = isPosted ? this.facts : null;
      Object.assign(this.facts, await chooseFacts(medium, `${t("compose_facts")}: ${this.name}`, this.factBoxes, unsaved));
      this.detailed = unsaved ? null : medium.id;
      this.form.changed();
    } catch (error) {
      if (error.name !== "AbortError") announce(problemText(error), { wrong: true });
    } finally {
      hold(this.detailer, false);
    }
  }

  /** Save the changed details, unless the medium has them. */
  async sendFacts(signal) {
    if (!Object.keys(this.facts).length || this.detailed === this.media || !(await isProcessed(this.media, signal))) return;
    await saveFacts(this.media, this.facts, this.factBoxes, signal);
    this.detailed = this.media;
  }

  // --- what the server finds in the file
  async inspect() {
    const { media } = this;
    const { state, failure, description, animation, raw_preview: preview } = await processed(media, this.early.signal);
    if (media !== this.media) return;
    if (state === "failed" && !this.form.under) this.refuse(t("photo_failed", { name: this.name, why: failureText(`medium ${media}: ${failure}`, media) }));
    if (state !== "ready") return;
    this.isReady = true;
    if (preview) this.notePreview(preview);
    if (description) this.offer(description);
    if (this.isUnseen) await this.showFromServer();
    if (!animation) return;
    this.note.textContent = t(animation === "loop" ? "compose_loop" : "compose_still", { name: this.name });
    this.cropper.hidden = true;
    if (this.form.under || !this.edit) return; // a post that is under way fails, and shows nothing uncropped
    this.edit = null;
    this.show(this.source);
  }

  notePreview({ width, height, small }) {
    this.note.textContent = t(small ? "compose_raw_small" : "compose_raw", { name: this.name, size: `${width} × ${height}` });
  }

  /** Whether it is a raw file with a small preview. Waits until the server has read the file, and shows the result. */
  async hasSmallPreview(signal) {
    if (!this.file || typeOf(this.file) !== "image/tiff") return false;
    const { raw_preview: preview } = await processed(this.media, signal);
    if (preview) this.notePreview(preview);
    return Boolean(preview?.small);
  }

  /** Show a button for each text in the file, which puts it into its field. */
  offer({ title, caption, keywords, alt }) {
    const hashtags = keywords.map(hashtagOf).filter((tag) => tag.length > 1).join(" ");
    const { caption: written } = this.form.form.elements;
    const button = ([name, text, field]) => {
      const use = ({ target }) => {
        field.value = cut([field.value.trim(), text].filter(Boolean).join("\n"), field.maxLength);
        field.dispatchEvent(new Event("input", { bubbles: true }));
        (target.nextSibling ?? field).focus();
        target.remove();
      };
      return h("button", { type: "button", title: text, onclick: use }, t(name, { text }));
    };
    const texts = [["compose_use_title", title, written], ["compose_use_caption", caption, written], ["compose_use_keywords", hashtags, written], ["compose_use_alt", alt, this.alt]];
    this.offers.replaceChildren(...texts.filter(([, text]) => text).map(button));
  }

  // --- the upload
  /** Upload the file before the author posts. */
  async begin() {
    if (this.stored || this.storing || this.early.signal.aborted) return;
    this.storing = this.store(this.early.signal);
    try {
      await this.storing;
    } finally {
      this.storing = null;
    }
  }

  /** Stop what was begun before the author posted: the upload, and the requests about it. */
  stop() {
    this.early.abort();
    this.early = new AbortController();
  }

  /** Stop the upload, and delete the file from the server if `isUnused`. Otherwise it expires there. */
  release(isUnused) {
    this.early.abort();
    for (const url of [this.source, this.preview]) URL.revokeObjectURL(url);
    if (!isUnused || !this.file || !this.media) return;
    call("DELETE", `/v1/media/${this.media}`).catch(() => null);
    forgetUploads([this.media]);
  }

  async upload(signal) {
    if (this.storing) {
      const stop = () => this.stop();
      signal.addEventListener("abort", stop);
      await this.storing.finally(() => signal.removeEventListener("abort", stop));
    }
    this.blame("");
    if (!this.stored) await this.store(signal);
    const alt = this.alt.value.trim();
    if (this.file && alt !== this.sentAlt) {
      // If this fails, the text is sent for the post.
      await call("PATCH", `/v1/media/${this.media}`, { body: { alt }, signal }).then(() => (this.sentAlt = alt), () => signal?.throwIfAborted());
    }
    if (this.edit && this.edited !== this.media && (await isProcessed(this.media, signal))) {
      await call("PUT", `/v1/media/${this.media}/edit`, { body: this.edit, signal });
      [this.edited, this.pointed] = [this.media, null];
    }
    await this.sendFacts(signal);
    await this.captions?.send(this.media, signal);
    if (!this.point || this.pointed === this.media || !(await isProcessed(this.media, signal))) return;
    await saveFocus(this.media, this.point);
    this.pointed = this.media;
  }

  async store(signal) {
    this.bar.value = 0;
    this.bar.hidden = false;
    this.sentAlt = this.alt.value.trim();
    if (!isVideo(this.file)) this.file = await fitting(this.file, this.bytes);
    const isLarge = this.file.size > RESUMABLE_BYTES || isVideo(this.file);
    const { posts, story } = this.form.dataset;
    await requireRoom({ size: isLarge ? 0 : this.file.size, posts, story }, signal); // a large one claims its space when it begins
    this.media = await (isLarge ? this.uploadLarge(signal) : this.uploadSmall(signal));
    this.stored = true;
    this.bar.hidden = true;
    // Posting works without both, and reports what is wrong with the file.
    call("PUT", `/v1/media/${this.media}/temporary`).catch(() => null);
    this.inspect().catch(() => null);
  }

  async uploadSmall(signal) {
    const body = { content_type: typeOf(this.file), size: this.file.size, alt: this.sentAlt };
    if ("names" in this.form.dataset) body.name = this.file.name; // older nodes reject the field
    const promise = await call("POST", "/v1/media/upload", { body, key: attempt(), signal });
    await put(promise.upload_url, this.file, { signal, onprogress: (share) => (this.bar.value = share) });
    return promise.media_id;
  }

  async uploadLarge(signal) {
    const { size } = this.file;
    const onprogress = (sent, speed) => {
      this.bar.value = sent / size;
      const values = { done: Math.floor(sent / MB), size: Math.ceil(size / MB), speed: (speed / MB).toFixed(1) };
      this.pace.textContent = t("upload_progress", values);
    };
    const linkTo = (url) => h("a", { href: url }, t("upload_elsewhere", { host: new URL(url).host }));
    const onwait = (is, urls = []) => {
      const waits = h("span", {}, t("upload_waits"), ...urls.flatMap((url) => [" ", linkTo(url)]));
      if (is && this.pace.textContent !== waits.textContent) this.pace.replaceChildren(waits); // a link may have the focus
    };
    this.pace.hidden = false;
    try {
      return await uploadResumable(this.file, { alt: this.sentAlt, signal, onprogress, onwait });
    } catch (error) {
      if (!(error instanceof NotYet) || isVideo(this.file)) throw error;
      return await this.uploadSmall(signal);
    } finally {
      this.pace.hidden = true;
    }
  }

  /** Show why the photo was rejected; "" hides the text. */
  blame(why) {
    this.bar.hidden = true;
    this.wrong.hidden = this.again.hidden = !why;
    this.wrong.textContent = why;
  }

  /** Show why the file cannot be used. Sending it again would not help. */
  refuse(why) {
    this.blame(why);
    this.again.hidden = true;
  }

  /** Show that the file is being processed. */
  processing() {
    this.pace.hidden = false;
    this.pace.textContent = t("processing");
  }

  /** Show a warning before the upload. */
  doubt() {
    this.wrong.hidden = false;
    this.wrong.textContent = t("photo_unusable");
  }

  forget() {
    if (this.media) forgetUploads([this.media]);
    this.stored = false;
    this.media = null;
    this.bar.hidden = true;
  }
}
