// Likes and edits of a comment in a list. comments.js loads this when it is first needed.
import { announce, ask } from "./announce.js";
import { call } from "./api.js";
import { h, hold, isHeld } from "./dom.js";
import { problemText } from "./problems.js";
import { t } from "./words.js";

export async function toggleLike(row) {
  const button = row.querySelector('[data-act="like"]');
  if (isHeld(button)) return;
  hold(button, true);
  try {
    const state = await call(button.getAttribute("aria-pressed") === "true" ? "DELETE" : "POST", `/v1/comments/${row.dataset.comment}/like`);
    button.setAttribute("aria-pressed", String(state.liked_by_me));
    row.querySelector(".liked").textContent = state.like_count ? t("likes", { count: state.like_count }) : "";
  } catch (error) {
    announce(problemText(error), { wrong: true });
  } finally {
    hold(button, false);
  }
}

/** Resolves with the changed comment, or with null if the dialog was cancelled. */
export async function edit(row) {
  const field = h("textarea", { id: "new-text", name: "text", rows: 4, maxlength: 2200, dir: "auto", required: true }, row.querySelector(".text").textContent);
  let edited = null;
  const act = async (text) => (edited = await call("PATCH", `/v1/comments/${row.dataset.comment}`, { body: { text } }));
  const label = h("label", { class: "unseen", for: field.id }, t("comment_edit"));
  await ask({ title: t("comment_edit"), confirm: t("save"), fields: [label, field], read: () => field.value.trim(), act, kept: `edit ${row.dataset.comment}` });
  return edited;
}
