// How a group's lag is shown wherever groups are listed.

import { sparkline } from "./chart.js";
import { count, duration, sentence } from "./format.js";
import { addSample, samplesOf } from "./history.js";
import { badge, emptyState, link } from "./widgets.js";

const TREND_WINDOW_MS = 60_000;
const TREND_SAMPLES_MIN = 4;
const STATUS_TONES = { ok: "good", behind: "bad", "past end": "bad", unread: "warn", "no commit": "warn", rebalancing: "info" };

export const lagSamples = (group) => samplesOf(`lag ${group}`);

export function recordLag(groups) {
  const toNumber = (value) => (value === null ? null : Number(value));
  for (const { group, lag, lag_ms } of groups) addSample(`lag ${group}`, { lag: toNumber(lag), lag_ms: toNumber(lag_ms) });
}

/** Lag rises between two commits and drops at each. So this compares the lowest points of the two halves of the last minute. */
export function trendOf(group) {
  const lags = lagSamples(group).filter(({ time, lag }) => lag !== null && Date.now() - time < TREND_WINDOW_MS).map(({ lag }) => lag);
  if (lags.at(-1) === 0) return "Caught up";
  if (lags.length < TREND_SAMPLES_MIN) return "Measuring…";
  const [earlier, later] = [lags.slice(0, lags.length / 2), lags.slice(lags.length / 2)].map((half) => Math.min(...half));
  return later > earlier ? "Falling behind" : later < earlier ? "Catching up" : "Steady";
}

export const noGroups = () => emptyState("No groups", "There are none yet, or none that you may see.", "groups");

export const groupColumns = {
  group: { title: "Group", class: "wrap", cell: (row) => link([row.type === "share" ? "queues" : "groups", row.group], row.group) },
  status: { title: "Status", cell: (row) => badge(STATUS_TONES[row.status] ?? "quiet", row.status === "ok" ? "OK" : sentence(row.status)) },
  lag: { title: "Lag", number: true, cell: (row) => count(row.lag) },
  behind: { title: "Behind by", number: true, cell: (row) => duration(row.lag_ms) },
  trend: { title: "Trend", minor: true, class: "narrow", cell: (row) => sparkline(lagSamples(row.group), "lag", trendOf(row.group)) },
};
