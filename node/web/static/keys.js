// Keyboard shortcuts: j and k move between posts, l likes, n creates a post, ? lists the shortcuts. They can be turned off
// in this list, which the settings page also opens: they get in the way of speech input.

import { href } from "./addresses.js";
import { closeButton, show } from "./announce.js";
import { h } from "./dom.js";
import { t } from "./words.js";

const HELP = [
  ["j", "key_next"], ["k", "key_previous"], ["l", "key_like"], ["n", "key_new"], ["␣ ← → m f c", "key_video"], ["?", "key_help"], ["Esc", "key_close"],
];

// A cookie, like the other preferences of this device, which stay after signing out.
const POSTS = "photo-post, .day-card";
const OFF = "heliograph-keys=off";
const areOff = () => document.cookie.includes(OFF);

function turn({ target }) {
  document.cookie = `${OFF}; Path=${href("/")}; Max-Age=${target.checked ? 0 : 365 * 86400}; SameSite=Lax`;
}

function current() {
  return document.activeElement?.closest?.(POSTS) ?? null;
}

/** The focused post, otherwise the one in the middle of the view. */
function seen(posts) {
  return posts.find((post) => post.getBoundingClientRect().bottom > innerHeight / 3) ?? null;
}

function step(by) {
  const posts = [...document.querySelectorAll(POSTS)];
  if (!posts.length) return;
  const here = posts.indexOf(current());
  // Below the last post there are only comments, so only the previous post can be reached.
  const near = () => seen(posts) ?? (by < 0 ? posts.at(-1) : null);
  const next = here >= 0 ? posts[Math.min(posts.length - 1, Math.max(0, here + by))] : near();
  if (!next) return;
  next.focus({ preventScroll: true });
  next.scrollIntoView({ block: "start" });
}

export function help() {
  const dialog = h(
    "dialog",
    { "aria-labelledby": "keys-title", id: "keys" },
    h("h2", { id: "keys-title" }, t("keys")),
    h("dl", {}, HELP.flatMap(([key, text]) => [h("dt", {}, h("kbd", {}, key)), h("dd", {}, t(text))])),
    h("label", { class: "tick" }, h("input", { type: "checkbox", checked: !areOff(), onchange: turn }), t("keys_on")),
  );
  dialog.append(h("div", { class: "choice" }, closeButton(dialog)));
  show(dialog);
}

/** Open the form for a new post, unless this is that page: reloading it would discard the post. */
function make() {
  if (location.pathname === href("/new")) document.getElementById("files").focus();
  else location.assign(href("/new"));
}

async function like() {
  const post = current() ?? seen([...document.querySelectorAll(POSTS)]);
  await customElements.whenDefined("photo-post");
  post?.button?.click();
}

const KEYS = {
  j: () => step(1),
  k: () => step(-1),
  l: like,
  n: make,
  "?": help,
};

export function listen() {
  document.addEventListener("keydown", (event) => {
    if (event.defaultPrevented || event.repeat || event.ctrlKey || event.metaKey || event.altKey) return;
    if (document.querySelector("dialog[open]") || event.target.closest("input, textarea, select, [contenteditable]")) return;
    const act = KEYS[event.key];
    if (!act || areOff()) return;
    event.preventDefault();
    act();
  });
}
