// The form for an event: organisers choose times in their own time zone, and the server gets them in UTC.

import { useLocalTimes } from "./local_times.js";

const form = document.querySelector(".event-form");
useLocalTimes(form);

// The end keeps its distance from the start, and booking that closes at one of them still does. Both are noted before
// somebody types, because a half-typed date is a change, too.
const { starts_at: start, ends_at: end, closes_at: closes } = form.elements;
let duration, closesWith;
function noteTimes() {
  duration = end?.valueAsNumber - start.valueAsNumber;
  closesWith = closes.value && [start, end].find((field) => field?.value === closes.value);
}
noteTimes();
form.addEventListener("focusin", noteTimes);
form.addEventListener("change", ({ target }) => {
  if (![start, end].includes(target) || !target.value) return;
  if (target === start && duration > 0) end.valueAsNumber = start.valueAsNumber + duration;
  if (closesWith) closes.value = closesWith.value;
});
