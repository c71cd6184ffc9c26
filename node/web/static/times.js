// Shows relative times, such as "3 h", with the full time as the title. The server writes only the date.

import { language, t } from "./words.js";

const STEPS = [
  [60, "second"], [60, "minute"], [24, "hour"], [7, "day"],
];
const whole = new Intl.DateTimeFormat(language, { dateStyle: "long", timeStyle: "short" });
const day = new Intl.DateTimeFormat(language, { day: "numeric", month: "short" });
const dayOfYear = new Intl.DateTimeFormat(language, { day: "numeric", month: "short", year: "numeric" });
const coming = new Intl.DateTimeFormat(language, { weekday: "short", day: "numeric", month: "short", hour: "numeric", minute: "2-digit" });

function ago(then, now) {
  let value = Math.max(0, (now - then) / 1000);
  for (const [most, unit] of STEPS) {
    if (value < most) {
      if (unit === "second") return t("now");
      return new Intl.NumberFormat(language, { style: "unit", unit, unitDisplay: "narrow" }).format(Math.floor(value));
    }
    value /= most;
  }
  return (then.getFullYear() === now.getFullYear() ? day : dayOfYear).format(then);
}

const AGAIN_MS = 60000; // while the page is visible

/** Update all `time` elements in `root`. */
export function tellTimes(root = document) {
  const now = new Date();
  for (const element of root.querySelectorAll("time[datetime]")) {
    const then = new Date(element.dateTime);
    const text = "coming" in element.dataset ? coming.format(then) : ago(then, now);
    if (element.textContent !== text) element.textContent = text;
    element.title = whole.format(then);
  }
}

const again = () => document.hidden || tellTimes();
setInterval(again, AGAIN_MS);
document.addEventListener("visibilitychange", again);
addEventListener("pageshow", again);
for (const card of document.querySelectorAll(".coming, .announcement")) tellTimes(card);
