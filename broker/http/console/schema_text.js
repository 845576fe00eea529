// The text of a schema, and the difference between two texts.

import { h } from "./dom.js";
import { plural } from "./format.js";
import { highlightJson, isJson } from "./json.js";
import { HIGHLIGHT_CHARACTERS_MAX } from "./record.js";
import { emptyState, notice } from "./widgets.js";

const CONTEXT_LINES = 4;
const LINES_SHOWN = 5000;
const TAGS = { "+": "ins", "-": "del", " ": "span" };

export function schemaText({ indented: text }) {
  return h("pre", { tabindex: 0 }, text.length <= HIGHLIGHT_CHARACTERS_MAX && isJson(text) ? highlightJson(text) : text);
}

function verdict(reader, writer, problems) {
  return problems.length === 0 ? notice("good", `Version ${reader} can read data that was written with version ${writer}.`)
    : notice("warn", `Version ${reader} cannot read all data that was written with version ${writer}: ${problems.join("; ")}.`);
}

/** Unchanged lines that are far from a change are left out. */
export function differenceView({ lines, backward_problems, forward_problems }, from, to) {
  const isChanged = ({ change }) => change !== " ";
  if (!lines.some(isChanged)) return emptyState("No differences", null, "check");
  const shown = [];
  let skipped = 0;
  const endGap = () => {
    if (skipped > 0) shown.push(h("span.gap", `  … ${plural(skipped, "unchanged line")}`));
    skipped = 0;
  };
  lines.forEach(({ change, text }, index) => {
    if (lines.slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1).some(isChanged)) {
      endGap();
      shown.push(h(TAGS[change], `${change} ${text}`));
    } else {
      skipped++;
    }
  });
  endGap();
  return [
    verdict(to, from, backward_problems),
    verdict(from, to, forward_problems),
    shown.length > LINES_SHOWN && notice("info", `These are the first ${plural(LINES_SHOWN, "line")}. The command line shows all of them.`),
    h("pre.difference", { tabindex: 0 }, shown.slice(0, LINES_SHOWN)),
  ];
}
