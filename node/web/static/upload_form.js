// @ts-check
// Keeps the photos of an uploader until their form is submitted, and sends the form with its progress. After a failure,
// the photos and the texts are still there, and can be sent again.

import { checkTexts, mistake, requireRoom } from "./before_upload.js";
import { h, hold, icon, me } from "./dom.js";
import { keeperOf } from "./form_keeper.js";
import { follow, sendForm } from "./plain_forms.js";
import { problemText, tellProblem } from "./problems.js";
import { showThumbnail } from "./upload_thumbnail.js";
import { t } from "./words.js";

/** @typedef {import("./library_picker.js").Picked} Picked */

export class UploadForm {
  /** @type {{ item: Element, remove: () => void, file?: File }[]} */
  chosen = [];
  isSending = false;
  wrong = h("p", { class: "wrong", role: "alert", hidden: true }); // for a refusal that is about a field

  /** @param {HTMLElement} uploader */
  constructor(uploader) {
    /** @type {(selector: string) => any} */
    this.part = (selector) => uploader.querySelector(selector);
    this.most = Number(uploader.dataset.most) || Infinity;
    this.bytesMax = Number(uploader.dataset.bytes) || Infinity;
    this.fragment = uploader.dataset.next ?? "";
    this.input = this.part(".upload-input");
    this.isRequired = this.input.required || "chosen" in uploader.dataset;
    this.form = /** @type {HTMLFormElement} */ (uploader.closest("form"));
    this.form.append(this.wrong);
    this.form.addEventListener("submit", (event) => {
      if (!this.chosen.some(({ file }) => file)) return;
      event.preventDefault();
      this.send();
    });
    this.part("[data-retry] button").addEventListener("click", () => this.form.requestSubmit());
  }

  /** @param {File[]} files */
  add(files) {
    if (this.isSending) return;
    const usable = files.filter(({ size }) => size && size <= this.bytesMax);
    if (this.most === 1 && usable.length) this.chosen.forEach((photo) => this.drop(photo));
    const taken = usable.slice(0, this.most - this.chosen.length);
    for (const file of taken) this.keep(file.name, showThumbnail(this.part(".upload-previews"), file), file);
    const cause = (/** @type {File} */ { size }) => (size ? t("albums_file_large", { megabytes: Math.floor(this.bytesMax / 1e6) }) : t("albums_file_empty"));
    const errors = files.filter((file) => !usable.includes(file)).map((file) => `${file.name}: ${cause(file)}`);
    if (taken.length < usable.length) errors.push(t("uploader_most", { count: this.most }));
    this.tell(errors.join(" "));
  }

  /** @param {Picked[]} photos only one, because no form takes more */
  reuse([{ id, name, preview }]) {
    if (this.isSending) return;
    this.chosen.forEach((photo) => this.drop(photo));
    const label = name || t("photos", { count: 1 });
    const item = h("li", {}, h("img", { src: preview, alt: label }), h("input", { type: "hidden", name: "media_id", value: id }));
    this.part(".upload-previews").append(item);
    this.keep(label, () => item.remove());
    this.tell("");
  }

  /**
   * Note the photo whose preview was added last.
   * @param {string} name
   * @param {() => void} remove
   * @param {File} [file]
   */
  keep(name, remove, file) {
    const photo = { item: this.part(".upload-previews").lastElementChild, remove, file };
    const onclick = () => {
      if (this.isSending) return;
      this.drop(photo);
      this.tell("");
      this.input.focus();
    };
    photo.item.append(h("button", { type: "button", "aria-label": `${t("remove")}: ${name}`, onclick }, icon("close")));
    photo.item.dataset.file = name; // for the keeper of the form
    this.chosen.push(photo);
    this.input.required = false;
  }

  /** @param {UploadForm["chosen"][number]} photo */
  drop(photo) {
    photo.remove();
    this.chosen = this.chosen.filter((other) => other !== photo);
    this.input.required = this.isRequired && !this.chosen.length;
  }

  /** @param {string} error */
  tell(error, offersRetry = false) {
    this.part(".upload-errors").replaceChildren(...(error ? [h("p", { class: "wrong", dir: "auto" }, error)] : []));
    this.part("[data-retry]").hidden = !offersRetry;
    this.form.dispatchEvent(new Event("change")); // The photos may have changed.
  }

  async send() {
    if (this.isSending) return;
    const body = new FormData(this.form);
    const files = this.chosen.flatMap(({ file }) => file ?? []);
    body.delete("photo");
    for (const file of files) body.append("photo", file); // The server reads the texts first.
    const [bar, status] = [this.part("progress"), this.part('[role="status"]')];
    const button = this.form.querySelector("button:not([type])");
    const max = files.reduce((sum, { size }) => sum + size, 1);
    const show = (/** @type {boolean} */ isSending) => {
      this.isSending = isSending;
      hold(button, isSending);
      Object.assign(bar, { max, value: 0, hidden: !isSending });
      status.textContent = isSending ? t("uploader_sending") : "";
    };
    this.tell("");
    tellProblem(this.wrong, null);
    show(true);
    status.scrollIntoView({ block: "center" });
    try {
      checkTexts(this.form);
      if (me.id && !keeperOf(this.form)?.request) await requireRoom({ size: max - 1 }); // An earlier try may have taken the room.
      const onprogress = (/** @type {number} */ bytes) => (bar.value = bytes);
      await follow(this.form, await sendForm(this.form, body, { onprogress }), this.fragment);
    } catch (/** @type {any} */ error) {
      const text = error.page ? causeOf(error.page) : problemText(error);
      const name = error.page?.querySelector("[aria-invalid]")?.name ?? error.field;
      if (name && this.form.querySelector(`[name="${name}"]:not([type="file"], [type="hidden"])`)) tellProblem(this.wrong, mistake({ name }, text));
      else {
        this.tell(text, true);
        this.part("[data-retry] button").focus();
      }
    }
    show(false);
  }
}

/**
 * Return the explanation on the page with which a form was refused.
 * @param {Document} page
 */
function causeOf(page) {
  const lines = [".wrong[role=alert]", "p", "h1"].map((selector) => page.querySelector(`#main ${selector}`)?.textContent?.trim());
  return lines.find(Boolean) ?? t("problem_more");
}
