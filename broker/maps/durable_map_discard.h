/* broker/maps/durable_map_discard.h: discards a corrupt partition of a state topic that has no replica to repair it.
 *
 * Skipping only the damaged records could keep a group's position but lose the list of unfinished records before that position. So all
 * state in the corrupt partition is discarded, including the list of groups. Each data partition whose state was stored there gets a
 * marker instead, which is an entry under the empty group name. On a marked partition, a group without state starts at the log start,
 * regardless of share.auto.offset.reset. Records are delivered again, and none is lost. Tiered partitions need no marker: they rebuild
 * their lists from the object store. Runs on the core of the state topic's partition.
 */
#pragma once

#include "broker/partition/partition.h"

/* Implements machine_kind.discard. It may return these errors:
 * - INVALID_TOPIC_EXCEPTION if the log is not corrupt, or has other replicas,
 * - OFFSET_OUT_OF_RANGE if *start would delete nothing,
 * - UNSUPPORTED_VERSION if the cluster is below FEATURE_LEVEL_2,
 * - KAFKA_STORAGE_ERROR. */
enum kafka_error durable_map_discard(struct partition *p, int64_t *start);

struct durable_map_table;

/* True if queue state has had a forced recovery, or its only replica has lost its end, and the log has no record since. Append nothing
 * else meanwhile. */
bool durable_map_lacks_marks(const struct partition *p);
/* If so, writes the same markers as durable_map_discard() and reloads the machine, but discards no state. The machine must be active,
 * with `table` as its state. Errors are logged. */
void durable_map_mark_if_lost(struct partition *p, const struct durable_map_table *table);
/* Returns the wall-clock time of the loss from a marker's value, or 0 if an older release has written it. */
int64_t durable_map_lost_ms(struct bytes marker);
