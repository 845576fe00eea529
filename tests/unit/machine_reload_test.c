/* tests/unit/machine_reload_test.c: a coordinator that cannot append after its load does not reload in a busy loop. */
#include "tests/unit/sns_stage.h"

#include "broker/image/internal_topics.h"
#include "broker/partition/machine.h"
#include "storage/storage_internal.h"

/* The group coordinator writes the group of an SQS queue whenever it loads a log that lacks it. */
TEST(a_coordinator_pauses_between_loads_whose_first_append_fails)
{
    enum { SECOND_EVENTS_MAX = 5000 };
    struct trio t = {
        .count = 1, .arena = arena, .settings = PAIRS("offsets.topic.num.partitions", "1")};
    const struct catalog_client client = {&t, 0, NULL};

    trio_start(&t);
    SQS_WORKS(client, "CreateQueue", "{'QueueName':'first'}", "/first'");
    stage_run_ms(&t, 3000);
    const struct uuid id = stage_topic(&t, OFFSETS_TOPIC)->id;
    const struct node *n = t.at[0].node;
    struct partition *p = partition_find(node_core(n, core_of_partition(n, &id, 0)), &id, 0);
    const int64_t end = plog_end(p->log);

    p->log->damage = ERR_NOSPACE;
    SQS_WORKS(client, "CreateQueue", "{'QueueName':'jobs'}", "/jobs'");
    const uint64_t events = sim_event_count(t.sim);

    stage_run_ms(&t, 1000);
    CHECK(sim_event_count(t.sim) - events < SECOND_EVENTS_MAX);
    CHECK_EQ(plog_end(p->log), end);
    p->log->damage = OK;
    stage_run_ms(&t, 1100);
    CHECK(machine_is_active(p->machine) && plog_end(p->log) > end);
    trio_free(&t);
}
