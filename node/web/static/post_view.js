// Posts, tiles, people, notifications and comments as elements, like templates/macros.html. A test compares the two.

import { href } from "./addresses.js";
import { avatar, h, icon, me } from "./dom.js";
import { linked } from "./mentions.js";
import { albumText, lengthText, ratio, shot, tilePicture } from "./pictures.js";
import { agoView } from "./times.js";
import { t } from "./words.js";

// People on other servers go by their handle, so that they cannot pass for members.
const nameOf = (user) => (!user.username.includes("@") && user.display_name) || user.username;

function who(user, more = "", id = null) {
  return h(
    "a",
    { class: "who", id, href: href(`/@${user.username}`) },
    avatar(user),
    h("span", { class: "names" }, h("strong", { dir: "auto" }, user.display_name || user.username), h("span", { class: "handle" }, `@${user.username}${more}`)),
  );
}

function actions(post) {
  return h(
    "div",
    { class: "actions" },
    h(
      "button",
      { class: "like", type: "button", tabindex: 0, "aria-pressed": String(post.liked_by_me), "aria-label": t("like") },
      icon("heart"),
    ),
    h(
      "a",
      { class: "likers", href: href(`/p/${post.id}/likes`), "aria-label": t("likes", { count: post.like_count }) },
      h("span", { class: "count" }, post.like_count),
    ),
    h(
      "a",
      { class: "talk", href: href(`/p/${post.id}#comments`), "aria-label": t("comments", { count: post.comment_count }) },
      icon("speech"),
      h("span", { class: "count" }, post.comment_count),
    ),
    post.photo_url ? h("button", { class: "expand", type: "button", "aria-label": t("expand") }, icon("expand")) : null,
    h("button", { class: "share", type: "button", "aria-label": t("share") }, icon("share")),
    post.published_at ? h("a", { class: "save", href: href(`/p/${post.id}/save`), "aria-label": t("save_post") }, icon("bookmark")) : null,
  );
}

function reasonView({ user, hashtag }) {
  if (user) return h("p", { class: "location reposted" }, icon("repost"), h("a", { href: href(`/@${user.username}`), dir: "auto" }, t("reposted_by", { name: nameOf(user) })));
  return h("p", { class: "location" }, h("a", { class: "mention", href: href(`/tags/${encodeURIComponent(hashtag)}`), dir: "auto" }, `#${hashtag}`), ` · ${t("reason_tag")}`);
}

function firstComment({ post_id, user, text }) {
  const said = [h("strong", { dir: "auto" }, nameOf(user)), " ", h("span", { dir: "auto" }, [...text].slice(0, 200).join(""))];
  return h("p", { class: "location first-comment" }, h("a", { href: href(`/p/${post_id}#comments`) }, said));
}

export function postView(post) {
  const when = post.published_at ?? post.created_at;
  const album = post.media.length > 1;
  const films = post.media.filter(({ video }) => video).length;
  const state = post.upload_status === "complete" ? post.hidden : post.upload_status;
  return h(
    "photo-post",
    {
      class: post.sensitive ? "post sensitive" : "post", id: `post-${post.id}`, role: "article", "aria-labelledby": `who-${post.id}`, tabindex: -1,
      "data-post": post.id, "data-author": post.user.id, "data-liked": String(post.liked_by_me), "data-likes": post.like_count,
    },
    h(
      "header",
      { class: "post-head" },
      who(post.user, "", `who-${post.id}`),
      h("a", { class: "when", href: href(`/p/${post.id}`) }, agoView(when)),
    ),
    post.sensitive ? h("label", { class: "cover" }, h("input", { type: "checkbox" }), ` ${t("sensitive")}`) : null,
    h(
      "div",
      {
        class: album ? "frame album" : "frame", tabindex: album ? 0 : null, role: album ? "group" : null,
        "aria-label": album ? t(albumText(films, post.media.length), { count: post.media.length }) : null,
      },
      post.media.map((medium) => shot(medium, t(medium.video ? "film_of" : "photo_of", { name: nameOf(post.user), count: 1 }))),
    ),
    actions(post),
    post.reason ? reasonView(post.reason) : null,
    post.location ? h("p", { class: "location", dir: "auto" }, h("a", { href: href(`/places/${encodeURIComponent(post.location.replaceAll("/", " "))}`) }, post.location)) : null,
    post.caption ? h("p", { class: "caption", dir: "auto" }, linked(post.caption, post.hashtags, post.unlinked_mentions)) : null,
    post.first_comments?.map(firstComment),
    post.audience && post.audience !== "everyone" ? h("p", { class: "state" }, `${t("audience")}: ${t(`audience_${post.audience}`)}`) : null,
    state ? h("p", { class: `state ${state}`, role: "status" }, t(`state_${state}`), post.failure ? ` ${t("photo_unusable")}` : null) : null,
  );
}

export function tileView(post) {
  const [medium] = post.media;
  if (medium?.video) import("./tile_previews.js");
  const label = medium?.alt || [...post.caption].slice(0, 80).join("") || t(medium?.video ? "film_of" : "photo_of", { name: nameOf(post.user), count: 1 });
  const shown = medium?.video ? lengthText(medium.video.duration_s) : medium && !medium.urls && t(`state_${post.upload_status}`);
  return h(
    "a",
    {
      class: `tile ${post.upload_status}${post.sensitive ? " sensitive" : ""}`, href: href(`/p/${post.id}`), "data-post": post.id, "data-preview": medium?.video?.preview,
      "aria-label": shown ? `${label}, ${shown}` : label, "data-ratio": ratio(medium),
    },
    medium ? tilePicture(medium) : null,
    medium && !medium.urls ? h("span", { class: "state" }, t(`state_${post.upload_status}`)) : null,
    post.media.length > 1 ? h("span", { class: "mark" }, icon("album")) : null,
    post.media.length === 1 && medium.video ? h("span", { class: "mark" }, lengthText(medium.video.duration_s), icon("play")) : null,
  );
}

export function followButton(user) {
  if (!me.id || me.id === user.id) return null;
  const state = user.followed_by_me ? "following" : user.requested_by_me ? "requested" : "none";
  const says = t(state === "none" ? "follow" : state);
  return h(
    "follow-button",
    { "data-user": user.id, "data-name": user.username, "data-private": String(user.private), "data-state": state },
    h("button", { type: "button", class: state === "none" ? "button" : "button quiet", "aria-label": `${says} @${user.username}` }, says),
  );
}

function personButtons(user, kind) {
  const button = (act, look) => h("button", { type: "button", class: look, "data-act": act, "aria-label": `${t(act)} @${user.username}` }, t(act));
  if (kind === "requests") {
    return h(
      "span",
      { class: "choice" },
      button("accept", "button"),
      button("reject", "button quiet"),
    );
  }
  if (kind === "blocks") return button("unblock", "button quiet");
  if (kind !== "followers") return followButton(user);
  return h("span", { class: "choice" }, followButton(user), button("remove", "link"));
}

export function personView(user, kind) {
  const more = user.follows_me ? ` · ${t("follows_you")}` : "";
  return h("li", { class: "person", "data-user": user.id }, who(user, more), personButtons(user, kind));
}

export function notificationView({ id, type, user, post_id, page, thumbnail_url, text, created_at, removed, others, unread, impersonal, award }) {
  const parts = t(`did_${type}${award ? `_${award}` : ""}${others ? "_more" : ""}`, { name: "{name}", count: others }).split("{name}");
  const image = thumbnail_url && h("img", { src: thumbnail_url, alt: "", width: 150, height: 150, loading: "lazy", decoding: "async" });
  return h(
    "li",
    { class: unread ? "happened unread" : "happened", "data-notification": id, "data-post": post_id },
    impersonal
      ? h("span", { class: "avatar" }, icon("bell"))
      : h("a", { href: href(`/@${user.username}`), tabindex: -1, "aria-hidden": "true" }, avatar(user)),
    h(
      "div",
      { class: "said" },
      h(
        "p",
        { id: `did-${id}` },
        parts.flatMap((part, place) => [
          place > 0 && h("a", { class: "by", href: href(`/@${user.username}`), dir: "auto" }, nameOf(user)),
          part && page ? h("a", { class: "by", href: href(page) }, part) : part,
        ]),
        text && [" ", h("span", { class: "text", dir: "auto" }, text)],
      ),
      removed && h("p", { class: "text hint", dir: "auto" }, `“${removed}”`),
      h("p", { class: "meta" }, agoView(created_at), type === "removal" && h("a", { class: "link", href: href(page) }, t("appeal"))),
    ),
    post_id && h("a", { class: "thumb", href: href(`/p/${post_id}${text ? "#comments" : ""}`), "aria-labelledby": `did-${id}` }, image),
  );
}

/** A photo or video in a message or a comment. */
export function sentPhoto({ small_url, large_url, video_url, sensitive, alt, width, height }) {
  if (!small_url) return null;
  const shown = video_url
    ? h("video", { class: "sent-photo", src: video_url, poster: large_url, "aria-label": alt, preload: "none", controls: true, playsinline: true })
    : h("a", { class: "sent-photo", href: large_url }, h("img", { src: small_url, alt: alt || t("sent_photo"), width, height, loading: "lazy", decoding: "async" }));
  return sensitive ? h("details", {}, h("summary", {}, t("sensitive")), shown) : shown;
}

/** A comment with its first replies, as rows of one list. */
export function threadView({ comment, replies, has_more_replies: more }, author) {
  const rest = more && h("a", { class: "link", href: href(`/p/${comment.post_id}/comments/${comment.id}`) }, t("replies_more"));
  return [...[comment, ...replies].map((one) => commentView(one, author)), ...(rest ? [h("li", { class: "reply" }, rest)] : [])];
}

export function commentView(comment, author) {
  const mine = me.id && (me.id === comment.user.id || me.id === author || comment.in_my_album);
  const acts = me.id && comment.id !== "0";
  return h(
    "li",
    {
      class: comment.reply_to ? "comment reply" : "comment", id: `comment-${comment.id}`, "data-comment": comment.id,
      "data-first": comment.reply_to ?? comment.id,
    },
    h("a", { href: href(`/@${comment.user.username}`), tabindex: -1, "aria-hidden": "true" }, avatar(comment.user, "small")),
    h(
      "div",
      { class: "said" },
      h(
        "p",
        {},
        h("a", { class: "by", href: href(`/@${comment.user.username}`), dir: "auto" }, nameOf(comment.user)),
        " ",
        h("span", { class: "text", dir: "auto" }, linked(comment.text, [], comment.unlinked_mentions)),
      ),
      comment.photos?.map(sentPhoto),
      h(
        "p",
        { class: "meta" },
        agoView(comment.created_at),
        comment.audience ? h("span", {}, t(`comment_for_${comment.audience}`)) : null,
        comment.edited_at ? h("span", {}, t("comment_edited")) : null,
        h("span", { class: "liked" }, comment.like_count ? t("likes", { count: comment.like_count }) : null),
        acts ? h("button", { type: "button", class: "link", "data-act": "like", "aria-pressed": String(Boolean(comment.liked_by_me)), "aria-label": t("comment_like") }, icon("heart")) : null,
        acts ? h("button", { type: "button", class: "link", "data-act": "reply" }, t("reply")) : null,
        acts && me.id === comment.user.id ? h("button", { type: "button", class: "link", "data-act": "edit" }, t("edit")) : null,
        mine ? h("button", { type: "button", class: "link", "data-act": "delete" }, t("delete")) : null,
        me.moderates && comment.id !== "0" ? h("a", { class: "link", href: href(`/admin/remove/comment/${comment.id}`) }, t("admin_remove_this")) : null,
        me.id && !me.moderates && comment.id !== "0" && me.id !== comment.user.id
          ? h("a", { class: "link", href: href(`/p/${comment.post_id}/report?comment=${comment.id}`) }, t("report"))
          : null,
      ),
    ),
  );
}
