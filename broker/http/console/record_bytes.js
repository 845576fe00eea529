// The bytes of records. The API sends valid UTF-8 as text, such as `value`, and anything else as `value_base64`. It cuts long values.
// What it has decoded with a schema comes in addition, as the text `value_json`.

import { search } from "./api.js";
import { byOffset } from "./reader.js";

const BASE64_CHUNK_BYTES = 3 * 8192;

/** `holder` is a record or a header, and `name` is "key" or "value". */
export const base64Of = (holder, name) => holder[`${name}_base64`];
export const isNull = (holder, name) => (holder[name] ?? base64Of(holder, name) ?? null) === null;
export const decodeBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
export const bytesOf = (holder, name) => (base64Of(holder, name) ? decodeBase64(base64Of(holder, name)) : new TextEncoder().encode(holder[name]));

function valueOf(data) {
  try {
    return { value: new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data) };
  } catch {
    let text = "";
    for (let at = 0; at < data.length; at += BASE64_CHUNK_BYTES) text += btoa(String.fromCharCode(...data.subarray(at, at + BASE64_CHUNK_BYTES)));
    return { value_base64: text };
  }
}

/** The record with its whole value. If that was cut, this loads the rest. */
export async function wholeRecord(record) {
  const { topic, partition, offset, value_bytes: size } = record;
  if (!size) return record;
  const data = new Uint8Array(size);
  const place = { cursor: `${partition}:${offset}`, until: `${partition}:${BigInt(offset) + 1n}`, isolation: "uncommitted" };
  for (let [piece, length] = [record, 0]; ;) {
    if (piece?.value_bytes !== size) throw new Error(`The record at offset ${offset} of partition ${partition} can no longer be read.`);
    const bytes = bytesOf(piece, "value");
    data.set(bytes, length);
    length += bytes.length;
    if (length === size) return { ...record, value: undefined, value_base64: undefined, value_bytes: undefined, ...valueOf(data) };
    [piece] = (await search(["topics", topic, "search"], { ...place, value_offset: length })).items;
  }
}

/** The lines that `weir consume -o jsonl` prints, in offset order, so that producing them keeps the history of each key. */
export async function asJsonLines(records) {
  const lines = [];
  for (const record of records.toSorted(byOffset)) {
    const { topic, partition, offset, timestamp, ...content } = await wholeRecord(record);
    for (const name of Object.keys(content)) if (/_(json|schema|error)/.test(name)) delete content[name];
    // Offset and timestamp are strings if a number cannot hold them.
    lines.push(`{"topic":${JSON.stringify(topic)},"partition":${partition},"offset":${offset},"timestamp":${timestamp},${JSON.stringify(content).slice(1)}\n`);
  }
  return lines;
}
