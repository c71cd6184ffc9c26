// @ts-check
// Collects the script errors of all pages in a window, one per line, for webkit.py. They are kept in the window's name,
// which survives navigation and signing out.
{
  const CANCELLED = /Importing a module script failed|Load failed|^cannot load/;
  let isLeaving = false;

  /** @param {string} text */
  const record = (text) => {
    // WebKit cancels the requests of a page that it leaves, and reports them as failed.
    if (isLeaving && CANCELLED.test(text)) return;
    window.name += `${location.pathname}: ${text.replaceAll("\n", " ")}\n`;
  };

  /** @param {Event} event */
  const recordError = (event) => {
    const { target } = event;
    if (event instanceof ErrorEvent) record(`${event.message} (${event.filename}:${event.lineno})`);
    else if (target instanceof HTMLScriptElement) record(`cannot load ${target.src}`);
    else if (target instanceof HTMLLinkElement) record(`cannot load ${target.href}`);
  };

  addEventListener("beforeunload", () => (isLeaving = true));
  addEventListener("error", recordError, { capture: true }); // The errors of elements do not bubble.
  addEventListener("unhandledrejection", ({ reason }) => record(`unhandled rejection: ${reason}`));
  addEventListener("securitypolicyviolation", (event) => record(`${event.violatedDirective} blocks ${event.blockedURI}`));
  console.error = (...values) => record(values.join(" "));
  document.documentElement.dataset.collectsErrors = "";
}
