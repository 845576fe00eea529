/* tests/sim/everything/replicas.c: compares every replica with its leader and with the metadata.
 *
 * CHECKED  In the end every node is ready, no reassignment is left, and every replica is a voter, is not corrupt, and has all that
 *          its leader has committed. Health reports a node that is down, a partition without a leader, and a replica that is known
 *          to be corrupt or does not advance. Without faults, a corrupt replica does not get leadership back.
 *          The start in a replica's witness hides no record.
 */
#include "tests/sim/everything/replicas.h"

#include "broker/controller/readiness.h"
#include "broker/core/node.h"
#include "schema/alter_partition_reassignments.h"
#include "storage/plog_raft.h"
#include "storage/recovery/witness.h"
#include "storage/scrub.h"
#include "storage/storage_internal.h"

enum {
    NO_LEADER_GRACE_US = 15 * SECOND_US, /* longer than the controller needs to fence a broker */
    BEHIND_GRACE_US = 5 * SECOND_US,     /* after replica.lag.time.max.ms */
    CORRUPT_EPOCHS_MAX =
        /* a corrupt replica may lead in the epoch in which it finds the corruption, and in one more
         * after a full restart */
    2,
    READY_TRIES_MAX = 600,
    READY_EVERY_US = 100 * MS_US,
};

struct replicas {
    uint64_t lag_us;
    /* Since the faults have stopped: the epochs in which a replica has led while it was known to be corrupt. */
    int32_t corrupt_epoch, corrupt_epochs;
};

/* One partition of the newest metadata. */
struct view {
    const struct image_topic *topic;
    int32_t index;
    const struct image_partition *wanted;
    const struct partition *leader; /* NULL if there is no leader */
};

const struct image *replicas_image(const struct world *w)
{
    const struct image *newest = NULL;

    for (int i = 0; i < w->cluster.count; i++) {
        const struct image *image =
            world_is_up(w, i) ? node_core(w->cluster.brokers[i].node, 0)->image : NULL;

        if (image != NULL && (newest == NULL || image_version(image) > image_version(newest))) {
            newest = image;
        }
    }
    return newest;
}

bool replicas_have_metadata(const struct world *w, int64_t version)
{
    for (int i = 0; i < w->cluster.count; i++) {
        const struct node *n = w->cluster.brokers[i].node;

        for (int k = 0; n != NULL && k < n->core_count; k++) {
            if (image_version(node_core(n, k)->image) < version) {
                return false;
            }
        }
        if (n == NULL) {
            return false;
        }
    }
    return true;
}

const struct partition *replicas_leader(const struct world *w, const char *topic, int32_t partition)
{
    int broker = script_serving(w->admin, topic, partition);

    return broker < 0 ? NULL : script_replica(w->admin, broker, topic, partition);
}

/* The replica at this position of the metadata; NULL: its broker is down, or does not have it. */
static const struct partition *replica_at(const struct world *w, const struct view *v, int32_t at)
{
    const struct node *n = w->cluster.brokers[v->wanted->replicas[at]].node;

    return n == NULL ? NULL
                     : partition_find(node_core(n, core_of_partition(n, &v->topic->id, v->index)),
                                      &v->topic->id, v->index);
}

/* Iterates over the partitions, starting from a zeroed position. Returns false after the last
 * one. */
static bool next_view(const struct world *w, const struct image *image, int32_t *topic_at,
                      struct view *v)
{
    v->index = v->topic == NULL ? 0 : v->index + 1;
    if (v->topic == NULL || v->index == v->topic->partition_count) {
        if (image == NULL || *topic_at == image_topic_count(image)) {
            return false;
        }
        v->topic = image_topic_at(image, (*topic_at)++);
        v->index = 0;
    }
    v->wanted = &v->topic->partitions[v->index];
    v->leader = NULL;
    for (int32_t i = 0; i < v->wanted->replica_count; i++) {
        const struct partition *p = replica_at(w, v, i);

        if (p != NULL && p->replica.role.serving &&
            (v->leader == NULL || p->replica.role.epoch > v->leader->replica.role.epoch)) {
            v->leader = p;
        }
    }
    return true;
}

/* ---- redundancy and convergence ---- */

enum demand { REDUNDANT_EXCEPT_SOLE, REDUNDANT, CAUGHT_UP };

static bool has_all_voters(const struct view *v)
{
    struct replica_member members[REPLICA_COUNT_MAX];
    bool is_settled = false;
    int count = replica_members(&v->leader->replica, members, &is_settled), voters = 0;

    for (int i = 0; i < count; i++) {
        for (int32_t k = 0; k < v->wanted->replica_count; k++) {
            voters += members[i].voter && members[i].id == image_replica_id(v->wanted, k);
        }
    }
    return is_settled && voters == count && count == v->wanted->replica_count;
}

/* Describes what is wrong with the partition, or returns NULL. */
static const char *flaw_of(const struct world *w, const struct view *v, enum demand demand)
{
    if (v->leader == NULL) {
        return "has no leader";
    }
    for (int32_t i = 0; i < v->wanted->replica_count; i++) {
        const struct partition *p = replica_at(w, v, i);

        if (image_replica_joins(v->wanted, i) || image_replica_leaves(v->wanted, i)) {
            return "is being reassigned";
        }
        if (p == NULL || p->replica.id != image_replica_id(v->wanted, i)) {
            return "lacks a replica";
        }
        if (plog_has_corruption(p->log) || plog_state(p->log) != OK) {
            return "has a replica that is corrupt or cannot be written";
        }
        if (demand == CAUGHT_UP && plog_durable_end(p->log) < partition_high_watermark(v->leader)) {
            return "has a replica that is behind";
        }
    }
    if (v->wanted->replica_count < 2) {
        return demand == REDUNDANT_EXCEPT_SOLE && bytes_equal(v->topic->name, BYTES(SOLE_TOPIC))
                   ? NULL
                   : "has only one replica";
    }
    return has_all_voters(v) ? NULL : "has a replica that is not a voter";
}

static const char *first_flaw(struct world *w, enum demand demand)
{
    const struct image *image = replicas_image(w);
    struct view v = {0};

    if (image == NULL || !replicas_have_metadata(w, image_version(image))) {
        return "a broker is down or lacks metadata";
    }
    if (!cluster_stage_is_settled(&w->cluster)) {
        return "the metadata quorum or a partition lacks a replica";
    }
    for (int32_t at = 0; next_view(w, image, &at, &v);) {
        const char *flaw = flaw_of(w, &v, demand);

        if (flaw != NULL) {
            return world_text(w, "%.*s[%d] %s", BYTES_ARG(v.topic->name), v.index, flaw);
        }
    }
    return NULL;
}

bool replicas_are_redundant(struct world *w)
{
    return first_flaw(w, REDUNDANT) == NULL;
}

bool replicas_are_redundant_except_sole(struct world *w)
{
    return first_flaw(w, REDUNDANT_EXCEPT_SOLE) == NULL;
}

bool replicas_try_replicate_sole(struct world *w, int broker)
{
    struct alter_partition_reassignments_request_partition partition = {
        .replicas = int32_array_new(&w->scratch, w->replicas)};
    struct alter_partition_reassignments_request_topic topic = {.name = BYTES(SOLE_TOPIC),
                                                                .partitions = {&partition, 1}};
    struct alter_partition_reassignments_request rq;
    struct alter_partition_reassignments_response rs;

    alter_partition_reassignments_request_init(&rq);
    rq.topics = (struct alter_partition_reassignments_request_topics){&topic, 1};
    for (int32_t i = 0; i < w->replicas; i++) {
        partition.replicas.at[i] = (broker + i) % w->cluster.count;
    }
    return script_try(w->admin, world_any_broker(w), API_ALTER_PARTITION_REASSIGNMENTS, &rq, &rs) &&
           rs.error_code == KAFKA_NONE &&
           rs.responses.at[0].partitions.at[0].error_code == KAFKA_NONE;
}

static const char *first_unready(struct world *w)
{
    for (int i = 0; i < w->cluster.count; i++) {
        struct core *zero = node_core(w->cluster.brokers[i].node, 0);

        (void)core_act_as(zero);
        enum readiness_state state = readiness_of(zero);
        (void)core_act_as(NULL);
        if (state != READINESS_READY) {
            return world_text(w, "broker %d is not ready: %s", i, readiness_text((int)state));
        }
    }
    return NULL;
}

void replicas_await_ready(struct world *w)
{
    for (int i = 0; !replicas_are_redundant(w) || first_unready(w) != NULL; i++) {
        SCENARIO_CHECK(i < READY_TRIES_MAX, "without faults, %s",
                       replicas_are_redundant(w) ? first_unready(w) : first_flaw(w, REDUNDANT));
        sim_run_for(w->sim, READY_EVERY_US);
    }
}

static const char *pending(struct world *w, void *state)
{
    const char *flaw = first_flaw(w, CAUGHT_UP);

    (void)state;
    return flaw != NULL ? flaw : first_unready(w);
}

/* ---- what health must report ---- */

static void draw(struct world *w, void *state)
{
    const int64_t lag_ms = world_pick(w, "replica_lag_ms", 1000, 5000, 30000);

    ((struct replicas *)state)->lag_us = (uint64_t)lag_ms * MS_US;
    world_setting(w, "replica.lag.time.max.ms", world_number(w, lag_ms));
}

static void check_leader_is_intact(const struct world *w, struct replicas *r, const struct view *v)
{
    if (w->nemesis == NULL && v->leader != NULL &&
        v->leader->replica.role.epoch != r->corrupt_epoch && plog_has_corruption(v->leader->log)) {
        r->corrupt_epoch = v->leader->replica.role.epoch;
        SCENARIO_CHECK(++r->corrupt_epochs <= CORRUPT_EPOCHS_MAX,
                       "a corrupt replica of %.*s[%d] becomes leader again and again",
                       BYTES_ARG(v->topic->name), v->index);
    }
}

static void problems_of(struct world *w, const struct replicas *r, const struct view *v)
{
    if (v->leader == NULL) {
        world_problem(w, NO_LEADER_GRACE_US, "%.*s[%d] has no leader", BYTES_ARG(v->topic->name),
                      v->index);
    }
    for (int32_t i = 0; i < v->wanted->replica_count; i++) {
        const struct partition *p = replica_at(w, v, i);

        if (p != NULL && plog_has_corruption(p->log)) {
            world_problem(w, 0, "%.*s[%d] is corrupt on broker %d", BYTES_ARG(v->topic->name),
                          v->index, v->wanted->replicas[i]);
        }
        if (p != NULL && v->leader != NULL &&
            plog_end(p->log) < partition_high_watermark(v->leader)) {
            world_problem(w, r->lag_us + BEHIND_GRACE_US,
                          "%.*s[%d] stays behind at offset %" PRId64 " on broker %d",
                          BYTES_ARG(v->topic->name), v->index, plog_end(p->log),
                          v->wanted->replicas[i]);
        }
    }
}

static void problems(struct world *w, void *state)
{
    const struct image *image = replicas_image(w);
    struct view v = {0};

    for (int i = 0; i < w->cluster.count; i++) {
        if (!world_is_up(w, i)) {
            world_problem(w, 0, "broker %d is down after its start number %d", i,
                          w->cluster.brokers[i].starts);
        }
    }
    for (int32_t at = 0; next_view(w, image, &at, &v);) {
        problems_of(w, state, &v);
        check_leader_is_intact(w, state, &v);
    }
}

static void check_witness(const struct world *w, const struct partition *p, int broker)
{
    char dir[ENV_PATH_BYTES];
    int64_t start;

    plog_dir(p->log, dir);
    SCENARIO_CHECK(
        witness_read_start(sim_node_env(w->cluster.brokers[broker].machine), dir, &start) == OK &&
            start <= MAX(plog_start(p->log), plog_start_said(p->log)),
        "the witness of %s is unreadable or ahead of its log", dir);
}

static void verify(struct world *w, void *state)
{
    const struct image *image = replicas_image(w);
    struct view v = {0};

    (void)state;
    for (int32_t at = 0; next_view(w, image, &at, &v);) {
        for (int32_t i = 0; i < v.wanted->replica_count; i++) {
            const struct partition *p = replica_at(w, &v, i);

            if (p != NULL) {
                check_witness(w, p, v.wanted->replicas[i]);
            }
        }
    }
}

const struct part replicas_part = {.state_bytes = sizeof(struct replicas),
                                   .draw = draw,
                                   .problems = problems,
                                   .pending = pending,
                                   .verify = verify};
