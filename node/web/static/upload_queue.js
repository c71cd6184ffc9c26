// @ts-check
// Sends any number of files of an uploader to the path in `data-to`. If all were added, it opens the path in `data-next`.
// Files and folders whose names match `data-ignored` are skipped.
// The server adds no file twice, so each is sent again until it is accepted or refused for good.
// With `data-single`, the server knows no batches, and the files keep their order by being sent one at a time.
// The form of a guest has the field `guest_name`, which guest_name.js sends. Photos of the library go to `data-album`.
// If the page says that the album is shared with guests, its field `for_guests` acknowledges that for both.
// With `data-offer`, a tree can keep its folders (upload_tree.js).

import { href } from "./addresses.js";
import { ENDED, Unreachable, attempt, call, calm, transferSigned } from "./api.js";
import { lackOfRoom } from "./before_upload.js";
import { h } from "./dom.js";
import { GuestName } from "./guest_name.js";
import { isVideo, look } from "./photo_types.js";
import { Told, failureText, problemLine, problemText } from "./problems.js";
import { ENTRIES_MAX, listFiles, selectFiles } from "./upload_files.js";
import { showThumbnail } from "./upload_thumbnail.js";
import { importFile, offerTree } from "./upload_tree.js";
import { language, t } from "./words.js";

/** @typedef {import("./library_picker.js").Picked} Picked */
/** @typedef {Error & { code: string, status: number }} Failure */
/**
 * A file with its place. `stored` is the medium of a video that is being processed, and `line` says why it waits.
 * `isTight`: not all files fit, so they go one at a time, and each only if there is room for it or it may need none.
 * @typedef {import("./upload_files.js").Chosen & {
 *   batch: string, index: number, fields: Record<string, string>, share: number, stored?: string, line?: (string | Node)[] | null,
 *   folder?: import("./upload_tree.js").Folder, isTight?: boolean,
 * }} Upload
 */
/** @typedef {{ cause: string, names: string[], line: Element, retries: (() => void)[] }} Refusal files that failed alike */

const AT_ONCE = 3; // leaves half of a browser's HTTP/1.1 connections to other pages
const AGAIN_MS = 1000; // before the first retry; doubles with each
const AGAIN_MS_MAX = 15000;
const FAULTS_MAX = 3; // responses with status 500 for one file, which may be their cause
const NAMES_MAX = 20; // of files that were not sent, in one message
// These do not apply to a file that the server has already.
const NO_ROOM = ["quota_reached", "new_account_limit"];
// After these, no later file would be accepted, with that exception.
const FINAL = ["conflict", "quota_reached", "storage_full", "new_account_limit", "forbidden", "not_found", "suspended", "texts_not_accepted",
  "link_ended", "text_not_allowed"];
/** @type {Record<string, string>} */
const SKIPPED = { raw: "albums_skipped_raw", live: "albums_skipped_live", other: "albums_skipped_other" };
const NEVER = new AbortController().signal;
const stay = (/** @type {Event} */ event) => event.preventDefault();

/**
 * Name a selection (FNV-1a). The same files get the same name after a reload, so the missing ones find their places.
 * @param {File[]} files
 */
function batchOf(files) {
  let hash = 0x811c9dc5;
  for (const sign of files.map(({ name, size }) => `${name}/${size}`).join("/")) hash = Math.imul(hash ^ (sign.codePointAt(0) ?? 0), 0x01000193);
  return (hash >>> 0).toString(36);
}

/**
 * What the page says while it waits to send a file again; null if that would not help.
 * @param {Failure} error
 */
function waitingLine(error) {
  if (FINAL.includes(error.code)) return null;
  if (ENDED.includes(error.code)) return problemLine(error);
  if (error.status === 429) return [t("albums_waits_for_server")];
  return error instanceof Unreachable || error.status === 408 || error.status >= 500 ? [t("albums_waits_for_connection")] : null;
}

export class UploadQueue {
  /** @type {Upload[]} */
  waiting = [];
  /** @type {Set<Upload>} */
  sending = new Set();
  /** @type {Refusal[]} */
  refusals = [];
  chosen = 0;
  failed = 0;
  /** @type {Record<string, number>} */
  skipped = { raw: 0, live: 0, other: 0 };
  reading = 0; // selections whose files are not listed yet
  listed = Promise.resolve(); // keeps them in order
  added = new Set(); // ids of photos; equal files have the same
  /** @type {Promise<Set<number> | null> | null} of the member's files, once room is short; null if they are unknown */
  sizes = null;

  /** @param {HTMLElement} uploader */
  constructor(uploader) {
    /** @type {(selector: string) => any} */
    this.part = (selector) => uploader.querySelector(selector);
    this.dataset = /** @type {Record<string, string>} */ (uploader.dataset);
    const nameField = uploader.closest("form")?.querySelector('[name="guest_name"]');
    this.guestName = nameField instanceof HTMLInputElement ? new GuestName(nameField) : null;
    this.isForGuests = Boolean(uploader.closest("form")?.querySelector('[name="for_guests"]'));
    this.part("[data-retry] button").addEventListener("click", () => this.retry());
  }

  /** @param {Picked[]} photos */
  change(photos) {
    return { media_ids: photos.map(({ id }) => id), action: "add_to_album", album_id: this.dataset.album, for_guests: this.isForGuests };
  }

  /** @param {Picked[]} photos */
  async warning(photos) {
    const { widened } = await call("POST", "/v1/library/preview", /** @type {any} */ ({ body: this.change(photos) }));
    return widened ? t("uploader_widened", { count: widened }) : "";
  }

  /** @param {Picked[]} photos */
  async reuse(photos) {
    this.reading += 1;
    this.part('[role="status"]').textContent = t("processing");
    const names = new Map(photos.map(({ id, name }, at) => [id, name || t("photo_number", { number: at + 1, count: photos.length })]));
    try {
      const { results } = await call("POST", "/v1/library/change", /** @type {any} */ ({ body: this.change(photos), key: attempt() }));
      for (const { id, error } of results) {
        if (error) this.refuse([names.get(id) ?? id], error.message);
        else this.added.add(id);
      }
    } catch (error) {
      this.refuse([...names.values()], this.cause(/** @type {Failure} */ (error)), () => this.reuse(photos));
    }
    this.reading -= 1;
    this.advance();
  }

  /** @param {(File | FileSystemEntry)[]} entries files and dropped folders */
  add(entries) {
    this.guestName?.settle();
    this.sizes = null;
    this.reading += 1;
    this.show();
    this.listed = this.listed.then(async () => {
      await this.enqueue(entries).catch((error) => this.report([problemText(error)]));
      this.reading -= 1;
      this.advance();
    });
  }

  /** @param {(File | FileSystemEntry)[]} entries */
  async enqueue(entries) {
    const ignored = new RegExp(this.dataset.ignored, "i");
    const listing = await listFiles(entries, ignored);
    if (!listing) throw new Told(t("albums_folder_large", { most: ENTRIES_MAX.toLocaleString(language) }));
    if (listing.unreadable.length) this.refuse(listing.unreadable, t("albums_file_unreadable"));
    const { selected, skipped } = await selectFiles(listing.files, ignored);
    this.part('[role="status"]').textContent = "";
    const folders = await offerTree(this.part("[data-offer]"), selected, this.dataset.album ?? "");
    if (folders.size && !this.dataset.album) this.dataset.next = "/albums";
    for (const [reason, count] of Object.entries(skipped)) this.skipped[reason] += count;
    const batch = batchOf(selected.map(({ file }) => file));
    const fields = {
      file_texts: String(this.part("[data-file-texts]")?.checked ?? ""),
      for_guests: this.isForGuests ? "true" : "",
    };
    const isTight = !this.guestName && Boolean(await lackOfRoom(this.roomFor([...this.sending, ...this.waiting, ...selected], folders.size > 0)));
    this.waiting.push(...selected.map((chosen, index) => ({ ...chosen, batch, index, fields, isTight, share: 0, folder: folders.get(chosen) })));
    this.chosen += selected.length;
  }

  /**
   * The room that files need. Those of a tree go to other albums.
   * @param {{ file: File }[]} files
   * @param {boolean} isTree
   */
  roomFor(files, isTree) {
    return { size: files.reduce((sum, { file }) => sum + file.size, 0), posts: files.length, album: isTree ? "" : this.dataset.album };
  }

  /**
   * Resolves with a test for the files that may be accepted despite a refusal, because the server may have them already.
   * @param {{ code: string }} refusal
   * @returns {Promise<(upload: Upload) => boolean>}
   */
  async exemptFrom({ code }) {
    if (this.guestName || !NO_ROOM.includes(code)) return () => false;
    const sizes = await (this.sizes ??= call("POST", "/new/sizes").then((listed) => listed && new Set(listed), () => null));
    return ({ file }) => sizes?.has(file.size) ?? true;
  }

  /**
   * Files with the same cause share a line.
   * @param {string[]} files their names
   * @param {string} cause
   * @param {() => void} [retry] for a failure that may pass
   */
  refuse(files, cause, retry) {
    let refusal = this.refusals.find((other) => other.cause === cause && Boolean(other.retries.length) === Boolean(retry));
    if (!refusal) this.refusals.push((refusal = { cause, names: [], line: this.report([]), retries: [] }));
    const names = (refusal.names = refusal.names.concat(files));
    const listed = names.length > NAMES_MAX ? t("albums_files_from", { first: names[0], count: names.length - 1 }) : names.join(", ");
    refusal.line.replaceChildren(h("bdi", {}, listed), `: ${cause}`);
    if (retry) refusal.retries.push(retry);
  }

  /** @param {(string | Node)[]} text */
  report(text) {
    this.failed += 1;
    return this.part(".upload-errors").appendChild(h("p", { class: "wrong" }, text));
  }

  retry() {
    this.part(".upload-input").focus();
    this.sizes = null;
    const passing = this.refusals.filter(({ retries }) => retries.length);
    this.refusals = this.refusals.filter(({ retries }) => !retries.length);
    for (const { line, retries } of passing) {
      this.failed -= 1;
      line.remove();
      for (const retry of retries) retry();
    }
    this.advance();
  }

  /** Start the next files. A batch waits for the one before it, so that they keep their order, too. */
  advance() {
    const atOnce = "single" in this.dataset || this.waiting[0]?.isTight ? 1 : AT_ONCE;
    const isNext = (/** @type {Upload} */ upload) => upload && [...this.sending].every(({ batch }) => batch === upload.batch);
    while (this.sending.size < atOnce && isNext(this.waiting[0])) this.carry(this.waiting.splice(0, 1)[0]);
    for (const type of ["beforeunload", "heliograph-ended"]) (this.sending.size ? addEventListener : removeEventListener)(type, stay);
    this.show();
    const hasNews = this.failed || this.skipped.raw || this.skipped.live || !this.added.size || this.guestName?.isFinished === false;
    if (!this.sending.size && !this.reading && !hasNews && this.dataset.next) location.assign(href(this.dataset.next));
  }

  /** @param {Upload} upload */
  async carry(upload) {
    this.sending.add(upload);
    const removeThumbnail = showThumbnail(this.part(".upload-previews"), upload.file);
    const guest = this.guestName?.fields();
    try {
      this.added.add((await this.send(upload, guest)).id);
    } catch (thrown) {
      const error = /** @type {Failure} */ (thrown);
      const isFinal = FINAL.includes(error.code);
      const isExempt = await this.exemptFrom(error);
      const unsent = [upload, ...(isFinal ? this.waiting.filter((other) => !isExempt(other)) : [])];
      if (isFinal) this.waiting = this.waiting.filter(isExempt);
      const mayPass = (isFinal || (error.status >= 500 && !upload.raw)) && error.code !== "text_not_allowed";
      const retry = () => this.waiting.push(...unsent.map((file) => ({ ...file, line: null, share: 0 })));
      this.refuse(unsent.map(({ path }) => path), this.cause(error), mayPass ? retry : undefined);
      if (error.code === "quota_reached") this.part("[data-space]")?.removeAttribute("hidden");
      if (upload.raw && !isFinal) {
        this.waiting.unshift({ ...upload, file: upload.raw, path: upload.raw.name, raw: undefined, line: null, share: 0 });
        this.skipped.raw -= 1;
      }
    }
    removeThumbnail();
    if (guest) this.guestName?.uploaded(guest.guest_name);
    this.sending.delete(upload);
    this.advance();
  }

  /**
   * @param {Upload} upload
   * @param {Record<string, string>} [guest] further fields
   */
  async send(upload, guest) {
    const refusal = upload.isTight && (await this.check(upload.file).then(() => lackOfRoom(this.roomFor([upload], Boolean(upload.folder)))));
    if (refusal && !(await this.exemptFrom(refusal))(upload)) throw refusal;
    const form = new FormData();
    const place = "single" in this.dataset ? {} : { batch: upload.folder ? "" : upload.batch, index: String(upload.index) };
    for (const [name, value] of Object.entries({ ...place, ...upload.fields, ...guest })) if (value) form.append(name, value);
    form.append("photo", upload.file);
    const onprogress = (/** @type {number} */ bytes) => {
      upload.share = Math.min(1, bytes / upload.file.size);
      this.showProgress();
    };
    for (let delayMs = AGAIN_MS, faults = 0; ; delayMs = Math.min(2 * delayMs, AGAIN_MS_MAX)) {
      if (!upload.stored) await this.check(upload.file);
      try {
        if (upload.folder) return await importFile(upload.folder, form, onprogress);
        const photo = upload.stored
          ? await call("GET", `/v1/media/${upload.stored}`)
          : JSON.parse((await transferSigned("POST", this.dataset.to, form, /** @type {any} */ ({ onprogress }))).responseText);
        if (upload.stored && photo.state === "failed") throw new Told(t("albums_video_failed"));
        if (photo.state !== (upload.stored ? "stored" : "processing")) return photo;
        if (isVideo(upload.file)) upload.stored = photo.id; // too large to send again
        upload.line = [t("albums_waits_for_server")]; // only a later response says whether the file can be used
        delayMs = AGAIN_MS;
      } catch (thrown) {
        const error = /** @type {Failure} */ (thrown);
        if (upload.stored && error.status === 404) throw new Told(t("albums_video_failed"));
        upload.line = waitingLine(error);
        if (!upload.line || (error.status === 500 && (faults += 1) === FAULTS_MAX)) throw error;
      }
      this.show();
      await calm(delayMs, NEVER);
    }
  }

  /**
   * Throws Told. Sending a folder, or a file of a card that was pulled out, would look like a lost connection.
   * @param {File} file
   */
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

  /** @param {Failure} error */
  cause(error) {
    if (error.code === "conflict" && this.guestName) return t("albums_guest_full");
    if (error.code === "link_ended") return t("albums_guest_ended");
    if (error.code === "text_not_allowed" && this.guestName) return t("albums_guest_other_name");
    if (error.code === "invalid_media") return failureText(error.message, error.message.match(/\d+/)?.[0]);
    if (error.code === "unsupported_media" && error.message.includes("only photos")) return this.dataset.videoRefusal ?? t("albums_video_unsupported");
    return problemText(error);
  }

  get ended() {
    return this.chosen - this.waiting.length - this.sending.size;
  }

  showProgress() {
    const value = [...this.sending].reduce((sum, { share }) => sum + share / 2, this.ended); // the other half is processing
    Object.assign(this.part("progress"), { max: this.chosen, value, hidden: !this.sending.size });
  }

  show() {
    this.showProgress();
    const line = [...this.sending].find((upload) => upload.line)?.line;
    const count = this.sending.size
      ? t("albums_position", { position: this.ended + 1, all: this.chosen })
      : t(this.reading ? "albums_folder_reading" : this.guestName ? "albums_guest_sent" : "albums_added", { count: this.added.size });
    const skipped = Object.entries(this.skipped).flatMap(([reason, count]) => (count ? t(SKIPPED[reason], { count }) : [])).join(" ");
    const note = this.part(".upload-skipped");
    if (note.textContent !== skipped) note.textContent = skipped; // screen readers would repeat it
    this.part("[data-retry]").hidden = !this.refusals.some(({ retries }) => retries.length);
    this.part('[role="status"]').replaceChildren(count, ...(line ? [" · ", ...line] : []));
  }
}
