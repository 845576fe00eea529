/* tests/sim/share_requests.h: operators' requests and the metrics of the group of tests/sim/share_stage.h. For unit tests. */
#pragma once

#include "broker/queues/share_leader_check.h"
#include "broker/queues/share_metrics.h"
#include "schema/alter_share_group_offsets.h"
#include "schema/create_partitions.h"
#include "schema/find_coordinator.h"
#include "tests/sim/share_stage.h"

/* Sends a request through the last node. If `caller` is NULL, the node itself is the caller. */
static inline void stage_request(struct trio *t, const struct caller *caller, int16_t api,
                                 const void *in, void *out)
{
    CHECK_OK(trio_call(t, t->count - 1, BROKER_CALL_ANY,
                       (struct broker_call){.caller = caller, .api = api, .in = in, .out = out}));
    stage_run_ms(t, 100);
}

/* Creates the coordinator's topic. */
static inline void stage_find_coordinator(struct trio *t)
{
    struct bytes key = GROUP;
    struct find_coordinator_request in = {.key = BYTES(""), .coordinator_keys = {&key, 1}};
    struct find_coordinator_response out;

    stage_request(t, NULL, API_FIND_COORDINATOR, &in, &out);
    stage_run_ms(t, 2000);
}

static inline void stage_add_partition(struct trio *t)
{
    struct create_partitions_request_topic topic = {
        .name = JOBS, .count = stage_topic(t, JOBS)->partition_count + 1, .assignments.len = -1};
    struct create_partitions_request in = {.topics = {&topic, 1}, .timeout_ms = 5000};
    struct create_partitions_response out;

    CHECK_OK(trio_call(t, 0, BROKER_CALL_ANY,
                       (struct broker_call){.api = API_CREATE_PARTITIONS, .in = &in, .out = &out}));
    CHECK_EQ(out.results.at[0].error_code, KAFKA_NONE);
}

/* Sets the group's start in partition 0 through the coordinator, and returns that partition's error. */
static inline enum kafka_error stage_seek(struct trio *t, const struct caller *caller,
                                          int64_t offset)
{
    struct alter_share_group_offsets_request_partition partition = {.start_offset = offset};
    struct alter_share_group_offsets_request_topic topic = {.topic_name = JOBS,
                                                            .partitions = {&partition, 1}};
    struct alter_share_group_offsets_request in = {.group_id = GROUP, .topics = {&topic, 1}};
    struct alter_share_group_offsets_response out;

    stage_request(t, caller, API_ALTER_SHARE_GROUP_OFFSETS, &in, &out);
    CHECK_EQ(out.error_code, KAFKA_NONE);
    return out.responses.at[0].partitions.at[0].error_code;
}

/* Enters the partition's core on its leader. Call trio_leave() with its `core`. */
static inline struct partition *stage_enter_partition(struct trio *t, int32_t index)
{
    const struct image_topic *topic = stage_topic(t, JOBS);
    int node = leader_of(topic, index).broker;
    struct core *c = trio_enter(t, node, core_of_partition(t->at[node].node, &topic->id, index));

    return partition_find(c, &topic->id, index);
}

static inline void stage_note_metrics(void *out, const struct share_metrics *m)
{
    if (m->group.len == 0 || bytes_equal(m->group, GROUP)) {
        *(struct share_metrics *)out = *m;
    }
}

/* Reads the metrics directly, because a request would load the group's state. Also checks the
 * core's invariants. */
static inline struct share_metrics stage_metrics(struct trio *t, int32_t index)
{
    struct partition *p = stage_enter_partition(t, index);
    struct share_metrics m = {0};
    const char *broken = share_leader_check(p->core);

    CHECK_SAYS(broken == NULL, "%s", broken);
    share_metrics_of(p, stage_note_metrics, &m);
    trio_leave(p->core);
    return m;
}

/* A clean restart of a single node. */
static inline void stage_restart(struct trio *t)
{
    trio_stop(t, 0);
    trio_up(t, 0);
    stage_run_ms(t, 1000);
}
