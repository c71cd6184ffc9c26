// @ts-check
// Checks what would get a form refused, before its files are sent.

import { Refused, call } from "./api.js";
import { Told } from "./problems.js";
import { t } from "./words.js";

/**
 * An error that is shown next to its field.
 * @param {{ name: string }} field
 * @param {string} text
 */
export const mistake = ({ name }, text) => Object.assign(new Told(text), { field: name });

/**
 * Throws Told for a text that is too long. Browsers only check what was typed last.
 * @param {HTMLFormElement} form
 */
export function checkTexts(form) {
  for (const field of /** @type {NodeListOf<HTMLInputElement>} */ (form.querySelectorAll("[maxlength]"))) {
    if ([...field.value.trim()].length > field.maxLength) throw mistake(field, t("field_long", { most: field.maxLength }));
  }
}

/**
 * Resolves with the refusal that these files of a member would get, or null. Without an answer, the upload finds out.
 * @param {{ size: number, posts?: number, album?: string, story?: boolean }} files `posts` is how many they become
 * @param {AbortSignal} [signal]
 * @returns {Promise<Refused | null>}
 */
export async function lackOfRoom(files, signal) {
  const query = new URLSearchParams(Object.entries(files).flatMap(([name, value]) => (value ? [[name, String(value)]] : [])));
  const problem = await call("POST", `/new/room?${query}`, { signal }).catch(() => signal?.throwIfAborted());
  return problem ? new Refused(problem.status, problem) : null;
}

/** @type {(...values: Parameters<typeof lackOfRoom>) => Promise<void>} */
export async function requireRoom(files, signal) {
  const refusal = await lackOfRoom(files, signal);
  if (refusal) throw refusal;
}
