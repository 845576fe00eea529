// A queue's dead letters, with the history of their attempts, and the forms that redrive or discard them.

import { action } from "./actions.js";
import { dryRun, get, post, session } from "./api.js";
import { openForm } from "./dialog.js";
import { h } from "./dom.js";
import { count, plain, plural, time } from "./format.js";
import { contentsHidden } from "./messages.js";
import { recordId } from "./reader.js";
import { Expander, pairs, preview, recordDetail } from "./record.js";
import { table } from "./table.js";
import { emptyState, field, input, link, notice, topicLink } from "./widgets.js";

const LETTERS_SHOWN = 100;
const HISTORY_CHARACTERS_MAX = 4096; // any producer can write this header, and matching it is not linear

const COLUMNS = [
  { title: "Failed at", minor: true, class: "narrow", cell: (row) => time(row.dead_letter.timestamp) },
  { title: "Attempts", number: true, minor: true, class: "narrow", cell: (row) => count(row.delivery_count) },
  { title: "Key", class: "clip", minor: true, cell: (row) => preview(row.dead_letter, "key") },
  { title: "Value", class: "clip wide", cell: (row) => preview(row.dead_letter, "value") },
  { title: "Reason", class: "wrap reason", cell: (row) => plain(row.reason) },
];

export function deadLettersTab(group) {
  const expander = new Expander();
  return {
    label: "Dead letters",
    async load(query, signal) {
      const [summary] = (await get(["dead-letters"], { group }, signal)).items;
      const isReadable = summary?.pending > 0 && session.can_read_records;
      return { summary, letters: isReadable ? (await get(["dead-letters", group], { count: LETTERS_SHOWN }, signal)).items : [] };
    },
    view({ summary, letters }) {
      if (!summary) return h("div.card", emptyState("No dead-letter topic", "This queue drops the records that have run out of attempts."));
      const { pending, topic } = summary;
      return [
        h("section.records.card",
          h("div.toolbar",
            h("p", `${count(pending)} pending in `, topicLink(topic), pending > LETTERS_SHOWN && `; these are the oldest ${LETTERS_SHOWN}`),
            pending > 0 && h("div.actions",
              action("Discard", () => openRedrive(group, true)),
              action("Redrive", () => openRedrive(group, false), { symbol: "undo", class: "primary" }))),
          table({
            label: "Dead letters",
            rows: letters,
            empty: pending === 0 && emptyState("No dead letters", "A record appears here when it is rejected or runs out of attempts.", "check"),
            ...expander.rows((row) => recordId(row.dead_letter), (row, formats) => recordDetail(withOwnHeaders(row.dead_letter), formats, attempts(row)), COLUMNS),
          })),
        !session.can_read_records && contentsHidden(),
      ];
    },
  };
}

/** Leaves out the headers that describe the failure, because the table and the attempts already show them. */
const withOwnHeaders = (record) => ({ ...record, headers: record.headers.filter(({ key }) => !/^(__dlq\.errors\.|weir-history$)/.test(key)) });

/** The history is "MILLISECONDS CLIENT OUTCOME, ...". */
function attempts({ topic, partition, offset, history }) {
  const entries = [...(history ?? "").slice(0, HISTORY_CHARACTERS_MAX).matchAll(/\b(\d+) (.*?) (\S+?)(?:, (?=\d+ )|$)/g)];
  return [
    entries.length > 0 && h("div", h("h2", "Attempts"), pairs(entries.map(([, ms, client, outcome]) => [time(Number(ms)), `${outcome} · ${client}`]))),
    link(["topics", topic, "messages"], `Original record: ${topic}, partition ${partition}, offset ${offset}`, { partition, from: offset }),
  ];
}

function openRedrive(group, discard) {
  const path = ["dead-letters", group, "redrive"];
  const send = (parameters) => post(path, { ...parameters, discard });
  const handled = ({ items: [row] }) => (discard ? row.discarded : row.redriven);
  const gone = ({ items: [row] }) => row.gone ?? 0;
  const skipped = ({ items: [row] }) => row.skipped ?? 0;
  const outcome = discard ? "discarded" : "sent back to the queue";
  openForm({
    title: `${discard ? "Discard" : "Redrive"} the dead letters of ${group}`,
    action: discard ? "Discard" : "Redrive",
    danger: discard,
    fields: () => [
      h("p.muted", discard ? "Discarded records are no longer pending. They stay in the dead-letter topic until retention deletes them."
        : "Each record goes back to its partition with a new count of attempts. Fix the cause first."),
      field("How many", input("limit", { type: "number", min: 1, placeholder: "All, up to 10,000" }), "The oldest come first."),
    ],
    preview: {
      load: ({ limit }) => dryRun(path, { count: Number(limit) || undefined, discard }),
      view: (plan) => notice("info", `${plural(handled(plan), "record")} will be ${outcome}.`, gone(plan) > 0 && ` ${count(gone(plan))} no longer exist.`,
        skipped(plan) > 0 && ` ${count(skipped(plan))} cannot be redriven and will be skipped.`),
    },
    // The count keeps dead letters that arrived after the preview out of it.
    async submit(values, plan) {
      const previewed = handled(plan) + gone(plan) + skipped(plan);
      return `${plural(previewed > 0 ? handled(await send({ count: previewed })) : 0, "record")} ${outcome}.`;
    },
  });
}
