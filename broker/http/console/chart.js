// Line charts over time. Pointing at one chart shows the values of that moment in all of them.

import { h } from "./dom.js";
import { clock } from "./format.js";
import { redraw } from "./screen.js";

const SIZE = 100; // of the drawing in both directions; CSS stretches it
const SPAN_MIN_MS = 30_000;
let pointer = null; // from 0 at the left edge to 1 at the right
addEventListener("hashchange", () => (pointer = null)); // a chart that is removed gets no pointerleave

/**
 * `samples` are objects with a `time`, oldest first. `series` maps the fields to draw to their names. A null value leaves a gap.
 * `base` is the size of a unit step, so that an axis of bytes ends at a round number of KiB or MiB.
 */
export function chart({ title, samples, series, format, base = 1000 }) {
  const fields = Object.keys(series);
  const end = samples.at(-1)?.time ?? Date.now();
  const start = Math.min(samples[0]?.time ?? end, end - SPAN_MIN_MS);
  const top = roundUp(Math.max(0, ...samples.flatMap((sample) => fields.map((field) => sample[field] ?? 0))), base);
  const x = (time) => (SIZE * (time - start)) / (end - start);
  const y = (value) => SIZE - (SIZE * value) / top;
  const pointed = pointer === null ? null : nearest(samples, start + pointer * (end - start));
  const shown = pointed ?? samples.at(-1);

  return h("section.card.chart", { key: title },
    h("div.card-header", h("h2", title), pointed && h("span.muted", clock(pointed.time))),
    h("dl.legend", fields.map((field, index) =>
      h("div", { class: `series-${index}` }, h("dt", series[field]), h("dd", format(shown?.[field] ?? null))))),
    h("div.plot",
      h("div.axis-y", { "aria-hidden": true }, [top, top / 2].map((value) => h("span", format(value))), h("span", "0")),
      h("svg", { viewBox: `0 0 ${SIZE} ${SIZE}`, preserveAspectRatio: "none", role: "img", onpointermove, onpointerleave,
        "aria-label": `${title} from ${clock(start)} to ${clock(end)}` },
        h("path.grid", { d: `M0 0H${SIZE}M0 ${SIZE / 2}H${SIZE}M0 ${SIZE}H${SIZE}` }),
        fields.map((field, index) => h("g", { class: `series-${index}` }, runsOf(samples, field).map((run) =>
          line(run.map((sample) => [x(sample.time), y(sample[field])]))),
        Number.isFinite(shown?.[field]) && h("path.dot", { d: `M${x(shown.time)} ${y(shown[field])}h0` }))),
        pointed && h("path.cursor", { d: `M${x(pointed.time)} 0V${SIZE}` })),
      h("div.axis-x", { "aria-hidden": true }, h("span", clock(start)), h("span", clock(end)))));
}

/** A chart without axes that fits into a table cell. */
export function sparkline(samples, field, label) {
  const top = 1.25 * Math.max(1, ...samples.map((sample) => sample[field] ?? 0));
  const point = (sample) => [(SIZE * samples.indexOf(sample)) / Math.max(1, samples.length - 1), SIZE - (SIZE * sample[field]) / top];
  return h("svg.sparkline.series-0", { viewBox: `0 0 ${SIZE} ${SIZE}`, preserveAspectRatio: "none", role: "img" },
    h("title", label), samples.length > 1 && runsOf(samples, field).map((run) => line(run.map(point))));
}

function line(points) {
  const path = points.map(([x, y]) => `${x.toFixed(2)} ${y.toFixed(2)}`).join("L");
  return [h("path.area", { d: `M${points[0][0]} ${SIZE}L${path}V${SIZE}Z` }), h("path.line", { d: `M${path}h0` })];
}

/** The stretches of consecutive samples that have a value. */
function runsOf(samples, field) {
  const runs = [[]];
  for (const sample of samples) {
    if (Number.isFinite(sample[field])) runs.at(-1).push(sample);
    else runs.push([]);
  }
  return runs.filter((run) => run.length > 0);
}

function roundUp(value, base) {
  if (value === 0) return 2;
  const unit = base ** Math.max(0, Math.floor(Math.log(value) / Math.log(base)));
  const magnitude = unit * 10 ** Math.floor(Math.log10(value / unit));
  return magnitude * [2, 4, 6, 8, 10].find((step) => step * magnitude >= value || step === 10);
}

function nearest(samples, time) {
  return samples.reduce((best, sample) => (Math.abs(sample.time - time) < Math.abs(best.time - time) ? sample : best), samples[0]);
}

function onpointermove({ currentTarget, clientX }) {
  const { left, width } = currentTarget.getBoundingClientRect();
  pointer = (clientX - left) / width;
  redraw();
}

function onpointerleave() {
  pointer = null;
  redraw();
}
