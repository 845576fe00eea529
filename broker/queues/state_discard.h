/* broker/queues/state_discard.h: gives up a partition of __share_group_state that is corrupt and has no replica to repair it.
 *
 * Skipping only the damage could keep a group's position and lose the unfinished records before it. So all state of that store is
 * discarded, and with it the knowledge of which groups there were. Each partition whose state it held gets an entry of the group
 * with the empty name instead. There, a group without state starts at the log start, whatever share.auto.offset.reset says. Jobs
 * are delivered again, and none is lost. The core of the state topic's partition.
 */
#pragma once

#include "broker/partition/partition.h"

/* machine_kind.discard. INVALID_TOPIC_EXCEPTION: the log is not corrupt, or has other replicas. OFFSET_OUT_OF_RANGE: *start would
 * delete nothing. UNSUPPORTED_VERSION: the cluster is below FEATURE_LEVEL_2. KAFKA_STORAGE_ERROR. */
enum kafka_error state_discard(struct partition *p, int64_t *start);

struct state_table;

/* `table` was just loaded. If the only replica has lost the end of its log, the partitions are marked in the same way,
 * but no state is discarded. True: the table must be loaded again. */
bool state_mark_if_lost(struct partition *p, const struct state_table *table);
