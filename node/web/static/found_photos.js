// <found-photos>: loads more photos of Explore, each with its author and a button to follow.

import { href } from "./addresses.js";
import { component, h } from "./dom.js";
import "./follow.js";
import { Pager } from "./pager.js";
import { wayBack } from "./way_back.js";
import { t } from "./words.js";

function why({ type, friends, hashtag, period }) {
  if (type === "friends") return t("found_liked", { count: friends });
  if (type === "hashtag") return t("found_hashtag", { name: hashtag });
  return t(`found_${type === "popular" ? period : type}`);
}

/** Like `photo_card` in templates/suggestions.html. */
function cardView({ post, user, reason }, { followButton, tileView }) {
  const tile = tileView(post);
  const name = h("strong", { dir: "auto" }, user.display_name || user.username);
  const author = h("a", { class: "names", href: href(`/@${user.username}`) }, name, h("span", { class: "handle" }, why(reason)));
  return h("li", { "data-ratio": tile.dataset.ratio }, tile, h("div", { class: "person" }, author, followButton(user)));
}

class FoundPhotos extends HTMLElement {
  connectedCallback() {
    const list = this.querySelector("ul");
    const take = async ({ posts }) => {
      const views = await import("./post_view.js"); // not with the page, because its photos come first
      list.append(...posts.map((post) => cardView(post, views)));
    };
    const pager = new Pager({ path: "/v1/explore", cursor: this.dataset.cursor, rest: this.querySelector(".rest"), take });
    wayBack(list, () => pager);
  }
}

component("found-photos", FoundPhotos);
