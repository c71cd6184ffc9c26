// @ts-check
// <photo-uploader> lets people choose photos: with a button, the camera, as a folder, by dropping or pasting them, or from
// their library. The macro in templates/uploader.html renders it, and decides who receives them:
//
//   data-to      upload_queue.js sends each file at once: albums, guests of albums, the library
//   data-hosted  the script of the page calls `handTo`, because authors edit the photos first: posts, stories
//   neither      upload_form.js sends them with their form: entries, guests of posts

import { component } from "./dom.js";
import { pickPhotos } from "./library_picker.js";
import { UploadForm } from "./upload_form.js";
import { UploadQueue } from "./upload_queue.js";

/** @typedef {import("./library_picker.js").Picked} Picked */
/**
 * @typedef {object} Receiver
 * @property {(files: any[]) => unknown} add takes files; that of `data-to` also takes dropped folders
 * @property {(photos: Picked[]) => unknown} reuse takes photos of the library
 * @property {(photos: Picked[]) => Promise<string>} [warning] what to read before these are taken
 * @property {number} [room] how many more it takes; otherwise `data-most`
 * @property {unknown} [dragged] set while one of its own rows is dragged
 */

class PhotoUploader extends HTMLElement {
  connectedCallback() {
    if ("to" in this.dataset) this.handTo(new UploadQueue(this));
    else if (!("hosted" in this.dataset)) this.handTo(new UploadForm(this));
  }

  get inputs() {
    return /** @type {HTMLInputElement[]} */ ([...this.querySelectorAll('[type="file"]')]);
  }

  /** @param {boolean} is */
  set disabled(is) {
    for (const input of this.inputs) input.disabled = is;
    this.querySelector("[data-library]")?.setAttribute("aria-disabled", String(is));
  }

  get disabled() {
    return this.inputs[0].disabled;
  }

  /** @param {Receiver} receiver */
  handTo(receiver) {
    this.querySelector(".upload-previews")?.replaceChildren();
    if (this.dataset.chosen) receiver.reuse(JSON.parse(this.dataset.chosen));
    for (const input of this.inputs) {
      const take = () => {
        if (input.files?.length) receiver.add([...input.files]);
        input.value = "";
      };
      input.addEventListener("change", take);
      take(); // Files may have been chosen before this script was loaded.
    }
    const folder = /** @type {HTMLInputElement | null} */ (this.querySelector("#folder"));
    if (folder) Object.assign(this.querySelector("[data-folder]") ?? {}, { hidden: !folder.webkitdirectory, onclick: () => folder.click() });
    const library = this.querySelector("[data-library]");
    library?.setAttribute("aria-haspopup", "dialog");
    library?.addEventListener("click", (event) => {
      event.preventDefault();
      if (!this.disabled) this.pick(receiver);
    });
    for (const type of /** @type {const} */ (["dragenter", "dragover", "dragleave", "drop"])) {
      document.addEventListener(type, (event) => this.drag(event, receiver)); // Otherwise the browser would open the files.
    }
    document.addEventListener("paste", (event) => {
      const files = [...(event.clipboardData?.files ?? [])];
      if (!files.length) return;
      event.preventDefault();
      receiver.add(files);
    });
  }

  /** @param {Receiver} receiver */
  async pick(receiver) {
    const most = receiver.room ?? (Number(this.dataset.most) || undefined);
    const photos = await pickPhotos({ most, hasVideos: "videos" in this.dataset, warning: receiver.warning?.bind(receiver) });
    if (photos.length) receiver.reuse(photos);
  }

  /**
   * @param {DragEvent} event
   * @param {Receiver} receiver
   */
  drag(event, receiver) {
    const isDrop = event.type === "drop";
    if (receiver.dragged && isDrop) event.preventDefault(); // Otherwise the file's name would be inserted as text.
    if (receiver.dragged || !event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault();
    this.querySelector(".drop")?.classList.toggle("over", !isDrop && event.type !== "dragleave");
    if (!isDrop) return;
    const entries = [...event.dataTransfer.items].flatMap((item) => {
      const entry = "to" in this.dataset ? item.webkitGetAsEntry?.() : null;
      return (entry?.isDirectory ? entry : item.getAsFile()) ?? [];
    });
    if (entries.length) receiver.add(entries);
  }
}

component("photo-uploader", PhotoUploader);
