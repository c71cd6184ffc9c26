// <album-arrange> selects many photos at once: all, or those between the last two that were clicked.

import { ask } from "./announce.js";
import { component } from "./dom.js";
import { t } from "./words.js";

class AlbumArrange extends HTMLElement {
  ends = []; // the indexes of the last two boxes that were clicked

  connectedCallback() {
    this.boxes = [...this.querySelectorAll('.album-picks [type="checkbox"]')];
    if (!this.boxes.length) return;
    const on = (selector, act) => this.querySelector(selector)?.addEventListener("click", (event) => {
      act(event);
      this.show();
    });
    on(".album-picks", (event) => this.pick(event));
    on("[data-range]", () => this.fillRange());
    on("[data-all]", () => {
      const checked = this.count < this.boxes.length;
      for (const box of this.boxes) box.checked = checked;
      this.ends = [];
    });
    on('[value="remove"], [value="reject"]', (event) => this.confirmRemoval(event));
    addEventListener("pageshow", () => this.show()); // the browser may have restored a selection
    this.querySelector("[data-scripted]").hidden = false;
    this.show();
  }

  get count() {
    return this.boxes.filter((box) => box.checked).length;
  }

  pick(event) {
    const box = event.target.closest("label")?.control;
    if (!box) return;
    if (event.target !== box) { // Firefox does not pass a click with Shift on to the box
      event.preventDefault();
      box.checked = !box.checked;
    }
    this.ends = [...this.ends.slice(-1), this.boxes.indexOf(box)];
    if (event.shiftKey) this.fillRange();
  }

  async confirmRemoval(event) {
    const button = event.currentTarget;
    event.preventDefault();
    const { count } = this;
    const question = button.value === "reject"
      ? { title: t("albums_guest_delete_sure", { count }), confirm: t("delete"), danger: true }
      : { title: t("albums_remove_sure", { count }), detail: t("albums_remove_keeps"), confirm: t("albums_remove") };
    if (await ask(question)) button.form.requestSubmit(button);
  }

  fillRange() {
    const { checked } = this.boxes[this.ends.at(-1)];
    for (const box of this.boxes.slice(Math.min(...this.ends), Math.max(...this.ends) + 1)) box.checked = checked;
  }

  show() {
    const { count } = this;
    this.querySelector("output").textContent = t("albums_selected", { count });
    this.querySelector("[data-all]").textContent = t(count < this.boxes.length ? "albums_select_all" : "albums_select_none");
    this.querySelector("[data-range]").disabled = this.ends.length < 2;
    for (const button of this.querySelectorAll('.album-selection [name="do"]')) button.disabled = !count;
  }
}

component("album-arrange", AlbumArrange);
