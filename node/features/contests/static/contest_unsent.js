// @ts-check
// Shows the changes that a judge's device could not send before the link ended, so that organisers can type them.

import { part } from "./contest_marks.js";
import { unsentChanges } from "./contest_queue.js";
import { h } from "./dom.js";
import { t } from "./words.js";

const changes = unsentChanges(part("unsent").dataset.contest ?? "").filter(({ field }) => field !== "held");
for (const { number, field, value } of changes) {
  part("unsent").append(h("p", { dir: "auto" }, `${number} · ${t(`contests_sheet_${field}`)}: ${value ?? "–"}`));
}
part("unsent").hidden = !changes.length;
