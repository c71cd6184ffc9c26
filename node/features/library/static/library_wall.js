// @ts-check
// The tiles of the library. Further pages are added while the user scrolls, and blocks of rows that are far away leave
// the document, so that it stays small.

import { call } from "./api.js";
import { language } from "./words.js";
import { renew } from "./signed.js";
import { loadPage } from "./steps.js";

const NEAR = "1500px"; // within which blocks are in the document, and the next page is loaded
const months = new Intl.DateTimeFormat(language, { month: "long", year: "numeric", timeZone: "UTC" });

/** @param {ParentNode} parent @param {string} selector */
const all = (parent, selector) => /** @type {HTMLElement[]} */ ([...parent.querySelectorAll(selector)]);
/** @param {Element} tile */
export const idOf = (tile) => tile.getAttribute("data-photo") ?? "";
/** @param {string} url */
const onlyTiles = (url) => loadPage(`${url}${url.includes("?") ? "&" : "?"}more`);

export class Wall {
  /** @type {Map<string, HTMLElement>} all tiles that were loaded, in their order */
  tiles = new Map();
  /** @type {Map<string, string>} the address of each tile's page */
  pages = new Map();
  /** @type {Map<Element, HTMLElement[]>} the tiles of the blocks that have left the document */
  parked = new Map();
  /** @type {Set<string>} photos that have changed since their tiles were loaded */
  outdated = new Set();
  /** @type {Promise<boolean> | null} */
  loading = null;

  /** @param {HTMLElement} element @param {string} url of this page @param {(tile: HTMLElement) => void} prepare */
  constructor(element, url, prepare) {
    this.element = element;
    this.prepare = prepare;
    this.more = /** @type {HTMLAnchorElement | null} */ (document.querySelector(".rest a"));
    this.blocks = new IntersectionObserver(
      (entries) => entries.forEach(({ target, isIntersecting }) => (isIntersecting ? this.unpark(target) : this.park(target))),
      { rootMargin: NEAR },
    );
    this.end = new IntersectionObserver((entries) => entries.at(-1)?.isIntersecting && this.loadMore(), { rootMargin: NEAR });
    for (const section of all(element, "section")) this.adopt(section, url);
    if (this.more) this.end.observe(this.more);
    element.addEventListener("error", ({ target }) => target instanceof HTMLImageElement && this.mend(target), true);
  }

  /** @param {HTMLElement} section of one month, with one block @param {string} url */
  adopt(section, url) {
    const month = section.dataset.month ?? "";
    if (!month.endsWith("-00")) all(section, "h2")[0].textContent = months.format(new Date(`${month}-15T00:00Z`));
    for (const tile of all(section, "[data-photo]")) {
      if (this.tiles.has(idOf(tile))) tile.remove(); // its time has changed meanwhile
      else this.register(tile, url);
    }
    this.blocks.observe(all(section, ".grid")[0]);
  }

  /** @param {HTMLElement} tile @param {string} url */
  register(tile, url) {
    this.tiles.set(idOf(tile), tile);
    this.pages.set(idOf(tile), url);
    this.prepare(tile);
  }

  /** Resolves with whether a page was added. If that fails, the link to it stays. */
  loadMore() {
    return (this.loading ??= this.addPage().finally(() => (this.loading = null)));
  }

  async addPage() {
    const { more } = this;
    this.end.disconnect();
    const page = more && (await onlyTiles(more.href));
    if (!more || !page?.querySelector(".library-page")) return false;
    for (const section of all(page, ".library-months section")) {
      const [last, block] = [this.element.lastElementChild, all(section, ".grid")[0]];
      this.adopt(section, more.href);
      if (last && last.getAttribute("data-month") === section.dataset.month) this.goOn(last, block);
      else this.element.append(section);
    }
    const next = page.querySelector(".rest a")?.getAttribute("href");
    if (next) {
      more.href = next;
      this.end.observe(more);
    } else {
      more.remove();
      this.more = null;
    }
    return true;
  }

  /** The last row of a month is not full yet, so it moves into the next block. @param {Element} section @param {Element} block */
  goOn(section, block) {
    const before = /** @type {HTMLElement} */ (section.lastElementChild);
    this.unpark(before);
    const tiles = all(before, "[data-photo]");
    const [focused, top] = [document.activeElement, tiles.at(-1)?.offsetTop];
    block.prepend(...tiles.filter((tile) => tile.offsetTop === top));
    section.append(block);
    if (focused instanceof HTMLElement && block.contains(focused)) focused.focus({ preventScroll: true });
    this.blocks.unobserve(before);
    if (before.firstElementChild) this.blocks.observe(before);
    else before.remove();
  }

  /** @param {Element} block */
  park(block) {
    if (this.parked.has(block) || !block.isConnected || !(block instanceof HTMLElement)) return;
    if (block.contains(document.activeElement)) {
      block.addEventListener("focusout", () => setTimeout(() => this.watchAgain(block)), { once: true });
      return;
    }
    block.style.height = `${block.getBoundingClientRect().height}px`;
    this.parked.set(block, all(block, "[data-photo]"));
    block.replaceChildren();
  }

  /** @param {Element} block */
  watchAgain(block) {
    this.blocks.unobserve(block);
    this.blocks.observe(block);
  }

  /** @param {Element} block */
  unpark(block) {
    const ids = this.parked.get(block)?.map(idOf);
    if (!ids || !(block instanceof HTMLElement)) return;
    this.parked.delete(block);
    block.append(...ids.flatMap((id) => this.tiles.get(id) ?? []));
    block.style.height = "";
    this.refresh();
  }

  /** Return a photo's tile, in the document. @param {string} id */
  reveal(id) {
    for (const [block, tiles] of this.parked) {
      if (!tiles.some((tile) => idOf(tile) === id)) continue;
      this.unpark(block);
      requestAnimationFrame(() => this.watchAgain(block));
    }
    return this.tiles.get(id);
  }

  /** The photo before or after this one, or null. @param {string} id @param {number} by */
  async neighbour(id, by) {
    const find = () => {
      const ids = [...this.tiles.keys()];
      return ids[ids.indexOf(id) + by] ?? null;
    };
    return find() ?? (by > 0 && (await this.loadMore()) ? find() : null);
  }

  /** @param {string[]} ids */
  remove(ids) {
    for (const id of ids) {
      this.tiles.get(id)?.remove();
      this.tiles.delete(id);
    }
    for (const block of all(this.element, ".grid")) {
      const tiles = this.parked.get(block) ?? all(block, "[data-photo]");
      if (tiles.some((tile) => this.tiles.has(idOf(tile)))) continue;
      this.parked.delete(block);
      block.remove();
    }
    for (const section of all(this.element, "section")) if (!section.querySelector(".grid")) section.remove();
  }

  /** Load the outdated tiles in the document again. Those that the filter no longer finds leave. @param {string[]} changed */
  async refresh(changed = []) {
    for (const id of changed) this.outdated.add(id);
    const ids = all(this.element, "[data-photo]").map(idOf).filter((id) => this.outdated.delete(id));
    for (const url of new Set(ids.map((id) => this.pages.get(id) ?? ""))) {
      const page = await onlyTiles(url);
      if (!page?.querySelector(".library-page")) continue;
      const fresh = new Map(all(page, "[data-photo]").map((tile) => [idOf(tile), tile]));
      const own = ids.filter((id) => this.pages.get(id) === url);
      for (const id of own) {
        const [now, before] = [fresh.get(id), this.tiles.get(id)].map((tile) => tile?.querySelector(".album-counts"));
        if (now) before?.replaceWith(now);
      }
      this.remove(own.filter((id) => !fresh.has(id)));
    }
  }

  /** Signatures expire after an hour. @param {HTMLImageElement} image */
  async mend(image) {
    const tile = image.closest("[data-photo]");
    const photo = tile && (await call("GET", `/v1/library/${idOf(tile)}`).catch(() => null));
    if (photo) renew(image, photo);
  }
}
