// Reads a topic for the message browser, one request at a time, so that a long search shows progress and can be stopped.
//
// From a position, it reads forwards until it has a page of records. The log cannot be read backwards, so for the newest records
// it reads the last `depth` offsets of each partition and keeps the latest by timestamp. A live tail continues from there.

import { search } from "./api.js";

const PAGE_RECORDS = 100;
const REQUEST_RECORDS_MAX = 1000;
const FILTER_DEPTH = 1000;
const TAIL_WAIT_MS = 2000;

const newestFirst = (a, b) => b.timestamp - a.timestamp || a.partition - b.partition || Number(BigInt(b.offset) - BigInt(a.offset));

export class Reader {
  records = [];
  scanned = 0;
  done = false; // the page is complete, or the user has stopped the search
  skipped = false; // the tail could not keep up, and left records out
  incomplete = null; // { partial, messages } of the latest response that lacked a partition
  #limit = PAGE_RECORDS;
  #cursor = null;
  #atEnd = false;
  #dropped = false;

  /** `partitions` are those to read, with their start and end offsets. A `position` of null means the newest records. */
  constructor({ topic, partitions, position, filters }) {
    Object.assign(this, { topic, partitions, position, filters });
    this.isFiltered = Boolean(filters.key || filters.header || filters.text);
    this.depth = this.isFiltered ? FILTER_DEPTH : Math.min(PAGE_RECORDS, Math.ceil(REQUEST_RECORDS_MAX / partitions.length));
  }

  get hasMore() {
    if (this.position) return !this.#atEnd;
    return this.#dropped || this.partitions.some((partition) => offsetsRetained(partition) > this.depth);
  }

  async step(signal) {
    if (this.position) {
      this.records.push(...await this.#read({ from: this.position, count: this.#limit - this.records.length }, signal));
      this.done ||= this.#atEnd || this.records.length >= this.#limit;
    } else {
      this.#keepNewest(await this.#read({ from: `-${this.depth}`, count: REQUEST_RECORDS_MAX }, signal));
      this.done ||= this.#atEnd || this.scanned >= this.depth * this.partitions.length;
    }
  }

  async tail(signal) {
    const records = await this.#read({ from: "end", count: PAGE_RECORDS, wait_ms: TAIL_WAIT_MS }, signal);
    this.records = [...records.sort(newestFirst), ...this.records].slice(0, this.#limit);
    if (!this.#atEnd && records.length === PAGE_RECORDS) [this.skipped, this.#cursor] = [true, null];
  }

  more() {
    if (this.records.length >= this.#limit) this.#limit += PAGE_RECORDS;
    this.done = false;
    if (this.position) return;
    this.depth *= this.isFiltered && !this.#dropped ? 10 : 2;
    [this.#cursor, this.#dropped, this.scanned] = [null, false, 0];
  }

  async #read({ from, ...parameters }, signal) {
    const start = this.#cursor ? { cursor: this.#cursor } : { from };
    const page = await search(["topics", this.topic, "search"], { ...start, ...parameters, ...this.filters }, signal);
    if (page.partial) this.incomplete = { partial: true, messages: page.messages };
    this.#cursor = page.cursor;
    this.#atEnd = page.at_end;
    this.scanned += page.scanned;
    return page.items;
  }

  #keepNewest(records) {
    const unique = new Map([...this.records, ...records].map((record) => [recordId(record), record]));
    this.#dropped ||= unique.size > this.#limit;
    this.records = [...unique.values()].sort(newestFirst).slice(0, this.#limit);
  }
}

/** 0 if the partition has no leader. Offsets may be strings, which subtraction would round. */
export const offsetsRetained = ({ start, end }) => (start === null || end === null ? 0 : Number(BigInt(end) - BigInt(start)));

export const recordId = ({ partition, offset }) => `${partition}:${offset}`;
