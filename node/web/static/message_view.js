// Conversations and messages as elements, like templates/messages.html.

import { href } from "./addresses.js";
import { avatar, h, icon, me } from "./dom.js";
import { linked } from "./mentions.js";
import { sentPhoto } from "./post_view.js";
import { agoView } from "./times.js";
import { t } from "./words.js";

// People on other servers go by their handle, so that they cannot pass for members.
export const nameOf = (user) => (user.username.includes("@") ? user.username : user.display_name || user.username);
export const namesOf = (users) => users.map(nameOf).join(", ");

export function titleOf({ name, members, is_group }) {
  return name || (members.length ? namesOf(members.map(({ user }) => user)) : t(is_group ? "messages_group" : "messages_former_member"));
}

function told({ event, user, about, text }) {
  const somebody = t("messages_somebody");
  return t(`messages_did_${event}`, { name: user ? nameOf(user) : somebody, others: namesOf(about) || somebody, text });
}

function brief(message) {
  if (!message) return "";
  if (message.event) return told(message);
  if (message.deleted) return t("messages_deleted");
  const text = message.text || t(message.photos.length ? "messages_photo" : "messages_attached");
  return message.user?.id === me.id ? `${t("messages_you")} ${text}` : text;
}

export function entryView(talk, open) {
  const face = talk.members.length && !talk.is_group ? avatar(talk.members[0].user) : null;
  const { unread } = talk;
  return h(
    "li",
    { class: unread ? "talk-entry unread" : "talk-entry", "data-talk": talk.id },
    h(
      "a",
      { href: href(`/messages/${talk.id}`), "aria-current": talk.id === open ? "true" : null },
      face ?? h("span", { class: `avatar hue-${Number(BigInt(talk.id) % 6n)}`, "aria-hidden": "true" }, icon("people")),
      h("span", { class: "names" }, h("strong", { dir: "auto" }, titleOf(talk)), h("span", { class: "handle", dir: "auto" }, brief(talk.last_message))),
      h(
        "span",
        { class: "aside" },
        agoView(talk.updated_at),
        unread ? h("b", { class: "number", title: t("messages_unread", { count: unread }) }, unread) : null,
      ),
    ),
  );
}

function attachedView({ kind, id, user, text, thumbnail_url }) {
  if (!user) return h("p", { class: "hint" }, t("messages_attachment_gone"));
  const image = thumbnail_url && h("img", { src: thumbnail_url, alt: "", width: 150, height: 150, loading: "lazy", decoding: "async" });
  const names = h("span", {}, h("strong", { dir: "auto" }, nameOf(user)), " ", h("span", { dir: "auto" }, text));
  return h("a", { class: "attached", href: href(kind === "post" ? `/p/${id}` : `/stories/${id}`) }, image, names);
}

/** A message; `talk` is the id of its conversation, in which names are shown if it is a group. */
export function messageView(message, talk, isGroup) {
  const { id, number, user, text, deleted } = message;
  const marks = { "data-message": id, "data-number": number };
  if (message.event) return h("li", { class: "message event", ...marks }, h("p", { dir: "auto" }, told(message)));
  const own = user?.id === me.id;
  const named = isGroup && !own;
  const face = user && h("a", { href: href(`/@${user.username}`), tabindex: -1, "aria-hidden": "true" }, avatar(user, "small"));
  return h(
    "li",
    { class: own ? "message own" : "message", ...marks },
    named ? (face ?? h("span", { class: "avatar small" })) : null,
    h(
      "div",
      { class: "bubble" },
      named && user
        ? h("a", { class: "by", href: href(`/@${user.username}`), dir: "auto" }, nameOf(user))
        : h("span", { class: "unseen" }, `${user ? nameOf(user) : t("messages_somebody")}:`),
      deleted ? h("p", { class: "hint" }, t("messages_deleted")) : null,
      message.attachment ? attachedView(message.attachment) : null,
      message.photos.map(sentPhoto),
      text ? h("p", { class: "text", dir: "auto" }, linked(text, [], message.unlinked_mentions)) : null,
      h(
        "p",
        { class: "meta" },
        agoView(message.created_at),
        message.edited_at ? h("span", {}, t("comment_edited")) : null,
        message.like_count ? h("span", {}, t("likes", { count: message.like_count })) : null,
        !deleted && id !== "0" ? h("button", { type: "button", class: "link", "data-act": "delete" }, t("delete")) : null,
        !deleted && !own && user ? h("a", { class: "link", href: href(`/messages/${talk}/report?message=${id}`) }, t("report")) : null,
      ),
    ),
  );
}
