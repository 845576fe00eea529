// Work queues: the list of share groups, and one of them with its depth and the records in flight.

import { attempt, get } from "./api.js";
import { chart } from "./chart.js";
import { deadLettersTab } from "./dead_letters.js";
import { count, duration, plain, sentence, sum } from "./format.js";
import { groupActions, membersTab } from "./groups.js";
import { addSample, samplesOf } from "./history.js";
import { settingsTab } from "./settings.js";
import { tabbedScreen } from "./tabbed.js";
import { listing, pageOf } from "./table.js";
import { badge, code, emptyState, figures, link, notice, pageHeader, partialNotice, topicLink, withCommands } from "./widgets.js";

const IN_FLIGHT_SHOWN = 200;
const COUNTS = { ready: "Ready", locked: "In flight", waiting: "Waiting", scheduled: "Scheduled" };

const DEPTH_COLUMNS = [
  ...Object.entries(COUNTS).map(([name, title]) =>
    ({ title, sort: name, number: true, minor: name === "waiting" || name === "scheduled", cell: (row) => count(row[name]) })),
  { title: "Oldest ready", sort: "oldest_ready_ms", number: true, minor: true, cell: (row) => duration(row.oldest_ready_ms) },
];

const stoppedBadge = (row) => (row.stopped ? [" ", badge("bad", "Stopped")] : []);

/** One notice for each cause that stops a partition, and for each warning. */
function adviceOf(partitions) {
  const tones = new Map(partitions.filter((row) => row.advice).map((row) => [row.advice, row.stopped ? "bad" : "warn"]));
  return [...tones].map(([advice, tone]) => notice(tone, withCommands(sentence(advice))));
}

/** Adds up the partitions of a queue. */
function depthOf(partitions) {
  const ages = partitions.map((row) => row.oldest_ready_ms).filter((age) => age !== null);
  return {
    ...Object.fromEntries(Object.keys(COUNTS).map((name) => [name, sum(partitions, name)])),
    oldest_ready_ms: ages.length > 0 ? Math.max(...ages) : null,
    stopped: partitions.some((row) => row.stopped),
    topics: [...new Set(partitions.map((row) => row.topic).filter(Boolean))],
  };
}

export function queuesScreen() {
  const deadLetters = ({ group, dead }) => (dead > 0 ? link(["queues", group, "dead-letters"], badge("bad", count(dead))) : count(dead));
  const columns = [
    { title: "Queue", sort: "group", class: "wrap", cell: (row) => [link(["queues", row.group], row.group), ...stoppedBadge(row)] },
    { title: "Topic", class: "wrap", minor: true, cell: (row) => row.topics.map((topic, index) => [index > 0 && ", ", topicLink(topic)]) },
    ...DEPTH_COLUMNS,
    { title: "Dead letters", sort: "dead", number: true, cell: deadLetters },
  ];
  return {
    title: "Queues",
    header: () => pageHeader({ title: "Queues" }),
    load: (query, signal) => Promise.all([get(["queues"], {}, signal), attempt(get(["dead-letters"], {}, signal))]),
    view([page, letters]) {
      const pending = new Map(letters.items?.map((row) => [row.group, row.pending]));
      const partitions = Map.groupBy(page.items, (row) => row.group);
      const queues = [...new Set([...partitions.keys(), ...pending.keys()])].sort().map((group) =>
        ({ group, ...depthOf(partitions.get(group) ?? []), dead: pending.get(group) }));
      return [partialNotice(page), listing({
        label: "Queues",
        columns,
        key: (row) => row.group,
        ...pageOf(queues, (row) => `${row.group} ${row.topics}`),
        empty: emptyState("No queues", ["A queue is a topic with a share group. Create one with ", code("weir share create GROUP TOPIC"), "."]),
      })];
    },
  };
}

export function queueScreen(group, tab) {
  return tabbedScreen({
    title: group,
    parent: { title: "Queues", path: ["queues"] },
    path: ["queues", group],
    tab,
    all: {
      depth: depthTab(group),
      "in-flight": inFlightTab(group),
      "dead-letters": deadLettersTab(group),
      workers: { ...membersTab(group), label: "Workers" },
      settings: settingsTab({ group }),
    },
    actions: groupActions(group, "queues"),
  });
}

const PLACE_COLUMNS = [
  { title: "Topic", class: "wrap", cell: (row) => [topicLink(row.topic), ...stoppedBadge(row)] },
  { title: "Partition", number: true, cell: (row) => row.partition },
];

function depthTab(group) {
  const history = `depth ${group}`;
  return {
    label: "Depth",
    async load(query, signal) {
      const page = await get(["queues"], { group }, signal);
      const partitions = page.items.filter((row) => row.topic !== null);
      if (!page.partial) addSample(history, depthOf(partitions));
      return { page, partitions };
    },
    view({ page, partitions }) {
      const depth = depthOf(partitions);
      return [
        partialNotice(page),
        ...adviceOf(partitions),
        figures(Object.fromEntries(DEPTH_COLUMNS.map(({ title, cell }) => [title, cell(depth)]))),
        chart({ title: "Depth", samples: samplesOf(history), series: { ready: "Ready", locked: "In flight" }, format: (value) => count(value && Math.round(value)) }),
        listing({
          label: "Partitions",
          columns: [...PLACE_COLUMNS, ...DEPTH_COLUMNS],
          ...pageOf(partitions, (row) => row.topic),
          empty: !page.partial && emptyState("No partitions yet", "They appear when the first worker connects."),
        }),
      ];
    },
  };
}

function inFlightTab(group) {
  const columns = [
    ...PLACE_COLUMNS.map((column) => ({ ...column, minor: true })),
    { title: "Offset", number: true, cell: ({ topic, partition, offset }) => link(["topics", topic, "messages"], plain(offset), { partition, from: offset }) },
    { title: "State", sort: "state", cell: (row) => badge(row.state === "locked" ? "info" : "warn", sentence(row.state)) },
    { title: "Attempt", sort: "delivery_count", number: true, cell: (row) => count(row.delivery_count) },
    { title: "Time left", sort: "remaining_ms", number: true, cell: (row) => duration(row.remaining_ms) },
    { title: "Worker", class: "wrap", minor: true, cell: (row) => plain(row.client) },
  ];
  return {
    label: "In flight",
    load: (query, signal) => get(["queues", group, "inflight"], { count: IN_FLIGHT_SHOWN }, signal),
    view: (page) => [partialNotice(page), listing({
      label: "Records in flight",
      columns,
      ...pageOf(page.items, (row) => `${row.topic} ${row.offset} ${row.client}`),
      empty: emptyState("Nothing is in flight", "No worker holds a record, and no record waits for a retry.", "check"),
    })],
  };
}
