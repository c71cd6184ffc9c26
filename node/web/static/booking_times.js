// Writes the countdowns of booking.

import { language } from "./words.js";

const SECOND_MS = 1000;
const DAY_S = 86400;
const units = ["day", "hour"].map((unit) => new Intl.NumberFormat(language, { style: "unit", unit, unitDisplay: "long" }));

/** A duration that is counted down: "2 days 3 hours", "1:02:03" or "4:59". */
export function spanText(ms) {
  const seconds = Math.max(0, Math.ceil(ms / SECOND_MS));
  const hours = Math.floor(seconds / 3600);
  if (seconds >= DAY_S) return [Math.floor(hours / 24), hours % 24].map((count, at) => units[at].format(count)).join(" ");
  const parts = [hours, Math.floor(seconds / 60) % 60, seconds % 60].slice(hours ? 0 : 1);
  return parts.map((part, at) => (at ? String(part).padStart(2, "0") : part)).join(":");
}
