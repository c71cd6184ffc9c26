// Writes times in the reader's language and time zone. The server writes them in UTC.

import { language } from "./words.js";

const FORMS = {
  long: { dateStyle: "full", timeStyle: "short" },
  short: { weekday: "short", day: "numeric", month: "short", hour: "numeric", minute: "2-digit" },
  clock: { timeStyle: "short" },
  exact: { timeStyle: "medium" },
};
const SECOND_MS = 1000;
const DAY_S = 86400;
const writers = Object.fromEntries(Object.entries(FORMS).map(([name, form]) => [name, new Intl.DateTimeFormat(language, form)]));
const units = ["day", "hour"].map((unit) => new Intl.NumberFormat(language, { style: "unit", unit, unitDisplay: "long" }));

export const momentText = (at, form = "long") => writers[form].format(new Date(at));

export function tellMoments(root = document) {
  for (const element of root.querySelectorAll("time[data-form]")) {
    element.textContent = momentText(element.dateTime, element.dataset.form);
  }
}

/** A duration that is counted down: "2 days 3 hours", "1:02:03" or "4:59". */
export function spanText(ms) {
  const seconds = Math.max(0, Math.ceil(ms / SECOND_MS));
  const hours = Math.floor(seconds / 3600);
  if (seconds >= DAY_S) return [Math.floor(hours / 24), hours % 24].map((count, at) => units[at].format(count)).join(" ");
  const parts = [hours, Math.floor(seconds / 60) % 60, seconds % 60].slice(hours ? 0 : 1);
  return parts.map((part, at) => (at ? String(part).padStart(2, "0") : part)).join(":");
}

tellMoments();
