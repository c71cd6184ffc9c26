// @ts-check
// The cards of albums on the later pages of a feed, like templates/album_card.html.

import { href } from "./addresses.js";
import { avatar, h, icon } from "./dom.js";
import { agoView } from "./times.js";
import { t } from "./words.js";

/**
 * @typedef {{ username: string, display_name: string }} User
 * @typedef {{ webp: string, width: number, height: number }} PhotoFile
 * @typedef {{ id: string, post_id: string, user: User, guest: string | null, alt: string, sensitive: boolean,
 *   files: PhotoFile[], is_video: boolean }} Photo
 * @typedef {{ id: string, album_id: string, title: string, owner: User, created_at: string, photos: Photo[],
 *   position: number }} Card
 */

/** @param {User} user */
const nameOf = (user) => user.display_name || user.username;

/** @param {Photo} photo */
const creditOf = ({ user, guest }) => (guest === null ? nameOf(user) : t("albums_guest_credit", { name: guest }).trim());

/**
 * @param {Photo} photo
 * @param {string} album The album's path.
 * @param {boolean} isLarge
 */
function photoView(photo, album, isLarge) {
  const { webp: src, width, height } = photo.files[isLarge ? 2 : 1];
  const alt = photo.alt || t(photo.is_video ? "film_of" : "photo_of", { name: creditOf(photo), count: 1 });
  return h(
    "a",
    { href: href(`${album}/${photo.id}`), "data-post": photo.post_id, class: photo.sensitive && "covered" },
    h("img", { loading: "lazy", src, width, height, alt }),
    photo.is_video && icon("play"),
  );
}

/** @param {Card} card */
function cardView({ id, album_id, title, owner, created_at, photos }) {
  const album = `/albums/${album_id}`;
  const names = h(
    "span",
    { class: "names" },
    h("strong", { dir: "auto" }, title),
    h("span", { class: "handle" }, t("albums_card_new", { name: nameOf(owner) })),
  );
  const credits = [...new Set(photos.map(creditOf))].flatMap((name) => [h("bdi", {}, name), " · "]);
  const pictures = photos.map((photo, number) => photoView(photo, album, !number && photos.length % 2 === 1));
  return h(
    "article",
    { class: "post day-card", "aria-labelledby": `who-${id}`, tabindex: -1, "data-post": id },
    h(
      "header",
      { class: "post-head" },
      h("a", { class: "who", id: `who-${id}`, href: href(album) }, avatar(owner), names),
      h("span", { class: "when" }, agoView(created_at)),
    ),
    h("div", { class: "frame" }, pictures),
    h("p", { class: "caption" }, credits, h("a", { class: "mention", href: href(album) }, t("albums_show"))),
  );
}

async function loadStyles() {
  if (document.querySelector('link[href$="/album_card.css"]')) return;
  const address = new URL("album_card.css", import.meta.url);
  await new Promise((resolve) => {
    document.head.append(h("link", { rel: "stylesheet", href: address, onload: resolve, onerror: resolve }));
  });
}

/**
 * Insert the cards of a page between its posts.
 * @param {HTMLElement[]} posts
 * @param {Card[]} cards
 */
export async function insertCards(posts, cards) {
  await Promise.all([loadStyles(), import(`./words/${document.documentElement.lang}-albums.js`)]);
  cards.forEach((card, number) => posts.splice(card.position + number, 0, cardView(card)));
}
