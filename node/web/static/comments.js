// <post-comments>: the comments of a post.

import { announce, ask } from "./announce.js";
import { call } from "./api.js";
import { component, conceal, h, me } from "./dom.js";
import { Keeper } from "./form_keeper.js";
import { commentView, threadView } from "./post_view.js";
import { Unsure, tellProblem } from "./problems.js";
import { tellTimes } from "./times.js";
import { t } from "./words.js";

const QUOTED_MAX = 200; // characters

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
      if (event.target.closest('[data-act="reply"]')) this.reply(row);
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
    this.keeper = new Keeper(form, `comment ${this.dataset.post} ${this.dataset.album ?? ""}`, {
      creates: true,
      isQuiet: true,
      extra: () => ({ ...(this.to && { to: this.to }), ...(this.sending && { sending: this.sending }) }),
      restore: ({ to, sending }) => this.putBack(sending?.typed, sending?.to ?? to),
      tell: (error) => tellProblem(this.wrong, error),
      arrived: ({ body, result }) => {
        this.keeper.forget();
        this.answer(null);
        this.arrived(result, body.reply_to);
      },
    }).start();
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.say();
    });
    this.field.addEventListener("keydown", (event) => {
      if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) form.requestSubmit();
    });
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

  /** Choose the comment that the next one answers, by its id and the name of its author; null: none. */
  answer(to) {
    this.to = to ?? undefined;
    this.answered.hidden = !to;
    const stop = () => {
      this.answer(null);
      this.keeper.save();
    };
    if (to) this.answered.replaceChildren(t("replying_to", to), " ", h("button", { type: "button", class: "link", onclick: stop }, t("cancel")));
  }

  reply(row) {
    this.answer({ id: row.dataset.comment, name: row.querySelector(".by").textContent });
    this.keeper.save();
    this.field.focus();
  }

  /** Put a new comment on top, or below the one that it answers. */
  place_(view, to) {
    const answered = to && this.querySelector(`#comment-${to}`);
    if (!answered) {
      this.list.prepend(view);
      return;
    }
    const { first } = answered.dataset;
    view.classList.add("reply");
    view.dataset.first = first;
    [...this.list.querySelectorAll(`[data-first="${first}"]`)].at(-1).after(view);
  }

  /** Send the text, after the comment that is under way. */
  async say() {
    if (this.sent && !(await this.sent)) return;
    if (this.sent || !this.field.value.trim()) return;
    this.sent = this.send().finally(() => (this.sent = null));
  }

  /** Resolves with whether the comment has arrived. If an earlier attempt has, that one gets the text. */
  async send() {
    const [typed, { to, keeper }] = [this.field.value, this];
    const text = typed.trim();
    let draft;
    tellProblem(this.wrong, null);
    try {
      const isJoined = Boolean(this.joined) && typed.startsWith(this.joined);
      const earlier = keeper.request && (await keeper.settle(() => !isJoined));
      if (earlier && isJoined) {
        keeper.forget();
        [this.field.value, this.joined] = [typed.slice(this.joined.length), ""];
        this.answer(null);
        this.arrived(earlier.result, earlier.body.reply_to);
        return !this.field.value.trim() || (await this.send());
      }
      const body = to ? { text, reply_to: to.id } : { text, album_id: this.dataset.album };
      let known = earlier?.result;
      if (known && earlier.body.text !== text) known = await keeper.correct(call("PATCH", `/v1/comments/${known.id}`, { body: { text } }));
      const sending = known ?? keeper.send(`/v1/posts/${this.dataset.post}/comments`, body);
      draft = this.showDraft(typed, to);
      const comment = await sending;
      const { value } = this.field; // the next comment
      this.sending = undefined;
      keeper.forget();
      this.field.value = value;
      this.arrived(comment, to?.id, draft);
      if (earlier) this.recount();
      return true;
    } catch (error) {
      if (draft) {
        draft.remove();
        this.count(-1);
        this.putBack(typed, to);
      }
      this.fail(error);
      return false;
    } finally {
      keeper.save();
    }
  }

  /** Show the comment at once, and free the field for the next one. */
  showDraft(typed, to) {
    const user = { id: me.id, username: me.username, display_name: "", avatar_url: null };
    const draft = commentView({ id: "0", user, text: typed.trim(), created_at: new Date().toISOString() }, "");
    draft.classList.add("sending");
    draft.querySelector(".meta button").remove(); // it cannot be deleted before it exists
    this.place_(draft, to?.id);
    this.count(1);
    [this.sending, this.field.value] = [{ typed, to }, this.field.value.replace(typed, "")];
    this.answer(null);
    this.keeper.save();
    return draft;
  }

  /** Put a text back into the field, before what was typed since. */
  putBack(typed, to) {
    this.sending = undefined;
    this.joined = typed && this.field.value ? `${typed}\n` : ""; // If it has arrived, the rest is another comment.
    this.field.value = [typed, this.field.value].filter(Boolean).join("\n");
    this.answer(to ?? this.to);
  }

  arrived(comment, to, draft) {
    const known = this.querySelector(`#comment-${comment.id}`);
    for (const row of [draft, known].filter(Boolean)) {
      row.remove();
      this.count(-1);
    }
    tellProblem(this.wrong, null);
    if (comment.in_review) {
      announce(t("text_in_review"));
      return;
    }
    this.place_(commentView(comment, this.dataset.author), to);
    this.count(1);
    if (!draft) this.recount();
    tellTimes(this);
  }

  /** A comment that the page learns of late may have been counted by a live event. */
  async recount() {
    const count = !this.photo && document.querySelector(`#post-${this.dataset.post} .talk .count`); // not in a viewer
    const post = count && (await call("GET", `/v1/posts/${this.dataset.post}`).catch(() => null));
    if (post) this.count(post.comment_count - Number(count.textContent));
  }

  fail(error) {
    if (this.contains(document.activeElement)) this.field.focus();
    tellProblem(this.wrong, error);
    if (!(error instanceof Unsure)) this.wrong.prepend(`${t("comment_failed")} `);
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
    if (await ask({ title: t("delete_comment"), detail: row.querySelector(".text").textContent.slice(0, QUOTED_MAX), confirm: t("delete"), danger: true, act })) this.drop(row);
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
