// Numbers, sizes and times as text. A value that is not known appears as a dash.

export const UNKNOWN = "–";

const grouped = new Intl.NumberFormat("en-US");
const compact = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });
const rounded = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });
const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
const TIME_UNITS = [{ name: "d", ms: 86_400_000 }, { name: "h", ms: 3_600_000 }, { name: "min", ms: 60_000 }, { name: "s", ms: 1000 }];

const ifKnown = (format) => (value) => (value === null || value === undefined ? UNKNOWN : format(value));
const pad = (number, digits = 2) => String(number).padStart(digits, "0");

/** Identifiers and offsets, in a form that can be pasted into a command. */
export const plain = ifKnown(String);
export const count = ifKnown((value) => grouped.format(BigInt(value)));
export const rate = ifKnown((value) => `${compact.format(value)}/s`);
export const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

/** Null if any part is unknown. */
export function sum(rows, field) {
  return rows.some((row) => (row[field] ?? null) === null) ? null : rows.reduce((total, row) => total + Number(row[field]), 0);
}

/** "PreparingRebalance" and "falling behind" become "Preparing rebalance" and "Falling behind". */
export const sentence = ifKnown((text) => text.charAt(0).toUpperCase() + text.slice(1));
export const words = ifKnown((text) => sentence(text.replace(/([a-z])([A-Z])/g, "$1 $2").replaceAll("_", " ").toLowerCase()));

/** The server's lines as sentences, without protocol error codes where words follow. A leading name keeps its case. */
export function readable(message) {
  return message.replace(/\b[A-Z_]+ \(\d+\): /g, "").split(/\n\s*/).map((line) =>
    (/^\S+(:| @)/.test(line) ? line : sentence(line)) + (/[.?!]$/.test(line) ? "" : ".")).join(" ");
}

export const bytes = ifKnown((value) => {
  let size = Number(value);
  let unit = 0;
  for (; size >= 1000 && unit < BYTE_UNITS.length - 1; unit++) size /= 1024;
  return `${rounded.format(size)} ${BYTE_UNITS[unit]}`;
});

export const byteRate = ifKnown((value) => `${bytes(value)}/s`);

/** Milliseconds in at most two units: "1.5 ms", "42 s", "3 h 20 min". */
export const duration = ifKnown((value) => {
  const ms = Number(value);
  const index = TIME_UNITS.findIndex((unit) => ms >= unit.ms);
  if (index < 0) return ms === 0 ? "0 s" : `${rounded.format(ms)} ms`;
  const [unit, small] = TIME_UNITS.slice(index);
  const rest = small ? Math.floor((ms % unit.ms) / small.ms) : 0;
  return `${grouped.format(Math.floor(ms / unit.ms))} ${unit.name}${rest ? ` ${rest} ${small.name}` : ""}`;
});

export const ago = ifKnown((ms) => `${duration(Math.max(1000, Date.now() - ms))} ago`);

export function clock(ms) {
  const date = new Date(ms);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map((part) => pad(part)).join(":");
}

/** Local time with milliseconds. A producer can send any timestamp; one that is no date appears as a number. */
export const time = ifKnown((ms) => {
  const date = new Date(Number(ms));
  if (ms < 0 || Number.isNaN(date.getTime())) return String(ms);
  return `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())} ${clock(date)}.${pad(date.getMilliseconds(), 3)}`;
});

/** Sixteen bytes to a line: position, hexadecimal and ASCII. */
export function hexDump(data) {
  const lines = [];
  for (let at = 0; at < data.length; at += 16) {
    const row = [...data.subarray(at, at + 16)];
    const hex = row.map((byte) => pad(byte.toString(16))).join(" ");
    const ascii = row.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : ".")).join("");
    lines.push(`${pad(at.toString(16), 6)}  ${hex.padEnd(47)}  ${ascii}`);
  }
  return lines.join("\n");
}
