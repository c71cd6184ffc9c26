// <album-upload> sends any number of files to an album, two at a time. On the page of a photo, arrow keys lead on.

import { href } from "./addresses.js";
import { pause, transferSigned } from "./api.js";
import { component, h } from "./dom.js";
import { Told, problemText } from "./problems.js";
import { t } from "./words.js";

const AT_ONCE = 2;
const AGAIN_MS = 5000; // after a rate limit, or without a connection
const TRIES_MAX = 24;
const FINAL = ["conflict", "quota_reached", "new_account_limit", "forbidden", "not_found"]; // no later file would be accepted
const stay = (event) => event.preventDefault();

class AlbumUpload extends HTMLElement {
  waiting = [];
  senders = 0;
  chosen = 0;
  ended = 0;
  added = 0;

  connectedCallback() {
    const input = this.querySelector('[type="file"]');
    const take = () => {
      this.add([...input.files]);
      input.value = "";
    };
    input.addEventListener("change", take);
    take(); // files may have been chosen before this script was loaded
  }

  add(files) {
    this.waiting.push(...files);
    this.chosen += files.length;
    while (this.senders < AT_ONCE && this.waiting.length) this.sendAll();
  }

  async sendAll() {
    this.senders += 1;
    addEventListener("beforeunload", stay);
    for (let file; (file = this.waiting.shift()); this.ended += 1) {
      this.show();
      try {
        await this.send(file);
        this.added += 1;
      } catch (error) {
        const rest = FINAL.includes(error.code) ? this.waiting.splice(0) : [];
        const cause = error.code === "conflict" ? t("albums_full") : problemText(error);
        this.ended += rest.length;
        this.querySelector(".album-errors").append(
          h("p", { class: "wrong", dir: "auto" }, `${[file, ...rest].map(({ name }) => name).join(", ")}: ${cause}`),
        );
      }
    }
    this.senders -= 1;
    this.show();
    if (this.senders) return;
    removeEventListener("beforeunload", stay);
    if (this.added === this.chosen) location.assign(href(`/albums/${this.dataset.album}`));
  }

  /** The server adds no file twice, so it can be sent again. */
  async send(file) {
    if (file.size > Number(this.dataset.bytes)) throw new Told(t("problem_too_large"));
    const form = new FormData();
    form.append("photo", file);
    for (let tries = 1; ; tries += 1) {
      try {
        return await transferSigned("POST", `/v1/albums/${this.dataset.album}/uploads`, form);
      } catch (error) {
        const passes = !error.status || error.status === 503 || ["rate_limited", "too_many_uploads"].includes(error.code);
        if (!passes || tries === TRIES_MAX) throw error;
        await pause(AGAIN_MS);
      }
    }
  }

  show() {
    Object.assign(this.querySelector("progress"), { max: this.chosen, value: this.ended, hidden: !this.senders });
    this.querySelector('[role="status"]').textContent = this.senders
      ? t("albums_position", { position: Math.min(this.ended + 1, this.chosen), all: this.chosen })
      : t("albums_added", { count: this.added });
  }
}

component("album-upload", AlbumUpload);

addEventListener("keydown", (event) => {
  const relation = { ArrowLeft: "prev", ArrowRight: "next" }[event.key];
  if (!relation || event.altKey || event.ctrlKey || event.metaKey || event.target.matches("input, textarea")) return;
  document.querySelector(`.album-step[rel="${relation}"]`)?.click();
});
