// The form that resets a group's offsets. It shows the old and new offsets before it changes anything.

import { getOne, post } from "./api.js";
import { openForm } from "./dialog.js";
import { h } from "./dom.js";
import { count, plain, plural, sum } from "./format.js";
import { table } from "./table.js";
import { field, input, notice, select, timeInput } from "./widgets.js";

const TARGETS = [["start", "The oldest record"], ["end", "The end"], ["time", "A time"], ["offset", "An offset"], ["shift", "Forwards or back by"]];
const PREVIEW_ROWS_MAX = 500;
const CLIENTS_NAMED_MAX = 3;

const COLUMNS = [
  { title: "Topic", class: "wrap", cell: (row) => row.topic },
  { title: "Partition", number: true, cell: (row) => row.partition },
  { title: "Now", number: true, cell: (row) => plain(row.old) },
  { title: "New", number: true, cell: (row) => plain(row.new) },
  { title: "Change", number: true, cell: (row) => `${row.delta > 0 ? "+" : ""}${count(row.delta)}` },
];
const jobs = (row, name) => `${row.exact || !row[name] ? "" : "≤ "}${count(row[name])}`;
const QUEUE_COLUMNS = [
  ...COLUMNS.slice(0, -1),
  { title: "Run again", number: true, cell: (row) => jobs(row, "again") },
  { title: "Skipped", number: true, cell: (row) => jobs(row, "skipped") },
];

export function openReset(group) {
  const seek = (values, dry_run) => post(["groups", group, "seek"], { ...parametersOf(values), dry_run });
  openForm({
    title: `Reset the offsets of ${group}`,
    action: "Reset offsets",
    danger: true,
    fields: ({ target = "start" }) => [
      h("p.muted", "Stop the group's consumers first. Nothing changes until you confirm the preview."),
      h("div.field-row",
        field("Move to", select("target", TARGETS, target)),
        target === "time" && field("Local time", timeInput("moment")),
        target === "offset" && field("Offset", input("offset", { inputmode: "numeric", pattern: "\\d{1,18}", required: true })),
        target === "shift" && field("Records", input("shift", { type: "number", placeholder: "-100", required: true }))),
      h("div.field-row",
        field("Topic", input("topic", { placeholder: "All with offsets" })),
        field("Partitions", input("partitions", { placeholder: "All, or such as 0,2,5-7" }))),
    ],
    needs: ({ topic }) => [["Read", "group", group], ["Read", "topic", topic || undefined]],
    preview: {
      load: async (values) => ({ ...await seek(values, true), members: (await getOne(["groups", group])).members }),
      view: previewOf,
      blocks: ({ members }) => members.length > 0,
    },
    async submit(values) {
      return `Reset the offsets of ${plural((await seek(values, false)).items.length, "partition")}.`;
    },
  });
}

function parametersOf({ target, moment, offset, shift, topic, partitions }) {
  const position = target === "shift" ? { shift: Number(shift) } : { to: { offset, time: `@${new Date(moment).getTime()}` }[target] ?? target };
  return { ...position, topic: topic ? [topic] : undefined, partitions: partitions || undefined };
}

function consumerSummary(rows) {
  const again = Math.abs(sum(rows.filter((row) => row.delta < 0), "delta"));
  const skipped = sum(rows.filter((row) => row.delta > 0), "delta");
  const unknown = rows.filter((row) => row.delta === null).length;
  return [
    unknown < rows.length && notice(skipped > 0 ? "warn" : "info", `The group will read ${plural(again, "record")} again and skip ${count(skipped)}.`),
    unknown > 0 && notice("warn", `The group has no offset in ${plural(unknown, "partition")}, so the change there is unknown.`),
  ];
}

function queueSummary(rows) {
  const known = rows.filter((row) => row.again !== null);
  const [again, skipped] = [sum(known, "again"), sum(known, "skipped")];
  const bound = known.every((row) => row.exact) ? "" : "up to ";
  return [
    known.length > 0 && notice(again > 0 || skipped > 0 ? "warn" : "info",
      `The queue will run ${bound}${plural(again, "finished job")} again and skip ${bound}${plural(skipped, "unfinished job")}.`),
    known.length < rows.length && notice("warn", `The effect on ${plural(rows.length - known.length, "partition")} is unknown.`),
  ];
}

function previewOf({ items: rows, messages = [], members }) {
  const isQueue = rows.some((row) => "again" in row);
  const clients = [...new Set(members.map(({ client, host }) => `${client} on ${host?.replace(/^\//, "")}`))];
  return [
    members.length > 0 && notice("bad", `The group has ${plural(members.length, "active member")}: ${clients.slice(0, CLIENTS_NAMED_MAX).join(", ")}`,
      clients.length > CLIENTS_NAMED_MAX && " and others", ". Offsets can be reset only when all have stopped."),
    ...(isQueue ? queueSummary(rows) : consumerSummary(rows)),
    // With active members, the messages only repeat the first notice.
    members.length === 0 && messages.length > 0 && h("p", messages.map((text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`).join(" ")),
    table({ label: "New offsets", columns: isQueue ? QUEUE_COLUMNS : COLUMNS, rows: rows.slice(0, PREVIEW_ROWS_MAX) }),
    rows.length > PREVIEW_ROWS_MAX && h("p.muted", `And ${plural(rows.length - PREVIEW_ROWS_MAX, "more partition")}.`),
  ];
}
