// Tables, with search, sorting and paging that are kept in the address.
//
// A column is { title, cell(row), sort, number, minor, hint }. `sort` names the field to sort by, `number` aligns to the right and
// sorts the largest first, a `minor` column is hidden on a phone, and `hint` is the tooltip of the title.

import { h } from "./dom.js";
import { count } from "./format.js";
import { isIncomplete } from "./missing.js";
import { currentRoute, href, setQuery } from "./router.js";
import { emptyState, icon, iconButton, input } from "./widgets.js";

export const PAGE_ROWS = 50;
const SEARCH_DELAY_MS = 150;

const classOf = (column) => [column.number && "number", column.minor && "minor", column.class].filter(Boolean).join(" ");

/** `key` identifies a row, and `detail` returns what to show below it, if anything. */
export function table({ label, columns, rows, key = null, detail = null, empty = null, onRowClick = null }) {
  if (rows.length === 0) return empty;
  const body = rows.map((row, index) => {
    const id = key ? key(row) : index;
    const below = detail?.(row);
    return [
      h("tr", { key: id, class: below && "open", onclick: onRowClick && ((event) => onRowClick(row, event)) },
        columns.map((column) => h("td", { class: classOf(column) }, column.cell(row)))),
      below && h("tr.detail", { key: `${id} detail` }, h("td", { colspan: columns.length }, below)),
    ];
  });
  return h("div.table", { role: "group", "aria-label": label, tabindex: 0 },
    h("table", h("thead", h("tr", columns.map(heading))), h("tbody", body)));
}

function heading(column) {
  const attributes = { scope: "col", class: classOf(column), title: column.hint };
  if (!column.sort) return h("th", attributes, column.title);
  const { sort } = currentRoute().query;
  const [ascending, descending] = [column.sort, `-${column.sort}`];
  const order = { [ascending]: "ascending", [descending]: "descending" }[sort];
  const next = order === "descending" || (!order && !column.number) ? ascending : descending;
  return h("th", { ...attributes, "aria-sort": order },
    h("button.sort", { type: "button", onclick: () => setQuery({ sort: next, page: null }) }, column.title, order && icon("down")));
}

/** The number of rows before the current page. */
export const pageStart = (query) => Math.max(0, (Number.parseInt(query.page, 10) || 1) - 1) * PAGE_ROWS;

/** Searches, sorts and pages rows in the browser. `text` returns what the search looks at. */
export function pageOf(rows, text) {
  const { query } = currentRoute();
  const wanted = (query.q ?? "").toLowerCase();
  const matches = rows.filter((row) => text(row).toLowerCase().includes(wanted));
  if (query.sort) {
    const [name, direction] = query.sort.startsWith("-") ? [query.sort.slice(1), -1] : [query.sort, 1];
    matches.sort((a, b) => direction * compare(a[name] ?? -1, b[name] ?? -1));
  }
  return { rows: matches.slice(pageStart(query), pageStart(query) + PAGE_ROWS), total: matches.length };
}

const compare = (a, b) => (Number.isNaN(a - b) ? String(a).localeCompare(b) : a - b);

/** A table of one page out of `total` rows, below a search box and `tools`. */
export function listing({ label, columns, rows, total, key = null, tools = null, empty = null }) {
  const { query } = currentRoute();
  const nothing = query.q || total > 0 ? emptyState("No matches", "Try another search, or an earlier page.", "search") : empty;
  return h("section.card", { key: label },
    h("div.toolbar", searchBox(label, query.q), tools, pager(pageStart(query), total)),
    table({ label, columns, rows, key, empty: isIncomplete() ? unknownState() : nothing }));
}

/** In place of an empty list, if the answer was incomplete. */
export const unknownState = () => emptyState("Unknown", "A part of the cluster did not answer.", "alert");

let searchTimer;

function searchBox(label, value) {
  const oninput = ({ target }) => {
    const screen = href(currentRoute().path);
    clearTimeout(searchTimer);
    searchTimer = setTimeout(() => screen === href(currentRoute().path) && setQuery({ q: target.value, page: null }), SEARCH_DELAY_MS);
  };
  const placeholder = `Search ${label.replace(/^[A-Z](?=[a-z])/, (letter) => letter.toLowerCase())}`;
  return h("div.search", icon("search"), input("q", { type: "search", value, placeholder, "aria-label": placeholder, oninput }), h("kbd", "/"));
}

function pager(start, total) {
  if (total <= PAGE_ROWS && start === 0) return total > 0 && h("div.pager", `${count(total)} in total`);
  const end = Math.min(start + PAGE_ROWS, total);
  const page = start / PAGE_ROWS + 1;
  const turn = (symbol, label, to, possible) =>
    iconButton(symbol, label, () => possible && setQuery({ page: to }), { "aria-disabled": !possible });
  return h("div.pager", start < total && `${count(start + 1)}–${count(end)} of ${count(total)}`,
    turn("left", "Previous page", Math.min(page - 1, Math.ceil(total / PAGE_ROWS)), start > 0),
    turn("right", "Next page", page + 1, end < total));
}

/** A checkbox for a listing's toolbar that sets a parameter of the address to true. */
export function toggle(name, label) {
  const onchange = ({ target }) => setQuery({ [name]: target.checked || null, page: null });
  return h("label.check", { key: name }, h("input", { type: "checkbox", name, checked: name in currentRoute().query, onchange }), label);
}
