// Runs the current screen: loads its data, draws it, and loads it again at intervals while the tab is visible.
//
// A screen is { title, load(query, signal), view(data, query, isStale), header(), interval(data), needs }. The header also appears
// before the first load has finished and after it has failed. interval() is optional, and returns the milliseconds until the next
// load or null for the default. `needs` lists the rights to name if the load is refused. Only one load runs at a time.
// What the load's answers have left out is named above the view, unless the screen sets `namesMissing` and does that itself.

import { h, render } from "./dom.js";
import { clock } from "./format.js";
import { missingOf, showMissing } from "./missing.js";
import { currentRoute } from "./router.js";
import { visible } from "./visible.js";
import { errorState, loading, missingNotice, notice } from "./widgets.js";

const REFRESH_MS = 3000;
const REFRESH_MAX_MS = 10_000;
const RETRY_MS = 2000;
const LATE_MS = 6000; // a load that takes longer has missed two refreshes
const FORBIDDEN = 403;
const IDLE_PER_LOAD = 4; // wait this many times as long as a load took, so that a busy node is asked less often

const main = document.querySelector("main");
let current = null;

export function show(screen) {
  stop();
  current = { screen, data: undefined, missing: [], error: null, loadedAt: null, tookMs: 0, timer: null, loading: null };
  document.title = visible(`${screen.title} · Weir`);
  redraw();
  refresh();
}

function stop() {
  clearTimeout(current?.timer);
  current?.loading?.abort();
  current = null;
  render(document.getElementById("banner"));
}

/** Loads the screen now. A load that is still running is abandoned. */
export async function refresh() {
  const state = current;
  if (!state) return;
  clearTimeout(state.timer);
  state.loading?.abort();
  const { signal } = (state.loading = new AbortController());
  const began = performance.now();
  const late = setTimeout(() => signal.aborted || markLate(state), Math.max(LATE_MS, 2 * Math.min(state.tookMs, REFRESH_MAX_MS)));
  const outcome = await state.screen.load(currentRoute().query, signal).then(
    (data) => ({ data, missing: missingOf(signal), error: null, loadedAt: Date.now() }),
    (error) => (error.temporary ? { error } : { error, data: undefined, missing: [] }));
  clearTimeout(late);
  if (signal.aborted) return;

  Object.assign(state, outcome, { tookMs: performance.now() - began });
  const usual = Math.min(REFRESH_MAX_MS, Math.max(REFRESH_MS, IDLE_PER_LOAD * state.tookMs));
  const retry = state.error?.status === FORBIDDEN ? REFRESH_MAX_MS : RETRY_MS; // the node logs each denial
  const wait = state.error ? retry : (state.screen.interval?.(state.data) ?? usual);
  if (Number.isFinite(wait)) state.timer = setTimeout(() => document.hidden || refresh(), wait);
  redraw();
  if (state.error && state.error.status === undefined) reportError(state.error); // a bug in the console, not a failed request
}

/** A node that hangs keeps its connections open, so its requests fail only at their timeout. The data is marked as old before that. */
function markLate(state) {
  if (state.data === undefined) return;
  state.error ??= new Error("This node is slow or not responding.");
  redraw();
}

export function redraw() {
  if (!current) return;
  const { screen, data, missing, error, loadedAt } = current;
  const isStale = error !== null && data !== undefined;
  showMissing(missing);
  const content = data !== undefined ? screen.view(data, currentRoute().query, isStale) : error ? h("div.card", errorState(error, screen.needs)) : loading();
  render(main, screen.header(), !screen.namesMissing && missingNotice(missing), content);
  main.classList.toggle("stale", isStale);
  render(document.getElementById("banner"), isStale && staleNotice(error, loadedAt));
}

const staleNotice = (error, loadedAt) => notice("warn", `${error.message} Showing data from ${clock(loadedAt)}, and trying again.`);

/** A part of a screen that may take long to load. The rest of the screen does not wait for it. */
export class SlowPart {
  result = null; // the latest data, or the error if the node refused
  notice = null; // says that the result is old, if the latest load has failed
  #loadedAt = null;
  #notBefore = 0;

  constructor(load) {
    this.load = load;
  }

  async refresh() {
    const began = performance.now();
    if (began < this.#notBefore) return;
    this.#notBefore = Infinity;
    try {
      this.result = await this.load();
      [this.notice, this.#loadedAt] = [null, Date.now()];
    } catch (error) {
      if (error.temporary && this.#loadedAt) this.notice = staleNotice(error, this.#loadedAt);
      else [this.result, this.notice, this.#loadedAt] = [error, null, null];
    }
    this.#notBefore = performance.now() + IDLE_PER_LOAD * (performance.now() - began);
    redraw();
  }
}

document.addEventListener("visibilitychange", () => document.hidden || refresh());
