// @ts-check
// Completes the notice that follows a deletion or a restore. The notice itself, and its Undo, need no script.

import { feedChanged } from "./device.js";

feedChanged();

// A reload or a copied link must not repeat the notice.
const address = new URL(location.href);
address.searchParams.delete("trash_notice");
history.replaceState(history.state, "", address);

// Screen readers do not announce a status that arrives with its page.
/** @type {HTMLElement} */ (document.querySelector(".trash-notice p")).focus();
