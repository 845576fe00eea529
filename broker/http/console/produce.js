// The form that writes a record: a new one, a copy of an existing one, or a job for a queue.

import { getOne, post } from "./api.js";
import { openForm, toast } from "./dialog.js";
import { h } from "./dom.js";
import { Encoding, encoded } from "./encoding.js";
import { bytes } from "./format.js";
import { base64Of, bytesOf, isNull, wholeRecord } from "./record_bytes.js";
import { field, input, notice, select, textarea } from "./widgets.js";

const DELAY_UNITS = [["1000", "Seconds"], ["60000", "Minutes"], ["3600000", "Hours"], ["86400000", "Days"]];
const PRIORITY_MAX = 9;
// With these, a queue would drop a copy as a repeat or as expired, or hold it back.
const FIRST_DELIVERY_HEADERS = ["weir-id", "weir-due", "weir-delay-ms", "weir-expires"];

const needs = (topic) => [["Write", "topic", topic]];

/** True, false, or null if the user may not read the topic's settings. */
async function isQueueTopic(topic) {
  const { configs, messages } = await getOne(["topics", topic]);
  return configs.some(({ name, value }) => name === "weir.queue" && value.toLowerCase() === "true") || (messages.length > 0 ? null : false);
}

/** `topics` has several names if a queue reads several. With `asJob`, the form also asks for a delay and a priority. */
export function openProduce(topics, asJob, onProduced) {
  const encoding = new Encoding();
  const redraw = openForm({
    title: topics.length > 1 ? "Send a job" : asJob ? `Send a job to ${topics[0]}` : `Produce to ${topics[0]}`,
    action: asJob ? "Send job" : "Produce",
    needs: ({ topic = topics[0] }) => needs(topic),
    fields: ({ topic = topics[0], tombstone }) => [
      topics.length > 1 && field("Topic", select("topic", topics.map((name) => [name, name]), topics[0])),
      h("div.field-row",
        field("Key", input("key", { placeholder: "None", required: Boolean(tombstone) })),
        field("Partition", input("partition", { type: "number", min: 0, placeholder: "By key" }))),
      !tombstone && field("Value", textarea("value", asJob ? 5 : 7)),
      asJob ? jobFields() : h("label.check", h("input", { type: "checkbox", name: "tombstone" }), "Send a tombstone (a null value)"),
      encoding.fields(topic),
      field("Headers", textarea("headers", 2), "One NAME=VALUE on each line."),
    ],
    async submit({ topic = topics[0], key, partition, value = null, headers, ...rest }) {
      const steering = jobHeaders(rest);
      const isQueue = steering.length === 0 || await isQueueTopic(topic);
      if (isQueue === false) throw new Error(`${topic} ignores delays and priorities, because it lacks the setting weir.queue=true.`);
      const result = await write(topic, partition, {
        ...encoded("key", key || null, rest), ...encoded("value", value, rest), headers: [...parseHeaders(headers), ...steering] });
      onProduced?.();
      return isQueue ? result : `${result} Delay and priority apply only if the topic has weir.queue=true.`;
    },
  });
  encoding.load(topics).then(redraw);
}

function jobFields() {
  return h("div.field-row", { key: "job" },
    field("Delay", input("delay", { type: "number", min: 0, step: "any", placeholder: "None" })),
    field("Unit", select("unit", DELAY_UNITS, "60000")),
    field("Priority", input("priority", { type: "number", min: 0, max: PRIORITY_MAX, placeholder: "0" }), `0 to ${PRIORITY_MAX}; higher comes first.`));
}

function jobHeaders({ delay = "", unit = "", priority = "" }) {
  const values = { "weir-delay-ms": Math.round(Number(delay) * Number(unit)), "weir-priority": Number(priority) };
  return Object.entries(values).filter(([, number]) => number > 0).map(([key, number]) => ({ key, value: String(number) }));
}

async function write(topic, partition, record) {
  const [written] = (await post(["topics", topic, "records"], { records: [{ ...record, partition: partition ? Number(partition) : undefined }] })).items;
  return `Written to partition ${written.partition} at offset ${written.first}.`;
}

function parseHeaders(text) {
  return text.split("\n").filter((line) => line.trim()).map((line) => {
    const equals = line.indexOf("=");
    if (equals < 1) throw new Error(`The header "${line}" is not of the form NAME=VALUE.`);
    return { key: line.slice(0, equals), value: line.slice(equals + 1) };
  });
}

/** Writes a copy of a record. What a form cannot hold exactly, such as binary data, is not editable and is sent as it is. */
export async function openResend(shown, onProduced) {
  const record = await wholeRecord(shown).catch((error) => toast(error.message, "alert"));
  if (!record) return;
  const headers = record.headers.filter(({ key }) => !FIRST_DELIVERY_HEADERS.includes(key));
  const isText = (holder, name, forbidden) => typeof holder[name] === "string" && !forbidden.test(holder[name]);
  const hasTextHeaders = headers.every((header) => isText(header, "key", /^$|[=\0\r\n]/) && isText(header, "value", /[\0\r\n]/));
  const unchanged = (label, name) => field(label, input(null, { readonly: true,
    value: isNull(record, name) ? "null" : `${bytes(bytesOf(record, name).length)}, sent unchanged` }));
  const copy = (name) => (base64Of(record, name) ? { [`${name}_base64`]: base64Of(record, name) } : { [name]: record[name] });
  const jsonOf = (name) => !record[`${name}_json_bytes`] && record[`${name}_json`];
  // Decoding can lose something, such as Protobuf's unknown fields, so JSON is encoded again only if it was edited.
  const fromJson = (name, text) => (text === jsonOf(name) ? copy(name) : { [`${name}_json`]: text, [`${name}_schema`]: record[`${name}_schema`] });

  openForm({
    title: "Send this record again",
    action: "Send",
    needs: ({ topic }) => needs(topic),
    fields: () => [
      h("div.field-row",
        field("Topic", input("topic", { value: record.topic, required: true })),
        field("Partition", input("partition", { type: "number", min: 0, value: record.partition, placeholder: "By key" }))),
      jsonOf("key") ? field("Key", input("key", { value: jsonOf("key") }))
        : isText(record, "key", /[\0\r\n]/) ? field("Key", input("key", { value: record.key })) : unchanged("Key", "key"),
      jsonOf("value") ? field("Value", textarea("value", 7, jsonOf("value")), "It is encoded with the record's schema.")
        : isText(record, "value", /[\0\r]/) ? field("Value", textarea("value", 7, record.value)) : unchanged("Value", "value"),
      hasTextHeaders ? field("Headers", textarea("headers", 2, headers.map(({ key, value }) => `${key}=${value}`).join("\n")), "One NAME=VALUE on each line.")
        : h("p.muted", "The headers are sent unchanged."),
      headers.length < record.headers.length && notice("info", "The copy has no id, delay or expiry, so a queue delivers it at once."),
    ],
    async submit({ topic, partition, ...edited }) {
      const part = (name) => (!(name in edited) ? copy(name) : jsonOf(name) ? fromJson(name, edited[name]) : { [name]: edited[name] });
      const result = await write(topic, partition, { ...part("key"), ...part("value"), headers: hasTextHeaders ? parseHeaders(edited.headers) : headers });
      onProduced();
      return result;
    },
  });
}
