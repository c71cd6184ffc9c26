// The pages of an album and of its photos: they open the viewer and load more photos.

import { href } from "./addresses.js";
import { ask } from "./announce.js";
import { call } from "./api.js";
import { h } from "./dom.js";
import { loadPage } from "./steps.js";
import { t } from "./words.js";

const album = document.querySelector("[data-slides]").dataset;
const wall = document.querySelector(".album-wall");
const query = album.by ? `?by=${album.by}` : "";
const pageOf = (photo) => href(`${album.at}/${photo}${query}`);
let isOpen = false;

const first = async () => (await loadPage(href(album.at + query)))?.querySelector("[data-photo]")?.dataset.photo;

async function open(photo, plays) {
  if (isOpen) return;
  isOpen = true;
  try {
    const [{ viewAlbum }] = await Promise.all([import("./album_viewer.js"), import(`./words/${document.documentElement.lang}-albums.js`)]);
    const { last, usedComments } = await viewAlbum({ ...album, first, query }, photo, plays);
    if (wall) wall.querySelector(`[data-photo="${last}"]`)?.focus();
    else if (last !== photo || usedComments) location.assign(pageOf(last));
  } catch (error) {
    console.warn("no viewer:", error.message);
    location.assign(pageOf(photo)); // it explains the problem
  } finally {
    isOpen = false;
  }
}

addEventListener("click", (event) => {
  const opener = event.target.closest(".album-wall a:has(img), [data-slideshow], .expand, .album-photo img");
  if (!opener || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
  event.preventDefault();
  event.stopPropagation(); // a post would open its own viewer
  open(opener.dataset.photo ?? album.current ?? wall.firstElementChild.dataset.photo, "slideshow" in opener.dataset);
}, true);

// A caption is written without leaving the album.
document.querySelector("[data-caption]")?.addEventListener("click", async (event) => {
  event.preventDefault();
  const { dataset, textContent: title } = event.currentTarget;
  const field = h("textarea", { name: "caption", rows: 3, dir: "auto", "aria-label": title }, dataset.caption);
  const act = () => call("PATCH", dataset.texts, { body: { caption: field.value, everywhere: "everywhere" in dataset } });
  if (await ask({ title, detail: dataset.detail, confirm: t("save"), fields: [field], act, kept: dataset.texts })) location.reload();
});

// Photos come first; these scripts can wait.
addEventListener("load", () => {
  if (wall && !("guest" in album)) import("./signed.js");
  if (document.querySelector("post-comments")) import("./comments.js");
});

// The wall grows by the photos of the next page. If that fails, the link to it stays.
const more = wall && document.querySelector(".rest a");
const nearEnd = new IntersectionObserver((entries) => entries.at(-1).isIntersecting && loadMore(), { rootMargin: "800px" });
let loading = null;

/** Resolves with whether the next page was added. */
export const loadMore = () => (loading ??= addPage().finally(() => (loading = null)));

async function addPage() {
  nearEnd.disconnect();
  const page = await loadPage(more.href);
  // A node of version 1.1 ignores the filter and the selection.
  const mode = (of) => `${of.querySelector("[data-slides]").dataset.by} ${!of.querySelector(".album-saving")}`;
  if (!page?.querySelector("[data-slides]") || mode(page) !== mode(document)) return false;
  wall.append(...page.querySelectorAll(".album-wall > *"));
  const next = page.querySelector(".rest a");
  if (next) {
    more.href = next.href;
    nearEnd.observe(more);
  } else more.remove();
  return true;
}
if (more) nearEnd.observe(more);
