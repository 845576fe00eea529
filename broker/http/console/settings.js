// The settings of a topic, a group, one node or the cluster. `target` is { topic }, { group }, { broker } or {}.

import { rowAction } from "./actions.js";
import { get, post, remove } from "./api.js";
import { openForm } from "./dialog.js";
import { h } from "./dom.js";
import { bytes, duration, sentence } from "./format.js";
import { listing, pageOf } from "./table.js";
import { badge, code, emptyState, field, input, muted } from "./widgets.js";

const SOURCES = { static: "Startup settings", broker: "Node" };

export function settingsTab(target) {
  const [ownSource = "cluster", name] = Object.entries(target)[0] ?? [];
  const isOwn = (setting) => setting.source === ownSource;
  const needs = (operation) => [target.topic || target.group ? [operation, ownSource, name] : [operation, "cluster"]];
  let descriptions = null;
  const descriptionOf = (row) => descriptions.get(row.name);
  const columns = [
    { title: "Setting", class: "wrap setting", cell: (row) => [code(row.name), h("p.hint", descriptionOf(row))] },
    { title: "Value", class: "wrap", cell: (row) => [row.value === "" ? muted("empty") : code(row.value), muted(inUnits(row))] },
    { title: "Source", minor: true, cell: (row) => (isOwn(row) ? badge("info", "Set here") : muted(SOURCES[row.source] ?? sentence(row.source))) },
    { title: "Change", class: "narrow", cell: (row) => !row.read_only && [
      rowAction("edit", `Edit ${row.name}`, needs("AlterConfigs"), () => edit(target, row, descriptionOf(row))),
      isOwn(row) && rowAction("undo", `Reset ${row.name}`, needs("AlterConfigs"), () => reset(target, row))] },
  ];
  return {
    label: "Settings",
    needs: needs("DescribeConfigs"),
    async load(query, signal) {
      const settings = await get(["settings"], target, signal);
      descriptions ??= new Map((await get(["setting-descriptions"], target, signal)).items.map((row) => [row.name, row.description]));
      return settings;
    },
    view: ({ items }) => listing({
      label: "Settings",
      columns,
      key: (row) => row.name,
      ...pageOf(items.toSorted((a, b) => Number(isOwn(b)) - Number(isOwn(a))), (row) => `${row.name} ${descriptionOf(row) ?? ""}`),
      empty: emptyState("No settings"),
    }),
  };
}

function inUnits({ name, value }) {
  if (!/^\d{4,15}$/.test(value)) return "";
  return name.endsWith(".ms") ? ` · ${duration(value)}` : name.endsWith(".bytes") ? ` · ${bytes(value)}` : "";
}

function edit(target, { name, value }, description) {
  const hint = name.endsWith(".ms") ? "Milliseconds, or with a unit: 30s, 12h, 7d." : name.endsWith(".bytes") && "Bytes, or with a unit: 512MiB, 10GiB.";
  openForm({
    title: `Edit ${name}`,
    action: "Save",
    fields: () => [description && h("p.muted", description), field("Value", input("value", { value }), hint)],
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
