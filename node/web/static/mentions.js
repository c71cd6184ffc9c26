// Turns mentions, web addresses and hashtags in texts into links, by the rules of node/social/text_links.py and hashtags.py.
// A test compares them.

import { href } from "./addresses.js";
import { h } from "./dom.js";

const USERNAME_MAX = 30;
const ADDRESS_MAX = 2000;
const SHOWN_MAX = 50;
const REL = "nofollow ugc noopener noreferrer";
const UNSPACED =
  "\\u0e00-\\u109f\\u1100-\\u11ff\\u1780-\\u17ff\\u2e80-\\u2fdf\\u3005-\\u3007\\u3021-\\u3029\\u3031-\\u3035\\u3041-\\u30fa" +
  "\\u30fc-\\u31ff\\u3400-\\u4dbf\\u4e00-\\ua4cf\\ua960-\\ua97f\\uac00-\\ud7ff\\uf900-\\ufaff\\uff66-\\uffdc" +
  "\\u{20000}-\\u{3ffff}";
const LATIN = "\\u00aa\\u00ba\\u00c0-\\u00d6\\u00d8-\\u00f6\\u00f8-\\u036f\\u1e00-\\u1eff\\uff21-\\uff3a\\uff41-\\uff5a";
const OUTSIDE =
  '\\u0000-\\u0020"<>\\\\\\^`\\{\\|\\}\\u007f-\\u00a0\\u00ab\\u00bb\\u1680\\u2000-\\u200f\\u201c-\\u201f\\u2028-\\u202f' +
  "\\u2039\\u203a\\u205f-\\u206f\\u3000-\\u3004\\u3008-\\u3020\\u3030\\u30fb\\ufeff\\uff01-\\uff0f\\uff1a-\\uff20" +
  "\\uff3b-\\uff40\\uff5b-\\uff65";
const SCHEME = "[Hh][Tt][Tt][Pp][Ss]?:\\/\\/";
const HANDLE = "[A-Za-z0-9_.\\-]{1,64}@(?:[A-Za-z0-9\\-]{1,63}\\.){1,8}[A-Za-z0-9\\-]{0,62}[A-Za-z0-9](?::[0-9]{1,5})?";
const TOKEN = new RegExp(`(${SCHEME}[^${OUTSIDE}]{1,${ADDRESS_MAX}})|[@\\uff20](${HANDLE}|[A-Za-z0-9_.]*[A-Za-z0-9_])`, "gu");
const TOUCHABLE = new RegExp(`[${UNSPACED}\\u0590-\\u08ff]`, "u");
const UNSPACED_LETTER = new RegExp(`[${UNSPACED}]`, "u");
const BEFORE_MENTION = /^[\p{L}\p{N}_@\uff20/]$/u;
const BEFORE_ADDRESS = /^[\p{L}\p{N}_]$/u;
const AFTER_MENTION = new RegExp(`^[@\\uff20${LATIN}]`, "u");
const WORD = "(?:(?![\\ufe0e\\ufe0f\\u20e3])[\\p{L}\\p{M}\\p{N}_])";
const BETWEEN = "[\\u200c\\u200d\\u00b7\\u30fb\\uff65\\u30a0\\u05be\\u05f3\\u05f4\\u0f0b]";
const HASHTAG = new RegExp(`[#\\uff03]((?!\\p{M})${WORD}(?:${BETWEEN}*${WORD})*)`, "gu");
const BEFORE_HASHTAG = /^[\p{L}\p{M}\p{N}_#\uff03&/]$/u;
const PARTS = new RegExp(`^(${SCHEME})([^/?#]*)(.*)$`, "su");
const HOST = /^(\[[0-9a-fA-F:.]+\]|[^:@[\]]+)((?::[0-9]{1,5})?)$/u;
const END_OF_HOST = new RegExp(`[A-Za-z0-9-][${UNSPACED},;!()*']`, "u");
const ASCII_HOST = /^[a-z0-9_](?:[a-z0-9_.-]*[a-z0-9_])?$/i;
const PUNCTUATION = ".,;:!?'*\u2018\u2019\u2026";
const OPENING = { ")": "(", "]": "[" };
const DISTINCT = /^[a-z0-9_\u00df-\u00f6\u00f8-\u0130\u0132-\u0137\u0139-\u017e-]+$/u;
const ALL_UNSPACED = new RegExp(`^[${UNSPACED}]+$`, "u");
const ASCII = /^[\0-\x7f]*$/;

const count = (text, letter) => text.split(letter).length - 1;

function withoutPunctuation(typed) {
  for (;;) {
    const last = typed.at(-1);
    const closes = last in OPENING && count(typed, last) > count(typed, OPENING[last]);
    if (!PUNCTUATION.includes(last) && !closes) return typed;
    typed = typed.slice(0, -1);
  }
}

function asciiHost(host) {
  let name = host;
  if (!ASCII.test(host)) {
    try {
      name = new URL(`http:${"//"}${host}`).hostname;
    } catch {
      return null;
    }
  }
  return ASCII_HOST.test(name) ? name : null;
}

function isPlain(host) {
  if (ASCII.test(host) || !/[a-z]/i.test(host)) return true;
  return host.toLowerCase().split(".").every((label) => DISTINCT.test(label) || ALL_UNSPACED.test(label));
}

/** `{length, address, shown}` of the address at the start of `run`, or null. */
function addressOf(run) {
  let [, scheme, authority, rest] = PARTS.exec(run) ?? [];
  if (scheme === undefined || [...run].length > ADDRESS_MAX) return null;
  const end = authority.search(END_OF_HOST);
  const after = rest.search(UNSPACED_LETTER);
  if (end >= 0) [authority, rest] = [authority.slice(0, end + 1), ""];
  else if (after >= 0) rest = rest.slice(0, after);
  const typed = withoutPunctuation(scheme + authority + rest);
  [, scheme, authority, rest] = PARTS.exec(typed) ?? [];
  const [, host, port] = HOST.exec(authority ?? "") ?? [];
  const name = host === undefined ? null : host.startsWith("[") ? host : asciiHost(host);
  if (name === null) return null;
  const origin = scheme.toLowerCase() + name + port;
  const letters = [...(isPlain(host) ? typed : origin + rest)];
  const most = Math.max(SHOWN_MAX - 1, letters.length - [...rest].length);
  const shown = letters.length > most + 1 ? `${letters.slice(0, most).join("")}…` : letters.join("");
  return { length: typed.length, address: origin + rest, shown };
}

/** The character before a position, complete if it has two code units. */
const letterBefore = (text, place) => [...text.slice(Math.max(0, place - 2), place)].at(-1) ?? "";

/** Whether a link may begin at `start`; `lastEnd` is the end of the one before. */
function mayBegin(text, start, lastEnd, isAddress) {
  const before = letterBefore(text, start);
  if (!start || TOUCHABLE.test(before)) return true;
  if (isAddress) return !BEFORE_ADDRESS.test(before);
  if (before === ".") return !BEFORE_ADDRESS.test(letterBefore(text, start - 1)); // of a sentence, not of a mail address
  return !BEFORE_MENTION.test(before) || (before === "/" && start - 1 === lastEnd);
}

/** The form in which the server stores a hashtag. */
function stored(tag) {
  const usual = tag.replace(/[\uff00-\uffef]+/g, (wide) => wide.normalize("NFKC")).normalize("NFC");
  const folded = usual.toLowerCase().toUpperCase().toLowerCase(); // some small letters differ only from each other, as ß and ss
  const same = folded.replaceAll("i\u0307", "i").replaceAll("\u03c2", "\u03c3");
  // Cherokee is stored in capitals, because it had no small letters before.
  return same.replace(/[\u13f8-\u13fd\uab70-\uabbf]/g, (letter) => letter.toUpperCase()).normalize("NFC");
}

/** The text between two links as nodes, with links for those hashtags that the server found. */
function withHashtags(text, hashtags, isAfterLink) {
  const parts = [];
  let end = 0;
  let touching = isAfterLink ? 0 : -2; // where the last link ended
  for (const found of hashtags.length ? text.matchAll(HASHTAG) : []) {
    const at = found.index;
    const before = letterBefore(text, at);
    const isNext = at === touching || (at === touching + 1 && "&/".includes(before));
    if (at && !isNext && BEFORE_HASHTAG.test(before) && !TOUCHABLE.test(before)) continue;
    const name = stored(found[1]);
    if (!hashtags.includes(name)) continue;
    parts.push(text.slice(end, at), h("a", { class: "mention", href: href(`/tags/${encodeURIComponent(name)}`) }, found[0]));
    end = touching = at + found[0].length;
  }
  return [...parts, text.slice(end)];
}

/** A text as nodes, with links for mentions, addresses and its `hashtags`. Names that are `unlinked` stay text. */
export function linked(text, hashtags = [], unlinked = []) {
  const parts = [];
  let end = 0;
  TOKEN.lastIndex = 0;
  for (let found; (found = TOKEN.exec(text)); ) {
    const [all, run, name] = found;
    const start = found.index;
    if (!mayBegin(text, start, parts.length ? end : -1, Boolean(run))) continue;
    let link = null;
    if (run) {
      const address = addressOf(run);
      if (address) {
        link = h("a", { class: "mention", href: address.address, dir: "ltr", rel: REL }, address.shown);
        TOKEN.lastIndex = start + address.length;
      }
    } else if ((name.includes("@") || name.length <= USERNAME_MAX) && !AFTER_MENTION.test(text.slice(TOKEN.lastIndex, TOKEN.lastIndex + 2))) {
      link = unlinked.includes(name.toLowerCase()) ? all : h("a", { class: "mention", href: href(`/@${name}`) }, all);
    }
    if (!link) continue;
    parts.push(...withHashtags(text.slice(end, start), hashtags, parts.length > 0), link);
    end = TOKEN.lastIndex;
  }
  return [...parts, ...withHashtags(text.slice(end), hashtags, parts.length > 0)];
}
