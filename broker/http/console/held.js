// Says which open transactions hide records from the list of records.

import { get } from "./api.js";
import { plural, sum } from "./format.js";
import { redraw } from "./screen.js";
import { link, notice } from "./widgets.js";

const TRANSACTIONS_MAX = 10; // that are looked up; the oldest come first
const PARTITIONS_NAMED_MAX = 5;

/** The ids of the open transactions in this topic that the user may see. */
async function transactionsIn(topic) {
  const open = (await get(["transactions"])).items.filter((row) => row.blocks > 0 && row.transactional_id !== null).slice(0, TRANSACTIONS_MAX);
  const places = [];
  for (const { transactional_id: id } of open) places.push(...(await get(["transactions", id])).items);
  return [...new Set(places.filter((place) => place.topic === topic && place.blocks > 0).map((place) => place.transactional_id))];
}

export class HeldNotice {
  #ids = [];
  #lookedUpFor = null;

  view(topic, held) {
    if (held.length === 0) return null;
    const places = held.map(({ partition, offset }) => `${partition}:${offset}`).join();
    if (this.#lookedUpFor !== places) {
      [this.#ids, this.#lookedUpFor] = [[], places];
      transactionsIn(topic).catch(() => []).then((ids) => {
        if (this.#lookedUpFor === places) this.#ids = ids;
        redraw();
      });
    }
    const partitions = held.length > PARTITIONS_NAMED_MAX ? plural(held.length, "partition")
      : `partition${held.length > 1 ? "s" : ""} ${held.map(({ partition }) => partition).join(", ")}`;
    const names = this.#ids.map((id, index) => [index > 0 && ", ", link(["cluster", "transactions"], id, { q: id })]);
    return notice("warn", names.length > 1 ? "Open transactions" : "An open transaction", names.length > 0 && [" (", names, ")"],
      ` ${names.length > 1 ? "hide" : "hides"} up to ${plural(sum(held, "count"), "newer record")} in ${partitions}.`,
      " Consumers of committed records wait too. Select “Include uncommitted” to see them.");
  }
}
