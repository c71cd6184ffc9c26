// Writes the dates of node/web/dates.py as the reader's browser does.

import { h } from "./dom.js";
import { language, t } from "./words.js";

const STEPS = [[60, "second"], [60, "minute"], [24, "hour"], [7, "day"]];
const AGAIN_MS = 60000; // while the page is visible
const writer = (style) => new Intl.DateTimeFormat(undefined, style).format;
const month = writer({ year: "numeric", month: "short" });
const day = writer({ dateStyle: "medium" });
const whole = writer({ dateStyle: "medium", timeStyle: "short" });

/** A date with its time. */
export const written = (moment) => whole(new Date(moment));

/** Like the filter `ago`. */
export const agoView = (at) => h("time", { datetime: at, "data-style": "ago" }, at.slice(0, 10));

function ago(then) {
  let value = Math.max(0, (Date.now() - then) / 1000);
  for (const [most, unit] of STEPS) {
    if (value < most) {
      if (unit === "second") return t("now");
      return new Intl.NumberFormat(language, { style: "unit", unit, unitDisplay: "narrow" }).format(Math.floor(value));
    }
    value /= most;
  }
  return day(then);
}

/** Update all `time` elements in `root`. */
export function tellTimes(root = document) {
  for (const element of root.querySelectorAll("time[data-style]")) {
    const at = element.dateTime;
    const hasTime = at.includes("T");
    const then = new Date(hasTime ? at : `${`${at}-01`.slice(0, 10)}T12:00`); // a day is the same in all zones
    const write = hasTime ? { ago, date: day, date_time: whole }[element.dataset.style] : { 7: month, 10: day }[at.length];
    if (!write || isNaN(then)) continue;
    const text = write(then);
    if (element.textContent !== text) element.textContent = text;
    if (hasTime) element.title = whole(then);
  }
}

const again = () => document.hidden || tellTimes();
setInterval(again, AGAIN_MS);
document.addEventListener("visibilitychange", again);
addEventListener("pageshow", again);
tellTimes();
