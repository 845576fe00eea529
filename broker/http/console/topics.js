// The list of topics, and one topic with its tabs.

import { action, confirmDeletion } from "./actions.js";
import { getOne, getPage, post, remove } from "./api.js";
import { openForm } from "./dialog.js";
import { h } from "./dom.js";
import { bytes, count, duration, plain } from "./format.js";
import { groupListTab } from "./groups.js";
import { messagesTab } from "./messages.js";
import { replicaBadges } from "./partitions.js";
import { openProduce } from "./produce.js";
import { offsetsRetained } from "./reader.js";
import { navigate } from "./router.js";
import { settingsTab } from "./settings.js";
import { tabbedScreen } from "./tabbed.js";
import { listing, pageOf, toggle } from "./table.js";
import { badge, emptyState, field, figures, input, link, pageHeader, partialNotice, select, topicLink } from "./widgets.js";

const TOPIC_COLUMNS = [
  { title: "Topic", sort: "topic", class: "wrap", cell: (row) => topicLink(row.topic) },
  { title: "Partitions", sort: "partitions", number: true, cell: (row) => count(row.partitions) },
  { title: "Replicas", sort: "replicas", number: true, minor: true, cell: (row) => count(row.replicas) },
  { title: "Size", sort: "bytes", number: true, cell: (row) => bytes(row.bytes) },
  { title: "Next deletion in", sort: "next_deletion_ms", number: true, minor: true, cell: (row) => duration(row.next_deletion_ms) },
];

export function topicsScreen() {
  return {
    title: "Topics",
    header: () => pageHeader({ title: "Topics", actions: action("Create topic", openCreate, { symbol: "plus", class: "primary" }) }),
    load: (query, signal) => getPage(["topics"], query, signal, { internal: query.internal }),
    view: (page) => [partialNotice(page), listing({
      label: "Topics",
      columns: TOPIC_COLUMNS,
      rows: page.items,
      total: page.total,
      key: (row) => row.topic,
      tools: toggle("internal", "Show internal topics"),
      empty: emptyState("No topics", "There are none yet, or none that you may see.", "topics"),
    })],
  };
}

export function topicScreen(topic, tab) {
  const messages = messagesTab(topic);
  return tabbedScreen({
    title: topic,
    parent: { title: "Topics", path: ["topics"] },
    path: ["topics", topic],
    tab,
    all: { messages, partitions: partitionsTab(topic), groups: groupListTab({ topic }), settings: settingsTab({ topic }) },
    actions: [
      action("Delete", () => openDelete(topic)),
      action("Produce", () => openProduce(topic, messages.restart), { symbol: "plus", class: "primary" })],
  });
}

function partitionsTab(topic) {
  const columns = [
    { title: "Partition", sort: "partition", cell: (row) => link(["topics", topic, "messages"], row.partition, { partition: row.partition }) },
    { title: "Leader", sort: "leader", cell: (row) => (row.leader >= 0 && row.leader !== null ? `Node ${row.leader}` : badge("bad", "None")) },
    { title: "Replicas", cell: replicaBadges },
    { title: "Start offset", sort: "start", number: true, minor: true, cell: (row) => plain(row.start) },
    { title: "End offset", sort: "end", number: true, cell: (row) => plain(row.end) },
  ];
  return {
    label: "Partitions",
    load: (query, signal) => getOne(["topics", topic], signal),
    view: ({ partitions }) => [
      figures({
        Partitions: count(partitions.length),
        Replicas: count(partitions[0]?.replicas.length),
        "Under-replicated": count(partitions.filter((row) => row.isr.length < row.replicas.length).length),
        "Offsets retained": count(partitions.reduce((total, row) => total + offsetsRetained(row), 0)),
      }),
      listing({
        label: "Partitions",
        columns,
        key: (row) => row.partition,
        tools: action("Add partitions", () => openAddPartitions(topic, partitions.length)),
        ...pageOf(partitions, (row) => String(row.partition)),
      }),
    ],
  };
}

function openCreate() {
  const optionalNumber = (name) => input(name, { type: "number", min: 1, placeholder: "Cluster default" });
  openForm({
    title: "Create a topic",
    action: "Create topic",
    fields: () => [
      field("Name", input("topic", { required: true, maxlength: 249 }), "Letters, digits, dots, underscores and hyphens."),
      h("div.field-row", field("Partitions", optionalNumber("partitions")), field("Replicas", optionalNumber("replicas"))),
      h("div.field-row",
        field("Retention", input("retention", { placeholder: "Cluster default" }), "Such as 12h or 7d."),
        field("Cleanup", select("cleanup", [["", "Cluster default"], ["delete", "Delete old records"], ["compact", "Keep the latest of each key"]], ""))),
    ],
    async submit({ topic, partitions, replicas, retention, cleanup }) {
      const config = [retention && `retention.ms=${retention}`, cleanup && `cleanup.policy=${cleanup}`].filter(Boolean);
      const { messages } = await post(["topics"], { topic, partitions: Number(partitions) || undefined, replicas: Number(replicas) || undefined, config });
      navigate(["topics", topic]);
      return `Created topic ${topic}.${messages.some((text) => text.includes("has one replica")) ? " It has one replica, so it is lost with that node's disk." : ""}`;
    },
  });
}

function openAddPartitions(topic, current) {
  openForm({
    title: `Add partitions to ${topic}`,
    action: "Add partitions",
    fields: () => [
      h("p", "Existing records stay where they are, so a key may map to another partition afterwards. Partitions cannot be removed."),
      field("New total", input("total", { type: "number", min: current + 1, value: current + 1, required: true })),
    ],
    async submit({ total }) {
      await post(["topics", topic, "partitions"], { count: Number(total) });
      return `${topic} has ${total} partitions now.`;
    },
  });
}

function openDelete(topic) {
  confirmDeletion({
    kind: "topic",
    name: topic,
    consequence: "All its records are deleted.",
    submit: () => remove(["topics", topic]).then(() => navigate(["topics"])),
  });
}
