/* broker/queues/share_stop.h: finds out whether, and why, a share group is stopped on a partition.
 *
 * Status, health checks and metrics all use these functions. Nothing is read from disk. Runs on the partition's core.
 */
#pragma once

#include "broker/partition/partition.h"
#include "protocol/queue_stop.h"

struct share_partition;

/* Returns why the group is stopped, or QUEUE_RUNNING. It refreshes the group first. */
enum queue_stop share_stop_of(struct share_partition *sp);
/* The cause and the remedy, in at most `size` bytes with the terminator. A running group gets a warning, or an empty text. */
void share_stop_explain(struct share_partition *sp, enum queue_stop stop, char *out, size_t size);
/* Records whether the group's SNS subscription or move task is paused. Reloading the group's state clears the flag. `p` may be
 * NULL. */
void share_stop_set_forwarding(const struct partition *p, struct bytes group, bool is_paused);

/* Has this leader waited unusually long to load or to save the state of its groups? `p` may be NULL. */
bool share_state_is_unavailable(const struct partition *p);
enum { SHARE_COMPACTED_BIT = QUEUE_STOP_COUNT }; /* a group's dead-letter topic is compacted */
enum {
    SHARE_VALIDATED_BIT = SHARE_COMPACTED_BIT + 1
}; /* a group's dead-letter topic has schema validation */
/* The stop reasons of all groups of the partition, as a bit mask of 1 << reason and the two bits above. */
uint32_t share_stops_of(const struct partition *p);
