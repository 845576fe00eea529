/* broker/queues/retention_guard.h: keeps retention.ms from deleting retries of share groups.
 *
 * Only a leader that has loaded the groups knows of their retries. So a follower waits for its leader's log start, and a leader loads
 * the groups before its first deletion. That also holds on a full disk, where a partition without groups needs no write to the state
 * topic, and its elected leader need not serve yet. A serving leader confirms with a majority that it still leads before each deletion.
 * If there are groups, it then stores the new log start first (share_expiry.h).
 *
 * Until the cluster's first share group, every replica deletes by itself, once it has checked that its metadata is current.
 * Runs on the partition's core.
 */
#pragma once

#include "broker/partition/partition.h"

/* Call when the partition is configured. */
void retention_guard_attach(struct partition *p);
/* Stores a log start past the expired segments that no retry holds, because another replica may have deleted them without storing
 * that. Call before a leader's first delivery. Does nothing unless its share_leader is active. */
void retention_guard_catch_up(struct partition *p);
/* Cancels the requests to other nodes, before the peers are freed. */
void retention_guards_release(struct core *c);
