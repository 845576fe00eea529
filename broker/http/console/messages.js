// The message browser: where to start, filters, the records, and the live tail.

import { getOne, session } from "./api.js";
import { h } from "./dom.js";
import { count, plain, plural, time } from "./format.js";
import { Reader, recordId } from "./reader.js";
import { Expander, download, preview, recordDetail } from "./record.js";
import { href, setQuery } from "./router.js";
import { redraw, refresh } from "./screen.js";
import { table } from "./table.js";
import { badge, button, emptyState, field, iconButton, input, link, partialNotice, select, timeInput } from "./widgets.js";

const TAIL_PAUSE_MS = 500;
const STARTS = [["", "Newest"], ["start", "Oldest"], ["offset", "Offset"], ["time", "Time"]];

export function messagesTab(topic) {
  if (!session.can_read_records) return { label: "Messages", load: async () => null, view: contentsHidden };
  const expander = new Expander(refresh);
  let browser = null; // { address, reader, partitionCount, start }
  let isLive = false;
  const isTailing = () => isLive && !expander.isAnyOpen && browser !== null;
  const restart = () => (browser = null);

  async function load({ live, ...query }, signal) {
    isLive = Boolean(live) && !query.from;
    if (browser?.address !== href([], query)) {
      browser = await openBrowser(topic, query, signal);
      expander.closeAll();
    }
    const current = browser;
    if (!current.reader.done) await current.reader.step(signal);
    else if (isTailing()) await current.reader.tail(signal);
    return current;
  }

  return {
    label: "Messages",
    restart,
    load,
    interval: () => (!browser?.reader.done ? 0 : isTailing() ? TAIL_PAUSE_MS : Infinity),
    view: (data, query) => h("section.records.card",
      filterForm(data, query, restart),
      statusBar(data.reader, Boolean(query.live) && !query.from, expander),
      data.reader.incomplete && partialNotice(data.reader.incomplete),
      recordTable(data.reader, expander)),
  };
}

export function contentsHidden() {
  return h("div.card", emptyState("Record contents are hidden",
    "This listener has no login, so it shows records only to its own host. An operator can set up authentication or open it.", "lock"));
}

async function openBrowser(topic, query, signal) {
  const { partitions } = await getOne(["topics", topic], signal);
  const chosen = partitions.filter(({ partition }) => String(partition) === query.partition);
  const reader = new Reader({
    topic,
    partitions: chosen.length > 0 ? chosen : partitions,
    position: query.from ?? null,
    filters: { partitions: chosen.length > 0 ? query.partition : undefined, key: query.key, header: query.header && [query.header], text: query.text },
  });
  const start = !query.from || query.from === "start" ? (query.from ?? "") : query.from.startsWith("@") ? "time" : "offset";
  return { address: href([], query), reader, partitionCount: partitions.length, start };
}

function filterForm(browser, query, restart) {
  function onsubmit(event) {
    event.preventDefault();
    const { start, offset, moment, ...filters } = Object.fromEntries(new FormData(event.target));
    const from = { offset, time: `@${new Date(moment).getTime()}` }[start] ?? start;
    restart();
    setQuery({ ...filters, from, live: from ? null : query.live });
    refresh(); // the address may be unchanged
  }
  function onStartChange({ target }) {
    browser.start = target.value;
    redraw();
    if (["", "start"].includes(target.value)) target.form.requestSubmit();
  }
  const partitions = [["", "All"], ...Array.from({ length: browser.partitionCount }, (_, index) => [String(index), index])];

  return h("form.filters.toolbar", { onsubmit, role: "search" },
    field("Start at", select("start", STARTS, browser.start, { onchange: onStartChange })),
    browser.start === "offset" && field("Offset", input("offset", { value: query.from?.match(/^\d+$/)?.[0], inputmode: "numeric", pattern: "\\d{1,18}", required: true })),
    browser.start === "time" && field("Local time", timeInput("moment", Number(query.from?.match(/^@(\d+)$/)?.[1]))),
    field("Partition", select("partition", partitions, query.partition ?? "", { onchange: ({ target }) => target.form.requestSubmit() })),
    field("Key contains", input("key", { value: query.key })),
    field("Header", input("header", { value: query.header, placeholder: "name=value" })),
    field("Text anywhere", input("text", { type: "search", value: query.text })),
    h("button.button", "Search"));
}

function statusBar(reader, isLive, expander) {
  function stop() {
    reader.done = true;
    redraw();
  }
  function more() {
    reader.more();
    refresh();
  }
  function toggleLive() {
    expander.closeAll();
    setQuery({ live: isLive ? null : "true", from: null });
    redraw();
  }
  const save = () => download(`${reader.topic}.jsonl`, reader.records.map((record) => `${JSON.stringify(record)}\n`).join(""));
  const moreLabel = reader.position ? "Load more" : reader.isFiltered ? "Search further back" : "Load older";

  return h("div.records-status.toolbar",
    isLive && (expander.isAnyOpen ? badge("quiet", "Paused while a record is open") : badge("good", reader.skipped ? "Live, showing a sample" : "Live")),
    h("span", { role: isLive ? null : "status" }, summary(reader)),
    h("div.actions",
      reader.records.length > 0 && iconButton("download", "Download these records as JSON lines", save),
      !isLive && (!reader.done || reader.hasMore) && button(reader.done ? moreLabel : "Stop", reader.done ? more : stop, { key: "more" }),
      button(isLive ? "Pause" : "Live tail", toggleLive, { key: "live", symbol: isLive ? "pause" : "play" })));
}

function summary({ records, scanned, done, isFiltered, position, hasMore }) {
  if (!done) return `Searching… ${count(records.length)} found in ${plural(scanned, "record")}`;
  if (isFiltered) return `${count(records.length)} found in ${!hasMore || position ? "" : "the newest "}${plural(scanned, "record")}`;
  return `${plural(records.length, "record")}, ${position ? "oldest" : "newest"} first`;
}

function recordTable(reader, expander) {
  const permalink = ({ partition, offset }) => link(["topics", reader.topic, "messages"], "Browse from here", { partition, from: offset });
  const empty = reader.isFiltered || reader.position
    ? emptyState("No records match", reader.hasMore && "Not all of the topic has been searched yet.", "search")
    : emptyState("No records", "Produce one, or start the live tail to wait for them.");
  return table({
    label: "Records",
    rows: reader.records,
    empty: reader.done && !reader.incomplete && empty,
    ...expander.rows(recordId, (record, formats) => recordDetail(record, formats, permalink(record)), [
      { title: "Time", minor: true, class: "narrow", cell: (row) => time(row.timestamp) },
      { title: "Partition", number: true, minor: true, class: "narrow", cell: (row) => row.partition },
      { title: "Offset", number: true, class: "narrow", cell: (row) => plain(row.offset) },
      { title: "Key", class: "clip", cell: (row) => preview(row, "key") },
      { title: "Value", class: "clip wide", cell: (row) => preview(row, "value") },
    ]),
  });
}
