// @ts-check
// The name of a guest who sends photos to an album. Uploads begin at once, so a name that is typed later is sent after them.
// Each upload carries a random key that only this page knows, and only uploads with that key get the name.

import { href } from "./addresses.js";
import { Refused, Unreachable, attempt } from "./api.js";
import { problemText } from "./problems.js";
import { t } from "./words.js";

const TYPING_MS = 600; // after the last letter
const AGAIN_MS = 3000;

export class GuestName {
  key = attempt();
  /** @type {string | null} for further uploads; null until files are chosen. A half-typed name could be refused. */
  settled = null;
  wasEdited = false; // since files were chosen
  isDue = false; // whether an upload may have another name than the field
  timer = 0;
  sending = Promise.resolve(); // keeps the names in order

  /** @param {HTMLInputElement} field */
  constructor(field) {
    this.field = field;
    this.status = /** @type {HTMLElement} */ (field.parentElement?.querySelector('[role="status"]'));
    field.addEventListener("input", () => {
      this.wasEdited ||= this.settled !== null;
      if (this.wasEdited) this.schedule(TYPING_MS);
    });
    field.addEventListener("change", () => this.flush());
    field.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" || event.isComposing) return;
      event.preventDefault(); // The form would ask for files.
      this.flush();
    });
    document.addEventListener("visibilitychange", () => document.hidden && this.send()); // also when the page is left
  }

  /** Whether the guest had finished the name before choosing files. Otherwise the page has to stay open. */
  get isFinished() {
    return Boolean(this.settled?.trim()) && !this.wasEdited;
  }

  /** Note that files were chosen. */
  settle() {
    this.settled = this.field.value;
  }

  /** The fields of an upload that begins now. */
  fields() {
    return { guest_name: this.settled ?? "", guest_key: this.key };
  }

  /** @param {string} name with which an upload has begun that has now ended */
  uploaded(name) {
    if (name !== this.field.value) this.schedule(TYPING_MS);
  }

  /** @param {number} delayMs */
  schedule(delayMs) {
    this.isDue = true;
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.flush(), delayMs);
  }

  flush() {
    this.sending = this.sending.then(() => this.send());
  }

  async send() {
    if (!this.isDue) return;
    this.isDue = false;
    const name = this.field.value;
    try {
      const body = new URLSearchParams({ guest_name: name, guest_key: this.key });
      const response = await fetch(href(this.field.dataset.to ?? ""), { method: "POST", body, keepalive: true }).catch((error) => {
        throw new Unreachable(error.message);
      });
      if (!response.ok) throw new Refused(response.status, await response.json().catch(() => ({})));
      this.settled = name;
      this.tell(name.trim() ? t("albums_guest_named", { name }) : "", "hint");
    } catch (/** @type {any} */ error) {
      const mayPass = error instanceof Unreachable || error.status === 429 || error.status >= 500;
      if (mayPass) this.schedule(AGAIN_MS);
      const texts = new Map([["text_not_allowed", t("albums_guest_name_refused")], ["link_ended", t("albums_guest_ended")]]);
      this.tell(mayPass ? t("albums_waits_for_connection") : (texts.get(error.code) ?? problemText(error)), mayPass ? "hint" : "wrong");
    }
  }

  /**
   * @param {string} text
   * @param {string} className
   */
  tell(text, className) {
    if (this.status.textContent !== text) Object.assign(this.status, { textContent: text, className });
  }
}
