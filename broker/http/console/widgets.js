// The small parts that screens are made of. A tone is "good", "warn", "bad", "info" or "quiet".

import { h } from "./dom.js";
import { UNKNOWN, time } from "./format.js";
import { href } from "./router.js";

/** One of the symbols in index.html. */
export const icon = (name) => h("svg.icon", { "aria-hidden": true }, h("use", { href: `#icon-${name}` }));

export const badge = (tone, text) => h("span.badge", { class: tone }, text);
export const muted = (text) => h("span.muted", text);
export const code = (text) => h("code", text ?? UNKNOWN);
export const link = (path, text, query) => h("a", { href: href(path, query) }, h("bdi", text));
export const topicLink = (name) => link(["topics", name], name);

/** Text in which the server quotes commands, 'like this'. */
export const withCommands = (text) => text.split(/['`](weir [^'`]+)['`]/).map((part, index) => (index % 2 ? code(part) : part));

export function button(label, onclick, { symbol, ...attributes } = {}) {
  return h("button.button", { type: "button", onclick, ...attributes }, symbol && icon(symbol), label);
}

export function iconButton(symbol, label, onclick, attributes) {
  return h("button.icon-button", { type: "button", onclick, title: label, "aria-label": label, ...attributes }, icon(symbol));
}

export function pageHeader({ title, parent, actions }) {
  return h("header.page-header",
    h("div.page-title", parent && h("div.crumb", link(parent.path, parent.title), icon("right")),
      h("h1", { tabindex: -1 }, h("bdi", title))),
    h("div.actions", actions));
}

/** `labels` maps the last segment of each tab's path to its name. */
export function tabs(path, labels, current) {
  return h("nav.tabs", { "aria-label": "Sections" }, Object.entries(labels).map(([name, label]) =>
    h("a", { href: href([...path, name]), "aria-current": name === current ? "page" : null }, label)));
}

export function card(title, content, aside) {
  return h("section.card", { key: title }, h("div.card-header", h("h2", title), aside), content);
}

/** A row of figures, from an object that maps labels to values. */
export function figures(values) {
  return h("dl.figures", Object.entries(values).map(([label, value]) => h("div", h("dt", label), h("dd", value))));
}

export const loading = () => h("div.loading", { role: "status" }, "Loading…");

export function emptyState(title, text, symbol = "inbox") {
  return h("div.empty", icon(symbol), h("p.empty-title", title), text && h("p", text));
}

export function errorState(error) {
  const [title, symbol] = { 403: ["Not authorized", "lock"], 404: ["Not found", "search"] }[error.status] ?? ["Could not load this", "alert"];
  return emptyState(title, withCommands(error.message), symbol);
}

/** Shows a result of api.attempt(): its content, or why there is none. */
export const orError = (result, view) => (result instanceof Error ? errorState(result) : view(result));

export function notice(tone, ...text) {
  return h("p.notice", { class: tone }, icon({ good: "check", info: "info" }[tone] ?? "alert"), h("span", text));
}

/** Says what is missing from an answer that is incomplete. */
export const partialNotice = (page) => page.partial && notice("warn", "This is incomplete: ", withCommands(page.messages.slice(0, 3).join("; ")));

/** A bar that is filled to a fraction between 0 and 1. */
export function meter(fraction, label, tone = "info") {
  const percent = Math.round(100 * Math.min(1, Math.max(0, fraction)));
  return h("svg.meter", { class: tone, role: "img", "aria-label": `${label}: ${percent}%` }, h("rect", { width: `${percent}%`, height: "100%" }));
}

export function field(label, control, hint) {
  return h("label.field", { key: label }, h("span.field-label", label), control, hint && h("span.hint", hint));
}

export const input = (name, attributes) => h("input", { name, autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });

/** `options` is a list of [value, label]. */
export function select(name, options, current, attributes) {
  return h("select", { name, ...attributes }, options.map(([value, label]) => h("option", { value, selected: value === current }, label)));
}

/** A choice of a few buttons, of which one is pressed. */
export function segmented(label, options, current, choose) {
  return h("div.segmented", { role: "group", "aria-label": label }, options.map((option) =>
    h("button", { type: "button", "aria-pressed": option === current, onclick: () => choose(option) }, option)));
}

/** A local date and time, to the second. Without a time to show, it starts at the last full hour. */
export function timeInput(name, ms) {
  const value = time(ms || new Date().setMinutes(0, 0, 0)).slice(0, -".000".length).replace(" ", "T");
  return input(name, { type: "datetime-local", step: 1, min: "1970-01-02T00:00", value, required: true });
}
