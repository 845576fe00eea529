/* broker/coordinators/missed_recovery.c: judges each group's offsets before and after a wait for the metadata.
 *
 * The wait is longer than it takes to notice a silent node, so a leader that is alive at its end has announced its epoch.
 */
#include "broker/coordinators/missed_recovery.h"

#include "broker/calls/metadata_sync.h"
#include "broker/coordinators/fetched_offsets.h"
#include "broker/coordinators/groups/offsets/offsets_rewind.h"
#include "broker/image/leaders.h"
#include "broker/image/provisional.h"
#include "broker/peers/peers.h"
#include "protocol/election_type.h"
#include "protocol/reused_offsets.h"

enum { WAIT_US = 1500 * US_PER_MS };

/* About the partitions whose offsets have no leader epoch. */
struct doubts {
    const struct core *core;
    bool has_sole; /* a quick restart can be a recovery */
    bool looks_recovered;
    int64_t forced_terms; /* their sum, which every recovery raises */
};

struct recovery_check {
    struct metadata_sync sync;
    struct coordinator_request *r;
    void (*then)(struct coordinator_request *r);
};

static bool looks_recovered(const struct core *c, const struct image_topic *t, int32_t partition)
{
    const struct image_partition *p = &t->partitions[partition];
    const struct leader leader = leader_of(t, partition);
    int32_t alive = 0;

    if (leader.epoch >= RESTORE_EPOCH_GAP &&
        leader.epoch - FORCED_TERM_GAP / 2 >= p->takeover.forced_term) {
        return true;
    }
    if (leader.broker >= 0 && peers_is_alive(c, leader.broker)) {
        return false;
    }
    for (int32_t i = 0; i < p->replica_count; i++) {
        alive += peers_is_alive(c, p->replicas[i]);
    }
    return 2 * alive <= p->replica_count || provisional_sole_original(p) >= 0;
}

static bool needs_check(struct fetched_offset o)
{
    return o.topic != NULL && offset_hides_truncation(*o.offset, *o.leader_epoch);
}

static void add_doubts(void *context, struct fetched_offset o)
{
    struct doubts *d = context;

    if (needs_check(o)) {
        d->has_sole |= provisional_sole_original(&o.topic->partitions[o.partition]) >= 0;
        d->looks_recovered |= looks_recovered(d->core, o.topic, o.partition);
        d->forced_terms += o.topic->partitions[o.partition].takeover.forced_term;
    }
}

static struct doubts doubts_of_group(const struct coordinator_request *r, int32_t at)
{
    struct doubts doubts = {.core = r->rq->core};

    fetched_offsets_visit(r, at, add_doubts, &doubts);
    return doubts;
}

static void withhold_if_recovered(void *core, struct fetched_offset o)
{
    if (needs_check(o) && looks_recovered(core, o.topic, o.partition)) {
        *o.offset = *o.leader_epoch = -1;
        *o.error = KAFKA_UNSTABLE_OFFSET_COMMIT;
    }
}

/* True if this core knows of a recovery that a coordinator did not. A group that was refused also makes the sums differ. */
static bool has_missed(const struct coordinator_request *r)
{
    int64_t forced_terms = 0;

    if (r->call.image_version >= image_version(r->rq->core->image)) {
        return false;
    }
    for (int32_t i = 0; i < r->count; i++) {
        forced_terms += doubts_of_group(r, i).forced_terms;
    }
    return forced_terms > 0 && forced_terms != r->call.forced_terms;
}

static void synced(struct metadata_sync *sync, enum err e)
{
    const struct recovery_check *check = CONTAINER_OF(sync, struct recovery_check, sync);
    struct coordinator_request *r = check->r;
    const bool is_outdated = has_missed(r);

    for (int32_t i = 0; i < r->count; i++) {
        if (e != OK && fetched_offsets_are_all(r, i)) {
            fetched_offsets_visit(r, i, withhold_if_recovered, r->rq->core);
        }
        const struct doubts d = doubts_of_group(r, i);

        if (e == ERR_CLOSED || (e != OK && d.looks_recovered) ||
            (is_outdated && d.forced_terms > 0)) {
            r->call.at = i;
            r->refuse(&r->call, KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
        }
    }
    check->then(r);
    request_release(r->rq);
}

static void end_check(struct request *rq)
{
    metadata_sync_cancel(rq->handler_state);
}

static bool has_doubts(const struct coordinator_request *r)
{
    for (int32_t i = 0; i < r->count; i++) {
        const struct doubts d = doubts_of_group(r, i);

        if (d.has_sole || d.looks_recovered) {
            return true;
        }
    }
    return has_missed(r);
}

void missed_recovery_check(struct coordinator_request *r,
                           void (*then)(struct coordinator_request *r))
{
    struct request *rq = r->rq;
    const bool waits = metadata_sync_is_needed(rq->core) && !rq->arena->exhausted && has_doubts(r);
    struct recovery_check *check = waits ? ARENA_NEW(rq->arena, struct recovery_check) : NULL;

    if (check == NULL) { /* a response in an exhausted arena is not sent */
        then(r);
        return;
    }
    *check = (struct recovery_check){.sync.done = synced, .r = r, .then = then};
    rq->handler_state = &check->sync;
    rq->sent = end_check;
    request_hold(rq);
    metadata_sync_start(rq->core, &check->sync, WAIT_US);
}
