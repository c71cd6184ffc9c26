// The dialog in which authors enter and correct the details of one photo.

import { ask } from "./announce.js";
import { call } from "./api.js";
import { h, hold, isHeld } from "./dom.js";
import { Told, problemText } from "./problems.js";
import { t } from "./words.js";

const EXAMPLES = { focal_length: "50 mm", aperture: "f/2.8", shutter_speed: "1/125 s", iso: "400", taken: "1998-07-12 18:30" };
const WRITERS = { focal_length: (mm) => `${mm} mm`, aperture: (stop) => `f/${stop}`, shutter_speed: (time) => `${time} s`, taken: (at) => at.replace("T", " ") };

const written = (facts, name) => (facts?.[name] ? (WRITERS[name] ?? String)(facts[name]) : "");

const wrongFact = ({ labels, value }) => Object.assign(new Told(t("compose_facts_wrong", { field: labels[0].textContent, example: EXAMPLES[value] })), { fact: value });

/** False for a day that no calendar has. The server checks the rest. */
function isDate(text = "") {
  const [day] = text.match(/^\s*\d{4}-\d\d-\d\d/) ?? [];
  return !day || new Date(day.trim()).toJSON()?.startsWith(day.trim());
}

/** Throws Told, with the `fact`, for a value that the server cannot read. `boxes` are the post's checkboxes. */
export async function saveFacts(media, facts, boxes, signal) {
  try {
    await call("PATCH", `/v1/media/${media}`, { body: { facts }, signal });
  } catch (error) {
    const box = boxes.find(({ value }) => EXAMPLES[value] && error.message.startsWith(`facts.${value}:`));
    if (!box) throw error;
    throw wrongFact(box);
  }
}

/** The field of the detail that the post's checkbox `box` shows. */
function fieldOf(box, facts, unsaved) {
  const [name, label] = [box.value, box.labels[0].textContent];
  const input = h("input", { id: `fact-${name}`, value: unsaved?.[name] ?? written(facts, name), maxlength: 100, dir: "auto" });
  const shown = h("input", { type: "checkbox", checked: box.checked, "aria-label": `${t("compose_facts_show")}: ${label}` });
  const nodes = [h("label", { for: input.id }, label), input, h("label", { class: "shown" }, shown)];
  return { name, input, shown, box, nodes };
}

/** A button that fills the fields with what the file says. */
function fromFile(media, fields) {
  const status = h("span", { class: "hint", role: "status" });
  const fill = async ({ target }) => {
    if (isHeld(target)) return;
    hold(target, true);
    status.textContent = t("processing");
    try {
      const facts = await call("GET", `/v1/media/${media}/file-facts`);
      for (const { name, input } of fields) input.value = written(facts, name) || input.value;
      status.textContent = t(Object.values(facts).some(Boolean) ? "compose_facts_filled" : "compose_facts_none");
    } catch (error) {
      status.replaceChildren(h("span", { role: "alert" }, problemText(error)));
    } finally {
      hold(target, false);
    }
  };
  return h("p", {}, h("button", { type: "button", class: "link", onclick: fill }, t("compose_facts_file")), " ", status);
}

/**
 * Let the author change the details of a medium, and the post's checkboxes. Resolves with the changes, or null. They are
 * saved, unless the caller collects them in `unsaved`.
 */
export function chooseFacts({ id, facts }, title, boxes, unsaved) {
  const fields = boxes.map((box) => fieldOf(box, facts, unsaved));
  const read = () => Object.fromEntries(fields.filter(({ input }) => input.value !== input.defaultValue).map(({ name, input }) => [name, input.value]));
  const act = async (changes) => {
    try {
      if (unsaved && !isDate(changes.taken)) throw wrongFact(boxes.find(({ value }) => value === "taken"));
      if (Object.keys(changes).length && !unsaved) await saveFacts(id, changes, boxes);
    } catch (error) {
      fields.find(({ name }) => name === error.fact)?.input.focus();
      throw error;
    }
    for (const { box, shown } of fields) box.checked = shown.checked;
  };
  const grid = h("div", { class: "photo-facts" }, h("span", { "aria-hidden": "true" }, t("compose_facts_show")), fields.flatMap(({ nodes }) => nodes));
  return ask({ title, detail: t("compose_facts_hint"), confirm: t("save"), fields: [grid, fromFile(id, fields)], read, act });
}
