// @ts-check
// The comments of a post in a dialog over a feed or a reel, which keeps its place and continues to play.

import { href } from "./addresses.js";
import { announce, show } from "./announce.js";
import { call } from "./api.js";
import "./comments.js";
import { h, icon, me } from "./dom.js";
import { threadView } from "./post_view.js";
import { language, t } from "./words.js";

let isOpen = false;

/**
 * Load a style sheet, unless the page has it.
 * @param {string} name
 */
function styled(name) {
  const address = new URL(name, import.meta.url).href;
  if ([...document.styleSheets].some((sheet) => sheet.href === address)) return null;
  return new Promise((onload, onerror) => document.head.append(h("link", { rel: "stylesheet", href: address, onload, onerror })));
}

/**
 * The form for a comment, or the reason why the reader has none.
 * @param {string} id of the post
 * @param {boolean} areOff
 */
function invitation(id, areOff) {
  if (areOff) return h("p", { class: "hint" }, t("comments_are_off"));
  if (!me.id) return h("p", { class: "door-line" }, h("a", { class: "button quiet", href: href(`/sign-in?next=/p/${id}`) }, t("sign_in_to_say")));
  const field = h("textarea", { id: "say", name: "text", rows: 1, maxlength: 2200, dir: "auto", placeholder: t("comment_add"), required: true });
  return h("form", { class: "say", method: "dialog" }, h("label", { class: "unseen", for: "say" }, t("comment_add")), field, h("button", { class: "button" }, t("send")));
}

/**
 * Show the comments of a <photo-post> like its own page, templates/post.html.
 * @param {HTMLElement} post
 */
export async function showComments(post) {
  if (isOpen) return;
  isOpen = true;
  const { post: id = "", author } = post.dataset;
  const loads = [call("GET", `/v1/posts/${id}/threads`), call("GET", `/v1/posts/${id}/switches`), styled("pages.css"), styled("comment_sheet.css"), import(`./words/${language}-form.js`)];
  const [page, switches] = await Promise.all(loads).catch(() => []);
  if (page) {
    /** @type {{threads: Parameters<typeof threadView>[0][], next_cursor: string | null}} */
    const { threads, next_cursor: cursor } = page;
    const dialog = h(
      "dialog",
      { class: "sheet", "aria-labelledby": "comments-title", onclick: (/** @type {Event} */ { target }) => target === dialog && dialog.close() },
      h("button", { type: "button", "aria-label": t("close"), onclick: () => dialog.close() }, icon("close")),
      h(
        "post-comments",
        { class: "comments", "data-post": id, "data-author": author, "data-cursor": cursor ?? "" },
        h("h2", { id: "comments-title", tabindex: -1, autofocus: true }, t("comments_title")),
        invitation(id, switches.comments_off),
        h("ol", { class: "said-list", reversed: true }, threads.flatMap((thread) => threadView(thread, author))),
        h("p", { class: "empty-line", hidden: threads.length > 0 || switches.comments_off }, t("comments_empty")),
        h("a", { class: "link more", href: href(`/p/${id}#comments`), hidden: !cursor }, t("comments_more")),
      ),
    );
    await show(dialog);
  } else announce(t("load_failed"), { wrong: true });
  isOpen = false;
}
