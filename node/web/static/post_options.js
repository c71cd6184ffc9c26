// Reads what an author decides about a post besides its texts and photos (templates/post_options.html).
//
// Only fields that were changed are sent. So everything else follows from the author's preferences, and nothing new is sent to
// a cluster that is being upgraded.

import { checkTexts, mistake } from "./before_upload.js";
import { instantOf } from "./time_fields.js";
import { t } from "./words.js";

const isSwitched = (box) => box.checked !== box.defaultChecked;

/** The changed options, as the API takes them. */
export function changedOptions(form) {
  const { audience, date, file_texts: texts, license, local_only: local, original_download: original, publish_at: at } = form.elements;
  const facts = [...form.querySelectorAll('[name="fact"]')];
  const wanted = {};
  if (date && date.value.trim() !== date.defaultValue) wanted.date = date.value.trim() || null;
  for (const choice of [audience, license]) {
    if (choice.value !== (choice.querySelector("[selected]") ?? choice.options[0]).value) wanted[choice.name] = choice.value;
  }
  if (facts.some(isSwitched)) wanted.show_facts = facts.filter((box) => box.checked).map((box) => box.value);
  if (isSwitched(original)) wanted.original_download = original.checked;
  if (isSwitched(texts)) wanted.file_texts = texts.checked;
  if (local && isSwitched(local)) wanted.local_only = local.checked;
  if (at && at.value !== at.defaultValue) wanted.publish_at = instantOf(at);
  return wanted;
}

/** Whether the calendar has a date such as 1954, 1954-07, 1954-07-12 or 1954-07-12T18:30. */
function exists(date) {
  const whole = date + "0001-01-01T00:00".slice(date.length);
  return !whole.startsWith("0000") && Boolean(new Date(`${whole}Z`).toJSON()?.startsWith(whole));
}

/** Throws Told for a text, date or time that the server would refuse. A draft gets no time. */
export function checkOptions(form, isDraft) {
  const { date, publish_at: at } = changedOptions(form);
  checkTexts(form);
  if (date && !exists(date)) throw mistake(form.elements.date, t("problem_date"));
  if (at && !isDraft && Date.parse(at) <= Date.now()) throw mistake(form.elements.publish_at, t("field_future"));
}

/** The options that are also preferences, as the API takes them. */
function usualOptions(form) {
  const { file_texts: texts, license, original_download: original } = form.elements;
  const facts = [...form.querySelectorAll('[name="fact"]:checked')].map((box) => box.value);
  return { license: license.value, show_facts: facts, original_download: original.checked, file_texts: texts.checked };
}

/** All preferences, as the API takes them. */
export function chosenPreferences(form) {
  return { ...usualOptions(form), keep_credits: form.elements.keep_credits.checked };
}

/** All options, as the API takes them. */
export function chosenOptions(form) {
  const { audience, date, local_only: local, publish_at: at } = form.elements;
  return {
    ...usualOptions(form),
    audience: audience.value,
    date: date.value.trim() || null,
    local_only: Boolean(local?.checked),
    publish_at: instantOf(at),
  };
}
