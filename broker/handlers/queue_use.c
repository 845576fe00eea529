/* broker/handlers/queue_use.c: QueueUse, one of Weir's own requests: visits this node's leaders and group coordinators.
 * broker/queues/limits/queue_survey.c sends it.
 *
 * If __consumer_offsets is the only topic, it is busy while a coordinator still needs the mirror record of a promoted topic.
 */
#include "schema/queue_use.h"
#include "broker/handlers/handler.h"

#include "broker/coordinators/group_machine.h"
#include "broker/coordinators/groups/group_use.h"
#include "broker/core/collect.h"
#include "broker/image/group_partition.h"
#include "broker/image/internal_topics.h"
#include "broker/queues/limits/queue_survey.h"
#include "broker/security/access.h"
#include "broker/sqs/forward/move_holds.h"
#include "storage/store.h"

struct use_collection {
    struct core_collect collect;
    struct request *rq;
    struct use_report report;
};

static void report_coordinators(struct core *on, struct use_report *r)
{
    const struct image_topic *offsets = access_checked_topic(on->image, OFFSETS_TOPIC);

    for (const struct machine *m = machine_next(on, &group_machine, NULL); m != NULL;
         m = machine_next(on, &group_machine, m)) {
        if (group_machine_groups(m) != NULL) {
            r->out->coordinators += queue_survey_weight(machine_partition(m));
            groups_report_readers(group_machine_groups(m), r);
            if (r->in->topics.len == 1 && bytes_equal(r->in->topics.at[0], OFFSETS_TOPIC)) {
                r->out->uses.at[0].is_busy |= group_machine_awaits_promotion(m);
            }
        }
    }
    for (int32_t i = 0; offsets != NULL && i < r->in->groups.len; i++) {
        const struct bytes id = r->in->groups.at[i];
        const struct partition *p =
            partition_find(on, &offsets->id, group_partition_of(id, offsets->partition_count));
        const struct groups *g =
            p == NULL || p->machine == NULL ? NULL : group_machine_groups(p->machine);
        struct queue_use_response_use *use = &r->out->uses.at[r->in->topics.len + i];

        if (p != NULL) {
            queue_survey_note(use, p->opened_us + (uint64_t)p->replica.role.epoch);
        }
        if (g != NULL) {
            queue_survey_note(use, (uint64_t)machine_epoch(p->machine));
            groups_report_use(g, id, use);
        }
    }
}

static void report_leaders(struct core *on, struct use_report *r)
{
    for (int32_t i = 0; i < r->in->topics.len; i++) {
        const struct image_topic *topic = access_checked_topic(on->image, r->in->topics.at[i]);

        for (int32_t k = 0; topic != NULL && k < topic->partition_count; k++) {
            queue_survey_report(partition_find(on, &topic->id, k), &r->out->uses.at[i]);
        }
    }
}

/* A move task is reported as a reader that has committed nothing. */
static void report_move_tasks(struct core *on, struct use_report *r)
{
    const int64_t now_ms = store_now(on->store).earliest_ms;

    for (int32_t i = 0; i < image_record_count(on->image, RECORDS_FORWARDING); i++) {
        const struct forwarding_record *task = image_record_at(on->image, RECORDS_FORWARDING, i);
        const int32_t count = move_needs_copies(on->image, task, now_ms) ? r->in->topics.len : 0;

        for (int32_t k = 0; k < count; k++) {
            if (move_may_target(on->image, task, r->in->topics.at[k])) {
                (void)use_report_add(r, k, task->group);
            }
        }
    }
}

static bool visit(struct core *on, struct core_collect *collect)
{
    struct use_report *r = &CONTAINER_OF(collect, struct use_collection, collect)->report;

    if (image_version(on->image) < r->in->metadata_version) {
        r->out->error_code = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
        return false;
    }
    report_coordinators(on, r);
    if (!r->in->wants_readers) {
        report_leaders(on, r);
    }
    if (on->index == 0) {
        report_move_tasks(on, r);
    }
    return false;
}

static void collected(struct core_collect *collect)
{
    request_release(CONTAINER_OF(collect, struct use_collection, collect)->rq);
}

void handle_queue_use(struct request *rq, const struct queue_use_request *in,
                      struct queue_use_response *out)
{
    struct use_collection *u = ARENA_NEW(rq->arena, struct use_collection);

    out->uses = queue_use_response_uses_new(rq->arena, in->topics.len + in->groups.len);
    if (u == NULL || rq->arena->exhausted) {
        return;
    }
    *u = (struct use_collection){.collect = {.visit = visit, .done = collected},
                                 .rq = rq,
                                 .report = {.in = in, .out = out, .arena = rq->arena}};
    request_hold(rq);
    core_collect_start(rq->core, &u->collect);
}
