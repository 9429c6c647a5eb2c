// ESLint's recommended rules. Tests and settings run in Node, everything else in a browser.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  { languageOptions: { globals: globals.browser } },
  { files: ["**/tests/**", "**/*.cjs"], languageOptions: { globals: globals.node } },
];
