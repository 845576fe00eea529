// The partitions of the whole cluster, and the reassignments that are in progress.

import { action } from "./actions.js";
import { get, getPage, post } from "./api.js";
import { openForm } from "./dialog.js";
import { h } from "./dom.js";
import { duration, plain, plural } from "./format.js";
import { listing, pageOf, toggle } from "./table.js";
import { badge, code, emptyState, meter, muted, notice, topicLink } from "./widgets.js";

const STATES = {
  ok: ["good", "OK"],
  "other leader": ["quiet", "Leader not preferred"],
  moving: ["info", "Moving"],
  behind: ["warn", "Under-replicated"],
  offline: ["bad", "Offline"],
};

function stateBadge({ state }) {
  const [tone, text] = STATES[state] ?? ["warn", plain(state)];
  return badge(tone, text);
}

const PLACE_COLUMNS = [
  { title: "Topic", sort: "topic", class: "wrap", cell: (row) => topicLink(row.topic) },
  { title: "Partition", number: true, class: "narrow", cell: (row) => row.partition },
];
const placeOf = (row) => `${row.topic} ${row.partition}`;

export function replicaBadges({ replicas, isr }) {
  return h("span.replicas", replicas?.map((node) => (isr?.includes(node) ? badge("quiet", node) : badge("warn", `${node} out of sync`))));
}

export function partitionsTab() {
  const columns = [
    ...PLACE_COLUMNS,
    { title: "State", sort: "state", cell: stateBadge },
    { title: "Leader", sort: "leader", minor: true, cell: (row) => (row.state === "offline" ? "None" : `Node ${row.leader}`) },
    { title: "Replicas", minor: true, cell: replicaBadges },
  ];
  return {
    label: "Partitions",
    load: (query, signal) => getPage(["partitions"], query, signal, { unhealthy: query.unhealthy, internal: query.internal }),
    view: (page, query) => listing({
      label: "Partitions",
      columns,
      rows: page.items,
      total: page.total,
      key: placeOf,
      tools: [toggle("unhealthy", "Only unhealthy"), toggle("internal", "Show internal topics"),
        action("Elect preferred leaders", [["Alter", "cluster"]], openElection)],
      empty: query.unhealthy ? emptyState("No unhealthy partitions", "Only topics that you may see are listed.", "check") : emptyState("No partitions", null, "topics"),
    }),
  };
}

function openElection() {
  const elect = (dry_run) => post(["partitions", "elect"], { dry_run });
  openForm({
    title: "Elect preferred leaders",
    action: "Elect leaders",
    fields: () => h("p.muted", "Moves the leadership of each partition to its first replica, if that one is in sync. No data is copied."),
    preview: { load: () => elect(true), view: ({ items }) => notice("info", `${plural(items.length, "partition")} can get another leader.`) },
    submit: async () => `Ran an election for ${plural((await elect(false)).items.length, "partition")}.`,
  });
}

export function reassignmentsTab() {
  const replicas = ({ replicas: all, adding, removing }) => h("span.replicas", all.map((node) =>
    (adding.includes(node) ? badge("good", `adding ${node}`) : removing.includes(node) ? badge("warn", `removing ${node}`) : badge("quiet", node))));
  const progress = ({ copied_percent: percent }) =>
    (percent === null ? muted("Starting") : h("div.progress", meter(percent / 100, "Copied"), `${percent}%`));
  const columns = [
    ...PLACE_COLUMNS,
    { title: "Replicas", minor: true, cell: replicas },
    { title: "Copied", sort: "copied_percent", cell: progress },
    { title: "Time left", sort: "left_ms", number: true, minor: true, cell: (row) => duration(row.left_ms) },
  ];
  return {
    label: "Reassignments",
    needs: [["Describe", "cluster"]],
    load: (query, signal) => get(["reassignments"], {}, signal),
    view: ({ items }) => listing({
      label: "Reassignments",
      columns,
      key: placeOf,
      ...pageOf(items, (row) => row.topic),
      empty: emptyState("No replicas are moving", ["Start a reassignment with ", code("weir cluster balance"), " or ", code("weir partition move"), "."], "check"),
    }),
  };
}
