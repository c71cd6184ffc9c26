// <post-comments>: the comments of a post.

import { STORED } from "./addresses.js";
import { announce, ask } from "./announce.js";
import { attempt, call } from "./api.js";
import { recall, retain } from "./device.js";
import { component, conceal, h, me } from "./dom.js";
import { commentView, threadView } from "./post_view.js";
import { problemLine, tellProblem } from "./problems.js";
import { tellTimes } from "./times.js";
import { t } from "./words.js";

const KNOWN_MS = 24 * 3600 * 1000; // how long the server remembers idempotency keys

const LEAVING_MS = 3000; // in which a page is usually replaced; links to downloads leave it open

// The errors of cancelled requests may arrive before the page is hidden.
let leftAt = 0;
addEventListener("beforeunload", () => (leftAt = Date.now()));

class PostComments extends HTMLElement {
  connectedCallback() {
    this.list = this.querySelector(".said-list");
    this.cursor = this.dataset.cursor;
    this.more = this.querySelector(".more");
    this.more?.addEventListener("click", (event) => {
      event.preventDefault(); // without scripts, it is a link to a page
      this.earlier();
    });
    this.list.addEventListener("click", (event) => {
      const row = event.target.closest(".comment");
      if (event.target.closest('[data-act="delete"]')) this.remove_(row);
      if (event.target.closest('[data-act="reply"]')) this.answer(row);
      if (event.target.closest('[data-act="like"]')) import("./comment_actions.js").then(({ toggleLike }) => toggleLike(row));
      if (event.target.closest('[data-act="edit"]')) this.edit(row);
    });
    const form = this.querySelector(".say");
    if (form) this.listen(form);
    tellTimes(this);
  }

  listen(form) {
    this.field = form.elements.text;
    this.wrong = h("p", { class: "wrong", role: "alert", hidden: true });
    this.answered = h("p", { class: "hint answered", hidden: true });
    form.before(this.answered);
    form.after(this.wrong);
    this.place = `${STORED}comment-${this.dataset.post}-${me.id}`; // in session storage
    const { at = 0, typed = "", unsent = null, sent = [] } = recall(sessionStorage, this.place) ?? {};
    const known = Date.now() - at < KNOWN_MS;
    this.unsent = known ? unsent : null;
    this.field.value ||= typed || (known ? "" : sent.map(([, said]) => [].concat(said)[0]).join("\n"));
    this.sent = new Map(); // key → text and the comment that it answers, until the server has confirmed it
    if (known) for (const [key, said] of sent) this.send(...[said, null].flat().slice(0, 2), key);
    this.field.addEventListener("input", () => this.keep());
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.say();
    });
    this.field.addEventListener("keydown", (event) => {
      if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) form.requestSubmit();
    });
    addEventListener("heliograph-ended", (event) => {
      if (this.field.value.trim() || this.list.querySelector(".sending, .unsent")) event.preventDefault();
    });
  }

  /** Keep comments that the server has not confirmed, even if the page is closed. */
  keep() {
    const typed = this.field.value;
    const kept = { at: Date.now(), typed, unsent: this.unsent, sent: [...this.sent] };
    if (typed || this.sent.size) retain(sessionStorage, this.place, kept);
    else sessionStorage.removeItem(this.place);
  }

  async earlier() {
    if (this.loading) return;
    this.loading = true;
    try {
      const page = await call("GET", `/v1/posts/${this.dataset.post}/threads?cursor=${encodeURIComponent(this.cursor)}`);
      this.cursor = page.next_cursor;
      this.more.hidden = !this.cursor;
      this.list.append(...page.threads.flatMap((thread) => threadView(thread, this.dataset.author)));
      tellTimes(this);
    } catch {
      announce(t("load_failed"), { wrong: true });
    } finally {
      this.loading = false;
    }
  }

  /** Choose the comment that the next one answers; null: none. */
  answer(row) {
    this.to = row?.dataset.comment ?? null;
    this.answered.hidden = !row;
    if (!row) return;
    const stop = h("button", { type: "button", class: "link", onclick: () => this.answer(null) }, t("cancel"));
    this.answered.replaceChildren(t("replying_to", { name: row.querySelector(".by").textContent }), " ", stop);
    this.field.focus();
  }

  /** Put a new comment on top, or below the one that it answers. */
  place_(view, to) {
    const answered = to && document.getElementById(`comment-${to}`);
    if (!answered) {
      this.list.prepend(view);
      return;
    }
    const { first } = answered.dataset;
    view.classList.add("reply");
    view.dataset.first = first;
    [...this.list.querySelectorAll(`[data-first="${first}"]`)].at(-1).after(view);
  }

  /** Show the comment at once. A retry with the same text uses the same key, because only the response may have been lost. */
  say() {
    const text = this.field.value.trim();
    if (!text) return;
    const to = this.to ?? null;
    const key = this.unsent?.text === text && this.unsent.to === to ? this.unsent.key : attempt();
    this.unsent = null;
    this.field.form.reset();
    this.answer(null);
    this.send(text, to, key);
  }

  async send(text, to, key) {
    this.sent.set(key, [text, to]);
    this.keep();
    const user = { id: me.id, username: me.username, display_name: "", avatar_url: null };
    const draft = commentView({ id: "0", user, text, created_at: new Date().toISOString() }, "");
    draft.classList.add("sending");
    draft.querySelector(".meta button").remove(); // it cannot be deleted before it exists
    this.place_(draft, to);
    this.count(1);
    tellProblem(this.wrong, null);
    try {
      const made = await call("POST", `/v1/posts/${this.dataset.post}/comments`, { body: to ? { text, reply_to: to } : { text, album_id: this.dataset.album }, key });
      this.sent.delete(key);
      this.keep();
      if (made.in_review) {
        this.count(-1);
        draft.remove();
        announce(t("text_in_review"));
        return;
      }
      const before = document.getElementById(`comment-${made.id}`);
      if (before) this.count(-1); // it had already arrived
      before?.remove();
      draft.replaceWith(commentView(made, this.dataset.author));
      tellTimes(this);
    } catch (error) {
      this.count(-1);
      this.fail(draft, text, to, key, error);
    }
  }

  /** Put the text back into its field. If something else was typed meanwhile, the comment stays in the list with a retry. */
  fail(draft, text, to, key, error) {
    if (!this.field.value) {
      draft.remove();
      this.unsent = { text, to, key };
      this.answer(to && document.getElementById(`comment-${to}`));
      this.field.value = text;
      this.sent.delete(key);
      if (!document.hidden && Date.now() - leftAt > LEAVING_MS) this.keep(); // leaving the page cancels requests; the next page sends the comment again
      if (this.contains(document.activeElement)) this.field.focus();
      this.wrong.hidden = false;
      this.wrong.replaceChildren(`${t("comment_failed")} `, ...problemLine(error));
    } else {
      const again = () => {
        draft.remove();
        this.send(text, to, key);
      };
      draft.classList.replace("sending", "unsent");
      draft.querySelector(".meta").replaceChildren(
        h("span", { role: "alert" }, `${t("comment_failed")} `, ...problemLine(error)),
        h("button", { type: "button", class: "link", onclick: again }, t("retry")),
      );
    }
    this.querySelector(".empty-line").hidden ||= this.list.children.length > 0;
  }

  async edit(row) {
    const edited = await (await import("./comment_actions.js")).edit(row);
    if (!edited) return;
    if (edited.in_review) {
      this.drop(row);
      announce(t("text_in_review"));
      return;
    }
    const view = commentView(edited, this.dataset.author);
    row.querySelector(".said").replaceWith(view.querySelector(".said"));
    row.querySelector('[data-act="edit"]').focus();
    tellTimes(this);
  }

  async remove_(row) {
    const act = () => call("DELETE", `/v1/comments/${row.dataset.comment}`);
    if (await ask({ title: t("delete_comment"), confirm: t("delete"), danger: true, act })) this.drop(row);
  }

  drop(row) {
    const next = row.nextElementSibling ?? row.previousElementSibling ?? this.querySelector("h2") ?? this;
    next.tabIndex = -1;
    conceal(row, true, next);
    row.remove();
    this.count(-1);
  }

  count(by) {
    const talk = document.querySelector(`#post-${this.dataset.post} .talk`);
    // The page of replies does not show the post.
    if (!talk) return;
    const count = Math.max(0, Number(talk.textContent) + by);
    talk.querySelector(".count").textContent = count;
    talk.setAttribute("aria-label", t("comments", { count }));
    this.querySelector(".empty-line").hidden = count > 0;
  }
}

component("post-comments", PostComments);
