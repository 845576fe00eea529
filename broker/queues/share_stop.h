/* broker/queues/share_stop.h: finds out whether, and why, a share group is stopped on a partition.
 *
 * Status, health and the metrics all take their answer from here. Nothing is read from disk. The partition's core.
 */
#pragma once

#include "broker/partition/partition.h"
#include "protocol/queue_stop.h"

struct share_partition;

/* Refreshes the group. */
enum queue_stop share_stop_of(struct share_partition *sp);
/* The cause and the remedy, in at most `size` bytes with the terminator. A running group gets a warning, or an empty text. */
void share_stop_explain(struct share_partition *sp, enum queue_stop stop, char *out, size_t size);

/* Has this leader waited unusually long to load or to save the state of its groups? `p` may be NULL. */
bool share_state_is_unavailable(const struct partition *p);
/* The reasons of all groups of the partition, as a set with bit 1 << reason. */
uint32_t share_stops_of(const struct partition *p);
