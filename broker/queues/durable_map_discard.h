/* broker/queues/durable_map_discard.h: discards a corrupt partition of __share_group_state that has no replica to repair it.
 *
 * Skipping only the damage could keep a group's position and lose the unfinished records before it. So all state of that store is
 * discarded, including the list of groups. Each partition whose state it held gets a marker instead: an entry under the empty
 * group name. On a marked partition, a group without state starts at the log start, regardless of share.auto.offset.reset. Records
 * are delivered again, and none is lost. Runs on the core of the state topic's partition.
 */
#pragma once

#include "broker/partition/partition.h"

/* Implements machine_kind.discard. INVALID_TOPIC_EXCEPTION: the log is not corrupt, or has other replicas. OFFSET_OUT_OF_RANGE:
 * *start would delete nothing. UNSUPPORTED_VERSION: the cluster is below FEATURE_LEVEL_2. KAFKA_STORAGE_ERROR. */
enum kafka_error durable_map_discard(struct partition *p, int64_t *start);

struct durable_map_table;

/* Call it after loading `table`. If the only replica has lost the end of its log, it writes the same markers,
 * but discards no state. Returns true if the table must be reloaded. */
bool durable_map_mark_if_lost(struct partition *p, const struct durable_map_table *table);
