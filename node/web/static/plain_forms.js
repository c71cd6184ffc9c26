// @ts-check
// Gives each form that has fields a keeper (form_keeper.js), unless it has `data-unkept`. Sends plain forms,
// so that the page stays if the network fails, and shows the response as the browser would.
//
// A form that creates something has the field `attempt`. With `data-editable`, changes after a lost response are sent to
// `…/ID/edit` in place of `…/new`; the attribute's value names the fields that cannot be changed there. Otherwise what it has
// created is withdrawn and created anew, if the response says how: in a header, or in a form with `data-withdrawal`.

import { ROOT, parsePage } from "./addresses.js";
import { announce } from "./announce.js";
import { Refused, Unreachable, transferSigned } from "./api.js";
import { h, hold, me } from "./dom.js";
import { Keeper, isRefusal, keeperOf } from "./form_keeper.js";
import { entriesOf, secretsOf } from "./form_values.js";
import { Told, outcomeOf, problemLine, tellProblem } from "./problems.js";
import { tellTimes } from "./times.js";
import { t } from "./words.js";

/** @typedef {[string, FormDataEntryValue][]} Fields */
/** @typedef {({ path: string, page?: undefined } | { page: Document, path?: undefined }) & { withdrawal?: string | null }} Answer a redirect or a page */

const ANSWER_MS = 45000; // for a form without files
const ID_MAX = 40; // characters; a longer hidden value is content, such as a list of members
const CHANGING = /^(csrf|attempt|back|next|media_id|shown_\w+|\w+_utc)$/; // hidden fields that do not say what the form is about
/** @type {() => Promise<unknown>} */
let loadModules = async () => {};
let shownPages = 0;
let removeNotice = () => {};

/** @param {string} address */
function pathOf(address) {
  const { pathname, search, hash } = new URL(address, location.href);
  return pathname.slice(ROOT.length) + search + hash;
}

/** @param {HTMLFormElement} form */
const actionOf = (form) => pathOf(form.getAttribute("action") ?? "");

/**
 * Tells a form from others, in every page that has it. An address that fills fields leads to another form.
 * @param {HTMLFormElement} form
 */
function nameOf(form) {
  const names = entriesOf(form).map(({ name }) => name);
  const hidden = /** @type {HTMLInputElement[]} */ ([...form.querySelectorAll('[type="hidden"]')]).filter(({ name }) => !CHANGING.test(name));
  const filled = [...new URLSearchParams(location.search)].filter(([name]) => names.includes(name));
  const path = form.getAttribute("method") === "dialog" ? location.pathname : actionOf(form);
  return [path, form.querySelector(":is(input, select, textarea)[id]")?.id ?? "", ...hidden.map(({ name, value }) => [name, value.length > ID_MAX ? value.length : value]), ...filled].join(" ");
}

/**
 * Throws like `call`. If the server shows the form again, the error has that `page`.
 * @param {string} path
 * @param {Fields} fields
 * @param {{ isProbe?: boolean, onprogress?: (bytes: number) => void, isMultipart?: boolean }} options
 * @returns {Promise<Answer>}
 */
async function transmit(path, fields, { isProbe, onprogress, isMultipart }) {
  const body = isMultipart ? new FormData() : new URLSearchParams();
  for (const [name, value] of fields) body.append(name, /** @type {string} */ (value));
  const headers = { "Heliograph-Form": "true", ...(isProbe && { "Heliograph-Probe": "true" }) };
  const options = { headers, onprogress, answerMs: isMultipart ? undefined : ANSWER_MS };
  const response = await transferSigned("POST", path, body, /** @type {any} */ (options));
  const [location, withdrawal] = ["Location", "Heliograph-Withdrawal"].map((name) => response.getResponseHeader(name));
  if (location && !location.startsWith("/")) return { path: location }; // of an identity provider
  if (location) return { path: pathOf(location) + (location.includes("#") ? "" : new URL(path, origin).hash), withdrawal };
  const page = parsePage(response.responseText);
  if (response.status >= 400) throw Object.assign(new Refused(response.status, {}), { page });
  const undo = /** @type {HTMLFormElement | null} */ (page.querySelector("form[data-withdrawal]")); // too large for a header
  return { page, withdrawal: undo ? `${actionOf(undo)}?${new URLSearchParams(/** @type {any} */ (new FormData(undo)))}` : withdrawal };
}

/**
 * Resolves late, so that the form cannot be sent again while the next page loads.
 * @param {string} path
 */
function go(path) {
  const isHere = (ROOT + path).split("#")[0] === location.pathname + location.search;
  location.assign(path.startsWith("/") ? ROOT + path : path);
  if (isHere && path.includes("#")) location.reload(); // A fragment alone loads nothing.
  return new Promise((resolve) => {
    setTimeout(resolve, ANSWER_MS);
    addEventListener("pageshow", resolve, { once: true });
  });
}

/**
 * Show a response in place of this page.
 * @param {Document} page
 */
async function show(page) {
  const isLoaded = (/** @type {string} */ address) => document.querySelector(`[href="${address}"], [src="${address}"]`);
  const addresses = (/** @type {string} */ selector, /** @type {string} */ name) => [...page.querySelectorAll(selector)].map((element) => element.getAttribute(name) ?? "");
  const sheets = addresses('link[rel="stylesheet"]', "href").filter((href) => !isLoaded(href));
  await Promise.all(sheets.map((href) => new Promise((onload) => document.head.append(h("link", { rel: "stylesheet", href, onload, onerror: onload })))));
  for (const element of page.querySelectorAll("noscript")) element.remove();
  const main = /** @type {HTMLElement} */ (document.adoptNode(page.getElementById("main") ?? page.body));
  const { state } = history;
  history.replaceState({ ...state, isReplaced: true }, "");
  history.pushState({ ...state, isReplaced: false }, "");
  shownPages += 1;
  [document.title, document.body.className] = [page.title, page.body.className];
  document.getElementById("main")?.replaceWith(main);
  // A preview has another logo and other colours.
  document.querySelector("header.top")?.replaceWith(page.querySelector("header.top") ?? "");
  document.documentElement.dataset.colours = page.documentElement.dataset.colours ?? "";
  for (const link of document.querySelectorAll('link[href*="/accent-"]')) if (!page.querySelector(`[href="${link.getAttribute("href")}"]`)) link.remove();
  // Scripts of one page find their elements when they run, so they run again.
  for (const src of addresses("script[src]", "src").filter((src) => !src.endsWith("/app.js"))) {
    await import(src.includes("/words/") ? src : `${src}?${shownPages}`).catch((error) => console.warn("a script is missing:", error.message));
  }
  await loadModules().catch((error) => console.warn("a script is missing:", error.message));
  tellTimes(document);
  keepForms();
  const cause = main.querySelector('.wrong:not([hidden], :empty), [role="status"]:not(:empty)');
  /** @type {HTMLElement} */ (main.querySelector("[autofocus]") ?? main).focus({ preventScroll: true });
  if (cause) cause.scrollIntoView({ block: "center" });
  else scrollTo(0, 0);
}

/**
 * @param {HTMLFormElement} form
 * @param {Error | null} error
 */
function tell(form, error) {
  if (!entriesOf(form).length) {
    removeNotice();
    if (!error) return;
    /** @type {HTMLElement | null} */ (form.closest("[popover]"))?.togglePopover?.(false); // It would cover the notice.
    removeNotice = announce(problemLine(error), { wrong: true }); // A button has no room for a sentence.
    return;
  }
  let place = form.querySelector(".wrong.outcome");
  if (!place && error) place = form.appendChild(h("p", { class: "wrong outcome", role: "alert" }));
  if (place) tellProblem(place, error);
  if (error) place?.scrollIntoView({ block: "nearest" });
}

/**
 * Continue after the server has accepted a form.
 * @param {HTMLFormElement} form
 * @param {Answer} answer
 */
export function follow(form, { path, page }, fragment = "") {
  keeperOf(form)?.forget();
  return page ? show(page) : go(path + (path.includes("#") ? "" : fragment));
}

/**
 * The form's keeper; a new one unless its script has made one.
 * @param {HTMLFormElement} form
 */
function keep(form) {
  /** @type {Keeper} */
  const keeper = keeperOf(form) ?? new Keeper(form, nameOf(form), {
    creates: form.matches(':has([name="attempt"]):not([data-withdrawal])'), // That one must keep its key.
    isComplete: () => form.matches(":valid"),
    tell: (error) => tell(form, error),
    arrived: ({ result }, isRestored) => (isRestored && result.path ? keeper.offer(result.path) : follow(form, result)),
    transport: ({ path, body, key }, isProbe) => {
      const fields = body.map((/** @type {Fields[number]} */ [name, value]) => [name, name === "attempt" ? key : value]);
      return transmit(path, fields, { isProbe, ...sending.get(form) });
    },
  }).start();
  return keeper;
}

/** @type {WeakMap<HTMLFormElement, Parameters<typeof transmit>[2]>} */
const sending = new WeakMap();

/**
 * Resolves with whether the thing is gone; others may depend on it by now.
 * @param {string} address
 */
async function withdraw(address) {
  const [path, query] = address.split("?");
  try {
    return Boolean(await transmit(path, [...new URLSearchParams(query)], {}));
  } catch (/** @type {any} */ error) {
    if (!isRefusal(error)) throw outcomeOf(error);
    return error.status === 404;
  }
}

/**
 * Send a form. Throws like `Keeper.send`, or with the `page` of a refusal.
 * @param {HTMLFormElement} form
 * @param {FormData} data
 * @param {{ path?: string, onprogress?: (bytes: number) => void }} [options]
 * @returns {Promise<Answer>}
 */
export async function sendForm(form, data, { path = actionOf(form), onprogress } = {}) {
  const [keeper, fields] = [keep(form), [...data]];
  const options = { onprogress, isMultipart: form.getAttribute("enctype") === "multipart/form-data" };
  const repeatable = (/** @type {string} */ target, /** @type {Fields} */ sent) => transmit(target, sent, options).catch((error) => Promise.reject(outcomeOf(error)));
  tell(form, null);
  if (!navigator.onLine) throw new Unreachable("offline");
  if (!keeper.options.creates) return repeatable(path, fields);
  sending.set(form, options);
  const before = new URLSearchParams(keeper.request?.body ?? []);
  const isEditable = form.dataset.editable?.split(" ").every((name) => before.get(name) === data.get(name)) ?? false;
  const earlier = await keeper.settle(({ result }) => isEditable || Boolean(result.withdrawal));
  const secrets = secretsOf(form).map(({ name }) => name);
  if (!earlier) return keeper.send(path, fields, options.isMultipart ? null : fields.filter(([name]) => !secrets.includes(name)));
  if (!earlier.isChanged) return earlier.result;
  const [id] = earlier.result.path?.match(/(?<=\/)\d+/) ?? [];
  if (id && isEditable) return (await keeper.correct(repeatable(path.replace(/new$/, `${id}/edit`), fields))) ?? sendForm(form, data, { path, onprogress });
  keeper.supersede();
  const isWithdrawn = earlier.result.withdrawal && (await withdraw(earlier.result.withdrawal));
  keeper.drop();
  if (isWithdrawn) return sendForm(form, data, { path, onprogress });
  if (earlier.result.path) keeper.link(earlier.result.path);
  throw new Told(t("form_repeated"));
}

/** @param {SubmitEvent} event */
async function submit(event) {
  const form = /** @type {HTMLFormElement} */ (event.target);
  const button = event.submitter ?? form;
  const isOwn = keeperOf(form) || !(entriesOf(form).length || form.matches("[data-unkept]"));
  // The service worker and password managers must see a sign-in.
  const isDoor = (!me.id && secretsOf(form).length > 0) || actionOf(form).startsWith("/sign-");
  if (event.defaultPrevented || !isOwn || isDoor || form.getAttribute("method") !== "post") return;
  event.preventDefault();
  if (form.ariaBusy) return;
  form.ariaBusy = "true";
  hold(button, true);
  try {
    const path = pathOf(button.getAttribute("formaction") ?? form.getAttribute("action") ?? "");
    await follow(form, await sendForm(form, new FormData(form, event.submitter), { path }));
  } catch (/** @type {any} */ error) {
    if (!error.page) tell(form, error);
    else {
      const keeper = keep(form);
      await show(error.page);
      if (keeper.response) keeper.forget(); // The page edits what the form has created.
    }
  } finally {
    form.ariaBusy = null;
    hold(button, false);
  }
}

/** The editor of a post makes its keeper when it has loaded the photos. */
export function keepForms() {
  for (const form of document.querySelectorAll("form")) {
    const isSignIn = !me.id && form.querySelector('[autocomplete="current-password"]');
    const hasState = entriesOf(form).length || form.querySelector('[name="attempt"]');
    if (form.matches('[method="post"], [method="dialog"]') && !form.matches("[data-unkept], :is(dialog, edit-post) *") && !isSignIn && hasState) keep(form);
  }
}

/** @param {typeof loadModules} load loads the modules of the elements that the page has */
export function watchForms(load) {
  loadModules = load;
  addEventListener("submit", submit);
  // A shown response has no address of its own, and may contain a secret.
  addEventListener("popstate", ({ state }) => shownPages && (state?.isReplaced || !location.hash) && location.reload());
  addEventListener("pageshow", ({ persisted }) => persisted && shownPages && location.reload());
}
