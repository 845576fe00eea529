/* raft/tie_break.h: an election in which one of two voters counts as their majority. Internal to the Raft core. */
#pragma once

#include "raft/raft_internal.h"

enum { RAFT_PAIR = 2 }; /* the size of a voter set that has no majority after one failure */

/* Like raft_quorum(), but one voter is enough in a set of two. Defined in quorum.c. */
uint64_t raft_quorum_with_tie_break(const struct raft *r,
                                    uint64_t (*value)(const struct raft *r,
                                                      const struct raft_peer *p));
/* True if the newest configuration allows this replica to hold a tie-break election. */
bool raft_tie_break_applies(const struct raft *r);
/* True if a lost pre-vote should continue, because the remaining responses may justify a tie-break. */
bool raft_tie_break_may_win(const struct raft *r);
/* See raft_view.wins_tie_break. */
bool raft_tie_break_wins(const struct raft *r);
/* Starts the election in the term of a takeover order. */
void raft_tie_break_begin(struct raft *r, uint32_t term);
/* Call when any election is won. */
void raft_tie_break_elected(struct raft *r);
