// @ts-check
// Forms whose times people choose in their own time zone. The server gets each in UTC, as the field `<name>_utc`.

import { h } from "./dom.js";
import { instantOf, showLocalTime } from "./time_fields.js";

/** @param {HTMLFormElement} form */
export function useLocalTimes(form) {
  const fields = [...form.querySelectorAll("input")].filter(({ type }) => type === "datetime-local");
  fields.forEach(showLocalTime);
  for (const hint of form.querySelectorAll(".in-utc")) hint.toggleAttribute("hidden", true);

  form.addEventListener("submit", () => {
    for (const old of form.querySelectorAll("[data-utc]")) old.remove(); // from before the way back to this page
    for (const field of fields.filter(({ value }) => value)) {
      form.append(h("input", { type: "hidden", "data-utc": true, name: `${field.name}_utc`, value: instantOf(field) }));
    }
  });
}
