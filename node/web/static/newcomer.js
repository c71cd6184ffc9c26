// After another account has signed in in this browser, old pages show the wrong data and cannot save anything. They reload,
// unless that would discard input; then the user decides.

import { STORED } from "./addresses.js";
import { announce, ask } from "./announce.js";
import { lastHere, newcomer, recall, retain } from "./device.js";
import { me } from "./dom.js";
import { t } from "./words.js";

const RENEWED = `${STORED}renewed`; // in session storage: when and why this tab was reloaded
const RENEW_EVERY_MS = 60000; // if one reload did not help, another one will not
const TELL_MS = 10000;
let asking = false;

/** Whether the page has input that was not sent. */
function unsaved() {
  if (document.querySelector("dialog[open], new-post .piece")) return true;
  return [...document.querySelectorAll("textarea, input:not([type=hidden])")].some((field) => {
    if (field.type === "file") return field.files.length > 0;
    if (["checkbox", "radio"].includes(field.type)) return field.checked !== field.defaultChecked;
    return field.value !== field.defaultValue;
  });
}

async function renew(refused) {
  const last = recall(sessionStorage, RENEWED);
  if (!unsaved() && !(last && Date.now() - last.at < RENEW_EVERY_MS)) {
    retain(sessionStorage, RENEWED, { at: Date.now(), refused });
    location.reload();
    return;
  }
  if (asking) return;
  asking = true;
  const text = { title: t("stale_page"), detail: t("stale_page_more"), confirm: t("reload") };
  if (await ask(text)) location.reload();
  asking = false;
}

/** Watch for other sign-ins, on pages of signed-in users. */
export function watch() {
  const last = recall(sessionStorage, RENEWED);
  if (last?.refused && Date.now() - last.at < TELL_MS) {
    retain(sessionStorage, RENEWED, { ...last, refused: false });
    announce(t("stale_form"), { wrong: true });
  }
  // After the rejected script has restored the text of its field.
  addEventListener("heliograph-stale", () => setTimeout(() => renew(true)));
  addEventListener("storage", (event) => {
    const other = newcomer(event);
    if (other !== null && other !== me.id) renew(false);
  });
  addEventListener("pageshow", (event) => {
    if (event.persisted && lastHere() !== me.id) location.reload(); // also after signing out, so that nothing stays visible
  });
}
