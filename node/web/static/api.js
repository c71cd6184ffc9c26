// Calls the API with the session cookie, and with the CSRF token of this session's pages for writes.

import { here, href } from "./addresses.js";
import { me } from "./dom.js";

export const ENDED = ["unauthenticated", "suspended"]; // codes that mean that the session is over
let csrf = document.querySelector('meta[name="csrf"]')?.content ?? "";
export const UPGRADE = "upgraded"; // in the `detail` of a 503 if some nodes of the cluster are still older
const UNKNOWN = ["outcome_unknown", "request_in_progress", "internal"];
const MARKS = "heliograph-marks"; // a cookie, so that the next page shows the latest write
const MARKS_S = 30;
const WAIT_MS = 20000;
const STALL_MS = 60000; // a phone may lose its connection for this long
const COPY_MS = 300000; // after the last byte, because nodes may copy the file over a slow link
const AGAIN_MS = 1000; // between retries while the first request with the same key is running
const AGAIN_MAX = 10;
/** Wait before a retry. */
export const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Wait, but not after the network has come back. Rejects when `signal` aborts. */
export function calm(ms, signal) {
  return new Promise((resolve, reject) => {
    const over = new AbortController();
    const end = (act) => () => {
      over.abort();
      clearTimeout(timer);
      act();
    };
    const timer = setTimeout(end(resolve), ms);
    addEventListener("online", end(resolve), { signal: over.signal });
    signal.addEventListener("abort", end(() => reject(signal.reason)), { signal: over.signal });
    if (signal.aborted) end(() => reject(signal.reason))();
  });
}

let marks = "";
let stale = false; // another account has signed in since

/** An error response, with the `code` of the problem. */
export class Refused extends Error {
  constructor(status, problem) {
    super(problem.detail ?? `status ${status}`);
    this.status = status;
    this.code = problem.code ?? "";
    [this.sentence, this.field] = [problem.message, problem.field]; // in the page's language, for writes
    // Whether a write may have taken effect. A proxy's error has no code.
    this.isUnknown = UNKNOWN.includes(this.code) || (status >= 500 && !this.code);
  }
}

/** There was no response: the network or the server is unreachable. */
export class Unreachable extends Error {
  isUnknown = true;
}

/** A new idempotency key. */
export function attempt() {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/**
 * Send a request with a JSON body and return the JSON of the response, or null. `path` is without the path of this site
 * (addresses.js). Throws Refused, Unreachable, or AbortError after `signal`.
 *
 * If the session is over, the page leads to the sign-in, unless a listener prevents the event `heliograph-ended`.
 */
export async function call(method, path, options = {}) {
  let answer = await ask(method, path, options);
  if (answer.status === 403 && method !== "GET" && (await renewed(options.signal))) answer = await ask(method, path, options);
  for (let again = 0; ; again += 1) {
    if (answer.ok) return answer.said;
    const refused = new Refused(answer.status, answer.said);
    if (ENDED.includes(refused.code)) ended();
    if (stale) dispatchEvent(new Event("heliograph-stale")); // newcomer.js
    if (refused.code !== "request_in_progress" || again >= AGAIN_MAX) throw refused;
    await pause(AGAIN_MS);
    answer = await ask(method, path, options);
  }
}

async function ask(method, path, { body, key, signal, isProbe }) {
  const headers = isProbe ? { "Heliograph-Probe": "true" } : {};
  if (method !== "GET") headers["Heliograph-CSRF"] = csrf;
  if (body !== undefined) headers["Content-Type"] = "application/json";
  if (key) headers["Idempotency-Key"] = key;
  if (marks) headers["Heliograph-Token"] = marks;
  const sent = { method, headers, body: body === undefined ? undefined : JSON.stringify(body) };
  return whole(path, sent, signal, async (answer) => {
    remember(answer.headers.get("Heliograph-Token"));
    take(answer.headers.get("Heliograph-CSRF"));
    const { ok, status } = answer;
    if (status === 204 || status === 202) return { ok, status, said: null };
    // The body of an error may not be JSON, because a proxy may have sent it.
    return { ok, status, said: await (ok ? answer.json() : answer.json().catch(() => ({}))) };
  });
}

/** The result of `read` for a response. Throws Unreachable if the response is incomplete or too late. */
async function whole(path, options, signal, read) {
  const late = AbortSignal.timeout(WAIT_MS);
  const until = signal && AbortSignal.any ? AbortSignal.any([signal, late]) : (signal ?? late);
  try {
    return await read(await fetch(href(path), { ...options, credentials: "same-origin", signal: until }));
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new Unreachable(error.message);
  }
}

function ended() {
  if (!dispatchEvent(new CustomEvent("heliograph-ended", { cancelable: true }))) return;
  location.assign(href(`/sign-in?next=${encodeURIComponent(here())}`));
}

/**
 * Get a new CSRF token, and return whether there is one. After a new sign-in in another tab, the old token is not valid.
 * The token of another account is not used, because this page belongs to the old one.
 */
async function renewed(signal) {
  const page = await whole("/new", { cache: "no-store" }, signal, (answer) => answer.text());
  const [, fresh, id] = page.match(/name="csrf" content="([^"]+)">\s*<meta name="me" content="(\d+)"/) ?? [];
  stale = Boolean(fresh) && id !== me.id;
  if (!fresh || stale) return false;
  csrf = fresh;
  return true;
}

/** Use the token of a session that replaced this page's, in scripts and forms. */
function take(token) {
  if (!token) return;
  csrf = token;
  for (const field of document.querySelectorAll('input[name="csrf"]')) field.value = token;
}

function remember(token) {
  if (!token) return;
  const newest = [...token.split(","), ...marks.split(",").filter(Boolean)];
  const seen = new Set();
  const places = newest.filter((mark) => {
    const place = mark.slice(0, mark.indexOf(":"));
    return seen.has(place) ? false : seen.add(place);
  });
  marks = places.slice(0, 8).join(",");
  document.cookie = `${MARKS}=${marks}; Path=${href("/")}; Max-Age=${MARKS_S}; SameSite=Lax`;
}

/** Upload a file to a signed URL. `onprogress` gets values from 0 to 1. Rejects like `call`, and if the upload stalls. */
export async function put(url, file, { onprogress, signal }) {
  await transfer("PUT", url, file, { signal, onprogress: (sent) => onprogress(sent / file.size) });
}

/**
 * Send a body, and return the finished XMLHttpRequest: `fetch` does not tell how much was sent. `onprogress` gets the number
 * of bytes. Rejects like `put`, but not if the response is a page of this site. `answerMs` is how long the response may take.
 */
export function transfer(method, url, body, { headers = {}, onprogress, signal, answerMs = COPY_MS } = {}) {
  const address = new URL(url, location.href);
  return new Promise((resolve, reject) => {
    const stopped = () => new DOMException("stopped", "AbortError");
    if (signal?.aborted) {
      reject(stopped());
      return;
    }
    const request = new XMLHttpRequest();
    let stalled = false;
    let timer = 0;
    const moved = (waitMs = STALL_MS) => {
      clearTimeout(timer);
      timer = setTimeout(() => {
        stalled = true;
        request.abort();
      }, waitMs);
    };
    const stop = () => request.abort();
    request.open(method, address.pathname + address.search);
    for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
    request.upload.onprogress = (event) => {
      moved();
      if (event.lengthComputable) onprogress?.(event.loaded);
    };
    request.upload.onload = () => moved(answerMs);
    request.onerror = () => reject(new Unreachable("the upload was cut"));
    request.onabort = () => reject(stalled ? new Unreachable("the upload stood still") : stopped());
    request.onloadend = () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", stop);
    };
    request.onload = () => {
      if (request.status < 300 || request.responseText.includes('<main id="main"')) {
        remember(request.getResponseHeader("Heliograph-Token"));
        resolve(request);
        return;
      }
      let problem = {};
      try {
        problem = JSON.parse(request.responseText);
      } catch {
        problem = { detail: `status ${request.status}`, code: request.status === 401 ? "unauthenticated" : "" }; // as after HEAD
      }
      reject(new Refused(request.status, problem));
    };
    signal?.addEventListener("abort", stop);
    moved();
    request.send(body);
  });
}

/** Like `transfer`, as the signed-in user. */
export async function transferSigned(method, path, body, { headers, ...more } = {}) {
  const send = () => transfer(method, href(path), body, { ...more, headers: { ...headers, "Heliograph-CSRF": csrf } });
  try {
    return await send();
  } catch (error) {
    if (ENDED.includes(error.code)) ended();
    if (error.status !== 403 || error.code !== "forbidden" || !(await renewed(more.signal))) throw error;
    return send();
  }
}
