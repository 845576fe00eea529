// The form that writes a record.

import { post } from "./api.js";
import { openForm } from "./dialog.js";
import { h } from "./dom.js";
import { field, input } from "./widgets.js";

export function openProduce(topic, onProduced) {
  openForm({
    title: `Produce to ${topic}`,
    action: "Produce",
    fields: ({ tombstone }) => [
      h("div.field-row",
        field("Key", input("key", { placeholder: "None", required: Boolean(tombstone) })),
        field("Partition", input("partition", { type: "number", min: 0, placeholder: "By key" }))),
      !tombstone && field("Value", h("textarea", { name: "value", rows: 7, spellcheck: "false" })),
      h("label.check", h("input", { type: "checkbox", name: "tombstone" }), "Send a tombstone (a null value)"),
      field("Headers", h("textarea", { name: "headers", rows: 2, spellcheck: "false" }), "One NAME=VALUE on each line."),
    ],
    async submit({ key, partition, value = null, headers }) {
      const record = { key: key || null, value, headers: parseHeaders(headers), partition: partition ? Number(partition) : undefined };
      const [written] = (await post(["topics", topic, "records"], { records: [record] })).items;
      onProduced();
      return `Written to partition ${written.partition} at offset ${written.first}.`;
    },
  });
}

function parseHeaders(text) {
  return text.split("\n").filter((line) => line.trim()).map((line) => {
    const equals = line.indexOf("=");
    if (equals < 1) throw new Error(`The header "${line}" is not of the form NAME=VALUE.`);
    return { key: line.slice(0, equals), value: line.slice(equals + 1) };
  });
}
