/* broker/coordinators/missed_recovery.c: judges each group's offsets before and after a wait for the metadata.
 *
 * The wait is longer than it takes to notice a silent node, so a leader that is alive at its end has announced its epoch.
 */
#include "broker/coordinators/missed_recovery.h"

#include "broker/calls/metadata_sync.h"
#include "broker/image/leaders.h"
#include "broker/image/provisional.h"
#include "broker/peers/peers.h"
#include "protocol/election_type.h"
#include "protocol/reused_offsets.h"
#include "schema/offset_fetch.h"

enum { WAIT_US = 1500 * US_PER_MS };

/* The reasons to distrust an offset, as bits. */
enum {
    DOUBT_SOLE = 1,     /* a quick restart can be a recovery */
    DOUBT_LEADER = 2,   /* the partition looks offline or recovered */
    DOUBT_OUTDATED = 4, /* it was recovered, and the coordinator used older metadata */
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

static int doubts_of(const struct coordinator_request *r, const struct image_topic *t,
                     int32_t partition)
{
    if (t == NULL || partition < 0 || partition >= t->partition_count) {
        return 0;
    }
    const struct core *c = r->rq->core;
    const struct image_partition *p = &t->partitions[partition];
    const bool is_outdated =
        p->takeover.forced_term > 0 && r->call.image_version < image_version(c->image);

    return (provisional_sole_original(p) >= 0 ? DOUBT_SOLE : 0) |
           (looks_recovered(c, t, partition) ? DOUBT_LEADER : 0) |
           (is_outdated ? DOUBT_OUTDATED : 0);
}

/* For the versions that name one group. */
static int doubts_of_only_group(const struct coordinator_request *r)
{
    const struct offset_fetch_request *in = r->call.in;
    const struct offset_fetch_response *out = r->call.out;
    int doubts = 0;

    for (int32_t i = 0; in->topics.len > 0 && i < out->topics.len; i++) {
        const struct offset_fetch_response_topic *topic = &out->topics.at[i];
        const struct image_topic *t = image_topic_by_name(r->rq->core->image, topic->name);

        for (int32_t k = 0; k < topic->partitions.len; k++) {
            const struct offset_fetch_response_partition *p = &topic->partitions.at[k];

            if (p->committed_offset > 0 && p->committed_leader_epoch <= 0) {
                doubts |= doubts_of(r, t, p->partition_index);
            }
        }
    }
    return doubts;
}

static int doubts_of_group(const struct coordinator_request *r, int32_t at)
{
    const struct offset_fetch_request *in = r->call.in;
    const struct offset_fetch_response *out = r->call.out;
    const struct image *image = r->rq->core->image;
    int doubts = 0;

    if (out->groups.len <= 0) {
        return doubts_of_only_group(r);
    }
    for (int32_t i = 0; in->groups.at[at].topics.len > 0 && i < out->groups.at[at].topics.len;
         i++) {
        const struct offset_fetch_response_group_topic *topic = &out->groups.at[at].topics.at[i];
        const struct image_topic *t = uuid_is_zero(topic->topic_id)
                                          ? image_topic_by_name(image, topic->name)
                                          : image_topic_by_id(image, topic->topic_id);

        for (int32_t k = 0; k < topic->partitions.len; k++) {
            const struct offset_fetch_response_group_partition *p = &topic->partitions.at[k];

            if (p->committed_offset > 0 && p->committed_leader_epoch <= 0) {
                doubts |= doubts_of(r, t, p->partition_index);
            }
        }
    }
    return doubts;
}

static void synced(struct metadata_sync *sync, enum err e)
{
    const struct recovery_check *check = CONTAINER_OF(sync, struct recovery_check, sync);
    struct coordinator_request *r = check->r;
    const int refused = e == OK ? DOUBT_OUTDATED : DOUBT_OUTDATED | DOUBT_LEADER;

    for (int32_t i = 0; i < r->count; i++) {
        if (e == ERR_CLOSED || (doubts_of_group(r, i) & refused) != 0) {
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
        if (doubts_of_group(r, i) != 0) {
            return true;
        }
    }
    return false;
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
