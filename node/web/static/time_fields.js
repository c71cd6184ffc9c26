// Fields for a date and a time in the reader's zone. Their `data-at` is the instant that was saved, if there is one.
//
// When the clocks change, they skip an hour or show it twice, so the text of a field does not always name one instant.

import { h } from "./dom.js";
import { t } from "./words.js";

const MINUTE_MS = 60000;
const DAY_MS = 86400000;
const zoned = new Intl.DateTimeFormat(undefined, { timeStyle: "long" }).format;
const behindMs = (time) => new Date(time).getTimezoneOffset() * MINUTE_MS;

/** The instants at which the clocks show the time of a field: none, one or two. That with the saved offset comes first. */
function instants({ valueAsNumber: clock, dataset }) {
  const offsets = new Set([dataset.at || NaN, clock - DAY_MS, clock + DAY_MS].map(behindMs));
  return [...offsets].filter((offset) => behindMs(clock + offset) === offset).map((offset) => clock + offset);
}

/** The chosen time as the API takes it, or null. A field that was not changed keeps its instant. */
export function instantOf(field) {
  if (!field.value) return null;
  if (field.dataset.at && field.value === field.defaultValue) return field.dataset.at;
  return new Date(instants(field)[0] ?? field.valueAsNumber).toISOString();
}

/** Show the saved time. Refuse a time that the clocks skip, and say how one that they repeat is read. */
export function showLocalTime(field) {
  const saved = Date.parse(field.dataset.at);
  if (!Number.isNaN(saved)) field.defaultValue = new Date(saved - behindMs(saved)).toISOString().slice(0, "2026-12-24T18:00".length);
  const hint = h("p", { class: "hint", role: "status" });
  const check = () => {
    const times = instants(field);
    field.setCustomValidity(field.value && !times.length ? t("time_skipped") : "");
    if (times.length < 2) return hint.remove();
    hint.textContent = t("time_repeated", { time: zoned(times[0]) });
    return field.after(hint);
  };
  check();
  for (const type of ["change", "input"]) document.addEventListener(type, check); // after the form, which may move other fields
}
