/* broker/controller/reassignment.c: computes which replicas join and leave, from the current and the target replicas.
 *
 * ORDER    The new replica list has the target replicas first, in the requested order, followed by the replicas that leave.
 * OVERLAP  A new target may arrive while a reassignment is in progress. Only the partition leader knows the progress of that
 *          reassignment, which may even have finished. So a replica that was joining and is no longer wanted must leave like any
 *          other replica. A replica that was leaving and is wanted again may have to rejoin.
 * IDS      A new replica gets a random replica id, because its node may have had another replica before (broker/replica/replica_id.h).
 */
#include "broker/controller/reassignment.h"

#include "broker/core/node.h"
#include "broker/image/balancer_intents.h"
#include "broker/replica/copy_nonce.h"
#include "broker/replica/replica_id.h"

struct replicas {
    int32_t nodes[PARTITION_REPLICA_COUNT_MAX];
    struct image_membership memberships[PARTITION_REPLICA_COUNT_MAX];
    int32_t count;
};

static int32_t find(const struct image_partition *p, int32_t node)
{
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (p->replicas[i] == node) {
            return i;
        }
    }
    return -1;
}

static bool is_unfinished(const struct image_partition *p, int32_t at)
{
    return p->memberships != NULL && p->memberships[at].unfinished;
}

static bool is_in(const int32_t *nodes, int32_t count, int32_t node)
{
    for (int32_t i = 0; i < count; i++) {
        if (nodes[i] == node) {
            return true;
        }
    }
    return false;
}

static bool put(struct replicas *to, int32_t node, struct image_membership membership)
{
    if (to->count == PARTITION_REPLICA_COUNT_MAX) {
        return false;
    }
    to->nodes[to->count] = node;
    to->memberships[to->count++] = membership;
    return true;
}

/* Returns the membership of a target replica, which may be new or exist already. */
static struct image_membership wanted(const struct metadata *m, const struct image_partition *p,
                                      int32_t node)
{
    int32_t at = find(p, node);

    if (at < 0) {
        return (struct image_membership){
            .nonce = copy_nonce_make(env_random(metadata_core(m)->env)), .joins = true};
    }
    uint32_t nonce = replica_nonce(image_replica_id(p, at));
    bool joins = image_replica_joins(p, at), leaves = image_replica_leaves(p, at);

    return (struct image_membership){
        .nonce = nonce, .joins = joins || is_unfinished(p, at), .leaves = joins && leaves};
}

static bool plan(const struct metadata *m, const struct reassignment *r,
                 const struct image_partition *p, struct replicas *out)
{
    bool fits = true;

    for (int32_t i = 0; i < r->count; i++) {
        fits = fits && put(out, r->brokers[i], wanted(m, p, r->brokers[i]));
    }
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (!is_in(r->brokers, r->count, p->replicas[i])) {
            const struct image_membership leaves = {.nonce = replica_nonce(image_replica_id(p, i)),
                                                    .unfinished = reassignment_adds(p, i) ||
                                                                  is_unfinished(p, i),
                                                    .leaves = true};
            fits = fits && put(out, p->replicas[i], leaves);
        }
    }
    return fits;
}

static bool same(const struct image_partition *p, const struct replicas *r)
{
    bool is = p->replica_count == r->count;

    for (int32_t i = 0; is && i < r->count; i++) {
        is = p->replicas[i] == r->nodes[i] &&
             image_replica_joins(p, i) == r->memberships[i].joins &&
             image_replica_leaves(p, i) == r->memberships[i].leaves;
    }
    return is;
}

static enum kafka_error check(struct metadata *m, const struct reassignment *r, struct arena *arena,
                              struct bytes *message)
{
    if (r->count <= 0) {
        *message = BYTES("A partition needs at least one replica.");
        return KAFKA_INVALID_REPLICA_ASSIGNMENT;
    }
    for (int32_t i = 0; i < r->count; i++) {
        const struct image_broker *b = image_host_find(metadata_draft(m), r->brokers[i]);

        if (b == NULL &&
            !(r->is_of_balancer && find(&r->topic->partitions[r->partition], r->brokers[i]) >= 0)) {
            *message = arena_format(arena, "Broker %d is not registered.", r->brokers[i]);
            return KAFKA_INVALID_REPLICA_ASSIGNMENT;
        }
        if (is_in(r->brokers, i, r->brokers[i])) {
            *message = arena_format(arena, "Broker %d is listed twice.", r->brokers[i]);
            return KAFKA_INVALID_REPLICA_ASSIGNMENT;
        }
    }
    return KAFKA_NONE;
}

bool reassignment_is_running(const struct image_partition *p)
{
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (reassignment_adds(p, i) || reassignment_removes(p, i)) {
            return true;
        }
    }
    return false;
}

int32_t reassignment_previous(const struct image_partition *p,
                              int32_t out[PARTITION_REPLICA_COUNT_MAX])
{
    int32_t count = 0;

    for (int32_t i = 0; i < MIN(p->replica_count, PARTITION_REPLICA_COUNT_MAX); i++) {
        if (!reassignment_adds(p, i) && !is_unfinished(p, i)) {
            out[count++] = p->replicas[i];
        }
    }
    return count;
}

void reassignment_disown(struct metadata *m, const struct image_topic *topic, int32_t partition)
{
    const struct balancer_move_record removal = {
        .topic_id = topic->id, .partition = partition, .removed = true, .reason = BYTES("")};

    if (image_balancer_move(metadata_draft(m), topic->id, partition) != NULL) {
        metadata_put_record(m, &balancer_move_record_message, &removal);
    }
}

int32_t reassignment_target_count(const struct image_partition *p)
{
    int32_t count = 0;

    for (int32_t i = 0; i < p->replica_count; i++) {
        count += reassignment_removes(p, i) ? 0 : 1;
    }
    return count;
}

enum kafka_error reassignment_put(struct metadata *m, const struct reassignment *r,
                                  struct arena *arena, struct bytes *message)
{
    struct image_partition now = r->topic->partitions[r->partition];
    const struct image_partition *old = &r->topic->partitions[r->partition];
    struct replicas to = {.count = 0};
    struct reassignment target = *r;
    int32_t brokers[PARTITION_REPLICA_COUNT_MAX];

    if (r->brokers == NULL) {
        if (!reassignment_is_running(old)) {
            return KAFKA_NO_REASSIGNMENT_IN_PROGRESS;
        }
        target.brokers = brokers;
        target.count = reassignment_previous(old, brokers);
    }
    enum kafka_error error = check(m, &target, arena, message);
    if (error != KAFKA_NONE) {
        return error;
    }
    if (r->keep_count && target.count != reassignment_target_count(old)) {
        *message = arena_format(arena, "The replication factor is changed from %d to %d",
                                reassignment_target_count(old), target.count);
        return KAFKA_INVALID_REPLICATION_FACTOR;
    }
    if (!plan(m, &target, old, &to)) {
        *message = arena_format(arena, "Old and new replicas together exceed the limit of %d.",
                                PARTITION_REPLICA_COUNT_MAX);
        return KAFKA_INVALID_REPLICA_ASSIGNMENT;
    }
    now.replicas = to.nodes;
    now.memberships = to.memberships;
    now.replica_count = to.count;
    if (!same(old, &to)) {
        metadata_put_partition_change(m, r->topic, r->partition, &now);
    }
    if (!r->is_of_balancer) {
        reassignment_disown(m, r->topic, r->partition);
    }
    return KAFKA_NONE;
}
