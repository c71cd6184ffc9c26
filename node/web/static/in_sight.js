// @ts-check
// Keeps notices and errors where people can see them, whichever script or template shows them.
//
// A modal dialog or an element in full screen covers the page, and hides it from screen readers. So the notices move into
// it. A popover would be painted above it but stay inert, and Safari 16.4 has none.

const ERROR = '.wrong, [role="alert"]';
const REGISTERED_MS = 200; // until screen readers watch a live region that has moved
const EDGE_PX = 2;

/** The live region. It leaves the document for a moment if its dialog is removed. */
export const notices = /** @type {HTMLElement} */ (document.getElementById("notices"));

/** The element that covers all others. Invariant: dialogs are appended to the body when they open. */
function foreground() {
  const dialog = [...document.querySelectorAll("dialog[open]")].at(-1);
  const full = document.fullscreenElement;
  const layer = dialog ?? document.body;
  return full && layer.contains(full) ? full : layer;
}

function raiseNotices() {
  const layer = foreground();
  if (notices.parentNode === layer) return;
  layer.append(notices);
  // Screen readers read only changes of a live region, and the move interrupts them.
  setTimeout(() => {
    for (const notice of notices.children) notice.replaceChildren(notice.textContent ?? "");
  }, REGISTERED_MS);
}

/** @param {Element} element */
function isInSight(element) {
  const { x, width, top, bottom } = element.getBoundingClientRect();
  return [top + EDGE_PX, bottom - EDGE_PX].every((y) => element.contains(document.elementFromPoint(x + width / 2, y)));
}

/** @param {Element} error */
const isShown = (error) => Boolean(error.textContent) && error.getClientRects().length > 0;

/**
 * The errors that a change of the page has added, filled or unhidden.
 * @param {MutationRecord} change
 */
function errorsOf({ type, target, addedNodes }) {
  const nodes = type === "attributes" ? [target] : [...addedNodes];
  return nodes.flatMap((node) => (node instanceof Element ? node : node.parentElement)?.closest(ERROR) ?? []);
}

/**
 * Whether scrolling to an error, such as that of an upload, would take a field away from somebody who is typing.
 * @param {Element} error
 */
function wouldInterrupt(error) {
  const field = document.activeElement;
  if (!field?.matches(":read-write") || isInSight(error)) return false;
  return Math.abs(field.getBoundingClientRect().top - error.getBoundingClientRect().top) > innerHeight / 2;
}

/** @param {(text: string) => void} announceError Repeats an error that cannot be brought into sight. */
export function keepInSight(announceError) {
  /** @param {Element[]} errors */
  const reveal = (errors) => {
    const error = errors.find(isShown);
    if (!error) return;
    if (wouldInterrupt(error)) return announceError(error.textContent ?? "");
    if (!foreground().contains(error)) announceError(error.textContent ?? "");
    if (!isInSight(error)) error.scrollIntoView({ block: "nearest" });
    if (!isInSight(error)) error.scrollIntoView({ block: "center" }); // some pages have further bars
  };
  new MutationObserver((changes) => {
    raiseNotices();
    const errors = changes.flatMap(errorsOf);
    if (errors.length) requestAnimationFrame(() => reveal(errors)); // after the form has moved the focus
  }).observe(document.body, { subtree: true, childList: true, attributeFilter: ["hidden", "open"] });
  document.addEventListener("fullscreenchange", raiseNotices);
  requestAnimationFrame(() => reveal([...document.querySelectorAll('[role="alert"]')])); // of a refused form
}
