// @ts-check
// The comments next to an album's viewer. They come from the photo's page, so the server decides who may write, and in
// which album. Each post has its own element, so a draft or a late response cannot reach another photo.

import { announce, ask } from "./announce.js";
import { attempt, call } from "./api.js";
import "./comments.js";
import { component, h, icon } from "./dom.js";
import { commentView } from "./post_view.js";
import { Unsure, problemText } from "./problems.js";
import { loadPage } from "./steps.js";
import { tellTimes } from "./times.js";
import { t } from "./words.js";

/** @typedef {{post_id: string, position: number, comment_count: number}} Photo */

const PostComments = /** @type {any} */ (customElements.get("post-comments"));
/** @type {Map<string, any>} The elements of posts, which are kept while they have text that is not saved. */
const sections = new Map();

export const styled = new Promise((resolve) => {
  const href = new URL("album_comments.css", import.meta.url).href;
  document.head.append(h("link", { rel: "stylesheet", href, onload: resolve, onerror: resolve }));
});

class AlbumComments extends PostComments {
  connectedCallback() {
    if (this.list) return; // It returns with its draft.
    super.connectedCallback();
    this.list.addEventListener("click", (/** @type {MouseEvent} */ event) => {
      const link = /** @type {Element} */ (event.target).closest("a");
      const isReport = link?.matches('.meta [href*="/report?"]');
      if (!link || !(isReport || link.matches(".reply > .link")) || event.ctrlKey || event.metaKey) return;
      event.preventDefault();
      if (link.ariaBusy) return;
      link.ariaBusy = "true";
      (isReport ? report(link) : this.loadReplies(link))
        .catch((error) => announce(problemText(error), { wrong: true }))
        .finally(() => (link.ariaBusy = null));
    });
  }

  get hasDraft() {
    return Boolean(this.field?.value || this.sent);
  }

  /** @param {number} by */
  count(by) {
    this.photo.comment_count = Math.max(0, this.photo.comment_count + by);
    this.querySelector(".empty-line").hidden = this.photo.comment_count > 0;
    const detail = { post: this.dataset.post, state: { comment_count: this.photo.comment_count } };
    dispatchEvent(new CustomEvent("heliograph-comments", { detail }));
  }

  /** @param {Error} error */
  fail(error) {
    super.fail(error);
    const failed = error instanceof Unsure ? "" : `${t("albums_comment_failed", this.photo)} `;
    if (!this.isConnected) announce(failed + problemText(error), { wrong: true });
  }

  /** @param {HTMLAnchorElement} link */
  async loadReplies(link) {
    const row = /** @type {HTMLElement} */ (link.parentElement);
    const query = link.dataset.cursor ? `?cursor=${encodeURIComponent(link.dataset.cursor)}` : "";
    const page = await call("GET", `/v1/posts/${this.dataset.post}/comments/${link.pathname.split("/").at(-1)}/replies${query}`);
    for (const reply of page.comments) row.before(this.querySelector(`#comment-${reply.id}`) ?? commentView(reply, this.dataset.author));
    tellTimes(this.list);
    link.dataset.cursor = page.next_cursor;
    if (page.next_cursor) return;
    this.closest(".album-comments")?.focus();
    row.remove();
  }
}

component("album-comments", AlbumComments);

/**
 * Show the form of the linked page as a dialog.
 * @param {HTMLAnchorElement} link
 */
async function report(link) {
  const main = (await loadPage(link.href))?.querySelector("main:has([name=category])");
  if (!main) return void announce(t("load_failed"), { wrong: true });
  const [title, detail, confirm] = ["h1", ".lead", "form button"].map((part) => main.querySelector(part).textContent);
  const fields = [...main.querySelectorAll("form > :is(fieldset, label, textarea)")];
  const act = () => {
    const { category, text, forward } = Object.fromEntries(new FormData(fields[0].form));
    const body = { kind: "comment", id: new URL(link.href).searchParams.get("comment"), category, text, forward: Boolean(forward) };
    return call("POST", "/v1/reports", { body, key: attempt() });
  };
  if (await ask(/** @type {any} */ ({ title, detail, confirm, fields, act, kept: link.href }))) announce(t("albums_reported"));
}

/**
 * Resolves with the comments on a photo's page, or with null.
 * @param {Photo} photo
 * @param {string} url
 */
async function loadSection(photo, url) {
  const page = await loadPage(url);
  const source = page?.querySelector("post-comments");
  if (!source) return null;
  const section = h("album-comments", { class: "comments" }, ...source.children);
  Object.assign(section.dataset, source.dataset);
  section.photo = { ...photo, comment_count: Number(page.querySelector(".talk .count")?.textContent ?? photo.comment_count) };
  const field = section.querySelector("#say"); // The page behind the viewer may have this id, too.
  if (field) field.id = section.querySelector("[for=say]").htmlFor = "album-say";
  return section;
}

export class CommentPanel {
  content = h("div", {});
  requests = 0;

  /** @param {() => void} close */
  constructor(close) {
    const button = h("button", { type: "button", "aria-label": t("albums_comments_hide"), onclick: close }, icon("close"));
    this.element = h("section", { class: "album-comments", "aria-label": t("comments_title"), tabindex: -1 }, button, this.content);
    // Of the viewer's keys, only the arrows work here, and not in a field.
    this.element.addEventListener("keydown", (/** @type {KeyboardEvent} */ event) => {
      if (event.target instanceof HTMLTextAreaElement || !event.key.startsWith("Arrow")) event.stopPropagation();
    });
  }

  /**
   * @param {Photo} photo
   * @param {string} url The address of the photo's page.
   */
  async show(photo, url) {
    const request = (this.requests += 1);
    for (const [post, section] of sections) if (!section.hasDraft) sections.delete(post);
    if (this.content.contains(document.activeElement)) this.element.focus();
    this.content.replaceChildren();
    const section = sections.get(photo.post_id) ?? (await loadSection(photo, url));
    if (request !== this.requests || !this.element.isConnected) return;
    if (section) {
      sections.set(photo.post_id, section);
      this.content.append(section);
      if (section.field) section.count(0);
    } else {
      const retry = h("button", { class: "link", type: "button", onclick: () => this.show(photo, url) }, t("retry"));
      this.content.append(h("p", { class: "wrong", role: "alert" }, t("load_failed"), " ", retry));
    }
  }
}
