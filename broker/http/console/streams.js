// The status, tasks and topology of a streams group.

import { h } from "./dom.js";
import { table } from "./table.js";
import { card, code, nameText, notice, topicLink, withCommands } from "./widgets.js";

const HARMLESS = new Set(["assignment_delayed"]);

/** Nothing for a group of another type. */
export const streamsNotices = ({ streams }) => (streams?.status ?? []).map(({ status, detail, advice }) =>
  notice(HARMLESS.has(status) ? "info" : "warn", h("strong", nameText(detail)), " ", withCommands(advice)));

/** Kafka Streams names a task by its subtopology and partition, as in its logs and state directories. */
const taskIds = (tasks) => (tasks.length > 0 ? nameText(tasks.map(({ subtopology, partition }) => `${subtopology}_${partition}`).join(", ")) : "None");

export const TASK_COLUMNS = [
  { title: "Process", class: "wrap", minor: true, cell: ({ streams }) => code(streams.process) },
  { title: "Endpoint", minor: true, cell: ({ streams }) => (streams.endpoint_host === null ? "None" : nameText(`${streams.endpoint_host}:${streams.endpoint_port}`)) },
  { title: "Active tasks", class: "wrap", cell: ({ streams }) => taskIds(streams.active) },
  { title: "Standby tasks", class: "wrap", cell: ({ streams }) => taskIds(streams.standby) },
];

const topicLinks = (names) => (names.length > 0 ? names.map((name) => h("div", topicLink(name))) : "None");

const TOPOLOGY_COLUMNS = [
  { title: "Subtopology", cell: (row) => nameText(row.subtopology) },
  { title: "Reads", class: "wrap", cell: (row) => topicLinks([...row.sources, ...row.repartition_sources]) },
  { title: "Repartitions to", class: "wrap", minor: true, cell: (row) => topicLinks(row.repartition_sinks) },
  { title: "Changelogs", class: "wrap", minor: true, cell: (row) => topicLinks(row.changelogs) },
];

/** Nothing for a group of another type, or while the topology is not known. */
export const topologyCard = ({ streams }) => streams?.subtopologies?.length > 0 &&
  card("Topology", table({ label: "Topology", columns: TOPOLOGY_COLUMNS, rows: streams.subtopologies, key: (row) => row.subtopology }));
