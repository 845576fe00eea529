// Collects what the answers of one load have left out, for example because a partition has no leader. screen.js names it above
// every screen, and a list that is empty for this reason does not claim that there is nothing.

const byLoad = new WeakMap(); // the load's AbortSignal -> messages
let shown = [];

export const missingOf = (signal) => byLoad.get(signal) ?? [];

export function noteMissing(signal, messages) {
  if (signal) byLoad.set(signal, [...new Set([...missingOf(signal), ...(messages.length > 0 ? messages : ["a part could not be loaded"])])]);
}

/** Sets what is missing from the data that is being drawn. */
export function showMissing(messages) {
  shown = messages;
}

export const isIncomplete = () => shown.length > 0;
