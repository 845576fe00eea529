/* broker/replica/replica_restart.h: a replica discards its log and begins again in a later term. For a rebuilt metadata quorum.
 *
 * OWNER    Startup, between replica_open() and the core's first turn.
 */
#pragma once

#include "broker/replica/replica.h"

/* The highest term that the replica has seen. Only for a replicated log. */
uint32_t replica_highest_term(const struct replica *r);

/* Empties the log and removes its members; a leader of `term` or later refills it. The reset is atomic across a crash. Errors as
 * plog_reset(). */
enum err replica_restart_empty(struct replica *r, uint32_t term);
/* Like replica_restart_empty(), but the new log begins at `offset` in `term`, with this replica as its only member. */
enum err replica_restart_as_only_voter(struct replica *r, uint32_t term, int64_t offset);
