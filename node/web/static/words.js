// The texts in the language of the page. The page loads their module before all others. Importing it here would make every
// module wait for it, which is slow in WebKit.

export const language = document.documentElement.lang;
/** The side on which the next photo lies: 1 for right, or -1 in pages that run from right to left. */
export const forward = document.dir === "rtl" ? -1 : 1;
const plurals = new Intl.PluralRules(language);

/** Called by the modules of the language, such as words/en.js. */
export function learn(words) {
  // Global, because after an upgrade a page may also load modules of another version.
  globalThis.heliographWords = { ...globalThis.heliographWords, ...words };
}

/** A text with its values; `count` selects the plural form. Untranslated texts have the form "1" (node/web/i18n.py). */
export function t(key, values = {}) {
  let text = globalThis.heliographWords?.[key];
  if (text === undefined) throw new Error(`no text for ${key}`);
  if (typeof text === "object") text = text[values.count] ?? text[plurals.select(values.count)] ?? text.other;
  return text.replace(/\{(\w+)\}/g, (_, name) => values[name]);
}
