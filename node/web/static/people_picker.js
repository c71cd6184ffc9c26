// @ts-check
// The picker for people: it offers names and faces while one types, in fields for people and after "@" in texts.
// It asks the site's search, so it offers only those whom the reader could find there.
// Arrow keys select an option, and Enter or Tab chooses it.

import { href } from "./addresses.js";
import { call } from "./api.js";
import { avatar, component, h, icon } from "./dom.js";
import { t } from "./words.js";

/** @typedef {{id: string, username: string, display_name: string}} User */
/** @typedef {{people: User[], tags: {name: string, post_count: number}[]}} Suggestions */
/** @typedef {{shown: (Node | string)[], choose: () => void}} Option */
/** @typedef {HTMLInputElement | HTMLTextAreaElement} Field */

const PAUSE_MS = 150; // after the last key
const QUERY_MAX = 60; // characters of the longest name
const MARKED_WORD = /(?<![\p{L}\p{N}_/])(?:@[\p{L}\p{M}\p{N}_.]{1,30}|#[\p{L}\p{M}\p{N}_]{1,60})$/u;
const LAST_NAME = /(?:@[^,;\n@]*(?:@[^,;\s]*)?|[^,;\n@]*)$/; // of a list, up to the cursor
const PREFILLED = /^@[\w.]+(?:, @[\w.]+)*$/;

/** @type {WeakSet<Field>} */
const completed = new WeakSet();
let listCount = 0;

document.head.append(h("link", { rel: "stylesheet", href: new URL("./people_picker.css", import.meta.url).href }));

/** @param {User} user */
const nameOf = (user) => user.display_name || user.username;

/** @param {User} user */
const portrait = (user) => [
  avatar(user, "small"),
  h("span", { class: "names" }, h("strong", { dir: "auto" }, nameOf(user)), h("span", { class: "handle" }, `@${user.username}`)),
];

/** @param {Field} field */
const beforeCursor = (field) => field.value.slice(0, field.selectionStart ?? undefined);

/**
 * Replace the characters before the cursor.
 * @param {Field} field
 * @param {number} length
 * @param {string} text
 */
function replaceTyped(field, length, text) {
  const end = beforeCursor(field).length;
  field.setRangeText(text, end - length, end, "end");
  field.dispatchEvent(new Event("input", { bubbles: true }));
}

/**
 * Put the list below its field, or above it if the keyboard or the tab bar leaves more room there.
 * @param {HTMLElement} list
 * @param {Field} field
 */
function place(list, field) {
  const { top, bottom, left, width } = field.getBoundingClientRect();
  const [start, height] = [visualViewport?.offsetTop ?? 0, visualViewport?.height ?? innerHeight];
  const [above, below] = [top - start, start + height - bottom];
  const rises = below < list.scrollHeight && above > below;
  Object.assign(list.style, { left: `${left}px`, width: `${width}px`, maxHeight: `${rises ? above : below}px` });
  list.style.top = `${rises ? top - list.offsetHeight : bottom}px`;
}

/**
 * Offer options for what is being typed in a field.
 * @param {Field} field
 * @param {() => string} typed the text to search for, which may begin with "@" or "#"
 * @param {(found: Suggestions, text: string) => Option[]} optionsOf
 * @param {(text: string) => void} [report] gets a text if nothing is offered, and "" when typing goes on
 */
function offer(field, typed, optionsOf, report = () => {}) {
  const id = `completions-${++listCount}`;
  const list = h("ul", { class: "completions", id, role: "listbox", "aria-label": t("picker_suggestions"), hidden: true });
  // Below a field for people, the list takes room and stays, so that it neither covers nor moves the form's button.
  const floats = !field.closest("people-picker");
  let [timer, active] = [0, 0];
  /** @param {number} at */
  const select = (at) => {
    active = at;
    [...list.children].forEach((option, number) => option.setAttribute("aria-selected", String(number === at)));
    if (list.hidden) field.removeAttribute("aria-activedescendant");
    else field.setAttribute("aria-activedescendant", list.children[at].id);
  };
  const follow = () => {
    if (list.hidden || !list.isConnected) return;
    place(list, field);
    requestAnimationFrame(follow); // Scrolling, the keyboard and a growing text all move the field.
  };
  /** @param {Option[]} options */
  const show = (options) => {
    list.replaceChildren(...options.map(({ shown, choose }, at) => h("li", { id: `${id}-${at}`, role: "option", onclick: choose }, shown)));
    list.hidden = !options.length;
    select(0);
    if (floats) follow();
    else list.scrollIntoView({ block: "nearest" });
  };
  /** @param {string} text */
  const search = async (text) => {
    const query = encodeURIComponent(text.replace(/^[@#]/, "").slice(0, QUERY_MAX));
    const found = await call("GET", `/v1/search/suggestions?q=${query}`).catch(() => null); // Typing goes on without.
    if (text !== typed() || document.activeElement !== field) return;
    show(found ? optionsOf(found, text) : []);
    if (list.hidden) report(t(found ? "picker_nobody" : "load_failed"));
  };
  const changed = () => {
    clearTimeout(timer);
    show([]);
    report("");
    const text = typed();
    if (text.replace(/^[@#]/, "")) timer = window.setTimeout(search, PAUSE_MS, text);
  };
  /** @param {Event} event */
  const press = (event) => {
    const { key, isComposing } = /** @type {KeyboardEvent} */ (event);
    if (list.hidden || isComposing) return;
    const count = list.children.length;
    if (key === "ArrowDown" || key === "ArrowUp") select((active + (key === "ArrowUp" ? count - 1 : 1)) % count);
    else if (key === "Enter" || key === "Tab") list.children[active].click();
    else if (key === "Escape") show([]);
    else return;
    event.preventDefault();
    event.stopImmediatePropagation(); // Enter would also send a message.
  };
  field.setAttribute("aria-autocomplete", "list");
  field.setAttribute("aria-controls", id);
  field.after(list);
  list.addEventListener("mousedown", (/** @type {Event} */ event) => event.preventDefault()); // The field keeps the focus.
  for (const name of floats ? ["blur", "click"] : []) field.addEventListener(name, () => show([]));
  field.addEventListener("input", changed);
  field.addEventListener("keydown", press, { capture: true });
  if (document.activeElement === field) changed(); // The text may be older than this script.
}

/**
 * Offer people after "@" and hashtags after "#" in a text.
 * @param {Field} field
 */
export function complete(field) {
  if (completed.has(field)) return;
  completed.add(field);
  const typed = () => MARKED_WORD.exec(beforeCursor(field))?.[0] ?? "";
  const insert = (/** @type {string} */ name) => () => replaceTyped(field, typed().length, `${name} `);
  offer(field, typed, ({ people, tags }, word) =>
    word[0] === "@"
      ? people.map((user) => ({ shown: portrait(user), choose: insert(`@${user.username}`) }))
      : tags.map(({ name, post_count: count }) => ({ shown: [`#${name} `, h("span", { class: "hint" }, count)], choose: insert(`#${name}`) })),
  );
}

/**
 * A field for people (`people_field` in components.html); a text area takes several. Its form sends the usernames of
 * the chosen people, and after them what was only typed. A listener that cancels the event "picked" takes the person.
 */
class PeoplePicker extends HTMLElement {
  /** @type {User[]} */
  chosen = [];
  chips = h("ul", { class: "picked" });

  get field() {
    return /** @type {Field} */ (this.querySelector("input, textarea"));
  }

  connectedCallback() {
    const { field } = this;
    const status = h("p", { class: "hint", role: "status" });
    const typed = () => LAST_NAME.exec(beforeCursor(field))?.[0].trimStart() ?? "";
    /** @param {User} user */
    const option = (user) => ({
      shown: portrait(user),
      choose: () => {
        field.focus();
        replaceTyped(field, typed().length, "");
        this.pick(user);
      },
    });
    this.isRequired = field.required;
    field.before(this.chips);
    field.after(status);
    offer(field, typed, ({ people }) => people.map(option), (text) => (status.textContent = text));
    // Typing another name in a field for one person replaces the choice.
    field.addEventListener("input", () => field.type !== "textarea" && field.value && this.draw([]));
    field.form?.addEventListener("formdata", ({ formData }) => field.name && formData.set(field.name, this.value));
    field.form?.addEventListener("reset", () => this.draw([]));
    this.value = field.value;
  }

  get value() {
    return [...this.chosen.map(({ username }) => `@${username}`), this.field.value].filter(Boolean).join(", ");
  }

  set value(names) {
    this.draw([]);
    this.field.value = names;
    if (PREFILLED.test(names) && this.field.type === "textarea") this.showFaces(names);
  }

  /** @param {string} names */
  async showFaces(names) {
    const find = (/** @type {string} */ name) => call("GET", `/v1/users/by-name/${name.slice(1)}`);
    const users = await Promise.all(names.split(", ").map(find)).catch(() => null); // The names stay text then.
    if (!users || this.field.value !== names) return;
    this.field.value = "";
    this.draw([...users, ...this.chosen]);
  }

  /** @param {User} user */
  pick(user) {
    if (!this.dispatchEvent(new CustomEvent("picked", { detail: user, cancelable: true }))) return;
    if (this.dataset.opens) location.assign(href(this.dataset.opens.replace("*", encodeURIComponent(user.username))));
    else this.draw(this.field.type === "textarea" ? [...this.chosen.filter(({ id }) => id !== user.id), user] : [user]);
    this.dispatchEvent(new Event("change", { bubbles: true }));
  }

  /** @param {User[]} chosen */
  draw(chosen) {
    /** @param {User} user */
    const chip = (user) => {
      const onclick = () => {
        this.draw(chosen.filter((other) => other !== user));
        this.field.focus();
        this.dispatchEvent(new Event("change", { bubbles: true }));
      };
      return h("li", {}, portrait(user), h("button", { type: "button", "aria-label": `${t("remove")} ${nameOf(user)}`, onclick }, icon("close")));
    };
    this.chosen = chosen;
    this.chips.replaceChildren(...chosen.map(chip));
    this.field.required = Boolean(this.isRequired) && !chosen.length;
  }
}

component("people-picker", PeoplePicker);

/**
 * Make a picker for a dialog.
 * @param {string} id
 * @param {string} label
 * @param {{many?: boolean}} [options]
 * @returns {PeoplePicker}
 */
export function peoplePicker(id, label, { many = false } = {}) {
  const traits = { id, name: id, required: many, autofocus: true, autocomplete: "off", autocapitalize: "none", spellcheck: "false", dir: "auto" };
  return h("people-picker", {}, h("label", { for: id }, label), many ? h("textarea", { ...traits, rows: 1 }) : h("input", traits));
}
