// Shows how many notifications are unread. The server knows it, so reading them on one device is enough.

import { STORED, here, href } from "./addresses.js";
import { recall, retain } from "./device.js";
import { me } from "./dom.js";
import { listen } from "./events.js";
import { watchMessages } from "./message_news.js";

const UNREAD = `${STORED}unread-${me.id}`; // in local storage: the number and its time, shared by all tabs
const COUNTED_MAX = 99;
const LOOK_EVERY_MS = 60000;
const FRESH_MS = 10000; // avoids a request for each page that is opened
const GATHER_MS = 1000; // so that one request serves all tabs, and several events
const NEWS = ["like", "comment", "follow", "notification", "reload"];

/** Show the number, which the server has just sent. */
export function tellUnread(count, at = Date.now()) {
  retain(localStorage, UNREAD, { count, at });
  show(count);
  // Only here, because a stored number may be older than a notification. Messages and tests are not counted.
  if (!count) closeShown(({ tag }) => tag !== "test" && !tag.startsWith("message-"));
}

function show(count) {
  const mark = document.querySelector(".news");
  mark.hidden = !count;
  mark.firstChild.textContent = count > COUNTED_MAX ? `${COUNTED_MAX}+` : count;
  // On the icon of an installed app.
  if (navigator.setAppBadge) navigator.setAppBadge(count).catch(() => null);
}

/** Close the notifications of this device that were read in the app, here or elsewhere. */
async function closeShown(isRead) {
  const worker = await navigator.serviceWorker?.getRegistration(href("/"));
  for (const shown of (await worker?.getNotifications?.()) ?? []) if (isRead(shown)) shown.close();
}

/** Does not use `call`, which would leave the page if the session has ended. */
async function look(since = Date.now() - FRESH_MS) {
  if (document.hidden) return;
  const last = recall(localStorage, UNREAD);
  if (last?.at > since) {
    show(last.count);
    return;
  }
  const at = Date.now(); // the answer may lack later events
  const answer = await fetch(href("/v1/notifications/unread")).catch(() => null); // try again later
  if (answer?.ok) tellUnread((await answer.json()).unread_count, at);
}

/** Check now, after events, and regularly while there is no connection for them. */
export function watchNews() {
  const opened = Date.now();
  watchMessages();
  const hear = () => setTimeout(look, Math.random() * GATHER_MS, Date.now());
  for (const name of NEWS) listen(name, hear);
  listen("notifications_read", ({ unread_count: count }) => tellUnread(count));
  listen("messages_read", ({ conversation_id: id, user_id: by }) => by === me.id && closeShown(({ tag }) => tag === `message-${id}`));
  closeShown(({ data }) => data.url.split("#")[0] === here());
  look();
  setTimeout(look, FRESH_MS, opened - 1); // a stored number lacks the events between two pages
  setInterval(() => "live" in document.documentElement.dataset || look(), LOOK_EVERY_MS);
  document.addEventListener("visibilitychange", () => look());
}
