// Live events from the server:
//
//   listen("like", ({ post_id, user, like_count }) => …);
//
// docs/developers/live-events.md lists the names. `live` tells whether there is a connection; `data-live` of the document does, too.
// Poll while there is none. After `reload`, and once when the page has joined, load what may have changed meanwhile.
//
// All tabs share one connection, because browsers allow only six to a host over HTTP/1.1. One of the tabs has it, and tells
// the others. Without TLS, browsers have no locks to choose that tab; then a shared worker has the connection. Load this
// module after the first photos.

import { ROOT, href, workerAddress } from "./addresses.js";
import { me } from "./dom.js";
import { openStream } from "./event_source.js";

const ADDRESS = href(`/v1/events?user_id=${me.id}`);
const page = document.documentElement.dataset;
const handlers = new Map(); // name → handlers
let leave = null; // ends what `join` began
let last = ""; // id of the last event, with which this tab can continue

/** Call `handler` with the data of each event of this name. */
export function listen(name, handler) {
  handlers.set(name, [...(handlers.get(name) ?? []), handler]);
  if (!leave) join();
  else if (name === "live" && "live" in page) handler(true);
}

function take({ name, data, id }) {
  last = id || last;
  if (name === "live") {
    if (data === "live" in page) return;
    if (data) page.live = "";
    else delete page.live;
  }
  for (const handler of handlers.get(name) ?? []) handler(data);
}

function join() {
  if (navigator.locks) {
    leave = joinTabs();
    return;
  }
  try {
    const script = new URL("events_worker.js", import.meta.url).pathname.slice(ROOT.length);
    const { port } = new SharedWorker(workerAddress(script), { type: "module", name: ADDRESS });
    port.onmessage = (event) => take(event.data);
    leave = () => port.postMessage("leave");
  } catch {
    leave = openStream(ADDRESS, take, last); // there are no shared workers either, as in Chrome on Android
  }
}

/** Returns a function that ends it. */
function joinTabs() {
  const over = new AbortController();
  const channel = new BroadcastChannel(ADDRESS);
  let leads = false;
  let isNext = false; // another tab had the connection before
  channel.onmessage = ({ data }) => {
    if (data.name === "hello") {
      if (leads) channel.postMessage({ name: "live", data: "live" in page, id: last });
      return;
    }
    isNext = true;
    take(data);
  };
  channel.postMessage({ name: "hello" });
  const lead = () =>
    new Promise((resolve) => {
      leads = true;
      const emit = (event) => {
        take(event);
        channel.postMessage(event);
      };
      const close = openStream(ADDRESS, emit, last, isNext);
      over.signal.addEventListener("abort", () => {
        close();
        resolve();
      });
    });
  navigator.locks.request(ADDRESS, { signal: over.signal }, lead).catch(() => null); // the page was left before its turn
  return () => {
    over.abort();
    channel.close();
  };
}

// A page with a connection could not stay in memory for the way back.
addEventListener("pagehide", () => leave?.());
addEventListener("pageshow", (event) => {
  if (event.persisted && leave) join();
});
