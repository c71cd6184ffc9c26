// The connection to GET /v1/events, in one of the tabs or in a worker (events.js).

// All types of events (node/features/live_events/event_types.py), and `reload`: the page must check everything again.
const NAMES = [
  "post", "post_removed", "like", "comment", "follow", "follow_request",
  "message", "message_deleted", "messages_read", "conversation",
  "notification", "notifications_read", "counts", "reload",
];
const PAUSE_MS = 2000; // before a new connection after a rejected one; then twice as long each time
const PAUSE_MS_MAX = 300000;

/**
 * Call `emit({ name, data, id })` for each event after the one with the id `last`, and with `live` when the connection
 * begins or ends. `mayMiss`: something may have happened since another connection ended. Returns a function that ends it.
 */
export function openStream(address, emit, last = "", mayMiss = false) {
  let source;
  let timer = 0;
  let pause = PAUSE_MS;
  const connect = () => {
    // The browser reconnects by itself and tells the server where to continue, except after a rejection.
    source = new EventSource(last ? `${address}&last_event_id=${last}` : address);
    source.addEventListener("open", () => {
      pause = PAUSE_MS;
      emit({ name: "live", data: true });
      if (mayMiss && !last) emit({ name: "reload", data: {} }); // nobody knows where to continue
      mayMiss = false;
    });
    source.addEventListener("error", () => {
      emit({ name: "live", data: false });
      if (source.readyState !== EventSource.CLOSED) return;
      mayMiss = true;
      timer = setTimeout(connect, pause);
      pause = Math.min(2 * pause, PAUSE_MS_MAX);
    });
    for (const name of NAMES) {
      source.addEventListener(name, (event) => {
        last = event.lastEventId; // that of the event before, if it has none
        emit({ name, data: JSON.parse(event.data), id: last });
      });
    }
  };
  connect();
  return () => {
    clearTimeout(timer);
    source.close();
  };
}
