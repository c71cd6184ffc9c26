// Addresses of this site. It may be served under a path of its host, such as /photos/. Pages, scripts and links write
// addresses without this path; `href` adds it.

/** The path, such as "/photos", or "". This file is at ROOT/assets/VERSION/. */
export const ROOT = new URL("../..", import.meta.url).pathname.slice(0, -1);

/** The address of a page, a file or a route of this site. `call` (api.js) adds the path itself. */
export const href = (path) => ROOT + path;

// Trusted types require that the URL of a script, and HTML, come from a named policy.
const policy = globalThis.trustedTypes?.createPolicy("heliograph", { createScriptURL: href, createHTML: String });

/** Like `href`, for the script of a worker. */
export const workerAddress = (path) => policy?.createScriptURL(path) ?? href(path);

/** Parse a page that the server has sent. */
export const parsePage = (text) => new DOMParser().parseFromString(policy?.createHTML(text) ?? text, "text/html");

/** The current page, to return to it after signing in. */
export const here = () => location.pathname.slice(ROOT.length) + location.search;

/** Prefixes of everything that is stored on the device: in storage, and in caches. */
export const STORED = `heliograph${ROOT}-`;
export const CACHED = ROOT && `${ROOT} `;
