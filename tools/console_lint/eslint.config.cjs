// ESLint's recommended rules, and the console's own (broker/http/console/README.md).
const { configs } = require("@eslint/js");

const markup = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe"];

module.exports = [configs.recommended, {
  rules: {
    "no-undef": "off", // the type check finds these, and knows the browser's globals
    "array-callback-return": "error",
    eqeqeq: "error",
    "max-lines-per-function": ["error", 70],
    "no-duplicate-imports": "error",
    "no-eval": "error",
    "no-new-func": "error",
    "no-restricted-properties": ["error", ...markup.map((property) => ({ property, message: "Data must not become markup; use h()." }))],
    "no-var": "error",
    "prefer-const": "error",
  },
}];
