// Leads to the next or previous page with the arrow keys, or with a swipe over the photo.

import { forward } from "./words.js";

const SWIPE_PX = 50;
const PAGE_WITHIN_MS = 30000;
const step = (by) => document.querySelector(`.step[rel="${by < 0 ? "prev" : "next"}"]`)?.click();

/** Resolves with a page of this site as a document, or with null. */
export function loadPage(url) {
  const request = Object.assign(new XMLHttpRequest(), { responseType: "document", timeout: PAGE_WITHIN_MS });
  request.open("GET", url);
  request.send();
  return new Promise((resolve) => request.addEventListener("loadend", () => resolve(request.status === 200 ? request.response : null)));
}

addEventListener("keydown", (event) => {
  const by = { ArrowLeft: -forward, ArrowRight: forward }[event.key];
  const isInUse = event.defaultPrevented || document.querySelector("dialog[open]") || event.target.closest("input, textarea, select");
  if (by && !(isInUse || event.altKey || event.ctrlKey || event.metaKey || event.shiftKey)) step(by);
});

// In a post with several photos or a video, a swipe has another meaning.
for (const frame of document.querySelectorAll(".frame:not(.album, :has(.film)), .album-photo")) {
  let from = null;
  frame.addEventListener("touchstart", ({ touches }) => (from = touches.length === 1 ? touches[0] : null), { passive: true });
  frame.addEventListener("touchend", ({ changedTouches: [to] }) => {
    if (!from || visualViewport.scale > 1) return;
    const [x, y] = [to.clientX - from.clientX, to.clientY - from.clientY];
    if (Math.abs(x) > Math.max(SWIPE_PX, Math.abs(y))) step(-x * forward);
  });
}
