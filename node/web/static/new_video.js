// A video in the form for posts: its preview, and its captions.

import { call, transferSigned } from "./api.js";
import { h, icon } from "./dom.js";
import { isProcessed } from "./own_media.js";
import { language, t } from "./words.js";

const LANGUAGES = [
  "ar", "ca", "cs", "da", "de", "el", "en", "es", "et", "eu", "fa", "fi", "fr", "gl", "he", "hi", "hr", "hu", "id", "it", "ja", "ko",
  "lt", "lv", "nb", "nl", "pl", "pt", "ro", "ru", "sk", "sl", "sr", "sv", "th", "tr", "uk", "ur", "vi", "zh",
];
const NAMED = /[._-]([a-z]{2})(?:-\w+)?\.(?:vtt|srt)$/i; // as in holiday.de.vtt

const nameOf = (code, shownIn = language) => new Intl.DisplayNames(shownIn, { type: "language" }).of(code);

/** The selected video, silent; a click plays it. */
export function previewOf(url, name) {
  const video = h("video", { src: `${url}#t=0.1`, muted: true, loop: true, playsinline: true, preload: "metadata" }); // phones show no frame at 0
  video.muted = true;
  const toggle = () => (video.paused ? video.play().catch(() => null) : video.pause());
  const button = h("button", { type: "button", class: "thumb", "aria-label": `${t("preview")}: ${name}`, onclick: toggle }, video);
  video.addEventListener("error", () => button.replaceChildren(icon("film"))); // this browser cannot decode it, but the server can
  return button;
}

/** The captions of a video: elements to add and remove them, and the upload of their files. */
export class CaptionFiles {
  /** `present`: those that the video has, as the API describes them. */
  constructor(name, present = []) {
    this.rows = new Map(); // file → the field with its language
    this.sent = new Map(); // file → the language in which it was sent
    this.removed = new Set(); // languages
    const chooser = h("input", { type: "file", accept: ".vtt,.srt,text/vtt", multiple: true, "aria-label": `${t("add_captions")}: ${name}` });
    chooser.addEventListener("change", () => {
      for (const file of chooser.files) this.add(file);
      chooser.value = "";
    });
    this.list = h("ul", {});
    for (const { language: code, label } of present) this.show(label, () => this.removed.add(code));
    this.element = h("div", { class: "captions" }, h("span", { class: "hint" }, t("add_captions")), chooser, this.list);
  }

  show(name, remove, field = null) {
    const act = () => {
      remove();
      row.remove();
    };
    const close = h("button", { type: "button", "aria-label": `${t("remove")}: ${name}`, onclick: act }, icon("close"));
    const row = h("li", { class: "row" }, field, h("span", { class: "hint" }, name), close);
    this.list.append(row);
  }

  add(file) {
    const guessed = NAMED.exec(file.name)?.[1].toLowerCase();
    const chosen = LANGUAGES.includes(guessed) ? guessed : language.split("-")[0];
    const named = [...new Set([...LANGUAGES, chosen])].map((code) => [nameOf(code), code]).sort(([one], [other]) => one.localeCompare(other, language));
    const options = named.map(([name, code]) => h("option", { value: code, selected: code === chosen }, name));
    const field = h("select", { "aria-label": `${t("language")}: ${file.name}` }, options);
    this.rows.set(file, field);
    this.show(file.name, () => this.rows.delete(file), field);
  }

  get isChanged() {
    return this.removed.size > 0 || this.rows.size > this.sent.size;
  }

  /** Save the changes for the uploaded video `medium`. Throws like `call`. */
  async send(medium, signal) {
    for (const code of this.removed) {
      await call("DELETE", `/v1/media/${medium}/captions/${code}`, { signal });
      this.removed.delete(code);
    }
    const waiting = [...this.rows].filter(([file, { value: code }]) => this.sent.get(file) !== `${medium} ${code}`);
    if (!waiting.length || !(await isProcessed(medium, signal))) return;
    for (const [file, { value: code }] of waiting) {
      const path = `/v1/media/${medium}/captions/${code}?label=${encodeURIComponent(nameOf(code, code))}`;
      await transferSigned("PUT", path, file, { headers: { "Content-Type": "text/vtt" }, signal });
      this.sent.set(file, `${medium} ${code}`);
    }
  }
}
