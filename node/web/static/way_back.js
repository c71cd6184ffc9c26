// Restores the position in a long list after Back: in the feed, in grids and in lists of people. Browsers that keep the whole
// page in memory do not need it.

import { STORED } from "./addresses.js";
import { recall, retain } from "./device.js";
import { me } from "./dom.js";

const PLACES = `${STORED}places-${me.id}`; // in session storage: address → position
const PLACES_MAX = 30; // older positions are forgotten
const PAGE_MAX = 100; // maximum of a page of the API
const MORE_MAX = 20; // additional rows to load, because new items may have been added

export const address = location.pathname + location.search;
const idOf = (row) => row.dataset.notification ?? row.dataset.post ?? row.dataset.user;

function leave(rows) {
  history.scrollRestoration = "manual"; // the browser would restore only the height
  const anchor = [...rows.children].find((row) => row.getBoundingClientRect().bottom > 0);
  if (!anchor) return;
  const { [address]: _, ...others } = recall(sessionStorage, PLACES) ?? {};
  const place = { anchor: idOf(anchor), offset: anchor.getBoundingClientRect().top, count: rows.children.length };
  retain(sessionStorage, PLACES, Object.fromEntries([...Object.entries(others), [address, place]].slice(-PLACES_MAX)));
}

/**
 * Save the position in `rows` when the page is left, and restore it after Back. Returns whether it was restored. `putBack`
 * can add saved rows; `pager()`, if there is one, loads the others.
 */
export async function wayBack(rows, pager, putBack = () => {}) {
  addEventListener("pagehide", () => leave(rows));
  const [how] = performance.getEntriesByType("navigation");
  const isBack = how?.type === "back_forward" || (how?.type === "navigate" && location.hash === "#resume"); // from post_steps.js
  const place = isBack && recall(sessionStorage, PLACES)?.[address];
  if (!place) return false;
  history.scrollRestoration = "manual";
  await putBack();
  const anchor = () => [...rows.children].find((row) => idOf(row) === place.anchor);
  while (pager()?.cursor && !anchor() && rows.children.length < place.count + MORE_MAX) {
    const before = pager().cursor;
    await pager().more(PAGE_MAX);
    if (pager()?.cursor === before) break;
  }
  if (anchor()) scrollBy({ top: anchor().getBoundingClientRect().top - place.offset, behavior: "instant" });
  history.scrollRestoration = "auto";
  return true;
}
