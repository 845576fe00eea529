/* tests/unit/share_schedule_test.c: many scheduled jobs, with and without order per key; changes of order; resets.
 *
 * A model knows each job's key and due time. No job may come early, twice, or ahead of an earlier one of its key, and none may be
 * missing that is free to come.
 */
#include "broker/queues/schedule.h"
#include "broker/queues/share_acquire.h"
#include "broker/queues/share_check.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "schema/delete_records.h"
#include "tests/sim/share_stage.h"

enum { JOBS_MAX = 60000, BATCH = 2000, HOUR_MS = 3600 * 1000, NO_KEY = -1 };

struct job {
    int key;
    int64_t due_ms; /* 0: at once */
    bool is_done;
    bool is_unordered; /* the group may have reached it before order per key was turned on */
    int earlier;       /* the previous job of its key; -1: none */
};

struct queue {
    struct trio t;
    struct sim_random random;
    bool has_key_order;
    int count, sent, fetches;
    struct job *jobs;
    int *last_of_key; /* job index + 1 */
};

static void set_order(struct queue *q, bool by_key)
{
    stage_configure(&q->t, RESOURCE_GROUP, GROUP,
                    PAIRS("weir.share.order", by_key ? "key" : "none"));
    for (int i = 0; by_key && !q->has_key_order && i < q->sent; i++) {
        q->jobs[i].is_unordered = q->jobs[i].due_ms <= stage_now_ms(&q->t);
    }
    q->has_key_order = by_key;
}

static struct queue *queue_start(struct arena *arena, uint64_t seed, bool by_key,
                                 const char *const *settings)
{
    struct queue *q = ARENA_NEW(arena, struct queue);

    q->t = (struct trio){.count = 1, .arena = arena, .seed = seed, .settings = settings};
    q->random = sim_random_of(seed, 7);
    q->jobs = ARENA_ARRAY(arena, struct job, JOBS_MAX);
    q->last_of_key = ARENA_ARRAY(arena, int, JOBS_MAX);
    stage_start(&q->t, PAIRS("weir.queue", "true"), PAIRS("weir.share.waiting.max", "1000"));
    set_order(q, by_key);
    CHECK_EQ(stage_fetch(&q->t, "a", 1, 1000)->count, 0);
    return q;
}

static struct partition *enter(struct queue *q)
{
    struct uuid id = stage_topic(&q->t, JOBS)->id;

    return partition_find(trio_enter(&q->t, 0, core_of_partition(q->t.at[0].node, &id, 0)), &id, 0);
}

static enum share_limit limit(struct queue *q)
{
    struct partition *p = enter(q);
    enum share_limit reached =
        share_limit_reached(share_leader_find(share_leader_active(p), GROUP));

    trio_leave(p->core);
    return reached;
}

static void check_invariants(struct queue *q)
{
    struct partition *p = enter(q);
    const char *why = bands_check(p);

    why = why != NULL ? why : share_check(p);
    CHECK_SAYS(why == NULL, "%s", why);
    trio_leave(p->core);
}

static void restart(struct queue *q)
{
    trio_down(&q->t, 0);
    trio_up(&q->t, 0);
    stage_run_ms(&q->t, 100);
}

static int below(struct queue *q, int end)
{
    return (int)sim_random_below(&q->random, (uint64_t)end);
}

static void add(struct queue *q, int key, int64_t delay_ms)
{
    CHECK(q->count < JOBS_MAX && key < JOBS_MAX);
    q->jobs[q->count++] = (struct job){.key = key,
                                       .due_ms = delay_ms == 0 ? 0 : stage_now_ms(&q->t) + delay_ms,
                                       .earlier = key == NO_KEY ? -1 : q->last_of_key[key] - 1};
    if (key != NO_KEY) {
        q->last_of_key[key] = q->count;
    }
}

static void build_job(struct queue *q, struct batch_builder *b, const struct job *job)
{
    char key[16], due[24];

    (void)snprintf(key, sizeof(key), "%d", job->key);
    (void)snprintf(due, sizeof(due), "%" PRId64, job->due_ms);

    struct record_header header = {BYTES("weir-due"), bytes_of(due)};

    CHECK_OK(batch_builder_add(
        b, &(struct batch_builder_record){.timestamp_ms = stage_now_ms(&q->t),
                                          .key = job->key == NO_KEY ? BYTES_NULL : bytes_of(key),
                                          .headers = &header,
                                          .header_count = job->due_ms != 0}));
}

static void send_jobs(struct queue *q)
{
    while (q->sent < q->count) {
        struct batch_builder_options options = batch_builder_options_default();
        struct batch_builder builder;
        struct buf batch;

        batch_builder_init(&builder, 1 << 20);
        buf_init(&batch, 1 << 20);
        for (int i = 0; i < BATCH && q->sent < q->count; i++) {
            build_job(q, &builder, &q->jobs[q->sent++]);
        }
        CHECK_OK(batch_builder_finish(&builder, &options, &batch));
        CHECK_EQ(stage_send(&q->t, buf_view(&batch)).error_code, KAFKA_NONE);
        buf_deinit(&batch);
        batch_builder_deinit(&builder);
    }
}

/* True if an earlier job of its key must come first. With `may`, also counts jobs whose order is not guaranteed. */
static bool is_held(const struct queue *q, const struct job *job, bool may)
{
    for (int i = job->earlier; q->has_key_order && i >= 0; i = q->jobs[i].earlier) {
        if (!q->jobs[i].is_done && (may || (!q->jobs[i].is_unordered && !job->is_unordered))) {
            return true;
        }
    }
    return false;
}

/* One fetch. Returns the number of its jobs. */
static int work(struct queue *q, int records_max, enum share_ack_type type)
{
    struct stage_call *c = stage_fetch(&q->t, "a", records_max, 500);

    for (int i = 0; i < c->count; i++) {
        const struct job *job = &q->jobs[c->offsets[i]];

        CHECK_SAYS(!job->is_done && job->due_ms <= stage_now_ms(&q->t) && !is_held(q, job, false),
                   "seed %" PRIu64 ": job %" PRId64 " is repeated, early or out of order",
                   q->t.seed, c->offsets[i]);
    }
    for (int i = 0; i < c->count; i++) {
        q->jobs[c->offsets[i]].is_done = type == SHARE_ACK_ACCEPT;
    }
    check_invariants(q);
    if (c->count > 0) {
        stage_settle(&q->t, c, type);
        q->fetches++;
    }
    return c->count;
}

/* Returns the number of jobs that came. */
static int drain(struct queue *q)
{
    int64_t begin_ms = stage_now_ms(&q->t);
    int sum = 0;

    for (int count; (count = work(q, 500, SHARE_ACK_ACCEPT)) > 0;) {
        sum += count;
    }
    for (int i = 0; i < q->sent; i++) {
        const struct job *job = &q->jobs[i];

        CHECK_SAYS(job->is_done || job->due_ms > begin_ms || is_held(q, job, true),
                   "seed %" PRIu64 ": job %d is missing", q->t.seed, i);
    }
    return sum;
}

static void finish(struct queue *q, int64_t after_ms)
{
    stage_run_ms(&q->t, after_ms);
    (void)drain(q);
    for (int i = 0; i < q->sent; i++) {
        CHECK(q->jobs[i].is_done);
    }

    struct share_summary summary = stage_describe(&q->t);

    CHECK(summary.lag == 0 && summary.depth.scheduled == 0 && summary.start_offset == q->sent);
    trio_free(&q->t);
}

static void reset_to(struct queue *q, int64_t offset, enum queue_reset reset)
{
    struct share_admin a = {.state_epoch = stage_describe(&q->t).state_epoch + 1,
                            .start_offset = offset,
                            .reset = reset};

    CHECK_EQ(stage_admin(&q->t, a).error, KAFKA_NONE);
}

/* ---- many scheduled jobs ---- */

TEST(share_scattered_due_times_fill_the_fetches)
{
    for (int by_key = 0; by_key < 2; by_key++) {
        struct queue *q = queue_start(arena, 1, by_key, NULL);

        for (int i = 0; i < 50000; i++) {
            add(q, i, 10000 + below(q, 20000));
        }
        send_jobs(q);
        CHECK_EQ(drain(q), 0);
        CHECK_EQ(stage_describe(&q->t).depth.scheduled, 50000);
        stage_run_ms(&q->t, 20000);
        for (int i = 0; i < 20; i++) {
            CHECK(work(q, 500, SHARE_ACK_ACCEPT) > 0);
        }
        restart(q);
        finish(q, 20000);
        CHECK_SAYS(q->fetches < 200, "%d fetches", q->fetches);
    }
}

/* The index has more blocks than it caches. After a pause, due jobs span many blocks and are read in several passes. */
TEST(share_jobs_that_are_taken_on_time_do_not_each_read_the_index)
{
    enum { READS_MAX = 60 };

    for (int pause_ms = 0; pause_ms <= 2000; pause_ms += 2000) {
        struct queue *q = queue_start(arena, 1, false, NULL);
        struct sim_disk *disk = sim_node_disk(q->t.at[0].machine);
        int taken = 0;

        for (int i = 0; i < JOBS_MAX; i++) {
            add(q, NO_KEY, i % 100 == 0 ? 10000 + below(q, 60000) : 100000);
        }
        send_jobs(q);
        sim_disk_fault_add(disk, &(struct sim_disk_fault){.op = SIM_DISK_READ,
                                                          .path_part = ".lanes",
                                                          .nth = READS_MAX + 1,
                                                          .for_ever = true,
                                                          .err = ERR_IO});
        for (int64_t end_ms = q->jobs[1].due_ms - 25000; stage_now_ms(&q->t) < end_ms;) {
            stage_run_ms(&q->t, pause_ms);
            taken += pause_ms == 0 ? work(q, 500, SHARE_ACK_ACCEPT) : drain(q);
        }
        CHECK_EQ(taken, JOBS_MAX / 100);
        CHECK_EQ(sim_disk_fault_count(disk), 0);
        finish(q, 30000);
    }
}

TEST(share_key_order_lets_other_keys_pass_any_number_of_scheduled_jobs)
{
    enum { KEYS = 12000 };
    struct queue *q = queue_start(arena, 1, true, NULL);

    for (int i = 0; i < 3 * KEYS; i++) {
        add(q, i % KEYS, i / KEYS == 1 ? 0 : 60000 + below(q, 20000));
    }
    for (int restarts = 0; restarts < 2; restarts++) {
        add(q, KEYS + restarts, 0);
        send_jobs(q);
        CHECK_EQ(drain(q), 1);

        struct share_summary summary = stage_describe(&q->t);

        CHECK(summary.depth.scheduled == 2 * KEYS && summary.depth.waiting == KEYS);
        CHECK(summary.lag == KEYS && summary.start_offset == 0);
        CHECK_EQ(limit(q), SHARE_LIMIT_NONE);
        restart(q);
    }
    stage_run_ms(&q->t, 60000);
    for (int i = 0; i < 30; i++) {
        stage_run_ms(&q->t, 300);
        CHECK(work(q, 500, SHARE_ACK_ACCEPT) > 0);
    }
    finish(q, 20000);
}

TEST(share_schedules_are_built_again_in_memory_when_their_file_fails)
{
    static const struct sim_disk_fault faults[] = {
        {.op = SIM_DISK_OPEN, .err = ERR_LIMIT},
        {.op = SIM_DISK_WRITE, .err = ERR_NOSPACE},
        {.op = SIM_DISK_READ, .err = ERR_IO},
    };

    for (size_t i = 0; i < COUNT_OF(faults); i++) {
        struct queue *q = queue_start(arena, 1, true, NULL);
        struct sim_disk *disk = sim_node_disk(q->t.at[0].machine);
        struct sim_disk_fault fault = faults[i];

        fault.path_part = "/schedule-";
        fault.nth = 1;
        fault.for_ever = true;
        sim_disk_fault_add(disk, &fault);
        for (int k = 0; k < 24000; k++) {
            add(q, k % 20000, k < 20000 ? 20000 : 0);
        }
        send_jobs(q);
        for (int tries = 0; limit(q) != SHARE_LIMIT_INDEX_FAILED; tries++) {
            CHECK(tries < 100);
            stage_run_ms(&q->t, 70);
        }
        CHECK_EQ(stage_describe(&q->t).lag, -1);
        stage_run_ms(&q->t, 3000);
        CHECK_EQ(stage_describe(&q->t).lag, 4000);
        finish(q, 20000);
    }
}

static void set_other_memory(struct queue *q, int64_t change)
{
    struct partition *p = enter(q);

    p->core->share_core->memory += (size_t)change;
    trio_leave(p->core);
}

TEST(share_groups_postpone_no_more_jobs_when_memory_is_short)
{
    enum { GAP = OFFSET_PAGE_OFFSETS, PAGES = 70, OTHER_BYTES = 1 << 30 };
    struct queue *q = queue_start(arena, 1, true, NULL);
    struct bytes delayed = stage_build(
        &q->t, (struct stage_batch){.count = GAP, .headers = PAIRS("weir-delay-ms", "900000")});

    set_other_memory(q, OTHER_BYTES);
    for (int i = 0; i < PAGES; i++) {
        CHECK_EQ(stage_send(&q->t, delayed).error_code, KAFKA_NONE);
    }
    stage_produce(&q->t, (struct stage_batch){0});
    CHECK_EQ(stage_fetch(&q->t, "a", 1, 3000)->count, 0);
    CHECK_EQ(limit(q), SHARE_LIMIT_MEMORY);
    set_other_memory(q, -OTHER_BYTES);
    CHECK_ACQUIRED(stage_fetch(&q->t, "a", 1, 3000), (int64_t)PAGES * GAP);
    trio_free(&q->t);
}

TEST(share_jobs_are_not_held_by_a_scheduled_job_that_was_deleted)
{
    struct queue *q = queue_start(arena, 1, true, NULL);
    struct delete_records_request_partition partition = {.offset = 2};
    struct delete_records_request_topic topic = {.name = JOBS, .partitions = {&partition, 1}};
    struct delete_records_request in = {.topics = {&topic, 1}, .timeout_ms = 1000};
    struct delete_records_response out;

    add(q, 0, HOUR_MS);
    add(q, 0, 0);
    add(q, 0, 0);
    send_jobs(q);
    CHECK_EQ(drain(q), 0);
    CHECK_OK(trio_call(&q->t, 0, 0,
                       (struct broker_call){.api = API_DELETE_RECORDS, .in = &in, .out = &out}));
    q->jobs[0].is_done = q->jobs[1].is_done = true;
    CHECK_EQ(drain(q), 1);

    struct partition *p = enter(q);

    CHECK_EQ(share_leader_find(share_leader_active(p), GROUP)->state.outcomes[SHARE_REMOVED], 2);
    trio_leave(p->core);
    finish(q, 0);
}

/* Returns the number of released entries. Those with a key must come in offset order. */
static int run_steps(struct schedule *s, int64_t now_ms, int64_t *last_offset)
{
    int released = 0;

    while (schedule_plan(s, now_ms)) {
        CHECK_OK(schedule_work(&s->step));
        CHECK_OK(schedule_finish(s));
        for (int64_t offset, count; (count = schedule_peek(s, &offset)) > 0;) {
            CHECK(offset > *last_offset);
            *last_offset = offset + count - 1;
            released += (int)count;
            schedule_take(s, count);
        }
    }
    return released;
}

TEST(share_schedules_merge_the_pages_that_short_delays_leave_almost_empty)
{
    enum { ROUNDS = 400, MEMORY_PAGES = 1000 };
    struct queue *q = queue_start(arena, 1, true, NULL);
    struct schedule *s = ARENA_NEW(arena, struct schedule);
    struct partition *p = enter(q);

    for (int per_round = 100; per_round <= 700; per_round += 300) {
        int64_t offset = 0, last_offset = -1;

        schedule_init(s, p->core->env, "unused", MEMORY_PAGES);
        for (int now_ms = 0; now_ms < ROUNDS + 3; now_ms++) {
            for (int i = 0; now_ms < ROUNDS && i < per_round; i++) {
                CHECK_OK(schedule_add(
                    s, (struct schedule_entry){.offset = offset++,
                                               .due_ms = i == 0 ? HOUR_MS : now_ms + 3}));
            }
            CHECK_EQ(run_steps(s, now_ms, &last_offset), now_ms < 3 ? 0 : per_round - 1);
        }
        CHECK_SAYS(s->step.file.slot_count < 30, "%u pages", s->step.file.slot_count);
        last_offset = -1;
        CHECK_EQ(run_steps(s, HOUR_MS, &last_offset), ROUNDS);
        schedule_deinit(s);
    }
    trio_leave(p->core);
    trio_free(&q->t);
}

/* ---- changes of the topic's settings ---- */

TEST(share_key_order_counts_delayed_jobs_as_scheduled_before_a_fetch_reaches_them)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, PAIRS("weir.queue", "true"), PAIRS("weir.share.order", "key"));
    stage_produce(&t, (struct stage_batch){.key = "first"});
    stage_settle(&t, stage_fetch(&t, "a", 1, 5000), SHARE_ACK_ACCEPT);
    stage_produce(&t, (struct stage_batch){.count = 2, .key = "now"});
    stage_produce(&t, (struct stage_batch){
                          .count = 5, .key = "later", .headers = PAIRS("weir-delay-ms", "60000")});
    stage_run_ms(&t, 3000);
    CHECK_EQ(stage_describe(&t).depth.ready, 2);
    CHECK_EQ(stage_describe(&t).depth.scheduled, 5);
    CHECK_EQ(stage_describe(&t).lag, 2);
    stage_run_ms(&t, 60000);
    CHECK_EQ(stage_describe(&t).depth.scheduled, 0);
    CHECK_EQ(stage_describe(&t).lag, 7);
    trio_free(&t);
}

TEST(share_delay_headers_do_not_count_on_a_topic_that_is_no_queue)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, PAIRS("weir.share.order", "key"));
    stage_produce(&t, (struct stage_batch){
                          .count = 3, .key = "k", .headers = PAIRS("weir-delay-ms", "900000")});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 1000), 0);
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS("weir.share.order", "none"));
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 1000), 1, 2);
    trio_free(&t);
}

TEST(share_jobs_that_wait_for_their_key_may_be_compacted_before_a_rebuild)
{
    struct queue *q = queue_start(arena, 1, true, PAIRS("log.cleaner.backoff.ms", "500"));
    struct trio *t = &q->t;

    for (int i = 0; i < 5; i++) {
        add(q, i < 3 ? 0 : i, i == 4 ? HOUR_MS : 0);
    }
    send_jobs(q);
    CHECK_ACQUIRED(stage_fetch(t, "a", 9, 1000), 0, 3);
    CHECK_EQ(stage_ack(t, "a", 3, 3, SHARE_ACK_RELEASE), KAFKA_NONE); /* sweeps stop there */
    stage_configure(t, RESOURCE_TOPIC, JOBS,
                    PAIRS("weir.queue", "false", "cleanup.policy", "compact", "segment.ms", "1000",
                          "min.cleanable.dirty.ratio", "0"));
    for (int i = 0; i < 3; i++) {
        stage_produce(t, (struct stage_batch){.key = i == 0 ? "0" : "other"});
        stage_run_ms(t, 4000);
    }
    sim_node_wall_jump(t->at[0].machine, -5000); /* the schedule is built again */
    (void)stage_describe(t);
    stage_run_ms(t, 2000);
    CHECK_EQ(stage_ack(t, "a", 0, 0, SHARE_ACK_ACCEPT), KAFKA_NONE);

    uint32_t delivered = 0;

    for (const struct stage_call *c; (c = stage_fetch(t, "a", 9, 1000))->count > 0;) {
        for (int i = 0; i < c->count; i++) {
            delivered |= 1U << c->offsets[i];
        }
        check_invariants(q);
        stage_settle(t, c, SHARE_ACK_ACCEPT);
    }
    CHECK_EQ(delivered & 0x3f, 1U << 3 | 1U << 5);
    CHECK_EQ(stage_describe(t).lag, 0);
    trio_free(t);
}

/* ---- changes of order ---- */

TEST(share_order_changes_at_once_while_jobs_are_scheduled)
{
    struct queue *q = queue_start(arena, 1, false, NULL);

    add(q, 0, 60000);
    add(q, 0, 0);
    send_jobs(q);
    CHECK_EQ(drain(q), 1);
    set_order(q, true);
    for (int i = 0; i < 8; i++) {
        add(q, i % 2, 0);
    }
    send_jobs(q);
    CHECK_EQ(work(q, 9, SHARE_ACK_ACCEPT), 1);
    set_order(q, false);
    CHECK_EQ(drain(q), 7);
    finish(q, 60000);
}

static void play_one_step(struct queue *q, int keys)
{
    int dice = below(q, 20);

    if (dice < 6) {
        for (int n = below(q, dice == 0 ? 1500 : 40); n >= 0; n--) {
            add(q, below(q, keys + 1) - 1, below(q, 4) == 0 ? 1 + below(q, 15000) : 0);
        }
        send_jobs(q);
    } else if (dice < 13) {
        (void)work(q, 1 + below(q, 60), SHARE_ACK_ACCEPT);
    } else if (dice < 16) {
        stage_run_ms(&q->t, below(q, 2500));
    } else if (dice < 18) {
        set_order(q, below(q, 3) != 0);
    } else if (dice == 18) {
        restart(q);
    } else {
        (void)drain(q);
    }
}

TEST(share_jobs_keep_their_order_through_changes_of_order_and_restarts)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct queue *q = queue_start(arena, seed, seed % 2 == 0, NULL);

        for (int step = 0; step < 100; step++) {
            play_one_step(q, seed % 3 == 0 ? 25 : 600);
        }
        finish(q, 15000);
    }
}

TEST(share_scheduled_jobs_are_not_early_after_the_clock_was_set_back)
{
    struct queue *q = queue_start(arena, 1, true, NULL);

    add(q, 0, 10000);
    add(q, 0, 0);
    send_jobs(q);
    stage_run_ms(&q->t, 12000);
    sim_node_wall_jump(q->t.at[0].machine, -10000);
    CHECK_EQ(drain(q), 0);
    CHECK_EQ(stage_describe(&q->t).depth.scheduled, 1);
    finish(q, 10000);
}

/* Simulates a postponed job that the search for a key's next record has skipped. */
TEST(share_postponed_jobs_that_no_key_has_are_found_by_the_schedule)
{
    struct queue *q = queue_start(arena, 1, true, NULL);

    add(q, 0, 0);
    send_jobs(q);
    CHECK_EQ(drain(q), 1);

    struct partition *p = enter(q);

    CHECK(offset_set_add(&share_leader_find(share_leader_active(p), GROUP)->state.postponed, 0));
    trio_leave(p->core);
    q->jobs[0].is_done = false;
    finish(q, 0);
}

TEST(share_groups_store_nothing_new_below_feature_level_2)
{
    static const char *const settings[] = {"weir.feature.level.max", "1", NULL};

    for (int by_key = 0; by_key < 2; by_key++) {
        struct queue *q = queue_start(arena, 1, by_key, settings);

        for (int i = 0; i < (by_key ? 400 : 22000); i++) {
            add(q, i % 300, 3000 + below(q, 1000));
        }
        send_jobs(q);
        stage_run_ms(&q->t, 2000);
        for (int i = 0; i < 10; i++) {
            struct partition *p = enter(q);
            const struct share_partition *sp = share_leader_find(share_leader_active(p), GROUP);

            CHECK(sp->state.postponed.count == 0 &&
                  bands_position(sp->bands)->bands[0].pass_ms == 0);
            trio_leave(p->core);
            stage_run_ms(&q->t, 300);
            (void)work(q, 10, SHARE_ACK_ACCEPT);
        }
        finish(q, 0);
    }
}

TEST(share_status_says_which_order_is_in_force_below_feature_level_2)
{
    static const char *const settings[] = {"weir.feature.level.max", "1", NULL};
    const struct share_admin describe = {.action = SHARE_ADMIN_DESCRIBE};
    struct queue *q = queue_start(arena, 1, false, settings);

    add(q, 0, 5000);
    send_jobs(q);
    CHECK_EQ(drain(q), 0);
    set_order(q, true);
    CHECK(strstr(stage_admin(&q->t, describe).status.advice, "none is still in force") != NULL);
    stage_run_ms(&q->t, 5000);
    CHECK_EQ(drain(q), 1);
    CHECK_EQ(stage_admin(&q->t, describe).status.advice[0], 0);
    add(q, 0, 5000);
    add(q, 0, 0);
    send_jobs(q);
    CHECK_EQ(drain(q), 0);
    set_order(q, false);
    CHECK(strstr(stage_admin(&q->t, describe).status.advice, "key is still in force") != NULL);
    finish(q, 5000);
}

/* ---- resets ---- */

TEST(share_resets_keep_earlier_jobs_that_are_not_due)
{
    for (int by_key = 0; by_key < 2; by_key++) {
        struct queue *q = queue_start(arena, 1, by_key, NULL);

        add(q, 0, 30000);
        add(q, 1, 1000);
        add(q, 2, 0);
        add(q, 3, 0);
        send_jobs(q);
        stage_run_ms(&q->t, 1000);
        CHECK_EQ(drain(q), 3);
        add(q, 0, 0);
        send_jobs(q);
        reset_to(q, 3, QUEUE_RESET_DEFAULT);
        q->jobs[3].is_done = false;
        restart(q);
        CHECK_EQ(drain(q), by_key ? 1 : 2);
        CHECK_EQ(stage_describe(&q->t).depth.scheduled, 1);
        reset_to(q, 5, QUEUE_RESET_KEEP); /* a time after the last job */
        q->jobs[4].is_done = true;
        CHECK_EQ(drain(q), 0);
        finish(q, 30000);
    }
}

TEST(share_purges_drop_scheduled_jobs_for_good)
{
    for (int i = 0; i < 4; i++) {
        struct queue *q = queue_start(arena, 1, i % 2 == 0, NULL);

        add(q, 0, 10000);
        add(q, 0, 0);
        send_jobs(q);
        stage_run_ms(&q->t, 1500);
        /* With DROP, a job has arrived since the command looked up the end. */
        reset_to(q, i < 2 ? 2 : 1, i < 2 ? QUEUE_RESET_DEFAULT : QUEUE_RESET_DROP);
        q->jobs[0].is_done = true;
        q->jobs[1].is_done = i < 2;
        add(q, 0, 0);
        send_jobs(q);
        CHECK_EQ(drain(q), i < 2 ? 1 : 2);
        reset_to(q, 2, QUEUE_RESET_KEEP);
        q->jobs[2].is_done = false;
        finish(q, 10000);
    }
}
