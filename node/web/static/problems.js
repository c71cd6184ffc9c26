// Explains failed requests in the language of the page. The `detail` of the API is in English and for programmers, so it is
// shown only if there is no better text.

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
};
// In the message about a forbidden word, if the site has no message of its own.
const USUAL = "not allowed on this site";
// Fields of the API, and the keys of their names on the page.
const FIELDS = { display_name: "display_name", bio: "bio", website: "website", caption: "caption", location: "location", alts: "alt", alt: "alt", text: "comment_add" };
// Fields whose rules need their own explanation.
const RULES = { date: "problem_date", publish_at: "problem_time", website: "problem_website" };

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
  if (error.code === "conflict" && error.message.includes("/settings/federation")) return t("problem_opt_in");
  const trashed = error.code === "quota_reached" && error.message.match(/emptying it frees about (\d+) bytes/);
  if (trashed) return `${t("problem_quota")} ${t("problem_quota_trash", { megabytes: Math.max(1, Math.round(trashed[1] / 1e6)) })}`;
  if (TEXTS[error.code]) return t(TEXTS[error.code]);
  if (error.code === "text_not_allowed") return error.message.includes(USUAL) ? t("text_not_allowed") : error.message;
  const [name] = error.message.split(/[:.[]/);
  if (error.code === "invalid_field" && RULES[name]) return t(RULES[name]);
  if (error.code === "invalid_field" && FIELDS[name]) return t("problem_field", { field: t(FIELDS[name]) });
  if (error.status === 413) return t("problem_too_large"); // A proxy sends no code.
  if (error.status === 503 && error.message.includes(UPGRADE)) return t("problem_upgrade");
  if (error.code === "outcome_unknown") return t("problem_outcome_unknown");
  if (error.status >= 500 || error.code === "request_in_progress") return t("problem_more");
  return t("problem_other", { detail: error.message });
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

/** Show an error, or null for none, in its element. */
export function tellProblem(place, error) {
  place.hidden = !error;
  place.classList.toggle("unsure", error instanceof Unsure);
  place.replaceChildren(...(error ? problemLine(error) : []));
}
