/* tests/unit/link_offsets_test.c: a running link never stores offsets ahead of output, and follows deletions.
 *
 * The application reads ORDERS, and writes one transaction to JOBS for each order. Its offset is visible before the commit marker, as
 * it can be on Kafka. So offset n may be stored only when the mirror of JOBS has n records and their n markers.
 */
#include "broker/links/link_steps.h"
#include "broker/links/link_task_internal.h"
#include "schema/delete_groups.h"
#include "schema/delete_records.h"
#include "schema/end_txn.h"
#include "schema/list_groups.h"
#include "schema/offset_commit.h"
#include "schema/offset_fetch.h"
#include "tests/sim/link_stage.h"
#include "tests/sim/share_requests.h"

#define ORDERS BYTES("orders")

enum { ORDER_COUNT = 40, OUTPUT_BYTES = 100 << 10 };

struct application {
    struct trio source, target;
    struct init_producer_id_response producer;
    int64_t processed;
};

static void fill_orders(struct trio *t)
{
    struct produce_request_partition partition = {
        .records = stage_build(t, (struct stage_batch){.count = ORDER_COUNT})};
    struct produce_request_topic topic = {.topic_id = stage_topic(t, ORDERS)->id,
                                          .partition_data = {&partition, 1}};
    struct produce_response out;

    link_call(t, NULL, API_PRODUCE,
              &(struct produce_request){.acks = -1, .timeout_ms = 10000, .topic_data = {&topic, 1}},
              &out);
}

static void start_clusters(struct application *a, struct arena *arena)
{
    static const char *const settings[] = {"transaction.max.timeout.ms", "3600000", NULL};
    struct bytes id = BYTES("t");
    struct init_producer_id_request init;
    struct find_coordinator_response found;

    *a = (struct application){.source = {.count = 1, .settings = settings, .arena = arena},
                              .target = {.count = 1, .arena = arena, .beside = &a->source}};
    trio_start(&a->source);
    trio_start(&a->target);
    stage_create(&a->source, JOBS, NULL);
    stage_create(&a->source, ORDERS, NULL);
    link_call(&a->source, NULL, API_FIND_COORDINATOR,
              &(struct find_coordinator_request){.key_type = 1, .coordinator_keys = {&id, 1}},
              &found);
    stage_find_coordinator(&a->source);
    stage_find_coordinator(&a->target);
    fill_orders(&a->source);
    init_producer_id_request_init(&init);
    init.transactional_id = id;
    init.transaction_timeout_ms = 3600000;
    link_call(&a->source, NULL, API_INIT_PRODUCER_ID, &init, &a->producer);
}

static void start_link(struct application *a, int64_t rate_limit, struct string_array skipped)
{
    struct create_link_request link = link_request(SOURCE_ADDRESS);

    link.rate_limit = rate_limit;
    link.skipped_steps = skipped;
    CHECK_EQ(link_create(&a->target, NULL, link).error_code, KAFKA_NONE);
    AWAIT(&a->target, mirror_end(&a->target, "orders") == ORDER_COUNT);
}

static void start_skipping(struct application *a, struct arena *arena, int64_t rate_limit,
                           struct string_array skipped)
{
    start_clusters(a, arena);
    start_link(a, rate_limit, skipped);
}

static void start(struct application *a, struct arena *arena, int64_t rate_limit)
{
    struct bytes skipped = BYTES("checkpoint");

    start_skipping(a, arena, rate_limit, (struct string_array){&skipped, 1});
}

static void stop(struct application *a)
{
    trio_free(&a->target);
    trio_free(&a->source);
}

static void commit(struct trio *t, int64_t offset)
{
    struct offset_commit_request_partition partition = {.committed_offset = offset};
    struct offset_commit_request_topic topic = {.topic_id = stage_topic(t, ORDERS)->id,
                                                .partitions = {&partition, 1}};
    struct offset_commit_request in;
    struct offset_commit_response out;

    offset_commit_request_init(&in);
    in.group_id = GROUP;
    in.topics = (struct offset_commit_request_topics){&topic, 1};
    link_call(t, NULL, API_OFFSET_COMMIT, &in, &out);
    CHECK_EQ(out.topics.at->partitions.at->error_code, KAFKA_NONE);
}

static void process_order(struct application *a)
{
    stage_produce(&a->source,
                  (struct stage_batch){.value_bytes = OUTPUT_BYTES, .producer = &a->producer});
    commit(&a->source, ++a->processed);
}

static void write_marker(struct application *a)
{
    const struct end_txn_request in = {.transactional_id = BYTES("t"),
                                       .producer_id = a->producer.producer_id,
                                       .producer_epoch = a->producer.producer_epoch,
                                       .committed = true};
    struct end_txn_response out;

    link_call(&a->source, NULL, API_END_TXN, &in, &out);
    CHECK_EQ(out.error_code, KAFKA_NONE);
    a->producer.producer_epoch = out.producer_epoch;
}

/* Returns -1 if there is none. */
static int64_t copied_offset(struct application *a)
{
    struct offset_fetch_request_group group = {
        .group_id = GROUP, .member_epoch = -1, .topics.len = -1};
    struct offset_fetch_response out;

    link_call(&a->target, NULL, API_OFFSET_FETCH,
              &(struct offset_fetch_request){.groups = {&group, 1}}, &out);
    return out.groups.at->topics.len == 0
               ? -1
               : out.groups.at->topics.at->partitions.at->committed_offset;
}

/* Returns the copied offset, or 0, after checking it against the output. */
static int64_t checked_offset(struct application *a)
{
    const int64_t copied = copied_offset(a), offset = MAX(copied, 0);

    CHECK_SAYS(2 * offset <= mirror_end(&a->target, "jobs"),
               "offset %" PRId64 " is ahead of its output", offset);
    return offset;
}

static struct describe_links_response_step offsets_step(struct application *a)
{
    const struct describe_links_response_link link = link_describe(&a->target);

    for (int32_t i = 0; i < link.steps.len; i++) {
        if (bytes_equal(link.steps.at[i].name, BYTES("offsets"))) {
            return link.steps.at[i];
        }
    }
    return (struct describe_links_response_step){0};
}

static bool has_note(struct application *a, const char *text)
{
    const struct string_array notes = offsets_step(a).notes;

    return notes.len > 0 && text_has(notes.at[0], text);
}

TEST(link_offsets_advance_behind_their_output_under_constant_lag_and_open_transactions)
{
    for (int64_t rate = 0; rate <= OUTPUT_BYTES / 2; rate += OUTPUT_BYTES / 2) {
        struct application a;

        start(&a, arena, rate);
        while (a.processed < ORDER_COUNT) {
            process_order(&a);
            for (int i = 0; i < 4; i++) {
                stage_run_ms(&a.target, 200);
                (void)checked_offset(&a);
            }
            write_marker(&a);
        }
        CHECK(rate == 0 || mirror_end(&a.target, "jobs") < 2 * ORDER_COUNT - 4);
        CHECK(checked_offset(&a) > 0);
        AWAIT(&a.target, checked_offset(&a) == ORDER_COUNT);
        stop(&a);
    }
}

TEST(link_offsets_wait_for_a_paused_topic_and_show_their_age)
{
    struct application a;

    start(&a, arena, 0);
    CHECK_EQ(link_act(&a.target, "pause", "jobs"), KAFKA_NONE);
    stage_run_ms(&a.target, 1000);
    process_order(&a);
    write_marker(&a);
    stage_run_ms(&a.target, 30000);
    CHECK(checked_offset(&a) == 0 && has_note(&a, "topic jobs lacks their output"));
    CHECK(offsets_step(&a).succeeded_ms <= stage_now_ms(&a.target) - 30000);
    CHECK_EQ(link_act(&a.target, "resume", "jobs"), KAFKA_NONE);
    AWAIT(&a.target, checked_offset(&a) == 1);
    stop(&a);
}

static void process_without_copying(struct application *a)
{
    CHECK_EQ(link_act(&a->target, "pause", "jobs"), KAFKA_NONE);
    stage_run_ms(&a->target, 1000);
    process_order(a);
    write_marker(a);
}

static void trim_orders(struct trio *t, int64_t offset)
{
    struct delete_records_request_partition partition = {.offset = offset};
    struct delete_records_request_topic topic = {.name = ORDERS, .partitions = {&partition, 1}};
    struct delete_records_response out;

    link_call(t, NULL, API_DELETE_RECORDS,
              &(struct delete_records_request){.topics = {&topic, 1}, .timeout_ms = 10000}, &out);
}

TEST(link_offsets_that_wait_leave_no_group_to_its_reset_policy)
{
    struct application a;

    start(&a, arena, 0);
    process_without_copying(&a);
    AWAIT(&a.target, copied_offset(&a) == 0);
    commit(&a.source, 30);
    trim_orders(&a.source, 20);
    AWAIT(&a.target, copied_offset(&a) == 20);
    CHECK_EQ(link_act(&a.target, "resume", "jobs"), KAFKA_NONE);
    AWAIT(&a.target, copied_offset(&a) == 30);
    a.processed = 30;
    process_without_copying(&a);
    stage_run_ms(&a.target, 15000);
    CHECK_EQ(copied_offset(&a), 30);
    commit(&a.source, 25); /* a reset needs no output */
    AWAIT(&a.target, copied_offset(&a) == 25);
    stop(&a);
}

static bool is_promoted(struct application *a)
{
    return mirror_is_writable(
        image_mirror(trio_image(&a->target, 0), stage_topic(&a->target, ORDERS)->id));
}

static void check_promotion_waits(struct arena *arena, struct string_array skipped)
{
    struct application a;

    start_skipping(&a, arena, 0, skipped);
    process_without_copying(&a);
    CHECK_EQ(link_act(&a.target, "promote", "orders"), KAFKA_NONE);
    stage_run_ms(&a.target, 60000);
    CHECK(checked_offset(&a) == 0 && !is_promoted(&a));
    CHECK(text_has(link_describe(&a.target).mirrors.at[1].message, "jobs lacks"));
    CHECK_EQ(link_act(&a.target, "resume", "jobs"), KAFKA_NONE);
    AWAIT(&a.target, is_promoted(&a));
    CHECK_EQ(checked_offset(&a), 1);
    stop(&a);
}

static void check_stored_offsets_hold_up_nothing(struct arena *arena, struct string_array skipped)
{
    struct application a;

    start_skipping(&a, arena, 0, skipped);
    process_order(&a);
    write_marker(&a);
    AWAIT(&a.target, checked_offset(&a) == 1);
    CHECK_EQ(link_act(&a.target, "pause", "jobs"), KAFKA_NONE);
    stage_run_ms(&a.target, 1000);
    stage_produce(&a.source, (struct stage_batch){.producer = &a.producer});
    CHECK_EQ(link_act(&a.target, "promote", "orders"), KAFKA_NONE);
    AWAIT(&a.target, is_promoted(&a));
    stop(&a);
}

TEST(link_offsets_make_the_promotion_of_input_wait_for_its_output)
{
    struct bytes skipped[] = {BYTES("output-check"), BYTES("checkpoint")};

    for (int count = 0; count < 2; count++) {
        struct application a;

        check_promotion_waits(arena, (struct string_array){skipped + 1, count});
        check_stored_offsets_hold_up_nothing(arena, (struct string_array){skipped + 1, count});
        start_skipping(&a, arena, 0, (struct string_array){skipped, count + 1});
        process_without_copying(&a);
        CHECK_EQ(link_act(&a.target, "promote", "orders"), KAFKA_NONE);
        AWAIT(&a.target, is_promoted(&a));
        CHECK_EQ(copied_offset(&a), 1);
        stop(&a);
    }
}

TEST(link_offsets_exist_before_the_first_checkpoint)
{
    struct application a;

    start_clusters(&a, arena);
    while (a.processed < ORDER_COUNT) {
        process_order(&a);
        write_marker(&a);
    }
    start_link(&a, OUTPUT_BYTES, (struct string_array){0});
    AWAIT(&a.target, copied_offset(&a) >= 0);
    CHECK_EQ(copied_offset(&a), 0);
    stage_run_ms(&a.target, 120000);
    CHECK_BYTES_EQ(link_describe(&a.target).checkpoint_state, BYTES("following"));
    CHECK_EQ(checked_offset(&a), ORDER_COUNT);
    stop(&a);
}

TEST(link_offsets_report_a_hanging_transaction_even_without_groups)
{
    struct application a;

    start(&a, arena, 0);
    stage_produce(&a.source, (struct stage_batch){.producer = &a.producer});
    AWAIT(&a.target, has_note(&a, "Its producer id is"));
    stage_run_ms(&a.target, 910000);
    CHECK(text_has(offsets_step(&a).failure, "open transaction at offset 0"));
    write_marker(&a);
    AWAIT(&a.target, offsets_step(&a).failure.len == 0);
    stop(&a);
}

TEST(link_offsets_soon_report_a_transaction_that_hung_before_the_link)
{
    struct application a;

    start(&a, arena, 0);
    stage_produce(&a.source, (struct stage_batch){.producer = &a.producer, .age_ms = 3600000});
    AWAIT(&a.target, has_note(&a, "its last record is 36"));
    CHECK_EQ(link_act(&a.target, "promote", NULL), KAFKA_NONE);
    stage_run_ms(&a.target, 70000);
    CHECK(text_has(offsets_step(&a).failure, "Its producer id is"));
    CHECK(text_has(link_mirror(&a.target, "jobs").message, "abort it there"));
    stop(&a);
}

TEST(link_offsets_that_have_not_changed_wait_for_nothing)
{
    struct application a;

    start(&a, arena, 0);
    process_order(&a);
    write_marker(&a);
    AWAIT(&a.target, checked_offset(&a) == 1);
    stage_produce(&a.source, (struct stage_batch){.producer = &a.producer});
    stage_run_ms(&a.target, 30000);
    CHECK(offsets_step(&a).succeeded_ms > stage_now_ms(&a.target) - 10000);
    stop(&a);
}

static bool is_copying_offsets(void *task)
{
    const struct link_steps *steps = &((struct link_task *)task)->steps;

    return steps->state == STEPS_RUNNING && link_step_table[steps->at] == &link_sync_offsets;
}

TEST(link_offsets_continue_at_once_after_a_single_timeout)
{
    struct application a;

    start(&a, arena, 0);
    struct link_task *task =
        link_task_find(node_core(a.target.at[0].node, 0), link_request(SOURCE_ADDRESS).link_id);

    CHECK(task != NULL &&
          sim_run_until(a.target.sim, is_copying_offsets, task, 60 * (uint64_t)US_PER_S));
    sim_net_cut_both(a.target.at[0].machine, a.source.at[0].machine);
    AWAIT(&a.target, offsets_step(&a).failure.len > 0);
    sim_net_heal_all(a.target.sim);
    process_order(&a);
    write_marker(&a);
    stage_run_ms(&a.target, 45000);
    CHECK_EQ(checked_offset(&a), 1);
    stop(&a);
}

static bool has_group(struct trio *t)
{
    struct list_groups_response out;

    link_call(t, NULL, API_LIST_GROUPS, &(struct list_groups_request){0}, &out);
    return out.groups.len > 0;
}

static void set_position(struct trio *t, bool is_share, int64_t offset)
{
    if (is_share) {
        CHECK_EQ(stage_seek(t, NULL, offset), KAFKA_NONE);
    } else {
        commit(t, offset);
    }
}

static void check_deletion(struct arena *arena, bool is_share, bool restarts)
{
    struct bytes id = GROUP;
    struct delete_groups_response out;
    struct application a;

    start(&a, arena, 0);
    stage_produce(&a.source, (struct stage_batch){.count = 10});
    for (int is_used = 0; is_used < 2; is_used++) {
        set_position(&a.source, is_share, 3);
        stage_run_ms(&a.target, 15000);
        CHECK(has_group(&a.target));
        if (is_used) {
            set_position(&a.target, is_share, 5);
        }
        if (restarts) {
            trio_stop(&a.target, 0);
        }
        link_call(&a.source, NULL, API_DELETE_GROUPS,
                  &(struct delete_groups_request){.groups_names = {&id, 1}}, &out);
        if (restarts) {
            trio_up(&a.target, 0);
        }
        stage_run_ms(&a.target, 15000);
        CHECK(!has_group(&a.source));
        CHECK_EQ(has_group(&a.target), is_used);
    }
    stop(&a);
}

TEST(link_offsets_of_a_deleted_share_group_go_unless_it_was_used_here)
{
    check_deletion(arena, true, false);
    check_deletion(arena, true, true);
}

TEST(link_offsets_of_a_deleted_consumer_group_go_unless_it_was_used_here)
{
    check_deletion(arena, false, false);
    check_deletion(arena, false, true);
}
