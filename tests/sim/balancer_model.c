/* tests/sim/balancer_model.c: compares each image with the previous one.
 *
 * The balancer acts only on published metadata, so the previous image has the replicas from which a move started.
 */
#include "tests/sim/balancer_model.h"

#include "broker/controller/reassignment.h"
#include "broker/core/node.h"
#include "broker/image/broker_loads.h"
#include "broker/image/cordon.h"

static bool has_node(const struct image_partition *p, int32_t node)
{
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (p->replicas[i] == node) {
            return true;
        }
    }
    return false;
}

static bool is_closed(const struct image *image, int32_t node)
{
    return cordon_is_set(image, node) || image_in_maintenance(image, node);
}

static void check_change(struct balancer_model *m, const struct image *image,
                         const struct balancer_move_record *move)
{
    const struct image_topic *t = image_topic_by_id(image, move->topic_id);
    const struct image_partition *now = &t->partitions[move->partition];
    const struct image_partition *was =
        &image_topic_by_id(m->image, t->id)->partitions[move->partition];
    const struct balancer_intent_record *factor = image_factor_intent(m->image, t->id);
    int32_t previous[PARTITION_REPLICA_COUNT_MAX];
    const int32_t count = reassignment_target_count(now),
                  old_count = reassignment_target_count(was);
    const int32_t wanted = factor != NULL ? factor->replication_factor
                           : t->internal  ? MIN(old_count, cordon_open_count(m->image))
                                          : old_count;

    SCENARIO_CHECK((count >= MIN(old_count, wanted) && count <= MAX(old_count, wanted)) ||
                       count == reassignment_previous(was, previous),
                   "the balancer gives %.*s[%d] %d replicas instead of %d", BYTES_ARG(t->name),
                   move->partition, count, wanted);
    for (int32_t i = 0; i < count; i++) {
        const int32_t node = now->replicas[i];

        if (!has_node(was, node)) {
            m->copies++;
            SCENARIO_CHECK(!is_closed(m->image, node) || !is_closed(image, node),
                           "broker %d gets a replica, but is cordoned or in maintenance", node);
            SCENARIO_CHECK(m->known_full_us[node] == 0 ||
                               sim_now(m->stage->run->sim) < m->known_full_us[node],
                           "broker %d gets a replica, but its disk is above the limit", node);
        }
    }
}

/* A takeover removes voters on purpose. */
static void check_voters(const struct balancer_model *m, const struct balancer_move_record *move)
{
    const struct image_topic *t = image_topic_by_id(m->image, move->topic_id);
    const struct image_partition *now = &t->partitions[move->partition];
    int32_t previous[PARTITION_REPLICA_COUNT_MAX];
    const int32_t least = MIN(reassignment_previous(now, previous), reassignment_target_count(now));

    for (int32_t i = 0;
         now->takeover.term == 0 && reassignment_is_running(now) && i < now->replica_count; i++) {
        const struct node *n = m->stage->brokers[now->replicas[i]].node;
        const struct partition *p =
            n == NULL ? NULL
                      : partition_find(node_core(n, core_of_partition(n, &t->id, move->partition)),
                                       &t->id, move->partition);
        struct replica_member members[REPLICA_COUNT_MAX];
        bool is_settled;
        int voters = 0;

        if (p == NULL || !p->replica.role.serving || p->image_epoch != now->epoch) {
            continue;
        }
        for (int k = replica_members(&p->replica, members, &is_settled); k > 0; k--) {
            voters += members[k - 1].voter;
        }
        SCENARIO_CHECK(voters >= least, "%.*s[%d] has only %d voters during a move",
                       BYTES_ARG(t->name), move->partition, voters);
    }
}

void balancer_model_watch(void *model)
{
    struct balancer_model *m = model;

    for (int b = 0; b < m->stage->count; b++) {
        const struct node *n = m->stage->brokers[b].node;
        const struct image *image = n == NULL ? NULL : node_core(n, 0)->image;

        if (image == NULL ||
            (m->image != NULL && image_version(image) <= image_version(m->image))) {
            continue;
        }
        for (int32_t i = 0; m->image != NULL && i < image_record_count(image, RECORDS_MOVE); i++) {
            check_change(m, image, image_record_at(image, RECORDS_MOVE, i));
        }
        balancer_model_free(m);
        m->image = image_ref(image);
    }
    const int32_t moves = m->image == NULL ? 0 : image_record_count(m->image, RECORDS_MOVE);

    if (moves > 0 && !m->loses_replicas) { /* one for each event is enough */
        const uint64_t at = sim_now(m->stage->run->sim) % (uint64_t)moves;

        check_voters(m, image_record_at(m->image, RECORDS_MOVE, (int32_t)at));
    }
}

void balancer_model_fill(struct balancer_model *m, int broker, uint32_t percent)
{
    sim_note(m->stage->run->sim, "the disk of broker %d is %u %% full", broker, percent);
    sim_disk_fill(sim_node_disk(m->stage->brokers[broker].machine), percent);
    if (percent < MODEL_TIGHT_PERCENT) {
        m->known_full_us[broker] = 0;
    } else if (m->known_full_us[broker] == 0) {
        m->known_full_us[broker] = sim_now(m->stage->run->sim) + m->report_age_us + 1;
    }
}

bool balancer_model_is_idle(void *model)
{
    const struct balancer_model *m = model;
    int32_t work =
        image_record_count(m->image, RECORDS_INTENT) + image_record_count(m->image, RECORDS_MOVE);

    for (int i = 0; i < m->stage->count; i++) {
        work -= image_in_maintenance(m->image, i);
    }
    return work == 0;
}

int32_t balancer_model_replicas(const struct balancer_model *m, int broker)
{
    return broker_replica_count(m->image, broker);
}

void balancer_model_free(struct balancer_model *m)
{
    if (m->image != NULL) {
        image_unref(m->image);
        m->image = NULL;
    }
}
