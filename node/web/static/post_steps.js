// Links a post to its neighbours in the list from which it was opened. The page of a deleted post leads on as well.

import { recall, retain } from "./device.js";
import { h, icon } from "./dom.js";
import { OPENED, listIn } from "./opened_list.js";
import { loadPage } from "./steps.js";
import { t } from "./words.js";

const PAGES_MAX = 5; // that are loaded in search of the next post; blocks can leave a page empty
const here = location.pathname;

/** The list of this entry in the history, else that of the page which led here: the list itself, or one of its posts. */
function findList() {
  if (history.state?.list) return history.state.list;
  const [opened, followed] = [localStorage, sessionStorage].map((store) => recall(store, OPENED));
  if (opened?.address === document.referrer) return opened;
  return followed?.paths.some((path) => document.referrer.startsWith(location.origin + path)) ? followed : null;
}

function stepView(path, rel, picture, label) {
  return path ? h("a", { class: "step", rel, href: path, "aria-label": label }, icon(picture)) : h("span", { class: "step" }, icon(picture));
}

function show(list) {
  history.replaceState({ ...history.state, list }, "");
  retain(sessionStorage, OPENED, list);
  const at = list.paths.indexOf(here);
  document.querySelector(".post-steps")?.remove();
  document.getElementById("main").prepend(
    h(
      "div",
      { class: "post-steps" },
      h("a", { href: `${list.address}#resume`, dir: "auto" }, list.title),
      stepView(list.paths[at - 1], "prev", "left", t("key_previous")),
      stepView(list.paths[at + 1], "next", "right", t("key_next")),
    ),
  );
}

async function link() {
  let list = findList();
  if (!list?.paths.includes(here)) return;
  show(list);
  for (let pages = 0; pages < PAGES_MAX && list.more && list.paths.at(-1) === here; pages += 1) {
    const page = await loadPage(list.more);
    if (!page) return;
    const { paths, more } = listIn(page, list.more);
    list = { ...list, more, paths: [...new Set([...list.paths, ...paths])] };
    show(list);
  }
}

addEventListener("pageshow", ({ persisted }) => persisted && link());
link();
