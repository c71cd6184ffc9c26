// Suggests people and hashtags below a text field while their names are typed. Arrow keys select one, Enter or Tab inserts it.

import { call } from "./api.js";
import { avatar, h } from "./dom.js";
import { t } from "./words.js";

const PAUSE_MS = 150; // after the last key
const SHOWN_MAX = 6;
const TYPED = /(?<![\p{L}\p{N}_/])(?:@[A-Za-z0-9_.]{1,30}|#[\p{L}\p{M}\p{N}_]{1,60})$/u;

export function complete(field) {
  const list = h("ul", { class: "completions", id: `${field.id}-completions`, role: "listbox", "aria-label": t("compose_suggestions"), hidden: true });
  const typed = () => TYPED.exec(field.value.slice(0, field.selectionStart))?.[0] ?? "";
  let timer = 0;
  let active = 0;
  const select = (at) => {
    active = at;
    [...list.children].forEach((option, number) => option.setAttribute("aria-selected", number === at));
    if (list.hidden) field.removeAttribute("aria-activedescendant");
    else field.setAttribute("aria-activedescendant", list.children[at].id);
  };
  const insert = (name) => {
    const [end, { length }] = [field.selectionStart, typed()];
    if (length) field.setRangeText(`${name} `, end - length, end, "end");
    field.dispatchEvent(new Event("input", { bubbles: true }));
  };
  const show = (choices) => {
    const option = ([name, ...shown], at) => h("li", { id: `${list.id}-${at}`, role: "option", onclick: () => insert(name) }, shown);
    list.replaceChildren(...choices.slice(0, SHOWN_MAX).map(option));
    list.hidden = !choices.length;
    select(0);
  };
  const search = async (word) => {
    const found = await call("GET", `/v1/search/suggestions?q=${encodeURIComponent(word.slice(1))}`).catch(() => null); // typing goes on without
    if (!found || word !== typed() || document.activeElement !== field) return;
    const hint = (text) => h("span", { class: "hint", dir: "auto" }, text);
    if (word[0] === "@") show(found.people.map((user) => [`@${user.username}`, avatar(user), `@${user.username} `, hint(user.display_name)]));
    else show(found.tags.map(({ name, post_count: count }) => [`#${name}`, `#${name} `, hint(count)]));
  };
  field.setAttribute("aria-autocomplete", "list");
  field.setAttribute("aria-controls", list.id);
  field.after(h("div", { class: "below" }, list));
  list.addEventListener("mousedown", (event) => event.preventDefault()); // the field keeps the focus
  for (const name of ["blur", "click"]) field.addEventListener(name, () => show([]));
  field.addEventListener("input", () => {
    clearTimeout(timer);
    show([]);
    if (typed()) timer = setTimeout(search, PAUSE_MS, typed());
  });
  field.addEventListener("keydown", (event) => {
    if (list.hidden || event.isComposing) return;
    const count = list.children.length;
    const choose = () => list.children[active].click();
    const act = { ArrowDown: () => select((active + 1) % count), ArrowUp: () => select((active + count - 1) % count), Enter: choose, Tab: choose, Escape: () => show([]) }[event.key];
    if (!act) return;
    event.preventDefault();
    act();
  });
}
