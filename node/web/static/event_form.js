// The form for an event: organisers choose times in their own time zone, and the server gets them in UTC.

import { h } from "./dom.js";
import { instantOf, showLocalTime } from "./time_fields.js";

const form = document.querySelector(".event-form");
const fields = [...form.querySelectorAll('input[type="datetime-local"]')];

fields.forEach(showLocalTime);
for (const hint of form.querySelectorAll(".in-utc")) hint.hidden = true;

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

form.addEventListener("submit", () => {
  for (const old of form.querySelectorAll("[data-utc]")) old.remove(); // from before the way back to this page
  for (const field of fields.filter(({ value }) => value)) {
    form.append(h("input", { type: "hidden", "data-utc": true, name: `${field.name}_utc`, value: instantOf(field) }));
  }
});
