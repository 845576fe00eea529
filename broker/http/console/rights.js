// What the ACLs allow the user to do, so that a button can name the missing right before it is used.
//
// A right is [operation, type, name], such as ["Write", "topic", "orders"] or ["Alter", "cluster"]. A topic without a name means at
// least one topic. Rights are loaded when they are first needed. Until then, and if that fails, the node decides.

import { get } from "./api.js";
import { redraw } from "./screen.js";

const KEEP_MS = 30_000;
const RESOURCES_PER_REQUEST = 20;
const resources = new Map(); // key -> { operations, requestedAt }
let wanted = [];

const keyOf = (type, name) => JSON.stringify([type, name ?? null]);

async function load(batch) {
  const query = Object.groupBy(batch.filter(([, name]) => name !== undefined), ([type]) => type);
  const { items } = await get(["permissions"], Object.fromEntries(Object.entries(query).map(([type, all]) => [type, all.map(([, name]) => name)])));
  for (const { resource_type, resource_name, operations } of items) {
    resources.set(keyOf(resource_type, resource_name), { operations, requestedAt: Date.now() });
  }
  redraw();
}

function loadWanted() {
  for (const [key, { requestedAt }] of resources) if (Date.now() - requestedAt > 10 * KEEP_MS) resources.delete(key);
  for (let first = 0; first < wanted.length; first += RESOURCES_PER_REQUEST) {
    load(wanted.slice(first, first + RESOURCES_PER_REQUEST)).catch(() => null);
  }
  wanted = [];
}

/** Null while they are not known. */
function operationsOn(type, name) {
  const known = resources.get(keyOf(type, name)) ?? { operations: null, requestedAt: 0 };
  if (Date.now() - known.requestedAt > KEEP_MS) {
    resources.set(keyOf(type, name), { ...known, requestedAt: Date.now() });
    if (wanted.push([type, name]) === 1) queueMicrotask(loadWanted);
  }
  return known.operations;
}

/** Those of the rights that the user is known to lack. */
export const lacking = (rights) => rights.filter(([operation, type, name]) => operationsOn(type, name)?.includes(operation) === false);
