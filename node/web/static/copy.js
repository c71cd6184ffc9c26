// The buttons that copy a link or a key (`copying.html`).

import { announce } from "./announce.js";
import { h } from "./dom.js";

/** Returns whether the text is in the clipboard. */
async function copy(text, button) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    // Without TLS there is no `navigator.clipboard`, but browsers still copy a selection.
    const field = h("input", { class: "unseen", readonly: true, value: text });
    button.after(field);
    field.focus({ preventScroll: true });
    field.setSelectionRange(0, text.length);
    const isCopied = document.execCommand("copy");
    button.focus();
    field.remove();
    return isCopied;
  }
}

let removeNotice;
for (const button of document.querySelectorAll("[data-copy]")) {
  button.addEventListener("click", async () => {
    const source = document.getElementById(button.dataset.copy);
    const text = source.value ?? source.href;
    removeNotice?.();
    if (await copy(text, button)) removeNotice = announce(button.dataset.done);
    else (await import("./link.js")).showLink(text);
  });
}
