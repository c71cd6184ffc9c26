// Explains failed requests in the language of the page. The server words the refusals of writes (node/web/mistakes.py), and
// others are explained by their code. The `detail` of the API is in English and for programmers, so it is never shown.

import { href } from "./addresses.js";
import { ENDED, UPGRADE, Unreachable } from "./api.js";
import { h } from "./dom.js";
import { t } from "./words.js";

const TEXTS = {
  unauthenticated: "session_ended",
  suspended: "suspended",
  wrong_credentials: "password_wrong",
  invalid_password: "invalid_password",
  forbidden: "forbidden_more",
  session_too_old: "admin_old_session",
  admin_second_factor: "admin_needs_factor",
  not_found: "not_found_more",
  conflict: "problem_conflict",
  recipient_retired: "messages_retired",
  too_large: "problem_too_large",
  unsupported_media: "problem_no_picture",
  type_mismatch: "problem_no_picture",
  size_mismatch: "problem_no_picture",
  invalid_media: "photo_unusable",
  upload_expired: "problem_too_late",
  upload_mismatch: "problem_too_late",
  too_slow: "problem_too_late",
  too_many_follows: "problem_follows",
  rate_limited: "rate_limited",
  storage_full: "problem_full",
  quota_reached: "problem_quota",
  texts_not_accepted: "texts_not_accepted",
  link_ended: "link_ended",
  in_review: "text_in_review",
  edit_locked: "problem_edit_locked",
  new_account_limit: "problem_new_account",
  too_many_uploads: "problem_uploads",
  text_not_allowed: "text_not_allowed",
  request_in_progress: "problem_more",
  outcome_unknown: "problem_outcome_unknown",
};

// Reasons why a photo or video could not be processed, by the texts of node/images/decode.py and node/video. Named groups are
// values of the text.
const FAILURES = [
  [/damaged or cut short|may be incomplete/, "photo_damaged"],
  [/megapixels/, "photo_pixels"],
  [/no large preview/, "photo_no_preview"],
  [/cannot read JPEG XL/, "photo_no_jxl"],
  [/floating-point numbers/, "photo_floats"],
  [/has the compression/, "photo_compression"],
  [/without compression/, "photo_unpacked"],
  [/signed numbers/, "photo_signed"],
  [/bits per colour/, "photo_too_deep"],
  [/which is not supported/, "photo_layout"],
  [/at most 5K/, "film_pixels"],
  [/longer than (?<hours>\d+) hours/, "film_long"],
  [/no pictures, only sound/, "film_no_picture"],
  [/sound that cannot be decoded/, "film_sound"],
  [/codec that is not supported/, "film_codec"],
  [/not an image of a kind/, "problem_no_picture"],
  [/did not come in time/, "problem_too_late"],
];

/** An error whose message is already translated. */
export class Told extends Error {}

/** It is not known whether a request has taken effect, which is no failure. */
export class Unsure extends Told {}

/** The error of a write that may be repeated, as `Unsure` if it may have taken effect. */
export const outcomeOf = (error) => (error.isUnknown && navigator.onLine ? new Unsure(t("problem_unknown")) : error);

export function problemText(error) {
  if (error instanceof Told) return error.message;
  if (error instanceof Unreachable) return t("no_network");
  if (error.sentence) return error.sentence;
  if (TEXTS[error.code]) return t(TEXTS[error.code]);
  if (error.status === 413) return t("problem_too_large"); // A proxy sends no code.
  if (error.status === 503 && error.message.includes(UPGRADE)) return t("problem_upgrade");
  return t(error.code && error.status < 500 ? "problem_invalid" : "problem_more");
}

/** Why one medium of a post failed. `failure` has the reasons of all media. */
export function failureText(failure, medium) {
  const parts = failure.split(/(?:^|; )medium (?=\d+(?: failed)?:)/);
  const reason = parts.find((part) => part.startsWith(`${medium}:`) || part.startsWith(`${medium} failed:`)) ?? "";
  const [pattern, key] = FAILURES.find(([pattern]) => pattern.test(reason)) ?? [/^/, "photo_unreadable"];
  return t(key, pattern.exec(reason).groups);
}

/** The text as nodes. If the session is over or too old, it has a link to sign in in another tab, so that this page stays. */
export function problemLine(error) {
  const text = problemText(error);
  const query = error.code === "session_too_old" ? "?next=/settings" : ""; // makes an identity provider check the person again
  if (!query && !ENDED.includes(error.code)) return [text];
  return [text, " ", h("a", { href: href("/sign-in") + query, target: "_blank" }, t("sign_in"))];
}

const tidying = new WeakMap(); // element of an error → what takes it away from its field

/** Mark the field at fault, and put the error below it. A field without a visible label stands next to the error already. */
function pointAt(place, field) {
  const [home, hints] = [new Text(), field.getAttribute("aria-describedby") ?? ""];
  place.before(home);
  place.id ||= `wrong-${field.id}`;
  if (!field.labels[0].matches(".unseen")) field.after(place);
  field.setAttribute("aria-describedby", `${place.id} ${hints}`);
  field.ariaInvalid = "true";
  field.closest("details")?.setAttribute("open", "");
  field.focus();
  tidying.set(place, () => {
    tidying.delete(place);
    home.replaceWith(place);
    field.setAttribute("aria-describedby", hints);
    field.ariaInvalid = null;
  });
}

/** Show an error, or null for none, in its element. */
export function tellProblem(place, error) {
  tidying.get(place)?.();
  place.hidden = !error;
  place.classList.toggle("unsure", error instanceof Unsure);
  place.replaceChildren(...(error ? problemLine(error) : []));
  const field = place.closest("form")?.elements.namedItem(error?.field ?? error?.cause?.field ?? "");
  if (field?.labels?.length) pointAt(place, field);
}
