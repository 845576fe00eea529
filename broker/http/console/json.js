// JSON without rounding. JavaScript numbers are exact up to 2^53, but offsets, ids and numbers in records use 64 bits or more.

import { h } from "./dom.js";

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g;
const LONG_INTEGER = /^-?\d{16,}$/;
const INDENT_LEVELS_MAX = 40;

/** Like JSON.parse, but an integer that a number cannot hold becomes a string of its digits. */
export function parseExact(text) {
  const isUnsafe = (token) => LONG_INTEGER.test(token) && !Number.isSafeInteger(Number(token));
  return JSON.parse(/\d{16}/.test(text) ? text.replace(TOKEN, (token) => (isUnsafe(token) ? `"${token}"` : token)) : text);
}

/** Whether the text is a JSON object or array. */
export function isJson(text) {
  try {
    return /^\s*[{[]/.test(text) && Boolean(JSON.parse(text));
  } catch {
    return false;
  }
}

/** Indents and colours valid JSON. Every token stays as it was written, including duplicate keys and long numbers. */
export function highlightJson(text) {
  const tokens = text.match(TOKEN);
  const opens = (token) => token === "{" || token === "[";
  const closes = (token) => token === "}" || token === "]";
  let depth = 0;
  const newline = (change) => "\n" + "  ".repeat(Math.min((depth += change), INDENT_LEVELS_MAX));

  return tokens.map((token, index) => {
    if (opens(token)) return closes(tokens[index + 1]) ? token : token + newline(+1);
    if (closes(token)) return opens(tokens[index - 1]) ? token : newline(-1) + token;
    if (token === ",") return token + newline(0);
    if (token === ":") return ": ";
    if (tokens[index + 1] === ":") return h("span.json-key", token);
    return h(token.startsWith('"') ? "span.json-string" : "span.json-literal", token);
  });
}
