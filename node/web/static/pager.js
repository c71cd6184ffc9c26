// Loads more of a list while the user scrolls: for the feed, grids and lists of people.

import { call } from "./api.js";
import { h } from "./dom.js";
import { t } from "./words.js";

const AHEAD = "1200px"; // distance from the end at which the next page is loaded

/**
 * Loads pages of the list at `path` from `cursor`, while `rest` (an element after the list) is near. `take` gets each page
 * and appends it. `ended` is called once, at the end. `rest` shows progress and errors.
 */
export class Pager {
  constructor({ path, cursor, rest, take, ended = () => {} }) {
    Object.assign(this, { path, cursor, rest, take, ended });
    this.busy = false;
    this.failed = false;
    this.over = new AbortController();
    this.watcher = new IntersectionObserver(
      ([entry]) => {
        this.near = entry.isIntersecting;
        if (this.near && !this.failed && !this.waits) this.more();
      },
      { rootMargin: AHEAD },
    );
    rest.dataset.cursor = cursor; // for opened_list.js
    rest.replaceChildren();
    this.watcher.observe(rest);
    addEventListener("online", () => this.failed && this.more(), { signal: this.over.signal });
  }

  /** Stop, and ignore the running request. */
  stop() {
    this.over.abort();
    this.watcher.disconnect();
  }

  /** Load the next page, with up to `limit` items if given. */
  async more(limit = null) {
    const { signal } = this.over;
    const { cursor } = this;
    if (this.busy || !cursor || signal.aborted) return;
    this.busy = true;
    this.failed = false;
    this.waits = false; // shows a button: after an empty page, the user decides whether to continue
    const focused = this.rest.contains(document.activeElement);
    this.rest.replaceChildren(h("span", { class: "spinner", "aria-hidden": "true" }), h("span", { class: "unseen" }, t("loading")));
    try {
      const separator = this.path.includes("?") ? "&" : "?";
      const most = limit === null ? "" : `&limit=${limit}`;
      const page = await call("GET", `${this.path}${separator}cursor=${encodeURIComponent(cursor)}${most}`, { signal });
      if (signal.aborted) return;
      this.cursor = page.next_cursor;
      this.rest.replaceChildren();
      await this.take(page);
      if (signal.aborted) return;
      this.rest.dataset.cursor = this.cursor ?? "";
      this.waits = this.cursor !== null && !(page.users ?? page.photos ?? page.notifications ?? page.posts).length && !page.cards?.length;
      if (this.waits) this.rest.replaceChildren(h("button", { type: "button", class: "button quiet", onclick: () => this.more() }, t("older")));
    } catch {
      if (signal.aborted) return;
      this.cursor = cursor; // also if the page came but could not be shown
      this.failed = true;
      this.rest.replaceChildren(
        h("p", {}, t("load_failed")),
        h("button", { type: "button", class: "button quiet", onclick: () => this.more() }, t("retry")),
      );
    } finally {
      this.busy = false;
    }
    if (focused) this.keepFocus();
    if (!this.cursor) this.end();
    // A new observation reports at once whether the end is still near, as after a short page.
    else if (!this.failed) this.again();
  }

  again() {
    this.watcher.unobserve(this.rest);
    this.watcher.observe(this.rest);
  }

  /** Keep the focus in the list after its button was removed. */
  keepFocus() {
    this.rest.tabIndex = -1;
    (this.rest.querySelector("button") ?? this.rest).focus({ preventScroll: true });
  }

  end() {
    this.stop();
    this.ended();
  }
}
