// Short notices, which screen readers read out, and dialogs.

import { h, hold, isHeld } from "./dom.js";
import { notices } from "./in_sight.js";
import { outcomeOf, problemText, tellProblem } from "./problems.js";
import { t } from "./words.js";

const SHOWN_MS = 4000;
const WRONG_SHOWN_MS = 12000; // longer, because people may be looking elsewhere

/**
 * Show a notice; `wrong` for a failure. Returns a function that removes it early. It replaces the earlier notice, so that
 * they never cover a form. Only a failure stays next to a later success, because it may not have been read.
 */
export function announce(text, { wrong = false } = {}) {
  const notice = h("div", { class: "notice", "data-wrong": wrong }, text);
  for (const earlier of notices.querySelectorAll(wrong ? ".notice" : ".notice:not([data-wrong])")) earlier.remove();
  notices.append(notice);
  setTimeout(() => notice.remove(), wrong ? WRONG_SHOWN_MS : SHOWN_MS);
  return () => notice.remove();
}

/**
 * Show a modal dialog. Resolves with the result of `read` if it was confirmed, otherwise with null. `act` runs before the
 * dialog closes; if it fails, the dialog shows the problem and keeps everything that was typed. With a name in `kept`, its named fields
 * return when it is opened again after a reload.
 */
export function ask({ title, detail, confirm, danger = false, fields = [], read = () => true, act = async () => {}, kept = "" }) {
  const wrong = h("p", { class: "wrong", role: "alert", hidden: true });
  const sure = h("button", { class: danger ? "button quiet danger" : "button", value: "yes" }, confirm);
  let answer = null;
  const submit = async (event) => {
    event.preventDefault();
    if (isHeld(sure)) return;
    answer = read(dialog);
    hold(sure, true);
    tellProblem(wrong, null);
    try {
      await act(answer);
      dialog.close("yes");
    } catch (error) {
      if (dialog.open) tellProblem(wrong, outcomeOf(error));
      else announce(problemText(outcomeOf(error)), { wrong: true });
    } finally {
      hold(sure, false);
    }
  };
  const dialog = h(
    "dialog",
    { "aria-labelledby": "ask-title" },
    h(
      "form",
      { method: "dialog", onsubmit: submit },
      h("h2", { id: "ask-title" }, title),
      detail ? h("p", {}, detail) : null,
      ...fields,
      wrong,
      h(
        "div",
        { class: "choice" },
        h("button", { class: "button quiet", value: "", formnovalidate: true, type: "button", onclick: () => dialog.close("") }, t("cancel")),
        sure,
      ),
    ),
  );
  const keeping = !kept ? null : import("./form_keeper.js").then(({ Keeper }) => new Keeper(sure.form, kept).start(), () => null);
  return show(dialog).then(async (value) => {
    (await keeping)?.forget();
    return value === "yes" ? answer : null;
  });
}

/** Show a dialog until it closes. Resolves with its return value. */
export function show(dialog) {
  const before = document.activeElement;
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      dialog.remove();
      if (before?.isConnected) before.focus();
      resolve(dialog.returnValue);
    });
  });
}

export function closeButton(dialog) {
  return h("button", { class: "button quiet", type: "button", onclick: () => dialog.close("") }, t("close"));
}
