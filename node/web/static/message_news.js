// Shows in the navigation how many conversations have unread messages.

import { href } from "./addresses.js";
import { listen } from "./events.js";

const COUNTED_MAX = 99;
const GATHER_MS = 500; // several events share a request
let waiting = 0;

export function tellMessages(count) {
  const mark = document.querySelector('[data-place="messages"] .asking');
  if (!mark) return;
  mark.textContent = count < COUNTED_MAX ? count : `${COUNTED_MAX}+`;
  mark.hidden = !count;
}

/** Does not use `call`, which would leave the page if the session has ended. */
export async function lookAtMessages() {
  const answer = await fetch(href("/v1/conversations?limit=1")).catch(() => null); // the next event tries again
  if (answer?.ok) tellMessages((await answer.json()).unread_with_requests);
}

export function watchMessages() {
  const hear = () => {
    clearTimeout(waiting);
    waiting = setTimeout(lookAtMessages, GATHER_MS);
  };
  for (const name of ["message", "message_deleted", "messages_read", "conversation", "reload"]) listen(name, hear);
}
