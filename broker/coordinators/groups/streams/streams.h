/* broker/coordinators/groups/streams/streams.h: streams groups (KIP-1071): the coordinator assigns the tasks of a Kafka Streams application.
 *
 * The first member brings the topology. While its topics are missing or wrongly partitioned, the group is NotReady and no member has
 * tasks. Otherwise the group has the states, epochs and reconciliation of epochs/epoch_group.h.
 *
 * An empty classic group becomes a streams group when a streams member joins, and the other way round. The committed offsets stay.
 */
#pragma once

#include "broker/coordinators/groups/groups_internal.h"
#include "schema/streams_group_records.h"

/* Returns true for the kinds of record that streams_apply() takes. */
bool streams_is_record(int16_t kind);
/* Applies one record of a streams group. Can fail with ERR_NOMEM. */
enum err streams_apply(struct groups *g, const struct group_record *r);
