/* tests/bench/load_probe.h: waits until every partition has acknowledged a write. */
#pragma once

#include "tests/bench/load_link.h"

/* Writes one small record to each partition of a topic, or of all topics that are not internal if `topic` is NULL. Follows changes
 * of leadership and retries after any error code. Connects only to the comma-separated addresses in `brokers`, which must be spelled
 * as they are advertised. Returns the number of partitions, or 0 if some are still not written after `patience_us`. */
int load_probe(const char *brokers, const char *topic, uint64_t patience_us);
