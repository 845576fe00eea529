/* broker/restore/claim_watch.h: what a node learns from a heartbeat that does not admit its process. Private to the check's files.
 *
 * The functions run on core 0, after the heartbeat was read. They do no I/O.
 */
#pragma once

#include "broker/restore/store_claim.h"

enum {
    COPY_CHANGES = 3, /* this many changes of the heartbeat prove that another cluster is running */
    /* A cluster that may be a copy waits longer, so that an original that restarts meanwhile comes first. */
    WATCH_HALF_INTERVALS = 3,
    OLD_WATCH_HALF_INTERVALS = 8,
    CLAIM_REPORT_US = 10 * 1000 * 1000, /* the time that a report to the controller may take */
};

/* Returns the claim of a task that must be at this step. */
static inline struct store_claim *claim_at(struct task *t, enum claim_step step)
{
    struct store_claim *claim = CONTAINER_OF(t, struct store_claim, store.task);

    ASSERT(claim->step == step);
    return claim;
}

/* True if the heartbeat admits this process. One without ids is this cluster's if the node has had access. */
bool claim_is_own(const struct store_claim *claim);

/* True if the broker's registered process is known to belong to this cluster. A copy's metadata names processes of its original. */
bool claim_has_seen_process(const struct core *c, const struct image_broker *b);

/* Updates claim->watch: restarts it and counts a change if the heartbeat is new, and notes if this cluster's metadata is older. */
void claim_observe(struct store_claim *claim);
/* The length of a watch of this many half heartbeat intervals. */
uint64_t claim_watch_us(const struct store_claim *claim, int half_intervals);
/* True if the heartbeat has not changed during such a watch. */
bool claim_has_watched(const struct store_claim *claim, int half_intervals);

/* True if this directory cannot show that its cluster wrote the heartbeat: it has moved, or is restored, empty or outdated. */
bool claim_is_stranger(const struct store_claim *claim);
enum claim_evidence claim_own_evidence(const struct store_claim *claim);
/* Notes the evidence in another broker's response, or EVIDENCE_PENDING for a broker that is down. */
void claim_note_peer(struct store_claim *claim, int32_t broker, int8_t sent);
/* True if every other broker has sent evidence in the latest round of questions. */
bool claim_has_heard_all(const struct store_claim *claim);
/* True if the takeover must wait for the operator, because the strongest evidence among the brokers is that of a copy, or is none. */
bool claim_is_moved_copy(const struct store_claim *claim);
/* True if the heartbeat shows a reclaim of one of this cluster's folders that the metadata lacks. */
bool claim_lacks_reclaim(const struct store_claim *claim);
/* True if the heartbeat, which must be readable, has a longer default retention, and the operator may not have shortened it. */
bool claim_keeps_more(const struct store_claim *claim);

/* Like store_access_set(), and also updates claim->waiting_us. */
void claim_set_access(struct store_claim *claim, enum store_access access);
/* Sets STORE_CHECKING, or STORE_UNCONFIRMED after `patience_us`. Does not withdraw access that was granted. */
void claim_keep_waiting(struct store_claim *claim, uint64_t patience_us);
