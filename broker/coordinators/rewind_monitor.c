/* broker/coordinators/rewind_monitor.c: sends one OffsetForLeaderEpoch or ListOffsets for each unchecked offset.
 *
 * A pass lists the offsets page by page. It skips those that have failed, so that an offline partition holds up no other one.
 */
#include "broker/coordinators/rewind_monitor.h"

#include "broker/image/leaders.h"
#include "protocol/first_offsets.h"
#include "schema/apis.h"

enum { PAGE_OFFSETS = 256, ARENA_BYTES = 32 << 20, RETRY_US = 250 * US_PER_MS, CALL_US = US_PER_S };
enum { AT_EARLIEST = -2 };

static task_step ask_next, answered;

static struct rewind_monitor *monitor_of(struct task *t)
{
    return CONTAINER_OF(t, struct rewind_monitor, task);
}

static void list_page(struct task *t)
{
    struct rewind_monitor *m = monitor_of(t);

    task_reset(t);
    m->offsets = ARENA_ARRAY(t->arena, struct unchecked_offset, PAGE_OFFSETS);
    m->at = 0;
    m->count = m->offsets == NULL ? 0
                                  : offsets_list_unchecked(m->groups, t->arena, m->failed,
                                                           m->offsets, PAGE_OFFSETS);
    if (t->arena->exhausted || (m->count == 0 && m->failed > 0)) {
        m->failed = 0;
        task_reset(t);
        (void)task_retry(t, RETRY_US, list_page);
    } else if (m->count > 0) {
        ask_next(t);
    } else {
        task_deinit(t); /* frees the arena */
        task_init(t, t->core, ARENA_BYTES);
    }
}

static void start_listed(struct task *t)
{
    struct rewind_monitor *m = monitor_of(t);
    const struct list_offsets_response_partition *p =
        t->err == OK && m->listed.topics.len == 1 && m->listed.topics.at[0].partitions.len == 1
            ? m->listed.topics.at[0].partitions.at
            : NULL;

    m->failed += p == NULL || p->error_code != KAFKA_NONE || p->offset < 0 ||
                 !offsets_rewind(m->groups, &m->offsets[m->at], p->offset);
    m->at++;
    ask_next(t);
}

static void ask_start(struct task *t, const struct unchecked_offset *u, int32_t leader_epoch)
{
    struct list_offsets_request_partition partition = {.partition_index = u->partition,
                                                       .current_leader_epoch = leader_epoch,
                                                       .timestamp = AT_EARLIEST,
                                                       .weir_time_of_offset = -1};
    struct list_offsets_request_topic topic = {.name = u->topic, .partitions = {&partition, 1}};
    const struct list_offsets_request in = {.replica_id = FIRST_OFFSET_REPLICA_ID,
                                            .topics = {&topic, 1}};

    task_call(t,
              (struct task_call){.to = task_leader(u->topic_id, u->partition),
                                 .api = API_LIST_OFFSETS,
                                 .in = &in,
                                 .out = &monitor_of(t)->listed,
                                 .timeout_us = CALL_US},
              start_listed);
}

static void ask_next(struct task *t)
{
    struct rewind_monitor *m = monitor_of(t);

    for (; m->at < m->count && !t->core->stopping; m->at++) {
        const struct unchecked_offset *u = &m->offsets[m->at];
        const struct image_topic *known = image_topic_by_id(t->core->image, u->topic_id);
        struct offset_for_leader_epoch_request_partition partition = {
            .partition = u->partition,
            .current_leader_epoch = known == NULL || u->partition >= known->partition_count
                                        ? -1
                                        : leader_of(known, u->partition).epoch,
            .leader_epoch = u->last_epoch};
        struct offset_for_leader_epoch_request_topic topic = {.topic = u->topic,
                                                              .partitions = {&partition, 1}};
        const struct offset_for_leader_epoch_request in = {.replica_id = FIRST_OFFSET_REPLICA_ID,
                                                           .topics = {&topic, 1}};

        if (u->check == OFFSET_CHECK_PROMOTED) {
            m->failed += !offsets_rewind(m->groups, u, -1);
            m->deleted_end = offsets_written_end(m->groups);
        } else if (partition.current_leader_epoch < u->forced_term) {
            m->failed++; /* a leader from before the recovery may still have the lost records */
        } else if (u->check == OFFSET_CHECK_START) {
            ask_start(t, u, partition.current_leader_epoch);
            return;
        } else {
            task_call(t,
                      (struct task_call){.to = task_leader(u->topic_id, u->partition),
                                         .api = API_OFFSET_FOR_LEADER_EPOCH,
                                         .in = &in,
                                         .out = &m->response,
                                         .timeout_us = CALL_US},
                      answered);
            return;
        }
    }
    (void)task_retry(t, 0, list_page);
}

static void answered(struct task *t)
{
    struct rewind_monitor *m = monitor_of(t);
    const struct offset_for_leader_epoch_response_partition *p =
        t->err == OK && m->response.topics.len == 1 && m->response.topics.at[0].partitions.len == 1
            ? m->response.topics.at[0].partitions.at
            : NULL;

    m->offsets[m->at].ends_at_start = p != NULL && p->leader_epoch < 0;
    m->failed += p == NULL || p->error_code != KAFKA_NONE || p->end_offset < 0 ||
                 !offsets_rewind(m->groups, &m->offsets[m->at], p->end_offset);
    m->at++;
    ask_next(t);
}

void rewind_monitor_init(struct rewind_monitor *m, struct core *c, struct groups *g)
{
    *m = (struct rewind_monitor){.groups = g};
    task_init(&m->task, c, ARENA_BYTES);
}

void rewind_monitor_wake(struct rewind_monitor *m)
{
    if (m->count == 0 && !task_is_pending(&m->task)) {
        (void)task_retry(&m->task, 0, list_page);
    }
}

void rewind_monitor_deinit(struct rewind_monitor *m)
{
    task_deinit(&m->task);
}
