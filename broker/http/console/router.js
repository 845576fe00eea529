// The address of a screen: #/topics/orders/records?from=start. Searches, sort orders and pages are part of it, so every view
// can be bookmarked and shared.

export function currentRoute() {
  const [path, ...query] = location.hash.replace(/^#\/?/, "").split("?");
  return { path: path.split("/").filter(Boolean).map(decode), query: Object.fromEntries(new URLSearchParams(query.join("?"))) };
}

function decode(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/** "a/b?x=1" from ["a", "b"] and { x: 1 }. Empty parameters are left out, and a list repeats its name. */
export function address(path, query = {}) {
  const pairs = Object.entries(query).flatMap(([name, values]) => [values].flat().map((value) => [name, value]));
  const given = pairs.filter(([, value]) => value !== undefined && value !== null && value !== "");
  return path.map(encodeURIComponent).join("/") + (given.length ? `?${new URLSearchParams(given)}` : "");
}

export const href = (path, query) => `#/${address(path, query)}`;

/** Shows the other screen at once. The browser's own event would come too late to keep a deleted topic from being loaded again. */
export function navigate(path, query) {
  location.hash = href(path, query);
  dispatchEvent(new Event("hashchange"));
}

/** Changes parameters of the current screen and loads it again, without adding to the browser's history. */
export function setQuery(changes) {
  const { path, query } = currentRoute();
  location.replace(href(path, { ...query, ...changes }));
}
