// Keeps the posts on a page current: new ones are announced, and likes and comments are counted as they come.

import { call } from "./api.js";
import { feedChanged } from "./device.js";
import { listen } from "./events.js";
import { t } from "./words.js";

const feed = document.querySelector("photo-feed");
const postOf = (id) => document.getElementById(`post-${id}`);
const defined = customElements.whenDefined(feed ? "photo-feed" : "photo-post");

/** Listen to events. They wait for the scripts of the elements, which may arrive after this one. */
function handle(name, handler) {
  listen(name, (data) => defined.then(() => handler(data)));
}

function countLikes({ post_id, like_count }) {
  const post = postOf(post_id);
  if (!post?.told) return;
  post.told = [post.told[0], like_count];
  post.foresee();
}

function countComments({ post_id, comment_count }) {
  const talk = postOf(post_id)?.querySelector(".talk");
  if (!talk) return;
  talk.querySelector(".count").textContent = comment_count;
  talk.setAttribute("aria-label", t("comments", { count: comment_count }));
}

let isCurrent = false;

/** Check what has happened between the request for the page and the connection. */
async function catchUp() {
  isCurrent = true;
  const page = await call("GET", "/v1/feed?limit=1").catch(() => null); // the next event will do
  if (page) feed.tell(page.posts[0]);
}

handle("like", countLikes);
handle("comment", ({ comment, comment_count }) => countComments({ post_id: comment.post_id, comment_count }));
handle("counts", (counts) => {
  countLikes(counts);
  countComments(counts);
});
handle("post_removed", feedChanged);
if (feed) {
  handle("post", ({ post_id, published_at }) => feed.tell({ id: post_id, published_at }));
  handle("live", (is) => is && !isCurrent && catchUp());
  handle("reload", catchUp);
}
