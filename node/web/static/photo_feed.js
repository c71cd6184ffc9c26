// <photo-feed>: loads more posts while scrolling, announces new posts, and restores the position after Back.

import { STORED } from "./addresses.js";
import { announce } from "./announce.js";
import { call } from "./api.js";
import { recall, retain } from "./device.js";
import { component, h, me } from "./dom.js";
import { Pager } from "./pager.js";
import "./photo_post.js";
import { tellTimes } from "./times.js";
import { address, wayBack } from "./way_back.js";
import { t } from "./words.js";

const LOOK_EVERY_MS = 45000; // between checks for new posts, while the page is visible
const KEPT_POSTS_MAX = 300; // saved for the way back; later posts are loaded again
const FRESH_POSTS_MAX = 100; // maximum of a page of the API
const KEPT = `${STORED}feed-${me.id}`; // in session storage

/** Posts and cards as elements. The first ones come with the page, so the scripts that make them are loaded later. */
async function views({ posts, cards }) {
  const { postView } = await import("./post_view.js");
  const elements = posts.map(postView);
  if (cards?.length) await (await import("./album_card.js")).insertCards(elements, cards);
  return elements;
}

// At the first scroll, while the network still works: browsers do not request a script again once it has failed.
const preload = () => views({ posts: [] }).catch(() => {});
if (scrollY) preload();
else addEventListener("scroll", preload, { once: true });

class PhotoFeed extends HTMLElement {
  connectedCallback() {
    this.posts = this.querySelector(".posts");
    this.pill = this.querySelector(".pill");
    this.said = h("p", { class: "unseen", role: "status" }); // the text of the button, for screen readers
    this.prepend(this.said);
    tellTimes(this);
    this.first = this.ids();
    this.pages = []; // the JSON of later pages, for the way back
    this.path = this.dataset.path ?? "/v1/feed?comments=true"; // another one if the feed is ranked, or that of the whole site
    if ("cards" in this.dataset) this.path += `${this.path.includes("?") ? "&" : "?"}cards=true`;
    this.start(this.dataset.cursor);
    this.pill.addEventListener("click", () => this.refresh());
    this.timer = setInterval(this.look, LOOK_EVERY_MS);
    document.addEventListener("visibilitychange", this.look);
    addEventListener("online", this.look);
    addEventListener("pagehide", this.leave);
    wayBack(this.posts, () => this.pager, () => this.putBack()).then((back) => (back || this.isKept) && this.freshen());
  }

  disconnectedCallback() {
    this.pager?.stop();
    clearInterval(this.timer);
    document.removeEventListener("visibilitychange", this.look);
    removeEventListener("online", this.look);
    removeEventListener("pagehide", this.leave);
  }

  ids() {
    return [...this.posts.children].map((post) => post.dataset.post);
  }

  start(cursor) {
    this.pager?.stop();
    this.pager = null;
    if (!cursor) return;
    const rest = this.querySelector(".rest");
    this.pager = new Pager({ path: this.path, cursor, rest, take: (page) => this.append(page), ended: () => this.end() });
  }

  end() {
    this.querySelector(".rest").replaceChildren(h("p", { class: "end" }, t("feed_end")));
  }

  async append(page) {
    const here = new Set(this.ids());
    this.posts.append(...(await views(page)).filter((post) => !here.has(post.dataset.post)));
    this.pages.push(page);
  }

  // --- new posts
  /** Whether the service worker shows a saved copy, because the server did not respond. */
  get isKept() {
    return "kept" in document.documentElement.dataset;
  }

  look = async () => {
    if (document.hidden) return;
    if (this.isKept) {
      await this.freshen();
      return;
    }
    if (!this.pill.hidden || "live" in document.documentElement.dataset) return; // live_posts.js
    try {
      const { posts } = await call("GET", "/v1/feed?limit=1");
      this.tell(posts[0]);
    } catch {
      return; // try again later
    }
  };

  /** Announce new posts if the newest one is newer than all on the page. Posts may also have been deleted. */
  tell(newest) {
    const shown = this.posts.querySelector("photo-post");
    const since = shown?.querySelector(".when time").dateTime ?? "";
    const news = !this.dataset.path && newest !== undefined && !this.ids().includes(newest.id) && newest.published_at > since;
    this.pill.hidden = !news;
    this.said.textContent = news ? t("new_posts") : "";
  }

  async refresh() {
    if (this.pill.hasAttribute("aria-busy")) return;
    this.pill.setAttribute("aria-busy", "true"); // stays until the focus can move on
    const cursor = this.pager?.cursor;
    this.pager?.stop(); // a running request would append to posts that are replaced
    try {
      const page = await call("GET", this.path);
      this.posts.replaceChildren(...(await views(page)));
      this.querySelector(".empty, .empty-feed")?.remove();
      this.first = this.ids();
      this.pages = [];
      this.start(page.next_cursor);
      if (!this.pager) this.end();
      this.tell();
      scrollTo({ top: 0 });
      (this.posts.firstElementChild ?? document.getElementById("main")).focus({ preventScroll: true });
    } catch {
      announce(t("load_failed"), { wrong: true });
      this.start(cursor); // continue with the posts on the page
    } finally {
      this.pill.removeAttribute("aria-busy");
    }
  }

  // --- the way back: saved posts are there at once, even offline
  leave = () => {
    let count = 0;
    // Complete pages, each with its cursor.
    const pages = this.pages.filter((page) => (count += page.posts.length) <= KEPT_POSTS_MAX);
    retain(sessionStorage, KEPT, { address, first: this.first, pages });
  };

  async putBack() {
    const kept = recall(sessionStorage, KEPT);
    if (kept?.address !== address || kept.first.join() !== this.first.join() || !kept.pages.length) return;
    for (const page of kept.pages) await this.append(page);
    this.start(kept.pages.at(-1).next_cursor);
    if (!this.pager) this.end();
  }

  /** Update the restored posts with one request, to show new likes and comments. */
  async freshen() {
    const page = await call("GET", `/v1/feed?limit=${FRESH_POSTS_MAX}`).catch(() => null);
    if (!page) return;
    this.tell(page.posts[0]);
    for (const post of page.posts) document.getElementById(`post-${post.id}`)?.update(post);
    dispatchEvent(new Event("heliograph-heard"));
  }
}

component("photo-feed", PhotoFeed);
