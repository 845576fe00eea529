// The settings of a topic, a group or the cluster. `target` is { topic }, { group } or {}.

import { rowAction } from "./actions.js";
import { get, post, remove } from "./api.js";
import { openForm } from "./dialog.js";
import { h } from "./dom.js";
import { bytes, duration, sentence } from "./format.js";
import { listing, pageOf } from "./table.js";
import { badge, code, emptyState, field, input, muted } from "./widgets.js";

export function settingsTab(target) {
  const ownSource = Object.keys(target)[0] ?? "cluster";
  const isOwn = (setting) => setting.source === ownSource;
  const columns = [
    { title: "Setting", class: "wrap", cell: (row) => code(row.name) },
    { title: "Value", class: "wrap", cell: (row) => [code(row.value), muted(inUnits(row))] },
    { title: "Source", minor: true, cell: (row) => (isOwn(row) ? badge("info", "Set here") : muted(sentence(row.source))) },
    { title: "Change", class: "narrow", cell: (row) => !row.read_only && [
      rowAction("edit", `Edit ${row.name}`, () => edit(target, row)),
      isOwn(row) && rowAction("undo", `Reset ${row.name}`, () => reset(target, row))] },
  ];
  return {
    label: "Settings",
    load: (query, signal) => get(["settings"], target, signal),
    view: ({ items }) => listing({
      label: "Settings",
      columns,
      key: (row) => row.name,
      ...pageOf(items.toSorted((a, b) => isOwn(b) - isOwn(a)), (row) => row.name),
      empty: emptyState("No settings"),
    }),
  };
}

function inUnits({ name, value }) {
  if (!/^\d{4,15}$/.test(value)) return "";
  return name.endsWith(".ms") ? ` · ${duration(value)}` : name.endsWith(".bytes") ? ` · ${bytes(value)}` : "";
}

function edit(target, { name, value }) {
  const hint = name.endsWith(".ms") ? "Milliseconds, or with a unit: 30s, 12h, 7d." : name.endsWith(".bytes") && "Bytes, or with a unit: 512MiB, 10GiB.";
  openForm({
    title: `Edit ${name}`,
    action: "Save",
    fields: () => field("Value", input("value", { value }), hint),
    async submit(values) {
      await post(["settings"], { ...target, set: [`${name}=${values.value}`] });
      return `Saved ${name}.`;
    },
  });
}

function reset(target, { name, value }) {
  openForm({
    title: `Reset ${name}?`,
    action: "Reset",
    fields: () => h("p", "The value ", code(value), " is removed, and the default applies again."),
    async submit() {
      await remove(["settings"], { ...target, name });
      return `Reset ${name}.`;
    },
  });
}
