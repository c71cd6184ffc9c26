// The entry point of all pages. Some pages load further scripts, such as compose.js and settings.js.

import { href, workerAddress } from "./addresses.js";
import { announce } from "./announce.js";
import { pause } from "./api.js";
import { settle } from "./device.js";
import { me } from "./dom.js";
import { keepInSight } from "./in_sight.js";
import * as keys from "./keys.js";
import { flush } from "./likes.js";
import { watch } from "./newcomer.js";
import "./opened_list.js";
import "./times.js";
import { t } from "./words.js";

// Selectors, mostly of custom elements, and the modules that are loaded if the page has such an element.
const TAKES_OVER = {
  "photo-feed": "./photo_feed.js",
  "photo-post": "./photo_post.js",
  "body:not(.albums-page) post-comments": "./comments.js",
  ".post-steps, .problem-page": "./post_steps.js",
  "follow-button": "./follow.js",
  "block-button": "./follow.js",
  "people-picker": "./people_picker.js",
  "photo-grid": "./lists.js",
  "people-list": "./lists.js",
  "notification-list": "./lists.js",
  "body:not(.feed-page) video-player": "./video_player.js",
  "reel-list": "./reels.js",
  ".tile[data-preview]": "./tile_previews.js",
  "passkey-form": "./passkeys.js",
  "new-passkey": "./security.js",
  "print-button": "./security.js",
};
const FIELDS = "form[method]:not([method=get], [data-unkept]) :is(input:not([type=hidden]), select, textarea, [name=attempt])";
const LOOK_MS = 2000;
const page = document.documentElement.dataset; // `kept` is set if the service worker shows a saved copy
const kept = "kept" in page;

function tellOffline() {
  const bar = document.getElementById("offline");
  bar.hidden = (navigator.onLine && !("kept" in page)) || document.body.classList.contains("problem-page");
  bar.textContent = t(!("kept" in page) ? "offline_now" : navigator.onLine ? "kept_bar" : "offline_bar");
}

async function registerWorker() {
  if (!("serviceWorker" in navigator)) return;
  const { active } = await navigator.serviceWorker.register(workerAddress("/sw.js"));
  if (!navigator.serviceWorker.controller) active?.postMessage("claim");
}

keys.listen();
keepInSight((text) => announce(text, { wrong: true }));
tellOffline();
addEventListener("offline", tellOffline);
addEventListener("online", () => {
  tellOffline();
  flush();
});
// An error page reloads itself as soon as the server responds.
async function returnWhenHeard() {
  for (;;) {
    await pause(LOOK_MS);
    if (document.hidden || !navigator.onLine) continue;
    const answer = await fetch(href("/healthz"), { signal: AbortSignal.timeout(2 * LOOK_MS) }).catch(() => null);
    if (answer?.ok) location.reload();
  }
}
if (document.querySelector('.problem-page a[href=""]') && location.pathname !== href("/offline")) returnWhenHeard();
for (const box of document.querySelectorAll("[data-shows]")) {
  const field = document.getElementById(box.dataset.shows);
  box.addEventListener("change", () => (field.type = box.checked ? "text" : "password"));
}
// A menu closes after a click elsewhere, or Escape. It stays open behind a dialog, which returns the focus to it.
addEventListener("click", ({ target }) => {
  for (const menu of document.querySelectorAll(".menu[open]")) menu.open = menu.contains(target) || !!target.closest("dialog");
});
addEventListener("keydown", ({ key }) => key === "Escape" && !document.querySelector("dialog[open]") && document.querySelector(".menu[open] > summary")?.click());
// The server has responded, so the page is not a saved copy any more.
addEventListener("heliograph-heard", () => {
  delete page.kept;
  tellOffline();
});
if (me.id) {
  for (const name of ["focusin", "input"]) {
    addEventListener(name, ({ target }) => target.matches?.("#say, #caption") && import("./people_picker.js").then(({ complete }) => complete(target), () => {})); // Offline, typing goes on without.
  }
  watch();
  if (!kept) settle(me.id).catch((error) => console.warn("not all is forgotten:", error.message)); // a saved copy does not know the current state
  flush();
}
const keepShell = () => registerWorker().catch((error) => console.warn("no service worker:", error.message));
function afterPhotos() {
  keepShell();
  if (!me.id || kept) return;
  if ("PushManager" in window && window.Notification?.permission === "granted") {
    import("./push_renewal.js").then(({ renew }) => renew()).catch((error) => console.warn("no push messages:", error.message));
  }
  if (document.querySelector(".tray")) import("./story_rings.js");
  import("./news.js").then(({ watchNews }) => watchNews());
  if (document.querySelector("photo-post, photo-feed")) import("./live_posts.js");
  if (document.querySelector(".save")) import("./saves.js").then(({ watchSaves }) => watchSaves());
}
// Photos come first; these scripts can wait.
const loaded = new Promise((resolve) => (document.readyState === "complete" ? resolve() : addEventListener("load", resolve)));
loaded.then(afterPhotos);
const loadModules = () => Promise.all(Object.keys(TAKES_OVER).filter((name) => document.querySelector(name)).map((name) => import(TAKES_OVER[name])));
const parsed = new Promise((resolve) => addEventListener("DOMContentLoaded", resolve)); // The page's own scripts have run.
const watchForms = () => import("./plain_forms.js").then((forms) => (forms.watchForms(loadModules), forms));
// A page whose forms are only buttons loads the script that sends them when one is pressed.
async function sendFirst(event) {
  if (event.defaultPrevented || !event.target.matches("[method=post]:not([data-unkept])")) return;
  event.preventDefault();
  if (!navigator.onLine) return announce(t("no_network"), { wrong: true });
  await watchForms().catch((error) => console.warn("a script is missing:", error.message));
  removeEventListener("submit", sendFirst);
  setTimeout(() => event.target.requestSubmit(event.submitter)); // after this event
}
Promise.all([loadModules(), parsed])
  .then(() => (document.querySelector(FIELDS) ? watchForms().then(({ keepForms }) => keepForms()) : addEventListener("submit", sendFirst)))
  .then(() => CSS.supports("field-sizing", "content") || import("./grow.js")) // after drafts have been restored
  .then(() => document.querySelector(".feed-page video-player") && loaded.then(() => import("./video_player.js")))
  .then(() => (page.ready = ""));
