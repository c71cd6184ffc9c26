// @ts-check
// Counts the photos that are selected for a download, and selects many at once: all, or a range with Shift.

import { loadMore } from "./albums.js";
import { announce } from "./announce.js";
import { t } from "./words.js";

const form = /** @type {HTMLFormElement} */ (document.querySelector(".album-saving"));
const submit = /** @type {HTMLButtonElement} */ (form.querySelector("button"));
const boxes = () => [...form.querySelectorAll("input")].filter((input) => input.type === "checkbox");
const hasMore = () => document.querySelector(".rest a") !== null;
const isAllSelected = () => !hasMore() && boxes().every((box) => box.checked);
let lastIndex = -1;

function showCount() {
  const count = boxes().filter((box) => box.checked).length;
  form.count.value = t("albums_selected", { count });
  form.all.textContent = t(isAllSelected() ? "albums_select_none" : "albums_select_all");
  submit.disabled = !count;
}

form.all.addEventListener("click", async () => {
  const checked = !isAllSelected();
  submit.disabled = true;
  do {
    for (const box of boxes()) box.checked = checked;
  } while (hasMore() && (await loadMore()));
  if (hasMore()) announce(t("load_failed"), { wrong: true });
  showCount();
});

form.addEventListener("click", (event) => {
  const box = /** @type {Element} */ (event.target).closest("label")?.querySelector("input");
  if (!box) return;
  if (event.target !== box) {
    event.preventDefault(); // Firefox does not pass a click with Shift on to the box.
    box.checked = !box.checked;
  }
  const index = boxes().indexOf(box);
  const from = event.shiftKey && lastIndex >= 0 ? lastIndex : index;
  for (const other of boxes().slice(Math.min(from, index), Math.max(from, index) + 1)) other.checked = box.checked;
  lastIndex = index;
  showCount();
});

addEventListener("pageshow", showCount); // The browser may have restored a selection.
showCount();
