// The Kafka clients that are connected to the cluster, or to one node.

import { getPage } from "./api.js";
import { h } from "./dom.js";
import { bytes, count, duration, plain } from "./format.js";
import { listing } from "./table.js";
import { badge, code, emptyState, link, nameText } from "./widgets.js";

const COLUMNS = [
  { title: "Client id", sort: "client_id", class: "wrap", cell: (row) => nameText(row.client_id) },
  { title: "User", sort: "principal", class: "wrap", cell: (row) => nameText(row.principal?.replace(/^User:/, "")) },
  { title: "Address", sort: "address", minor: true, cell: (row) => h("span", { title: `Listener ${row.listener}` }, code(row.address)) },
  { title: "Software", sort: "software", minor: true, cell: (row) => plain(row.software) },
  { title: "Node", sort: "node", cell: (row) => link(["cluster", "nodes", row.node, "clients"], `Node ${row.node}`) },
  { title: "Connected for", sort: "connected_ms", number: true, minor: true, cell: (row) => duration(row.connected_ms) },
  { title: "Bytes moved", sort: "bytes", number: true, minor: true, hint: "Received and sent on this connection", cell: (row) => bytes(row.bytes) },
];

const microseconds = (us) => duration(us === null ? null : Number(us) / 1000);

function latency(row) {
  const title = row.instance_id && `At most ${microseconds(row.latency_max_us)}. Pushed ${duration(row.metrics_age_ms)} ago by instance ${row.instance_id}.`;
  const problem = row.metrics_problem && badge("warn", "Metrics dropped", row.metrics_advice);
  return h("span", { title }, problem, problem && " ", microseconds(row.latency_avg_us));
}

// What a client reports about itself appears on the connection over which it pushes its metrics.
const REPORTED = [
  { title: "Latency", sort: "latency_avg_us", number: true, hint: "Average of produce or fetch requests, as the client measures it. Needs a telemetry subscription.", cell: latency },
  { title: "Errors", sort: "errors", number: true, minor: true, hint: "Failed records, rebalances or acknowledgements since the client started", cell: (row) => count(row.errors) },
  { title: "Retries", sort: "retries", number: true, minor: true, hint: "Records that the producer sent again since it started", cell: (row) => count(row.retries) },
];

export function clientsTab(node) {
  return {
    label: "Clients",
    needs: [["Describe", "cluster"]],
    load: (query, signal) => getPage(["clients"], { sort: "client_id", ...query }, signal, { node }),
    view: ({ items, total }) => listing({
      label: "Client ids",
      columns: [...COLUMNS, ...REPORTED],
      rows: items,
      total,
      key: (row) => `${row.node} ${row.address}`,
      empty: emptyState("No clients are connected", "Connections between nodes and to this console are not listed.", "groups"),
    }),
  };
}
