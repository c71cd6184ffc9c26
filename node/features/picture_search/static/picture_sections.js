// @ts-check
// <described-pictures> and <similar-pictures>: the first results of the picture search, below the matches of words or
// below a post. They have their own request, so that the rest of the page never waits for them.

import { href } from "./addresses.js";
import { call, pause } from "./api.js";
import { component } from "./dom.js";
import "./signed.js";

const TYPING_PAUSE_MS = 600; // longer than for words, because each query runs the model
const TURNING_PAUSE_MS = 300; // so that photos which only pass by cause no search
const DESCRIBED_TILES = 12;
const SIMILAR_TILES = 6;

/** @typedef {{ media: { id: string }, post: { id: string, media: { id: string }[] }, album_id: string | null }} Picture */

/**
 * Like `picture_tile` in picture_parts.html.
 * @param {Picture} picture
 * @param {(post: object) => HTMLAnchorElement} tileView
 */
function pictureTile({ media, post, album_id }, tileView) {
  const tile = tileView({ ...post, media: [media, ...post.media.filter(({ id }) => id !== media.id)] });
  if (album_id) tile.href = href(`/albums/${album_id}/${media.id}`);
  else if (media.id !== post.media[0].id) tile.hash = `photo-${media.id}`;
  return tile;
}

class PictureSection extends HTMLElement {
  link = /** @type {HTMLAnchorElement} */ (this.querySelector("h2 a"));
  status = /** @type {HTMLElement} */ (this.querySelector("[role=status]"));
  grid = /** @type {HTMLElement} */ (this.querySelector(".grid"));
  running = new AbortController();

  /**
   * @param {string} state names a text in the data of the status line
   * @param {HTMLElement[]} tiles
   */
  show(state, tiles = []) {
    const text = this.status.dataset[state] ?? "";
    if (text !== this.status.textContent) this.status.textContent = text; // Screen readers would repeat it.
    this.grid.replaceChildren(...tiles);
  }

  /**
   * Show the results at a path of the API, unless `running` is aborted first.
   * @param {string} path
   * @param {number} pauseMs
   */
  async load(path, pauseMs) {
    this.running.abort();
    const { signal } = (this.running = new AbortController());
    try {
      await pause(pauseMs);
      signal.throwIfAborted();
      const [results, { tileView }] = await Promise.all([call("GET", path, { signal }), import("./post_view.js")]);
      signal.throwIfAborted();
      const tiles = results.pictures.map((/** @type {Picture} */ picture) => pictureTile(picture, tileView));
      this.show(results.picture_search === "searched" && !tiles.length ? "empty" : results.picture_search, tiles);
    } catch {
      if (!signal.aborted) this.show("unavailable");
    }
  }
}

class DescribedPictures extends PictureSection {
  text = "";

  connectedCallback() {
    const field = /** @type {HTMLInputElement} */ (document.querySelector("search-page input"));
    field.addEventListener("input", () => this.search(field.value.trim(), TYPING_PAUSE_MS));
    if (!this.hidden || field.value !== field.defaultValue) this.search(field.value.trim(), 0);
  }

  /**
   * @param {string} text
   * @param {number} pauseMs
   */
  search(text, pauseMs) {
    this.hidden = !text;
    if (text === this.text) return;
    this.text = text;
    this.link.search = String(new URLSearchParams({ q: text }));
    this.show("running");
    if (text) this.load(`/v1/search${this.link.search}&kind=pictures&limit=${DESCRIBED_TILES}`, pauseMs);
    else this.running.abort();
  }
}

/** In a post with several photos, it follows the one that is shown. */
class SimilarPictures extends PictureSection {
  connectedCallback() {
    const inView = new IntersectionObserver((entries) => {
      if (!entries.at(-1)?.isIntersecting) return;
      inView.disconnect();
      if (!this.status.textContent) this.show("running"); // Earlier tiles stay, or the page would shrink and jump.
      this.load(`${this.dataset.list}${this.link.search}&limit=${SIMILAR_TILES}`, TURNING_PAUSE_MS);
    });
    const frame = /** @type {HTMLElement} */ (document.querySelector("photo-post .frame"));
    const links = /** @type {NodeListOf<HTMLAnchorElement>} */ (this.querySelectorAll(".tags a"));
    const followFrame = () => {
      const current = links[Math.round(Math.abs(frame.scrollLeft) / frame.clientWidth)];
      for (const link of links) link.setAttribute("aria-current", String(link === current));
      if (!current || current.href === this.link.href) return;
      this.link.href = current.href;
      inView.observe(this);
    };
    frame.addEventListener("scroll", followFrame, { passive: true });
    followFrame();
    inView.observe(this);
  }
}

component("described-pictures", DescribedPictures);
component("similar-pictures", SimilarPictures);
