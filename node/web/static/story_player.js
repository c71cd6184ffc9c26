// <story-player>: shows stories one after the other on the whole screen. Without this script, they are a list.
//
// A tap on the right or an arrow key goes on, holding pauses. The bars at the top are animations, whose end shows the next
// story; if somebody prefers reduced motion, there are none, and nothing moves by itself.

import { announce, ask } from "./announce.js";
import { attempt, call } from "./api.js";
import { component, h, hold, icon, isHeld, me } from "./dom.js";
import { Keeper, keeperOf } from "./form_keeper.js";
import { sendMessage } from "./message_sending.js";
import { Told, problemText } from "./problems.js";
import { tellTimes } from "./times.js";
import { forward, t } from "./words.js";

const TAP_MS = 300; // a longer touch pauses
const BACK_SHARE = 1 / 3; // of the screen's width: a tap there shows the previous story
const NEW = "new"; // in the list of highlights

class StoryPlayer extends HTMLElement {
  connectedCallback() {
    this.slides = [...this.querySelectorAll(".slide")];
    this.bars = this.slides.map(() => h("i"));
    this.status = h("p", { class: "unseen", role: "status" });
    const button = (name, kind, text, act) => h("button", { type: "button", class: `turn ${kind}`, "aria-label": t(text), onclick: act }, icon(name));
    this.prepend(h("div", { class: "bars", "aria-hidden": "true" }, this.bars.map((bar) => h("span", {}, bar))), this.status);
    this.append(
      button("left", "back", "story_previous", () => this.go(-1)),
      button("right", "on", "story_next", () => this.go(1)),
      button("close", "close", "close", () => this.leave()),
    );
    this.classList.add("playing");
    document.documentElement.classList.add("has-stories");
    this.addEventListener("animationend", ({ target }) => this.bars.includes(target) && this.go(1));
    this.addEventListener("click", (event) => this.clicked(event));
    this.addEventListener("submit", (event) => this.reply(event));
    this.addEventListener("pointerdown", (event) => this.touched(event));
    for (const name of ["pointerup", "pointercancel"]) this.addEventListener(name, (event) => this.released(event));
    this.addEventListener("contextmenu", (event) => event.pointerType === "touch" && event.preventDefault()); // after holding
    this.addEventListener("focusin", ({ target }) => target.matches("textarea, input") && this.pause(true));
    this.addEventListener("focusout", ({ target }) => target.matches("textarea, input") && this.pause(false));
    document.addEventListener("keydown", (event) => this.pressed(event));
    for (const form of this.querySelectorAll("form.say")) this.keepReply(form);
    tellTimes(this);
    const wanted = this.slides.findIndex((slide) => `#${slide.id}` === location.hash);
    const unseen = this.slides.findIndex((slide) => slide.dataset.seen === "false");
    this.show(Math.max(0, wanted >= 0 ? wanted : unseen));
  }

  get slide() {
    return this.slides[this.at];
  }

  show(at) {
    this.at = at;
    this.slides.forEach((slide, number) => {
      slide.classList.toggle("current", number === at);
      slide.inert = number !== at;
      this.bars[number].className = number < at ? "done" : "";
    });
    const bar = this.bars[at];
    bar.style.animationDuration = `${this.slide.dataset.seconds}s`;
    const picture = this.slide.querySelector("img");
    const begin = () => this.slide.contains(picture) && bar.classList.add("running");
    if (picture) picture.loading = "eager";
    if (!picture || picture.complete) bar.classList.add("running");
    else for (const name of ["load", "error"]) picture.addEventListener(name, begin, { once: true });
    const next = this.slides[at + 1]?.querySelector("img");
    if (next) next.loading = "eager"; // it is loaded although it is not shown yet
    this.status.textContent = t("story_number", { number: at + 1, count: this.slides.length });
    this.note();
  }

  /** Tell the author, and the reader's other devices, that this story was seen. */
  note() {
    const { dataset } = this.slide;
    if (dataset.seen === "true") return;
    dataset.seen = "true";
    call("PUT", `/v1/stories/${dataset.post}/view`).catch(() => (dataset.seen = "false"));
  }

  go(by) {
    const to = this.at + by;
    if (to >= this.slides.length) location.replace(this.dataset.next ?? this.dataset.back);
    else if (to >= 0) this.show(to);
  }

  leave() {
    location.assign(this.dataset.back);
  }

  pause(is) {
    this.classList.toggle("paused", is);
    const video = this.slide.querySelector("video");
    if (is) video?.pause();
    else video?.play().catch(() => null);
  }

  // --- fingers, mouse and keys
  touched(event) {
    this.from = null;
    if (event.button !== 0 || event.target.closest("a, button, form, label, video-player .bar")) return;
    this.from = event.timeStamp;
    this.pause(true);
  }

  released(event) {
    if (this.from === null || this.from === undefined) return;
    const isTap = event.type === "pointerup" && event.timeStamp - this.from < TAP_MS;
    this.from = null;
    this.pause(false);
    if (isTap) this.go((forward > 0 ? event.clientX : innerWidth - event.clientX) < innerWidth * BACK_SHARE ? -1 : 1);
  }

  pressed(event) {
    if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]") || event.target.matches("textarea, input")) return;
    const acts = {
      ArrowRight: () => this.go(forward),
      ArrowLeft: () => this.go(-forward),
      Escape: () => this.leave(),
      " ": () => this.pause(!this.classList.contains("paused")),
    };
    if (!acts[event.key] || (event.key === " " && event.target.closest("a, button"))) return;
    event.preventDefault();
    acts[event.key]();
  }

  // --- what the reader or the author does
  async clicked({ target }) {
    const button = target.closest("[data-reaction], [data-act]");
    if (!button) return;
    const { reaction, act } = button.dataset;
    this.pause(true);
    try {
      if (reaction) await this.react(button, reaction);
      else if (act === "delete") await this.delete_();
      else if (act === "keep") await this.keep();
      else if (act === "leave-out") await this.leaveOut();
      else if (act === "rename") await this.rename();
      else if (act === "first") await this.showFirst();
      else if (act === "delete-highlight") await this.deleteHighlight(button.textContent);
    } catch (error) {
      announce(problemText(error), { wrong: true });
    }
    this.pause(false);
  }

  async react(button, reaction) {
    const path = `/v1/stories/${this.slide.dataset.post}/reaction`;
    const isOn = button.getAttribute("aria-pressed") === "true";
    if (isOn) await call("DELETE", path);
    else await call("PUT", path, { body: { reaction } });
    for (const one of button.parentElement.children) one.setAttribute("aria-pressed", String(one === button && !isOn));
    if (!isOn) announce(t("story_sent"));
  }

  /** Send a message with the story. */
  async reply(event) {
    event.preventDefault();
    const { target: form } = event;
    const { post, author } = this.slide.dataset;
    const button = form.querySelector("button");
    if (isHeld(button)) return;
    hold(button, true);
    const keeper = keeperOf(form);
    try {
      await sendMessage(keeper, `/v1/users/${author}/messages`, { text: form.elements.text.value.trim(), story_id: post });
      document.activeElement.blur();
      keeper.options.arrived();
    } catch (error) {
      keeper.options.tell(error);
    }
    hold(button, false);
  }

  keepReply(form) {
    let remove;
    const tell = (error) => {
      remove?.();
      if (error) remove = announce(problemText(error), { wrong: true });
    };
    const arrived = () => {
      tell(null);
      keeper.forget();
      announce(t("story_sent"));
    };
    const keeper = new Keeper(form, `reply ${form.closest(".slide").dataset.post}`, { creates: true, isQuiet: true, tell, arrived }).start();
  }

  delete_() {
    const { post } = this.slide.dataset;
    return ask({
      title: t("story_delete"),
      detail: t("story_delete_more"),
      confirm: t("delete"),
      danger: true,
      act: async () => {
        await call("DELETE", `/v1/stories/${post}`);
        if (this.slides.length === 1) this.leave();
        else location.reload();
      },
    });
  }

  /** Add the story to a highlight, or to a new one. A title that exists means that highlight. */
  async keep() {
    const { post } = this.slide.dataset;
    const highlights = await ownHighlights();
    const options = highlights.map(({ id, title }) => h("option", { value: id, selected: id === this.keptIn }, title));
    const chosen = h("select", { id: "highlight" }, options, h("option", { value: NEW }, t("story_highlight_new")));
    const field = titleField("");
    const named = h("div", { hidden: highlights.length > 0 }, titleLabel(), field);
    chosen.addEventListener("change", () => (named.hidden = chosen.value !== NEW));
    const act = async () => {
      const title = field.value.trim() || t("highlights");
      const isMeant = (other) => (chosen.value === NEW ? other.title.toLowerCase() === title.toLowerCase() : other.id === chosen.value);
      const known = (await ownHighlights()).find(isMeant); // An attempt whose response was lost may have made it.
      if (known) await changeHighlight({ highlight: known.id, title: known.title }, (ids) => [...new Set([...ids, post])]);
      else if (chosen.value !== NEW) throw new Told(t("story_highlight_gone"));
      this.keptIn = (known ?? (await call("POST", "/v1/highlights", { body: { title, story_ids: [post] }, key: attempt() }))).id;
    };
    const fields = [h("label", { for: "highlight" }, t("highlights")), chosen, named];
    if (await ask({ title: t("story_keep"), detail: t("story_keep_more"), confirm: t("save"), fields, act })) announce(t("saved"));
  }

  // --- the author's highlight
  async leaveOut() {
    const { post } = this.slide.dataset;
    const act = () => changeHighlight(this.dataset, (ids) => ids.filter((id) => id !== post));
    if (await askBeforeLeaving(t("story_leave_out"), t("story_leave_out"), act)) location.reload();
  }

  async rename() {
    const field = Object.assign(titleField(this.dataset.title), { required: true, pattern: ".*\\S.*" });
    const act = () => changeHighlight({ ...this.dataset, title: field.value.trim() });
    if (await ask({ title: t("story_highlight_rename"), confirm: t("save"), fields: [titleLabel(), field], act })) this.leave();
  }

  async showFirst() {
    await call("PUT", "/v1/highlights", { body: { highlight_ids: [this.dataset.highlight] } });
    this.leave();
  }

  async deleteHighlight(confirm) {
    const { highlight, title } = this.dataset;
    const act = () => call("DELETE", `/v1/highlights/${highlight}`);
    if (await askBeforeLeaving(t("story_highlight_delete_sure", { title }), confirm, act)) this.leave();
  }
}

const titleLabel = () => h("label", { for: "title" }, t("story_highlight_title"));
const titleField = (value) => h("input", { id: "title", value, maxlength: 30, dir: "auto" });
const ownHighlights = async () => (await call("GET", `/v1/users/${me.id}/highlights`)).highlights;

/** `change` gets the present stories: the page may lack one, and an ended story that is left out is deleted. */
async function changeHighlight({ highlight, title, cover }, change = (ids) => ids) {
  const { stories } = await call("GET", `/v1/users/${me.id}/highlights/${highlight}`);
  const ids = change(stories.map(({ id }) => id));
  await call("PUT", `/v1/highlights/${highlight}`, { body: { title, story_ids: ids, cover_id: ids.includes(cover) ? cover : null } });
}

/** Take stories out of a highlight with `act`, if their author confirms it. */
const askBeforeLeaving = (title, confirm, act) => ask({ title, detail: t("story_ended_more"), confirm, danger: true, act });

component("story-player", StoryPlayer);
