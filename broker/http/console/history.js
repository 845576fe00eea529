// Recent samples for charts and trends. The server keeps no history, so it starts when the console is opened.

const KEEP_MS = 5 * 60_000;
const SAMPLE_DISTANCE_MIN_MS = 1000;
const histories = new Map(); // least recently updated first

export const samplesOf = (name) => histories.get(name) ?? [];

export function addSample(name, values) {
  const time = Date.now();
  const isKept = (sample) => time - sample.time < KEEP_MS;
  const samples = samplesOf(name).filter((sample) => isKept(sample) && time - sample.time >= SAMPLE_DISTANCE_MIN_MS);
  histories.delete(name);
  histories.set(name, [...samples, { ...values, time }]);

  for (const [other, old] of histories) {
    if (isKept(old.at(-1))) break;
    histories.delete(other);
  }
}
