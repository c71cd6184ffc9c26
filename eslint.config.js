// The rules for new scripts and their tests. `make lint-scripts` applies them.

import { readFileSync } from "node:fs";

import js from "@eslint/js";
import globals from "globals";

const exempt = readFileSync(new URL("tests/landing/exempt.txt", import.meta.url), "utf8").match(/^\w.*/gm);

export default [
  { ignores: [".*/", "build/", ...exempt] },
  js.configs.recommended,
  {
    languageOptions: { ecmaVersion: 2022 }, // Safari 16.4 lacks later syntax.
    rules: {
      eqeqeq: "error",
      "no-eval": "error",
      "no-implied-eval": "error",
      "no-var": "error",
      "no-warning-comments": ["error", { terms: ["@ts-nocheck", "@ts-ignore"], location: "anywhere" }],
      "prefer-const": "error",
    },
  },
  { files: ["node/**", "tests/**"], languageOptions: { globals: globals.browser } },
  { ignores: ["node/**"], languageOptions: { globals: globals.node } },
];
