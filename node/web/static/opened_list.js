// Records the list from which a post is opened, for post_steps.js. Only the browser knows the order that the reader saw.

import { STORED, href } from "./addresses.js";
import { recall, retain } from "./device.js";
import { me } from "./dom.js";

export const OPENED = `${STORED}list-${me.id}`;
const LINKS = "a.tile, .posts a.when";
const GUEST_LINKS = location.origin + href("/p/shared/"); // their addresses are secrets, and guests never sign out

/** The paths of the posts on a page, or in one of its suggestions, and the address of the following page. */
export function listIn(root, address) {
  const links = [...root.querySelectorAll(LINKS)].filter((link) => (link.closest("[hidden], .suggestions > li, .no-steps") ?? root) === root);
  const rest = root.querySelector(".rest:not([hidden] *)");
  const paged = new URL(address);
  paged.searchParams.set("cursor", rest?.dataset.cursor);
  return { paths: [...new Set(links.map((link) => link.pathname))], more: rest?.dataset.cursor ? paged.href : rest?.querySelector("a")?.href };
}

function record({ target }) {
  if (!target.closest?.("a.tile, .posts a") || location.href.startsWith(GUEST_LINKS)) return;
  const [address] = location.href.split("#");
  const title = document.title.replace(/ · [^·]*$/, ""); // without the name of the site
  // A post that is opened in a new tab cannot read the session storage of this one.
  retain(localStorage, OPENED, { address, title, ...listIn(target.closest(".suggestions > li") ?? document, address) });
}

if (recall(localStorage, OPENED)?.address.startsWith(GUEST_LINKS)) localStorage.removeItem(OPENED);
for (const name of ["click", "auxclick", "contextmenu"]) addEventListener(name, record);
