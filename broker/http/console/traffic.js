// Turns the counters of /stats, which count from the start of each node, into rates and latencies of the whole cluster.

import { sum } from "./format.js";
import { addSample, samplesOf } from "./history.js";

const COUNTERS = ["bytes_in", "bytes_out", "records_in", "records_out"];
let previous = new Map(); // node id -> its counters

export const trafficSamples = () => samplesOf("traffic");

export function recordTraffic(nodes) {
  const changes = nodes.map((now) => changeOf(previous.get(now.node), now)).filter(Boolean);
  previous = new Map(nodes.map((node) => [node.node, node]));
  if (changes.length === 0) return;

  const buckets = changes[0].buckets.map(({ le_us }, index) => ({ le_us, count: sum(changes.map((change) => change.buckets[index] ?? {}), "count") }));
  addSample("traffic", {
    ...Object.fromEntries(COUNTERS.map((name) => [name, sum(changes, name)])),
    p50: quantileMs(buckets, 0.5),
    p99: quantileMs(buckets, 0.99),
  });
}

/** Null for a node that is new, or that has restarted and so has reset its counters. */
function changeOf(before, now) {
  if (!before || now.time_ms <= before.time_ms || COUNTERS.some((name) => now[name] - before[name] < 0)) return null;
  const seconds = (now.time_ms - before.time_ms) / 1000;
  return {
    ...Object.fromEntries(COUNTERS.map((name) => [name, (now[name] - before[name]) / seconds])),
    buckets: now.produce_latency.map(({ le_us, count }, index) => ({ le_us, count: count - before.produce_latency[index].count })),
  };
}

/** Interpolates within cumulative buckets, as Prometheus does. Null if there were no requests. */
export function quantileMs(buckets, quantile) {
  const rank = quantile * (buckets.at(-1)?.count ?? 0);
  if (rank <= 0) return null;
  const index = buckets.findIndex((bucket) => bucket.count >= rank);
  const [below, bucket] = [buckets[index - 1] ?? { le_us: 0, count: 0 }, buckets[index]];
  const width = (bucket.le_us ?? below.le_us) - below.le_us;
  return (below.le_us + (width * (rank - below.count)) / (bucket.count - below.count)) / 1000;
}
