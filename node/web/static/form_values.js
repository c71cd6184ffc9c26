// @ts-check
// Reads and writes what people enter into a form. Passwords, codes and files are left out.

/** @typedef {Record<string, string | boolean>} Values by the names of fields; boxes have `name=value` */

const SECRET = '[type="password"], [name*="password"], [autocomplete*="password"], [name="code"]';
const AUDIENCE = /^(audience|visibility|local_only|season_id)\b/; // fields that decide who sees the rest

/** @param {HTMLInputElement} field */
const isBox = ({ type }) => type === "checkbox" || type === "radio";

/**
 * @param {HTMLFormElement} form
 * @returns {any[]} its named fields that people can change
 */
export const entriesOf = (form) => [...form.elements].filter((field) => field.matches(':is(input, select, textarea)[name]:not([type="hidden"], [hidden])'));

/** @param {HTMLFormElement} form */
export const secretsOf = (form) => entriesOf(form).filter((field) => field.matches(SECRET));

/** @param {HTMLFormElement} form */
function fieldsOf(form) {
  const fields = entriesOf(form).filter((field) => field.type !== "file" && !field.matches(SECRET));
  return new Map(fields.map((field) => [isBox(field) ? `${field.name}=${field.value}` : field.name, field]));
}

/** @param {any} field A picker for people also has those who were chosen. */
const holderOf = (field) => field.closest("people-picker:defined") ?? field;

/** @param {any} field */
const valueOf = (field) => (isBox(field) ? field.checked : holderOf(field).value);

/** @param {any} field */
function defaultOf(field) {
  if (field.options) return (field.querySelector("[selected]") ?? field.options[0])?.value ?? "";
  return isBox(field) ? field.defaultChecked : field.defaultValue;
}

/**
 * @param {HTMLFormElement} form
 * @returns {Values}
 */
export const valuesOf = (form, read = valueOf) => Object.fromEntries([...fieldsOf(form)].map(([name, field]) => [name, read(field)]));

/** @param {HTMLFormElement} form */
export const defaultsOf = (form) => valuesOf(form, defaultOf);

/**
 * The values that differ from others. The server trims texts.
 * @param {Values} values
 * @param {Values} others
 * @returns {Values}
 */
export const differing = (values, others) =>
  Object.fromEntries(Object.entries(values).filter(([name, value]) => String(value || "").trim() !== String(others[name] || "").trim()));

/**
 * @param {any} field
 * @param {string | boolean} value
 */
const offers = (field, value) => field && !field.disabled && (!field.options || [...field.options].some((option) => option.value === value));

/**
 * @param {HTMLFormElement} form
 * @param {Values} values
 */
export function offersAudience(form, values) {
  const fields = fieldsOf(form);
  return Object.entries(values).every(([name, value]) => !value || !AUDIENCE.test(name) || offers(fields.get(name), value));
}

/**
 * The defaults on which changes rest: those of the changed fields, and the audience.
 * @param {Values} defaults
 * @param {Values} changes
 */
export const baseOf = (defaults, changes) => Object.fromEntries(Object.entries(defaults).filter(([name]) => name in changes || AUDIENCE.test(name)));

/** @param {Values} changes */
export const changesAudience = (changes) => Object.keys(changes).some((name) => AUDIENCE.test(name));

/**
 * The values without an audience that somebody has changed since.
 * @param {Values} values
 * @param {Values} changedSince
 */
export const withLaterAudience = (values, changedSince) =>
  Object.fromEntries(Object.entries(values).filter(([name]) => !(AUDIENCE.test(name) && name in changedSince)));

/**
 * Fill the fields that nobody has changed yet.
 * @param {HTMLFormElement} form
 * @param {Values} values
 */
export function fill(form, values) {
  const untouched = [...fieldsOf(form)].filter(([name, field]) => name in values && valueOf(field) === defaultOf(field));
  const fields = untouched.filter(([name, field]) => offers(field, values[name]) && valueOf(field) !== values[name]);
  for (const [name, field] of fields) {
    holderOf(field)[isBox(field) ? "checked" : "value"] = values[name];
    const details = field.closest("details");
    if (details) details.open = true;
  }
  // Not "change", with which a field may move another one.
  for (const [, field] of fields) field.dispatchEvent(new Event("input", { bubbles: true }));
}
