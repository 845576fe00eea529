/* tests/sim/mirror_local_scenario.c: markers, deletions, a hanging disk and an election on the mirror's own cluster.
 *
 * mirror_fetch_scenario.c has the faults of the source.
 */
#include "broker/partition/marker.h"
#include "broker/partition/mirror_log.h"
#include "schema/delete_records.h"
#include "tests/sim/mirror_fetch_stage.h"
#include "tests/sim/scenario_core.h"
#include "tests/sim/sim_disk.h"

enum {
    SECOND_US = 1000 * 1000,
    STEP_US_MAX = 300 * 1000,
    HALF = FETCH_STAGE_BATCHES / 2,
    STEPS_MAX = 600,
};

static struct partition *leader(struct fetch_stage *s)
{
    int broker = script_leader(s->client, s->topic, 0);

    return (struct partition *)(uintptr_t)script_replica(s->client, broker, s->topic, 0);
}

static bool is_true(void *flag)
{
    return *(const bool *)flag;
}

static void marker_done(struct marker *m)
{
    *(bool *)m->context = true;
}

static enum kafka_error commit_locally(struct fetch_stage *s, int64_t producer_id)
{
    struct core *c = leader(s)->core;
    bool is_done = false;
    struct marker m = {.op.topic_id = s->mirror.topic_id,
                       .end = {.commit = true, .producer_id = producer_id},
                       .done = marker_done,
                       .context = &is_done};

    scenario_core_enter(c);
    marker_submit(c, &m);
    scenario_core_leave(c);
    SCENARIO_CHECK(is_done || sim_run_until(s->cluster.run->sim, is_true, &is_done,
                                            (uint64_t)STEPS_MAX * STEP_US_MAX),
                   "a marker hangs");
    return m.error;
}

static void delete_locally(struct fetch_stage *s, int64_t offset)
{
    struct delete_records_request_partition partition = {.offset = offset};
    struct delete_records_request_topic topic = {.name = bytes_of(s->topic),
                                                 .partitions = {&partition, 1}};
    const struct delete_records_request in = {.topics = {&topic, 1}, .timeout_ms = 10000};
    struct delete_records_response out;

    for (int i = 0; !script_call(s->client, script_leader(s->client, s->topic, 0),
                                 API_DELETE_RECORDS, &in, &out) ||
                    out.topics.at[0].partitions.at[0].error_code != KAFKA_NONE;
         i++) {
        SCENARIO_CHECK(i < STEPS_MAX, "the records are not deleted");
        sim_run_for(s->cluster.run->sim, STEP_US_MAX);
    }
}

/* Local transactions use the same producer ids as the source's. */
SCENARIO(mirror_ignores_local_markers_and_goes_on_after_a_local_deletion, 0)
{
    struct fetch_stage s = {0};
    struct source_partition *source = &s.partitions[0];
    struct mirror_status status;

    fetch_stage_begin(&s, run);
    fetch_stage_write_up_to(&s, HALF);
    fetch_stage_write(&s);
    fetch_stage_await_all(&s);
    const int64_t end = mirror_source_end(&source->log, HALF),
                  last = mirror_source_end(&source->log, FETCH_STAGE_BATCHES);

    for (int64_t id = 0; id < MIRROR_SOURCE_PRODUCERS; id++) {
        const int64_t begun_at = transactions_begun_at(partition_transactions(leader(&s)), id);

        SCENARIO_CHECK(commit_locally(&s, id) == KAFKA_NONE, "the coordinator would try again");
        SCENARIO_CHECK(plog_end(leader(&s)->log) == end &&
                           transactions_begun_at(partition_transactions(leader(&s)), id) ==
                               begun_at,
                       "a local marker was written");
    }
    const int64_t start = end - (int64_t)fetch_stage_draw(&s, 0, 1);

    delete_locally(&s, start);
    cluster_stage_blackout(&s.cluster);
    fetch_stage_break_connections(&s);
    fetch_stage_write_up_to(&s, FETCH_STAGE_BATCHES);
    for (int i = 0; !fetch_stage_status(&s, 0, &status) || status.end != last; i++) {
        SCENARIO_CHECK(i < STEPS_MAX, "the copying does not go on: %s", status.error);
        sim_run_for(run->sim, STEP_US_MAX);
    }
    SCENARIO_CHECK(plog_start(leader(&s)->log) == start, "the log start has moved");
    source->start = start;
    fetch_stage_await_all(&s);
    fetch_stage_fail_over(&s);
    fetch_stage_end(&s);
}

/* Nothing commits while the disk hangs. Only partition 0 is at its limit of uncommitted bytes. */
SCENARIO(mirror_that_takes_no_records_holds_up_the_others_once, 0)
{
    enum {
        OPERATIONS_MAX = 100,
        STEPS = 16,
        LATE_MAX = STEPS / 2,
        HANG_US = 10 * SECOND_US,
        BACKLOG_BYTES = 64 << 20
    };
    struct fetch_stage s = {.replicas = 1};
    int late = 0;

    fetch_stage_begin(&s, run);
    fetch_stage_write_up_to(&s, HALF);
    fetch_stage_write(&s);
    fetch_stage_await_all(&s);
    struct partition *blocked = leader(&s);
    const struct partition *other = script_replica(s.client, 0, s.topic, 1);
    struct sim_disk *disk = sim_node_disk(s.cluster.brokers[0].machine);

    sim_disk_fault_add(disk,
                       &(struct sim_disk_fault){
                           .op = SIM_DISK_ANY, .nth = 1, .for_ever = true, .slow_us = HANG_US});
    blocked->appended_bytes += BACKLOG_BYTES;
    s.partitions[0].available++;
    sim_run_for(run->sim, SECOND_US);
    s.partitions[0].available = FETCH_STAGE_BATCHES;
    sim_run_for(run->sim, 3 * (uint64_t)SECOND_US);
    for (int i = 1; i <= STEPS; i++) {
        s.partitions[1].available = HALF + i;
        sim_run_for(run->sim, STEP_US_MAX);
        late += plog_end(other->log) < mirror_source_end(&s.partitions[1].log, HALF + i);
    }
    SCENARIO_CHECK(late <= LATE_MAX, "%d of %d batches were late", late, STEPS);
    sim_disk_faults_clear(disk);
    /* A job that has begun still pays the delay for each of its operations. */
    for (int i = 0; i < OPERATIONS_MAX && plog_durable_end(blocked->log) < plog_end(blocked->log);
         i++) {
        sim_run_for(run->sim, HANG_US);
    }
    fetch_stage_await_all(&s);
    fetch_stage_end(&s);
}

/* A replica can get a mirror's entries from its leader, while its images skip from before the link to after its deletion. */
SCENARIO(mirror_without_a_record_is_promoted_by_its_next_leader, 0)
{
    struct fetch_stage s = {.replicas = FETCH_STAGE_BROKERS};

    fetch_stage_begin(&s, run);
    sim_run_for(run->sim, SECOND_US);
    const int first = script_leader(s.client, s.topic, 0);
    struct partition *p = leader(&s);

    scenario_core_enter(p->core);
    const enum err e = mirror_log_begin(p, 1);
    scenario_core_leave(p->core);
    SCENARIO_CHECK(e == OK, "no mirror entry: %s", err_name(e));
    sim_run_for(run->sim, SECOND_US);
    cluster_stage_stop(&s.cluster, first);
    for (int i = 0; fetch_stage_produce(&s).error != KAFKA_NONE; i++) {
        SCENARIO_CHECK(i < STEPS_MAX, "the topic stays read-only");
        sim_run_for(run->sim, STEP_US_MAX);
    }
    SCENARIO_CHECK(plog_mirror(leader(&s)->log, NULL).mode == MIRROR_LOG_PROMOTED, "not promoted");
    fetch_stage_end(&s);
}
