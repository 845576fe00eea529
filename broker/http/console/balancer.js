// The balancer: its state and goals, the running moves with their reasons, and the nodes' disks.

import { action } from "./actions.js";
import { dryRun, getOne, post } from "./api.js";
import { openForm } from "./dialog.js";
import { h } from "./dom.js";
import { UNKNOWN, ago, byteRate, bytes, count, duration, plural, sentence } from "./format.js";
import { listing, pageOf, table } from "./table.js";
import { badge, card, code, emptyState, figures, link, meter, muted, notice, topicLink, withCommands } from "./widgets.js";

const CHANGE = [["Alter", "cluster"]];
const TONES = { idle: "good", moving: "info", paused: "warn", stalled: "bad" };

function share(part, whole, label) {
  if (part === null || !whole) return UNKNOWN;
  return h("div.progress", meter(part / whole, label), `${Math.min(100, Math.floor(100 * part / whole))}%`);
}

const GOAL_COLUMNS = [
  { title: "Goal", class: "wrap", cell: (row) => sentence(row.text) },
  { title: "Set by", cell: (row) => (row.automatic ? "Automatic mode" : "A command") },
  { title: "Throttle", number: true, minor: true, cell: (row) => (row.throttle === null ? muted("Default") : byteRate(row.throttle)) },
  { title: "Began", number: true, minor: true, cell: (row) => ago(row.since_ms) },
];

const NODE_COLUMNS = [
  { title: "Node", cell: (row) => link(["cluster", "nodes", row.node], `Node ${row.node}`) },
  { title: "State", class: "wrap", cell: (row) => h("span.replicas",
    row.down ? badge("bad", "Down") : badge("good", "Up"),
    row.cordoned && badge("warn", "Cordoned", "It gets no new replicas"),
    row.maintenance && badge("warn", "Maintenance", "Its replicas are not replaced while it is down"),
    row.repair_in_ms > 0 && muted(`Repair starts in ${duration(row.repair_in_ms)}`)) },
  { title: "Replicas", number: true, minor: true, cell: (row) => count(row.replicas) },
  { title: "Data size", number: true, cell: (row) => bytes(row.bytes) },
  { title: "Disk used", minor: true, cell: (row) => share(row.disk_free === null ? null : row.disk - row.disk_free, row.disk, "Disk used") },
];

const MOVE_COLUMNS = [
  { title: "Topic", sort: "topic", class: "wrap", cell: (row) => topicLink(row.topic) },
  { title: "Partition", number: true, class: "narrow", cell: (row) => row.partition },
  { title: "Replicas", minor: true, cell: (row) => `${row.from.join(", ")} → ${row.to.join(", ")}` },
  { title: "Size", sort: "bytes", number: true, minor: true, cell: (row) => bytes(row.bytes) },
  { title: "Copied", minor: true, cell: (row) => share(row.bytes_copied, row.bytes, "Copied") },
  { title: "Reason", class: "wrap", cell: (row) => [sentence(row.reason), row.obstacle && h("div.muted", "Waiting: ", withCommands(row.obstacle))] },
];

function openSwitch(verb, text) {
  openForm({
    title: `${sentence(verb)} the balancer?`,
    action: `${sentence(verb)} balancer`,
    needs: () => CHANGE,
    fields: () => h("p", text),
    submit: async () => `${sentence((await post(["balancer", verb])).items[0].result)} the balancer.`,
  });
}

function openCancel() {
  openForm({
    title: "Cancel the balancer's work?",
    action: "Revert moves",
    danger: true,
    needs: () => CHANGE,
    fields: () => h("p", "All goals except maintenance are dropped. Finished moves stay, and so do moves that a user started. ",
      "Cancelling automatic work also pauses the balancer."),
    preview: {
      load: () => dryRun(["balancer", "cancel"]),
      view: ({ items }) => notice("info", `${plural(items[0].reverted_moves, "running move")} will be reverted.`),
    },
    submit: async () => `Cancelled the work, and reverted ${plural((await post(["balancer", "cancel"])).items[0].reverted_moves, "move")}.`,
  });
}

function actionsFor({ state, goals, moves }) {
  const hasWork = goals.some((goal) => goal.kind !== "maintenance") || moves.some((move) => !move.manual);
  return [
    state === "paused"
      ? action("Resume", CHANGE, () => openSwitch("resume", "The balancer starts moves again."))
      : action("Pause", CHANGE, () => openSwitch("pause", "Running moves finish. No others start, not even to repair a lost node.")),
    hasWork && action("Cancel work", CHANGE, openCancel),
  ];
}

export function balancerTab() {
  return {
    label: "Balancer",
    needs: [["Describe", "cluster"]],
    load: (query, signal) => getOne(["balancer"], signal),
    view: (status) => [
      status.obstacle && notice(status.state === "stalled" ? "bad" : "warn", withCommands(sentence(status.obstacle))),
      figures({
        State: badge(TONES[status.state] ?? "quiet", sentence(status.state)),
        "Automatic mode": status.automatic ? "On" : "Off",
        "Moves running": count(status.moves_running),
        "Moves waiting": count(status.moves_waiting),
        "Left to copy": bytes(status.bytes_left),
        "Time left": duration(status.left_ms),
      }),
      status.goals.length > 0 && card("Goals", table({ label: "Goals", columns: GOAL_COLUMNS, rows: status.goals })),
      listing({
        label: "Moves",
        columns: MOVE_COLUMNS,
        key: (row) => `${row.topic} ${row.partition}`,
        tools: actionsFor(status),
        ...pageOf(status.moves, (row) => `${row.topic} ${row.reason}`),
        empty: emptyState("No replicas are moving", ["To see what could be improved, run ", code("weir cluster balance --dry-run"), "."]),
      }),
      card("Nodes", table({ label: "Nodes", columns: NODE_COLUMNS, rows: status.nodes })),
    ],
  };
}
