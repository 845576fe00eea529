/* tests/unit/balancer_test.c: the balancer's requests and metrics, and one round in a very large cluster.
 * Its behavior over time is in tests/sim/balancer_scenario.c.
 */
#include "broker/balancer/load_report.h"
#include "broker/balancer/preview.h"
#include "broker/balancer/status.h"
#include "broker/image/image_edit.h"
#include "broker/image/leaders.h"
#include "broker/metrics/metrics_page.h"
#include "tests/sim/link_stage.h"

/* ---- requests ---- */

enum { AUDIT_RECORDS_MAX = 32, SETTLE_US = 5 * 1000 * 1000 };

static enum kafka_error alter_as(struct trio *t, const struct caller *caller,
                                 struct alter_balancer_request in)
{
    struct alter_balancer_response out;

    CHECK_OK(trio_call(
        t, 0, BROKER_CALL_ANY,
        (struct broker_call){.caller = caller, .api = API_ALTER_BALANCER, .in = &in, .out = &out}));
    return out.error_code;
}

static struct describe_balancer_response describe_as(struct trio *t, const struct caller *caller)
{
    const struct describe_balancer_request in = {0};
    struct describe_balancer_response out;

    CHECK_OK(
        trio_call(t, 0, BROKER_CALL_ANY,
                  (struct broker_call){
                      .caller = caller, .api = API_DESCRIBE_BALANCER, .in = &in, .out = &out}));
    return out;
}

TEST(balancer_requests_are_authorized_and_audited)
{
    static const char *const secured[] = {"authorizer.class.name",
                                          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                                          "super.users", "User:root", NULL};
    const struct caller alice = {.principal = BYTES("User:alice")},
                        root = {.principal = BYTES("User:root")};
    struct trio t = {.count = 1, .settings = secured, .arena = arena};
    struct alter_balancer_request pause = {.action = BALANCER_PAUSE, .node_id = -1};
    struct bytes records[AUDIT_RECORDS_MAX];
    int audited = 0;

    trio_start(&t);
    CHECK_EQ(describe_as(&t, &alice).error_code, KAFKA_CLUSTER_AUTHORIZATION_FAILED);
    CHECK_EQ(alter_as(&t, &alice, pause), KAFKA_CLUSTER_AUTHORIZATION_FAILED);
    CHECK_EQ(describe_as(&t, &root).state, BALANCER_IDLE);
    CHECK_EQ(alter_as(&t, &root, pause), KAFKA_NONE);
    CHECK_EQ(describe_as(&t, &root).state, BALANCER_PAUSED);
    pause.validate_only = true;
    CHECK_EQ(alter_as(&t, &alice, pause), KAFKA_CLUSTER_AUTHORIZATION_FAILED);
    sim_run_for(t.sim, SETTLE_US);
    for (int i = trio_read(&t, 0, BYTES("__audit_log"), records, AUDIT_RECORDS_MAX); i > 0; i--) {
        audited +=
            text_has(records[i - 1], "AlterBalancer") && text_has(records[i - 1], "User:root");
    }
    CHECK_EQ(audited, 1);
    trio_free(&t);
}

static size_t partition_memory(struct trio *t)
{
    struct core *zero = trio_enter(t, 0, 0);
    const size_t bytes = memory_budget_used(&zero->node->memory, MEMORY_PARTITIONS);

    trio_leave(zero);
    return bytes;
}

static void page_done(void *flag, struct metrics_page *page)
{
    (void)page;
    *(bool *)flag = true;
}

TEST(balancer_of_a_single_node_reports_a_forced_drain_as_stalled_after_a_restart)
{
    struct trio t = {.count = 1, .arena = arena};
    struct alter_balancer_request drain = {.action = BALANCER_DRAIN};
    struct metrics_page *page;
    bool is_done = false;

    trio_start(&t);
    stage_create(&t, BYTES("orders"), NULL);
    sim_run_for(t.sim, SETTLE_US);
    const size_t unplanned = partition_memory(&t);

    CHECK_EQ(alter_as(&t, NULL, drain), KAFKA_POLICY_VIOLATION);
    CHECK(partition_memory(&t) > unplanned);
    drain.force = true;
    CHECK_EQ(alter_as(&t, NULL, drain), KAFKA_NONE);
    trio_down(&t, 0);
    trio_up(&t, 0);
    sim_run_for(t.sim, SETTLE_US);
    struct core *zero = trio_enter(&t, 0, 0);

    CHECK_OK(metrics_page_start(zero, METRICS_NAMES_ALL, page_done, &is_done, &page));
    trio_leave(zero);
    CHECK(sim_run_until(t.sim, trio_is_true, &is_done, TRIO_PATIENCE_US));
    CHECK(text_has(metrics_page_text(page), "\nweir_balancer_stalled 1"));
    CHECK(text_has(metrics_page_text(page), "\nweir_balancer_automatic 1"));
    metrics_page_free(page);
    trio_free(&t);
}

TEST(balancer_limits_waiting_previews_and_ends_them_with_its_node)
{
    enum { CALLS = 20 };
    const struct alter_balancer_request in = {.action = BALANCER_BALANCE, .node_id = -1};
    struct alter_balancer_response out[CALLS];

    for (int is_clean = 0; is_clean < 2; is_clean++) {
        struct trio t = {.count = 3, .arena = arena};

        trio_start(&t);
        sim_run_for(t.sim, SETTLE_US);
        const int controller = image_controller_id(trio_image(&t, 0));
        struct broker_call call = {.api = API_ALTER_BALANCER, .in = &in};

        for (int i = 0; i < CALLS - 1; i++) {
            call.out = &out[i];
            (void)trio_call_start(&t, (controller + 1) % 3, controller, call);
        }
        call.out = &out[CALLS - 1];
        CHECK_OK(trio_call(&t, (controller + 1) % 3, controller, call));
        CHECK_EQ(out[CALLS - 1].error_code, KAFKA_REQUEST_TIMED_OUT);
        (is_clean ? trio_stop : trio_down)(&t, controller);
        sim_run_for(t.sim, BROKER_CALL_US);
        trio_free(&t);
    }
}

/* ---- one round ---- */

enum { NODES = 60, PARTITIONS = 100, REPLICAS = 3, REPLICA_BYTES = 10 << 20 };

static void add_topic(struct image_edit *edit, int32_t number, struct broker_report *reports,
                      struct arena *arena)
{
    int32_t replicas[PARTITIONS][REPLICAS];
    struct image_partition partitions[PARTITIONS];
    const struct uuid id = {{1, (uint8_t)number, (uint8_t)(number >> 8)}};

    for (int32_t i = 0; i < PARTITIONS; i++) {
        uint8_t row[REPLICA_LOAD_BYTES];
        struct wire_writer w = wire_writer_of(row, sizeof(row));

        replica_load_write(&w, &(struct replica_load){id, i, REPLICA_BYTES, 0});
        partitions[i] =
            (struct image_partition){.replicas = replicas[i], .replica_count = REPLICAS};
        for (int32_t k = 0; k < REPLICAS; k++) {
            replicas[i][k] = (number + i + k) % (NODES - 1);
            CHECK_OK(buf_add(&reports[replicas[i][k]].replicas, (struct bytes){row, sizeof(row)}));
        }
    }
    image_edit_topic_put(edit, &(struct image_topic){.id = id,
                                                     .name = arena_format(arena, "t%d", number),
                                                     .partitions = partitions,
                                                     .partition_count = PARTITIONS});
    for (int32_t i = 0; i < PARTITIONS; i++) {
        leader_update_known(image_edit_topic(edit, id), i, (struct leader){replicas[i][0], 1});
    }
}

/* The last node is empty, and is being added. */
static struct observation observe(int32_t topics, struct load_poll *poll, struct arena *arena)
{
    struct observation seen = {
        .settings = {.disk_percent = 80, .moves_per_node = 4, .interval_us = US_PER_S},
        .reports = poll->reports,
        .now_us = US_PER_S};
    struct image_edit *edit;

    CHECK_OK(image_edit_new(NULL, &edit));
    for (int32_t i = 0; i < NODES; i++) {
        image_edit_broker_put(edit, &(struct image_broker){.id = i});
        poll->reports[i] = (struct broker_report){
            .is_current = true, .disk_bytes = 1LL << 40, .disk_free_bytes = 1LL << 39};
        buf_init(&poll->reports[i].replicas, 1 << 20);
    }
    for (int32_t i = 0; i < topics; i++) {
        add_topic(edit, i, poll->reports, arena);
    }
    CHECK_OK(buf_add(&poll->reports[0].replicas,
                     BYTES("a row of a topic that does not exist, and half a row")));
    image_edit_record_put(
        edit, RECORDS_INTENT,
        &(struct balancer_intent_record){.kind = BALANCER_ADD, .node_id = NODES - 1});
    CHECK_OK(image_edit_finish(edit, 1, &seen.image));
    seen.baseline = seen.image;
    CHECK(node_watch_update(&seen.watch, seen.image, seen.now_us));
    return seen;
}

TEST(balancer_round_starts_few_copies_among_200000_replicas)
{
    struct load_poll *poll = ARENA_NEW(arena, struct load_poll);
    const struct observation seen = observe(667, poll, arena);
    struct schedule schedule = {0};
    struct arena memory;

    arena_init(&memory, 64 << 20);
    const struct round *r = round_run(&seen, &schedule, &memory);
    int32_t copies = 0;

    CHECK(r != NULL && r->status.moves_waiting > 3000 && r->status.state == BALANCER_MOVING);
    for (int32_t i = 0; i < r->changes.step_count; i++) {
        copies += nodes_have(r->changes.steps[i].replicas, REPLICAS, NODES - 1);
    }
    CHECK_EQ(copies, seen.settings.moves_per_node);
    arena_deinit(&memory);
    schedule_clear(&schedule);
    load_poll_clear(poll);
    image_unref(seen.image);
}

TEST(balancer_round_without_memory_is_reported_as_stalled)
{
    struct load_poll *poll = ARENA_NEW(arena, struct load_poll);
    const struct observation seen = observe(2, poll, arena);
    struct balancer_status status = {0};
    bool has_preview = false;

    for (size_t limit = 1024; !has_preview; limit += limit / 8) {
        struct schedule schedule = {0};
        struct arena memory;

        CHECK(limit < BALANCER_ARENA_BYTES);
        arena_init(&memory, limit);
        status_take(&status, round_run(&seen, &schedule, &memory));
        CHECK_EQ(status.last.state, memory.exhausted ? BALANCER_STALLED : BALANCER_MOVING);
        has_preview =
            preview_new(&seen, &(struct proposal){.action = BALANCER_DRAIN}, &memory) != NULL;
        arena_deinit(&memory);
        schedule_clear(&schedule);
    }
    status_clear(&status);
    load_poll_clear(poll);
    image_unref(seen.image);
}

TEST(balancer_never_gives_up_a_node_that_has_not_returned_since_a_quorum_rebuild)
{
    const struct balancer_settings settings = {.is_automatic = true, .down_us = US_PER_S};
    struct node_watch watch = {0};
    struct image_edit *edit;

    CHECK_OK(image_edit_new(NULL, &edit));
    image_edit_broker_put(edit,
                          &(struct image_broker){.id = 0, .fenced = true, .incarnation = {{1}}});
    image_edit_broker_put(edit, &(struct image_broker){.id = 1, .fenced = true});
    CHECK(node_watch_update(&watch, image_edit_image(edit), 0));
    CHECK(repair_in_us(&settings, &watch.nodes[0], US_PER_S) == 0);
    CHECK(repair_in_us(&settings, &watch.nodes[1], US_PER_S) == BALANCER_NEVER);
    image_edit_free(edit);
}
