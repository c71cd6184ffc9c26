// @ts-check
// Takes over the marking form: it saves each change at once, and moves between entries without loading a page.

import { href } from "./addresses.js";
import { announce } from "./announce.js";
import { STEPS, Sheet, Stage, part, titleOf, verdictOf, write } from "./contest_marks.js";
import { h } from "./dom.js";
import { t } from "./words.js";

/** @typedef {import("./contest_marks.js").Entry} Entry */

const root = part("marking");
const [sheet, stage] = [new Sheet(root, render), new Stage()];
const filter = /** @type {HTMLSelectElement} */ (part("show"));
const markList = /** @type {?HTMLSelectElement} */ (part("mark"));
const comment = /** @type {?HTMLTextAreaElement} */ (part("comment"));
const held = /** @type {?HTMLInputElement} */ (part("held"));
/** The overview's items, by entry. @type {Map<string, HTMLElement>} */
const tiles = new Map();
/** @type {Entry} */
let entry = JSON.parse(root.dataset.entry ?? "");

/** @param {string} text */
const points = (text) => (text ? Number(text) : null);

/** @param {Entry} candidate */
function passesFilter(candidate) {
  const current = sheet.current(candidate);
  return filter.value === "all" || (filter.value === "held" ? current.held : current.mark === null);
}

/** The other entries that pass the filter, from the next one round to the previous one. */
function others() {
  const index = sheet.entries.findIndex(({ id }) => id === entry.id);
  return [...sheet.entries.slice(index + 1), ...sheet.entries.slice(0, Math.max(index, 0))].filter(passesFilter);
}

function render() {
  const [current, around] = [sheet.current(entry), others()];
  stage.show(entry, [around[0], around[1], around.at(-1)]);
  write("entry-title", titleOf(entry));
  write("entry-description", entry.description);
  const { contest, query } = sheet.setup;
  part("report").setAttribute("href", href(`/contests/${contest}/entries/${entry.id}/report${query}`));
  for (const button of root.querySelectorAll("[aria-pressed]")) {
    button.setAttribute("aria-pressed", String(Number(button.getAttribute("value")) === current.mark));
  }
  if (markList) markList.value = String(current.mark ?? "");
  if (held) held.checked = current.held;
  if (comment && comment.value !== current.comment) comment.value = current.comment;
  const total = sheet.entries.length;
  const marked = sheet.entries.filter((other) => sheet.current(other).mark !== null).length;
  if (total) write("progress", t(marked < total ? "contests_marking_progress" : "contests_marking_done", { marked, total }));
  if (part("overview").hasAttribute("open")) sheet.entries.forEach(renderTile);
}

/** @param {Entry} listed */
function renderTile(listed) {
  let tile = tiles.get(listed.id);
  if (!tile) {
    const onclick = () => {
      open(listed);
      part("main").focus();
      scrollTo(0, 0);
    };
    const thumbnail = listed.sensitive
      ? h("span", { class: "marking-cover" })
      : h("img", { loading: "lazy", src: listed.thumbnail_url, alt: "" });
    const button = h("button", { onclick, dir: "auto" }, thumbnail, titleOf(listed), h("strong", {}));
    tile = /** @type {HTMLElement} */ (part("tiles").appendChild(h("li", {}, button)));
    tiles.set(listed.id, tile);
  }
  tile.hidden = !passesFilter(listed);
  tile.querySelector("strong")?.replaceChildren(verdictOf(sheet.current(listed)));
}

/** @param {Entry | undefined} chosen */
function open(chosen) {
  if (!chosen) announce(t("contests_marking_no_others"));
  entry = chosen ?? entry;
  sheet.endTyping();
  render();
  const address = new URL(location.href);
  address.searchParams.delete("go");
  address.searchParams.set("number", String(entry.number));
  address.searchParams.set("show", filter.value);
  history.replaceState(null, "", address);
}

/** @param {number} step */
async function go(step) {
  await loaded;
  open(others().at(step > 0 ? 0 : -1));
}

// The fields may have been used before this script arrived.
const early = { mark: markList ? points(markList.value) : undefined, held: held?.checked, comment: comment?.value };
for (const field of /** @type {const} */ (["mark", "held", "comment"])) {
  const value = early[field];
  if (value !== undefined && value !== entry[field]) sheet.set(entry, field, value);
}
const loaded = sheet.load();
open(entry);

root.addEventListener("submit", (event) => {
  event.preventDefault();
  const { name, value } = /** @type {HTMLButtonElement} */ (event.submitter);
  sheet.endTyping();
  if (name === "mark") sheet.set(entry, "mark", points(value));
  else go(value === "next" ? 1 : -1);
});
markList?.addEventListener("change", () => sheet.set(entry, "mark", points(markList.value)));
held?.addEventListener("change", () => sheet.set(entry, "held", held.checked));
comment?.addEventListener("input", () => sheet.set(entry, "comment", comment.value));
filter.addEventListener("change", () => (passesFilter(entry) ? open(entry) : go(1)));
part("overview").addEventListener("toggle", render);
addEventListener("online", render);
addEventListener("keydown", (event) => {
  const isInField = event.target instanceof Element && event.target.closest("textarea, select, dialog");
  if (isInField || event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.key.startsWith("Arrow") && STEPS[event.key]) go(STEPS[event.key]);
  else if (event.repeat || document.cookie.includes("heliograph-keys=off")) return;
  else if (event.key.toLowerCase() === "h") held?.click();
  else if (!sheet.type(entry, event.key)) return;
  event.preventDefault();
});
