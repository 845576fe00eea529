/* broker/balancer/changes.c: checks each step against the newest metadata, because the plan was made from an older image.
 *
 * A step that no longer fits is skipped. A later plan has it again if it is still needed.
 */
#include "broker/balancer/changes.h"

#include "base/log.h"
#include "base/sort.h"
#include "broker/balancer/snapshot.h"
#include "broker/controller/reassignment.h"
#include "broker/image/cordon.h"
#include "broker/image/leaders.h"

#include <stdlib.h>

bool intents_are_same(const struct image *a, const struct image *b)
{
    return image_records_of(a, RECORDS_INTENT) == image_records_of(b, RECORDS_INTENT);
}

static bool is_available(const struct image *image, int32_t node)
{
    const struct image_broker *b = image_host_find(image, node);

    return b != NULL && image_broker_is_live(b) && !image_in_maintenance(image, node);
}

static void put_move(struct metadata *m, const struct balancer_move_record *move,
                     const int32_t *replicas, int32_t count, struct arena *arena)
{
    const struct reassignment r = {.topic = image_topic_by_id(metadata_draft(m), move->topic_id),
                                   .partition = move->partition,
                                   .brokers = replicas,
                                   .count = count,
                                   .is_of_balancer = true};
    struct bytes message = BYTES("");

    if (reassignment_put(m, &r, arena, &message) != KAFKA_NONE) {
        log_warn("the balancer cannot move a partition", "topic=%.*s partition=%d: %.*s",
                 BYTES_ARG(r.topic->name), r.partition, BYTES_ARG(message));
        return;
    }
    metadata_put_record(m, &balancer_move_record_message, move);
    log_info("the balancer moves a partition", "topic=%.*s partition=%d reason=\"%.*s\"",
             BYTES_ARG(r.topic->name), r.partition, BYTES_ARG(move->reason));
}

static void start(struct metadata *m, const struct move_step *step, const struct image_partition *p,
                  struct arena *arena)
{
    const struct image *draft = metadata_draft(m);
    const struct balancer_move_record move = {.topic_id = step->topic_id,
                                              .partition = step->partition,
                                              .old_leader = p->replicas[0],
                                              .reason = step->reason};

    for (int32_t i = 0; i < step->replica_count; i++) {
        const int32_t node = step->replicas[i];

        if (!nodes_have(p->replicas, p->replica_count, node) &&
            (!is_available(draft, node) || cordon_is_set(draft, node))) {
            return;
        }
    }
    put_move(m, &move, step->replicas, step->replica_count, arena);
}

void move_revert(struct metadata *m, const struct balancer_move_record *move, struct bytes reason,
                 struct arena *arena)
{
    const struct image_topic *t = image_topic_by_id(metadata_draft(m), move->topic_id);
    int32_t replicas[PARTITION_REPLICA_COUNT_MAX];
    const int32_t count = reassignment_previous(&t->partitions[move->partition], replicas);
    struct balancer_move_record back = *move;

    for (int32_t i = 1; i < count; i++) {
        if (replicas[i] == move->old_leader) {
            memmove(replicas + 1, replicas, (size_t)i * sizeof(replicas[0]));
            replicas[0] = move->old_leader;
        }
    }
    back.reason = reason;
    put_move(m, &back, replicas, count, arena);
}

static void elect_preferred(struct metadata *m, const struct image_topic *t, int32_t partition)
{
    struct image_partition now = t->partitions[partition];

    if (now.replica_count > 1 && leader_of(t, partition).broker != now.replicas[0] &&
        is_available(metadata_draft(m), now.replicas[0])) {
        now.leader = now.replicas[0];
        now.leader_epoch++;
        metadata_put_partition_change(m, t, partition, &now);
    }
}

static void put_step(struct metadata *m, const struct move_step *step, const struct image *basis,
                     struct arena *arena)
{
    const struct image *draft = metadata_draft(m);
    const struct image_topic *t = image_topic_by_id(draft, step->topic_id);
    const struct balancer_move_record *move =
        image_balancer_move(draft, step->topic_id, step->partition);

    if (t == NULL || t->partitions[step->partition].epoch != step->epoch ||
        !bytes_equal(image_pins(draft, t->id), image_pins(basis, t->id))) {
        return;
    }
    if (step->kind == STEP_START) {
        start(m, step, &t->partitions[step->partition], arena);
    } else if (move != NULL && step->kind == STEP_REVERT) {
        move_revert(m, move, step->reason, arena);
    } else if (move != NULL) {
        elect_preferred(m, t, step->partition);
        reassignment_disown(m, t, step->partition);
    }
}

static int compare_steps(const void *a, const void *b)
{
    const struct move_step *x = a, *y = b;
    const int order = uuid_compare(x->topic_id, y->topic_id);

    return order != 0 ? order : COMPARE(x->partition, y->partition);
}

void round_changes_put(struct metadata *m, struct round_changes *changes, const struct image *basis,
                       struct arena *arena)
{
    const struct image *draft = metadata_draft(m);

    if (!intents_are_same(draft, basis) ||
        image_balancer(draft).is_paused != image_balancer(basis).is_paused) {
        return;
    }
    /* The image copies a topic once for each run of changes to it. */
    qsort(changes->steps, (size_t)changes->step_count, sizeof(changes->steps[0]), compare_steps);
    for (int32_t i = 0; i < changes->step_count; i++) {
        ASSERT(i == 0 || compare_steps(&changes->steps[i - 1], &changes->steps[i]) < 0);
        put_step(m, &changes->steps[i], basis, arena);
    }
    for (int32_t i = 0; i < changes->intent_count; i++) {
        changes->intents[i].created_ms = metadata_core(m)->wall_ms;
        metadata_put_record(m, &balancer_intent_record_message, &changes->intents[i]);
    }
}
