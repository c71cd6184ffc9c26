// <album-upload> sends any number of files to the path in `data-to`. If all were added, it opens the path in `data-next`.
// Files and folders whose names match `data-ignored` are skipped.
// The server adds no file twice, so each is sent again until it is accepted or refused for good.
// With `data-single`, the server knows no batches, and the files keep their order by being sent one at a time.
// The form of a guest has the field `guest_name`, which is sent with each file.

import { href } from "./addresses.js";
import { ENTRIES_MAX, listFiles, selectFiles } from "./album_files.js";
import { showThumbnail } from "./album_thumbnail.js";
import { ENDED, Unreachable, call, calm, transferSigned } from "./api.js";
import { component, h } from "./dom.js";
import { isVideo, look } from "./photo_types.js";
import { Told, failureText, problemLine, problemText } from "./problems.js";
import { language, t } from "./words.js";

const AT_ONCE = 3; // leaves half of a browser's HTTP/1.1 connections to other pages
const AGAIN_MS = 1000; // before the first retry; doubles with each
const AGAIN_MS_MAX = 15000;
const FAULTS_MAX = 3; // responses with status 500 for one file, which may be their cause
const NAMES_MAX = 20; // of files that were not sent, in one message
// After these, no later file would be accepted.
const FINAL = ["conflict", "quota_reached", "storage_full", "new_account_limit", "forbidden", "not_found", "suspended", "texts_not_accepted",
  "link_ended", "text_not_allowed"];
const SKIPPED = { raw: "albums_skipped_raw", live: "albums_skipped_live", other: "albums_skipped_other" };
const NEVER = new AbortController().signal;
const stay = (event) => event.preventDefault();

/** Name a selection (FNV-1a). The same files get the same name after a reload, so the missing ones find their places. */
function batchOf(files) {
  let hash = 0x811c9dc5;
  for (const sign of files.map(({ name, size }) => `${name}/${size}`).join("/")) hash = Math.imul(hash ^ sign.codePointAt(0), 0x01000193);
  return (hash >>> 0).toString(36);
}

/** What the page says while it waits to send a file again; null if that would not help. */
function waitingLine(error) {
  if (FINAL.includes(error.code)) return null;
  if (ENDED.includes(error.code)) return problemLine(error);
  if (error.status === 429) return [t("albums_waits_for_server")];
  return error instanceof Unreachable || error.status === 408 || error.status >= 500 ? [t("albums_waits_for_connection")] : null;
}

class AlbumUpload extends HTMLElement {
  waiting = []; // files, with their batch and index
  sending = new Set();
  chosen = 0;
  failed = 0;
  skipped = { raw: 0, live: 0, other: 0 };
  reading = 0; // selections whose files are not listed yet
  listed = Promise.resolve(); // keeps them in order
  added = new Set(); // ids of photos; equal files have the same

  connectedCallback() {
    this.guestName = this.querySelector('[name="guest_name"]');
    const folder = this.querySelector("#folder");
    Object.assign(this.querySelector("[data-folder]"), { hidden: !folder.webkitdirectory, onclick: () => folder.click() });
    for (const input of this.querySelectorAll('[type="file"]')) {
      const take = () => {
        this.add([...input.files]);
        input.value = "";
      };
      input.addEventListener("change", take);
      take(); // files may have been chosen before this script was loaded
    }
    for (const type of ["dragover", "dragleave", "drop"]) addEventListener(type, (event) => this.drag(event));
  }

  drag(event) {
    if (!event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault();
    this.toggleAttribute("data-dragging", event.type === "dragover");
    if (event.type !== "drop") return;
    const entries = [...event.dataTransfer.items].map((item) => {
      const entry = item.webkitGetAsEntry?.();
      return entry?.isDirectory ? entry : item.getAsFile();
    });
    this.add(entries.filter(Boolean));
  }

  /** `entries` are files and dropped folders. */
  add(entries) {
    if (!entries.length) return;
    this.reading += 1;
    this.show();
    this.listed = this.listed.then(async () => {
      await this.enqueue(entries).catch((error) => this.report(problemText(error)));
      this.reading -= 1;
      this.advance();
    });
  }

  async enqueue(entries) {
    const ignored = new RegExp(this.dataset.ignored, "i");
    const listing = await listFiles(entries, ignored);
    if (!listing) throw new Told(t("albums_folder_large", { most: ENTRIES_MAX.toLocaleString(language) }));
    if (listing.unreadable.length) this.refuse(listing.unreadable, t("albums_file_unreadable"));
    const { selected, skipped } = await selectFiles(listing.files, ignored);
    for (const reason in skipped) this.skipped[reason] += skipped[reason];
    const batch = batchOf(selected.map(({ file }) => file));
    this.waiting.push(...selected.map((chosen, index) => ({ ...chosen, batch, index, guest: this.guestName?.value, share: 0 })));
    this.chosen += selected.length;
  }

  refuse(names, cause) {
    const listed = names.length > NAMES_MAX ? t("albums_files_from", { first: names[0], count: names.length - 1 }) : names.join(", ");
    this.report(h("bdi", {}, listed), `: ${cause}`);
  }

  report(...line) {
    this.failed += 1;
    this.querySelector(".album-errors").append(h("p", { class: "wrong" }, line));
  }

  /** Start the next files. A batch waits for the one before it, so that they keep their order, too. */
  advance() {
    const atOnce = "single" in this.dataset ? 1 : AT_ONCE;
    const isNext = (upload) => upload && [...this.sending].every(({ batch }) => batch === upload.batch);
    while (this.sending.size < atOnce && isNext(this.waiting[0])) this.carry(this.waiting.shift());
    for (const type of ["beforeunload", "heliograph-ended"]) (this.sending.size ? addEventListener : removeEventListener)(type, stay);
    this.show();
    const hasNews = this.failed || this.skipped.raw || this.skipped.live || !this.added.size;
    if (!this.sending.size && !this.reading && !hasNews && this.dataset.next) location.assign(href(this.dataset.next));
  }

  async carry(upload) {
    this.sending.add(upload);
    const removeThumbnail = showThumbnail(this.querySelector(".album-running"), upload.file);
    try {
      this.added.add((await this.send(upload)).id);
    } catch (error) {
      const isFinal = FINAL.includes(error.code);
      this.refuse([upload, ...(isFinal ? this.waiting.splice(0) : [])].map(({ path }) => path), this.cause(error));
      if (error.code === "quota_reached") this.querySelector("[data-space]").hidden = false;
      if (upload.raw && !isFinal) {
        this.waiting.unshift({ ...upload, file: upload.raw, path: upload.raw.name, raw: null, line: null, share: 0 });
        this.skipped.raw -= 1;
      }
    }
    removeThumbnail();
    this.sending.delete(upload);
    this.advance();
  }

  async send(upload) {
    const form = new FormData();
    if (!("single" in this.dataset)) for (const name of ["batch", "index"]) form.append(name, upload[name]);
    if (upload.guest) form.append("guest_name", upload.guest);
    form.append("photo", upload.file);
    const onprogress = (bytes) => {
      upload.share = Math.min(1, bytes / upload.file.size);
      this.showProgress();
    };
    for (let delayMs = AGAIN_MS, faults = 0; ; delayMs = Math.min(2 * delayMs, AGAIN_MS_MAX)) {
      if (!upload.stored) await this.check(upload.file);
      try {
        const photo = upload.stored
          ? (await call("GET", upload.stored)).photo
          : JSON.parse((await transferSigned("POST", this.dataset.to, form, { onprogress })).responseText);
        if (photo.state !== "processing") return photo;
        if (isVideo(upload.file)) upload.stored = this.dataset.to.replace(/uploads$/, `photos/${photo.id}`); // too large to send again
        upload.line = [t("albums_waits_for_server")]; // only a later response says whether the file can be used
        delayMs = AGAIN_MS;
      } catch (error) {
        if (upload.stored && error.status === 404) throw new Told(t("albums_video_failed"));
        upload.line = waitingLine(error);
        if (!upload.line || (error.status === 500 && (faults += 1) === FAULTS_MAX)) throw error;
      }
      this.show();
      await calm(delayMs, NEVER);
    }
  }

  /** Throws Told. Sending a folder, or a file of a card that was pulled out, would look like a lost connection. */
  async check(file) {
    try {
      await (file.size ? file.slice(0, 1) : file).arrayBuffer();
    } catch {
      throw new Told(t("albums_file_unreadable"));
    }
    if (!file.size) throw new Told(t("albums_file_empty"));
    await look(file);
    const { bytes, videoBytes, videoRefusal } = this.dataset;
    if (isVideo(file) && videoRefusal) throw new Told(videoRefusal);
    const bytesMax = Number(isVideo(file) ? videoBytes : bytes);
    if (file.size > bytesMax) throw new Told(t("albums_file_large", { megabytes: Math.floor(bytesMax / 1e6) }));
  }

  cause(error) {
    if (error.code === "conflict") return t(this.guestName ? "albums_guest_full" : "albums_full");
    if (error.code === "link_ended") return t("albums_guest_ended");
    if (error.code === "text_not_allowed") return t("albums_guest_other_name");
    if (error.code === "invalid_media") return failureText(error.message, error.message.match(/\d+/)?.[0]);
    if (error.code === "unsupported_media" && error.message.includes("only photos")) return this.dataset.videoRefusal ?? t("albums_video_unsupported");
    return error.status === 413 ? t("problem_too_large") : problemText(error); // a proxy sends no code
  }

  get ended() {
    return this.chosen - this.waiting.length - this.sending.size;
  }

  showProgress() {
    const value = [...this.sending].reduce((sum, { share }) => sum + share / 2, this.ended); // the other half is processing
    Object.assign(this.querySelector("progress"), { max: this.chosen, value, hidden: !this.sending.size });
  }

  show() {
    this.showProgress();
    const line = [...this.sending].find((upload) => upload.line)?.line;
    const count = this.sending.size
      ? t("albums_position", { position: this.ended + 1, all: this.chosen })
      : t(this.reading ? "albums_folder_reading" : this.guestName ? "albums_guest_sent" : "albums_added", { count: this.added.size });
    const skipped = Object.entries(this.skipped).flatMap(([reason, count]) => (count ? t(SKIPPED[reason], { count }) : [])).join(" ");
    const note = this.querySelector(".album-skipped");
    if (note.textContent !== skipped) note.textContent = skipped; // screen readers would repeat it
    this.querySelector('[role="status"]').replaceChildren(count, ...(line ? [" · ", ...line] : []));
  }
}

component("album-upload", AlbumUpload);
